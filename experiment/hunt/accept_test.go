package hunt

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/internal/trends/memory"
	"github.com/assay-project/assay/report"
	"github.com/assay-project/assay/systems"
)

// forgery adds a bug to a history, at the n-th message of a read. That is not the read's last message.
type forgery struct {
	name  string
	reads []string // the functions of the reads that it can start from
	apply func(h histories.History, read *histories.Op, n int)
}

// replaceInReads changes the messages of all reads. It removes those that map to histories.Unset.
func replaceInReads(h histories.History, values map[int64]int64) {
	for i := range h {
		if h[i].F == histories.Send {
			continue
		}
		var msgs []histories.Message
		for _, m := range h[i].Msgs {
			if value, ok := values[m.Value]; ok {
				m.Value = value
			}
			if m.Value != histories.Unset {
				msgs = append(msgs, m)
			}
		}
		h[i].Msgs = msgs
	}
}

func forgeries() (drop forgery, others []forgery) {
	final := []string{histories.Final}
	omit := func(_ histories.History, read *histories.Op, n int) {
		read.Msgs = slices.Delete(slices.Clone(read.Msgs), n, n+1)
	}
	drop = forgery{"drop", final, func(h histories.History, read *histories.Op, n int) {
		replaceInReads(h, map[int64]int64{read.Msgs[n].Value: histories.Unset})
	}}
	return drop, []forgery{
		{"skip", []string{histories.Poll}, omit},
		{"diverge", []string{histories.Scan}, omit},
		{"swap", final, func(h histories.History, read *histories.Op, n int) {
			a, b := read.Msgs[n].Value, read.Msgs[n+1].Value
			replaceInReads(h, map[int64]int64{a: b, b: a})
		}},
		{"reject", []string{histories.Final, histories.Get, histories.Dequeue}, func(h histories.History, read *histories.Op, n int) {
			value := read.Value
			if len(read.Msgs) > 0 {
				value = read.Msgs[n].Value
			}
			for i := range h {
				if op := &h[i]; op.Type == histories.OK && op.Value == value && op.F != read.F && len(op.Msgs) == 0 {
					op.Type, op.Offset, op.Err = histories.Fail, histories.Unset, "rejected"
				}
			}
		}},
	}
}

// on returns a forged copy of a history, or nil if the history has no suitable read.
func (f forgery) on(h histories.History, rng *rand.Rand) histories.History {
	for _, i := range rng.Perm(len(h)) {
		hasMessages := len(h[i].Msgs) > 1 || h[i].Value != histories.Unset
		if h[i].Type == histories.OK && slices.Contains(f.reads, h[i].F) && hasMessages {
			h = slices.Clone(h)
			f.apply(h, &h[i], rng.IntN(max(len(h[i].Msgs)-1, 1)))
			return h
		}
	}
	return nil
}

// storedRun returns the history of a run, and a function that checks a variant of it without event
// logs. path is relative to the repository, or to a released archive if one is named.
func storedRun(t *testing.T, archive, path string) (histories.History, func(histories.History) *experiment.Result) {
	dir, root := t.TempDir(), filepath.Join("..", "..")
	if archive == "" {
		require.NoError(t, os.CopyFS(dir, os.DirFS(filepath.Join(root, path))))
	} else {
		out, err := exec.CommandContext(t.Context(), "tar", "-xzf", root+"/ci/released/testdata/runs/"+archive+".tar.gz", "-C", dir).CombinedOutput()
		require.NoError(t, err, "%s", out)
		dir = filepath.Join(dir, path)
	}
	files, _ := filepath.Glob(filepath.Join(dir, histories.HistoryFile+"*"))
	require.Len(t, files, 1)
	h, _, err := histories.ReadFile(files[0])
	require.NoError(t, err)
	require.NoError(t, os.Remove(files[0]))
	require.NoError(t, os.RemoveAll(filepath.Join(dir, histories.EventsFile)))
	return h, func(h histories.History) *experiment.Result {
		var b bytes.Buffer
		require.NoError(t, histories.Write(&b, h))
		require.NoError(t, os.WriteFile(filepath.Join(dir, histories.HistoryFile), b.Bytes(), 0o644))
		res, err := systems.Catalog().Judge(t.Context(), dir, experiment.JudgeOptions{})
		require.NoError(t, err)
		return res
	}
}

