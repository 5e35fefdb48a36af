// An anomaly that is forged inside a lost-write exemption window, and is forbidden with event logs,
// must be forbidden or unspecified without them. experiment/oracle_test.go tests the converse.
//
// Subtests are named RUN/EDIT, and -run can select one without changing what it forges.

package forge

import (
	"flag"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	judging "github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/nemesis"
)

var (
	storedRuns   = flag.String("runs", "", "TestWindowsOfSwarmRuns uses the simulated runs in this directory")
	firstSeed    = flag.Uint64("seed", 1, "the first seed of the runs that TestWindows* simulate")
	perPlacement = flag.Int("forgeries", 1, "how many violations TestWindows* forge per run, edit and placement")
)

// lossConsequenceClasses returns the anomaly classes that an allowed loss can explain.
func lossConsequenceClasses() []checker.Class {
	return []checker.Class{
		checker.LostWrite, checker.RolledBackRead, checker.Duplicate, checker.InconsistentOffsets, checker.NonmonotonicSend,
		checker.NonmonotonicPoll, checker.PollSkip, checker.UncommittedRead, checker.StaleRead, checker.Nonlinearizable,
		checker.WrongListOffset, checker.ReplicaDivergence, checker.WeakAckLie,
		checker.SkippedMessage, checker.PhantomOffset, checker.OffsetRegress, checker.Reprocessed, checker.TwoOwners, checker.StaleCommit,
		checker.AbortedRead, checker.PrecommittedRead, checker.LostTransaction, checker.TornTransaction, checker.HangingTransaction,
		checker.FencedCommit, checker.DuplicateProcessing,
	}
}

func windowWorkloads() []string { return []string{"log", "group", "txn"} }

// editsFor returns a workload's own edits. It adds the common edits if includeCommon is set, or if
// the workload has none of its own.
func editsFor(workload string, includeCommon bool) []edit {
	specific := map[string][]edit{"group": groupEdits(), "txn": txnEdits()}[workload]
	if includeCommon || specific == nil {
		return append(specific, logEdits()...)
	}
	return specific
}

func TestWindowsOfPlannedRuns(t *testing.T) {
	trials.Integration(t, "many simulations")
	counts, complete := make(tally), true
	for _, plan := range windowPlans() {
		for _, workload := range windowWorkloads() {
			ran := false
			t.Run(fmt.Sprintf("%s-%s-%s", plan.mode, plan.name, workload), func(t *testing.T) {
				s := simulate(t, plan.spec(t, workload, *firstSeed))
				// A power loss keeps a random part of the unflushed data, and sometimes all of it.
				for next := uint64(1); next < 8 && plan.losesMessages && s.withLogs.Report.Count(checker.LostWrite) == 0; next++ {
					s = simulate(t, plan.spec(t, workload, *firstSeed+next))
				}
				assert.Equal(t, plan.losesMessages, s.withLogs.Report.Count(checker.LostWrite) > 0, "whether the plan loses messages")
				open, _ := s.withLogs.Contract.Permits(checker.LostWrite)
				assert.True(t, open, "the plan opens no exemption window")
				ran = s.forgeAll(t, editsFor(workload, trials.Full()), counts)
			})
			complete = complete && ran
		}
	}
	t.Log(counts)
	if !complete {
		return // -run selected some subtests, or a simulation failed
	}
	for _, class := range lossConsequenceClasses() {
		assert.Positive(t, counts[cell{string(class), colInvalidWithLogs}], "no forged %s was forbidden with event logs", class)
	}
	for _, where := range placements() {
		assert.Positive(t, counts[cell{string(where), colInvalidWithLogs}], "no violation was forged %s", where)
	}
}

// ASSAY_SEEDS sets the number of runs, unless -runs supplies them.
func TestWindowsOfSwarmRuns(t *testing.T) {
	counts := make(tally)
	if *storedRuns != "" {
		forgeInStoredRuns(t, counts)
	} else {
		trials.Integration(t, "long sweep")
		forgeInNewRuns(t, counts)
	}
	t.Log(counts)
	assert.Positive(t, counts[cell{"total", colForged}], "no edit fits an exemption window of these runs")
}

func forgeInNewRuns(t *testing.T, counts tally) {
	modes := []string{"master-slave", "isr", "dledger"}
	// Without these options, few swarm runs have an exemption window.
	lossy := map[string]map[string]string{
		"master-slave": {"flush": "async"},
		"isr":          {"unclean.leader.election.enable": "true", "preset": "vendor"},
		"dledger":      {"flush": "async"},
	}
	for i := range trials.Seeds(9) {
		spec := experiment.Default()
		spec.Nemesis, spec.Seed, spec.Time, spec.Rate = []string{nemesis.Swarm}, *firstSeed+uint64(i), 30*time.Second, 50
		spec.Mode, spec.Workload, spec.Pinned = modes[spec.Seed%3], windowWorkloads()[spec.Seed/3%3], []string{"workload"}
		spec.Options, spec.Interval = lossy[spec.Mode], 3*time.Second
		t.Run(fmt.Sprintf("%s-%s-%d", spec.Mode, spec.Workload, spec.Seed), func(t *testing.T) {
			simulate(t, spec).forgeAll(t, editsFor(spec.Workload, true), counts)
		})
	}
}

