package hunt

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/report"
)

// withBugs returns a cluster whose final reads lack the last messages of partition 0. If rejectsStored
// is set, it also rejects the first message of each partition after storing it.
func withBugs(lost int, rejectsStored bool) fakecluster.Options {
	return fakecluster.Options{Mangle: func(op histories.Op, err error) (histories.Op, error) {
		switch {
		case err != nil:
		case op.F == histories.Send && op.Offset == 0 && rejectsStored:
			err = harness.ErrNotApplied
		case (op.F == histories.Final || op.F == histories.Scan) && op.Part == 0:
			op.HW = max(1, op.HW-int64(lost))
			op.Msgs = slices.DeleteFunc(op.Msgs, func(m histories.Message) bool { return m.Offset >= op.HW })
		}
		return op, err
	}}
}

// huntOneSeed returns the groups by class. Cluster 1 is that of the search run, 2 that of the first
// rerun, and 3 that of the first shrink attempt.
func huntOneSeed(t *testing.T, budget time.Duration, options func(cluster int64) fakecluster.Options) (*Result, map[checker.Class]*Group) {
	o := testOptions(t)
	o.Seeds = 1
	o.Budget = budget
	o.Spec.Options = map[string]string{"partitions": "1"}
	r := (&fakeSystem{options: options}).runHunt(t, o, time.Hour)
	groups := make(map[checker.Class]*Group)
	for _, g := range r.Groups {
		groups[g.Symptom.Class] = g
	}
	return r, groups
}

func TestSecondBugGetsAReportInAnyRun(t *testing.T) {
	trials.Integration(t, "long hunts")
	for i, kind := range []string{kindSearch, kindRerun, kindShrink} {
		r, groups := huntOneSeed(t, 4*time.Minute, func(cluster int64) fakecluster.Options { return withBugs(3, cluster == int64(i+1)) })
		require.Len(t, r.Groups, 2, r.Text())
		second := groups[checker.AbortedRead]
		require.Equal(t, kind, second.Occurrences[0].Kind)
		require.Positive(t, second.Reproducer.FailedOtherwise, "it was rerun")
		require.Contains(t, readFile(t, r.Out, second.Report), "--symptom "+second.ID)
		require.FileExists(t, filepath.Join(r.Out, second.ID, "run", "report.html"))
		require.Contains(t, groups[checker.LostWrite].Also, second.ID)
	}
}

func TestFarLargerLossInARerunIsKeptAndShown(t *testing.T) {
	r, groups := huntOneSeed(t, 2*time.Minute, func(cluster int64) fakecluster.Options {
		return withBugs(map[int64]int{1: 3, 2: 55}[cluster], false)
	})
	g := groups[checker.LostWrite]
	require.Len(t, g.Occurrences, 2, r.Text())
	require.EqualValues(t, 3, g.Occurrences[0].Size)
	require.EqualValues(t, 55, g.Occurrences[1].Size, g.Occurrences[1].Summary)
	require.FileExists(t, filepath.Join(r.Out, g.Occurrences[1].Run, "history.jsonl"))
	for _, output := range []string{r.Text(), readFile(t, r.Out, g.Report), readFile(t, r.Out, IndexFile)} {
		require.Contains(t, output, "a rerun had a far larger failure, which may be another bug (55 lost-write")
		require.Contains(t, output, ", in 1 with a far larger failure")
	}
}

func TestRerunDoesNotWaitForAStallAfterItsSymptom(t *testing.T) {
	r, groups := huntOneSeed(t, time.Minute, func(cluster int64) fakecluster.Options {
		o := withBugs(0, true)
		if cluster > 1 {
			o.Unwell = func(s harness.NodeState) harness.NodeState { return harness.NodeState{Node: s.Node} }
		}
		return o
	})
	require.Len(t, r.Groups, 1, "stopping causes no failure: %s", r.Text())
	rerun := groups[checker.AbortedRead].Occurrences[1]
	require.True(t, rerun.Stopped)
	var verdict report.Document
	require.NoError(t, series.ReadJSON(filepath.Join(r.Out, rerun.Run, histories.VerdictFile), &verdict))
	require.Less(t, verdict.Summary.WallMS, int64(10_000))
	require.Positive(t, r.Groups[0].Reproducer.Recurred)
}