func TestAcceptedLossHidesNoForgedViolation(t *testing.T) {
	for name, c := range map[string]struct {
		archive, path string
		hasLoss       bool // otherwise one is forged
	}{
		"log":                 {"", "histories/corpus/runs/quiet", false},
		"keyed":               {"", "histories/corpus/runs/keyed-strict", false},
		"txn":                 {"", "histories/corpus/runs/txn", false},
		"group":               {"4f99b478-local-group", "", false},
		"log, reused offsets": {"", "systems/testdata/kafka-empty-eligible-replica", true},
		"compacted":           {"", "systems/testdata/kafka-empty-eligible-replica-compacted", true},
		"queue":               {"5185948e-hunt-queue-register", "lost-write-70fad795/run", true},
		"register":            {"5185948e-hunt-queue-register", "lost-write-a1b9b0c9/run", true},
	} {
		t.Run(name, func(t *testing.T) {
			original, check := storedRun(t, c.archive, c.path)
			drop, others := forgeries()
			tested := 0
			for seed := range uint64(trials.Size(1, 25)) {
				rng, h := rand.New(rand.NewPCG(seed, 0)), original
				if !c.hasLoss {
					h = drop.on(h, rng)
				}
				lossAlone := check(h)
				for _, f := range others {
					if forged := f.on(h, rng); forged != nil && requireSecondBugFails(t, fmt.Sprint(f.name, " ", seed), lossAlone, check(forged)) {
						tested++
					}
				}
			}
			require.Positive(t, tested)
		})
	}
}

// requireSecondBugFails accepts the failures of one run. It returns false if the other run has no
// further violations, or only more of an accepted class.
func requireSecondBugFails(t *testing.T, name string, first, both *experiment.Result) bool {
	known := &knownFailures{accepted: make(map[string]bool)}
	accepted := independentFailures(first)
	for _, f := range accepted {
		known.accepted[f.id()] = true
	}
	added := slices.DeleteFunc(slices.Clone(both.Summary.Anomalies), func(a judge.AnomalySummary) bool {
		return a.Permitted || a.Count <= countViolations(&first.Summary, a.Class)
	})
	isAccepted := func(f failure) bool { return f.Class == added[0].Class }
	if len(accepted) == 0 || len(added) == 0 || slices.ContainsFunc(accepted, isAccepted) {
		return false
	}
	group := func(res *experiment.Result, existing []*Group) *grouping {
		return known.groupRun(res, independentFailures(res), existing, kindRerun)
	}
	before, after := group(first, nil), group(both, nil)
	require.Empty(t, before.open, name)
	assert.NotEmpty(t, after.open, "%s passes: %s", name, added[0].Explanation)
	for _, a := range both.Summary.Anomalies {
		if slices.ContainsFunc(after.open, func(f *failure) bool { return f.Class == a.Class }) && !a.Permitted {
			assert.Empty(t, a.Follows, name)
		}
	}
	assertEveryIncidentIsGrouped(t, both, after)

	isOpen := func(g *Group) bool { return !g.Accepted }
	for _, last := range []*grouping{group(both, before.groups), group(first, after.groups)} {
		assert.True(t, slices.ContainsFunc(last.groups, isOpen), "%s passes in one order of the runs", name)
	}
	return true
}

func assertEveryIncidentIsGrouped(t *testing.T, res *experiment.Result, gr *grouping) {
	grouped := make(map[int]bool)
	for _, a := range gr.assignments {
		for _, f := range a.members {
			grouped[f.incident.Number] = true
		}
	}
	for _, inc := range res.Summary.Incidents {
		assert.Equal(t, inc.Ruling == judge.Forbidden, grouped[inc.Number], "incident %d: %s", inc.Number, inc.Cause.Text)
	}
}

func TestFindingAcceptsItsStoredRunsWithAllConsequences(t *testing.T) {
	for _, suffix := range []string{"", "-compacted"} {
		const finding = "kafka-empty-eligible-replica"
		h, check := storedRun(t, "", "systems/testdata/"+finding+suffix)
		res := check(h)
		require.Greater(t, len(res.Summary.Anomalies), 1)
		require.False(t, hasUnacceptedGroup(t, res, finding))

		for name, value := range map[string]string{"eligible.leader.replicas.version": "0", "min.insync.replicas": "1"} {
			other := *res
			other.Settings = slices.Insert(slices.Clone(res.Settings), 0, report.Setting{Name: name, Value: value})
			require.True(t, hasUnacceptedGroup(t, &other, finding), "the bug cannot occur with %s=%s", name, value)
		}
		res.Summary.Version = "3.9.1"
		require.True(t, hasUnacceptedGroup(t, res, finding))
	}
}