func forgeInStoredRuns(t *testing.T, counts tally) {
	runs, err := histories.NewStore(*storedRuns).List()
	require.NoError(t, err)
	for _, stored := range runs {
		t.Run(filepath.Base(stored.Dir()), func(t *testing.T) {
			res, err := experiment.Standard().Judge(t.Context(), stored.Dir(), experiment.JudgeOptions{})
			require.NoError(t, err)
			newSimulation(t, res).forgeAll(t, editsFor(res.Summary.Workload, true), counts)
		})
	}
}

// forgeAll applies each edit in each placement, and reports whether -run selected all edits.
func (s *simulation) forgeAll(t *testing.T, edits []edit, counts tally) (complete bool) {
	withoutLogs := s.checkWithoutLogs(t, s.indexed)
	t.Logf("unchanged: %d losses, %s with event logs, %s without", len(s.losses), s.withLogs.Verdict(), withoutLogs.Verdict())
	assert.NotEqual(t, judging.ExitInvalid, withoutLogs.Exit, "the unchanged run is invalid without event logs: %+v",
		slices.DeleteFunc(withoutLogs.Anomalies, func(a judging.AnomalySummary) bool { return a.Permitted }))
	ran := 0
	for i := range edits {
		t.Run(edits[i].name, func(t *testing.T) {
			ran++
			sites := s.sites(&edits[i])
			for _, where := range placements() {
				s.forgeAt(t, comparison{base: s, edit: &edits[i], placement: where}, sites[where], counts)
			}
		})
	}
	return ran == len(edits)
}

// forgeAt tries sites in a seeded order, until enough of the forged histories violate the edit's class.
func (s *simulation) forgeAt(t *testing.T, c comparison, sites []int, counts tally) {
	name := fnv.New64a()
	fmt.Fprint(name, c.edit.name, c.placement)
	r := rand.New(rand.NewPCG(s.manifest.Seed, name.Sum64()))
	r.Shuffle(len(sites), func(i, k int) { sites[i], sites[k] = sites[k], sites[i] })

	// A real loss may explain every attempt. Runs without one ensure that each class is covered.
	const maxSites = 100
	wanted, attempts := *perPlacement, 2**perPlacement
	if c.placement == intactRun {
		attempts *= 3
	}
	for _, site := range sites[:min(len(sites), maxSites*wanted)] {
		if wanted == 0 || attempts == 0 {
			return
		}
		f := newForger(s.run, r, -1)
		if !c.edit.apply(&editor{f, s.indexed, site, &f.h[site]}) {
			continue
		}
		forged, err := f.finish()
		require.NoError(t, err)
		c.op, c.forged = &s.h[site], recorded.Of(forged.h).WithNodes(s.nodeEvents)
		attempts--
		if c.check(t, counts) {
			wanted--
		}
	}
}

// check compares both verdicts, and reports whether the forged class is forbidden with event logs.
func (c *comparison) check(t *testing.T, counts tally) (violated bool) {
	counts.add(c, colForged)
	c.withLogs = c.base.checkWithLogs(t, c.forged)
	if c.withLogs.Exit != judging.ExitInvalid {
		return false
	}
	all, ofClass := c.violations()
	switch {
	case len(all) == 0:
		counts.add(c, colInvariant)
		return false
	case len(ofClass) == 0:
		counts.add(c, colOther)
	default:
		counts.add(c, colInvalidWithLogs)
	}

	c.withoutLogs = c.base.checkWithoutLogs(t, c.forged)
	require.Empty(t, c.withoutLogs.Error)
	counts.add(c, c.withoutLogs.Verdict())
	switch {
	case c.withoutLogs.Exit == judging.ExitValid, c.withoutLogs.Exit == judging.ExitPermitted:
		c.failUnlessExcepted(t, all, counts)
	case c.allExemptWithoutLogs(ofClass):
		counts.add(c, colMasked)
		c.failUnlessExcepted(t, ofClass, counts)
	case c.allExemptWithoutLogs(all):
		counts.add(c, colMasked)
		c.failUnlessExcepted(t, all, counts)
	}
	return len(ofClass) > 0
}

func (c *comparison) failUnlessExcepted(t *testing.T, exempted []checker.Anomaly, counts tally) {
	names := c.exceptionsFor(exempted)
	if names == nil {
		counts.add(c, colFailed)
		t.Error(c.describe(exempted))
		return
	}
	counts.add(c, colExcepted)
	for _, name := range names {
		counts[cell{name, colExcepted}]++
	}
}