// slowBoot is a cluster whose nodes take a long time to start again.
type slowBoot struct{ fakeCluster }

func (c slowBoot) Boot(ctx context.Context, n harness.NodeID) error {
	harness.Sleep(ctx, 30*time.Second)
	return c.fakeCluster.Boot(ctx, n)
}

func TestRerunIsAbandonedOnlyForAKnownKindOfStall(t *testing.T) {
	for _, c := range []struct {
		known     string
		original  time.Duration
		abandoned bool
	}{{detailNoRecovery, 10 * time.Second, true}, {detailNoRecovery, time.Minute, false}, {detailUnavailable, 10 * time.Second, false}} {
		synctest.Test(t, func(t *testing.T) {
			h := &hunter{setup: setup{Options: testOptions(t), catalog: new(fakeSystem).catalog()}, scheduler: newScheduler(1)}
			h.catalog.Environments[0].New = func(cfg experiment.ClusterConfig) (harness.Cluster, func() error, error) {
				cluster, closeLogs, err := new(fakeSystem).newCluster(cfg)
				return slowBoot{cluster.(fakeCluster)}, closeLogs, err
			}
			require.NoError(t, h.prepare(t.Context()))
			h.result.Groups = []*Group{{Symptom: Symptom{Detail: c.known}}}
			spec := h.result.Configurations[0].listSpec
			spec.Nemesis, spec.Time = []string{"kill:follower"}, 20*time.Second
			run := h.runExperiment(t.Context(), kindRerun, spec, h.abandoningStuckRuns(h.Hooks, c.original))
			require.Equal(t, c.abandoned, run.Summary.Interrupted, run.Why())
		})
	}
}

func TestShrinkingWaitsForFirstReruns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScheduler(3)
		first, done := s.announceFirstRerun()
		for _, a := range []*timeAccount{{priority: priorityUrgent}, first, nil} {
			go s.acquire(t.Context(), a)
		}
		synctest.Wait()
		require.Equal(t, 2, s.usage().running)
		require.Equal(t, priorityUrgent, s.waiting[0].account.priority)
		done()
		require.Equal(t, 3, s.usage().running)
	})
}

func TestDiskLimitLeavesSpaceForNewSymptoms(t *testing.T) {
	s := &fakeSystem{options: func(int64) fakecluster.Options { return withBugs(3, false) }}
	synctest.Test(t, func(t *testing.T) {
		h := &hunter{setup: setup{Options: testOptions(t), catalog: s.catalog()}, scheduler: newScheduler(1)}
		require.NoError(t, h.prepare(t.Context()))
		run := h.runExperiment(t.Context(), kindRerun, h.result.Configurations[0].spec, h.Hooks)
		a := h.known.groupRun(run.Result, independentFailures(run.Result), nil, kindRerun).assignments[0]
		require.NoError(t, h.openGroup(a.group, run, a.failures[0]))
		a.opens = false
		isKept := func(used int64, hasNewSymptom bool) bool {
			h.keptBytes = used
			run.keptAs = ""
			require.NoError(t, h.addOccurrence(a, run, hasNewSymptom))
			return a.group.Occurrences[a.group.OtherRuns-1].Run != ""
		}
		require.True(t, isKept(0, false))
		require.Positive(t, h.keptBytes)
		require.False(t, isKept(maxRerunBytes-1, false))
		require.True(t, isKept(maxRerunBytes, true))
		require.False(t, isKept(maxKeptBytes-1, true))
		entries, err := os.ReadDir(h.path(a.group.ID))
		require.NoError(t, err)
		require.Len(t, entries, 4, "the plan, the first run and two reruns")
	})
}