func TestAcceptedLossLeavesAnOngoingFailureOpen(t *testing.T) {
	past := filepath.Join(t.TempDir(), "past.json")
	hunt := func(skips bool, accept ...string) *Result {
		mangle := func(op histories.Op, err error) (histories.Op, error) {
			if op.F != histories.Send && op.Part == 0 {
				op.Msgs = slices.DeleteFunc(slices.Clone(op.Msgs), func(m histories.Message) bool {
					return m.Offset == 3 || skips && op.F == histories.Poll && m.Offset == 12
				})
			}
			return op, err
		}
		o := testOptions(t)
		o.Seeds, o.Accept, o.Budget, o.Past.File = 1, accept, 45*time.Second, past
		system := &fakeSystem{options: func(int64) fakecluster.Options { return fakecluster.Options{Mangle: mangle} }}
		return system.runHunt(t, o, time.Hour)
	}
	loss := hunt(false).Groups[0].ID
	r := hunt(false, loss)
	require.Equal(t, judge.ExitValid, r.Exit, r.Text())
	for _, output := range []string{r.Text(), readFile(t, r.Out, IndexFile)} {
		require.Contains(t, output, "not linearizable: 1 of 1 run")
	}
	require.Contains(t, readFile(t, r.Out, runsFile), `"linearizability":{"result":"no"`)
	for range 2 {
		require.Equal(t, judge.ExitInvalid, hunt(true, loss).Exit)
	}
}

func TestAcceptedLossHidesNoMissingVerdict(t *testing.T) {
	hunt := func(scanErr, closeErr error, accept ...string) *Result {
		mangle := func(op histories.Op, err error) (histories.Op, error) {
			if op.F != histories.Send && op.Part == 0 {
				op.Msgs = slices.DeleteFunc(slices.Clone(op.Msgs), func(m histories.Message) bool { return m.Offset == 3 })
			}
			if op.F == histories.Scan && op.Part == 1 && scanErr != nil {
				return op, scanErr
			}
			return op, err
		}
		o := testOptions(t)
		o.Seeds, o.Accept = 1, accept
		if len(accept) == 0 { // too short to shrink the failure
			o.Budget = 45 * time.Second
		}
		system := &fakeSystem{closeErr: closeErr, options: func(int64) fakecluster.Options { return fakecluster.Options{Mangle: mangle} }}
		return system.runHunt(t, o, time.Hour)
	}
	loss, broken := hunt(nil, nil).Groups[0].ID, errors.New("broken")
	for want, r := range map[int]*Result{judge.ExitUnknown: hunt(broken, nil, loss), judge.ExitError: hunt(nil, broken, loss)} {
		assert.Equal(t, want, r.Exit, r.Text())
		assert.Len(t, r.Groups, 1)
		assert.Len(t, r.Problems, 1)
	}
}

// The history and --accept know a loss under an ID that it no longer has.
func TestOutdatedIDHidesNothing(t *testing.T) {
	o := optionsWithPast(t, 45*time.Second)
	hunt := func(day int, accept string) *Result {
		o.Accept = []string{accept}
		return huntOnDay(t, day, true, o)
	}
	const outdated = "lost-write-0b9e3069"
	current := hunt(0, outdated).Groups[0].ID
	accepted := hunt(1, current)
	require.True(t, accepted.Groups[0].Accepted)
	require.Empty(t, accepted.UnmatchedIDs)
	require.NotContains(t, accepted.Text(), "matched no failure")
	require.NoError(t, os.WriteFile(o.Past.File, []byte(strings.ReplaceAll(readFile(t, o.Past.File), current, outdated)), 0o644))

	r := hunt(2, outdated)
	require.Equal(t, judge.ExitInvalid, r.Exit, r.Text())
	require.Equal(t, current, r.Groups[0].ID)
	require.False(t, r.Groups[0].Accepted)
	require.Equal(t, []string{outdated}, r.UnmatchedIDs)
	var junit strings.Builder
	require.NoError(t, r.JUnit(&junit))
	for _, output := range []string{r.Text(), readFile(t, r.Out, IndexFile), readFile(t, r.Out, summaryFile), junit.String()} {
		require.Contains(t, output, outdated+" matched no failure; if an unaccepted failure is the same bug, accept its ID")
	}

	history, warning := memory.Load(o.Past.File)
	require.Empty(t, warning)
	require.Len(t, history.Problems, 1)
	p := history.Problems[0]
	require.Equal(t, outdated, p.ID)
	require.Len(t, p.Seen, 3)
	require.False(t, p.Last().Accepted)
	require.Zero(t, p.CleanReruns)
	require.Equal(t, current, p.Plan.Symptom, "later reruns and bisections look for the current symptom")
}
