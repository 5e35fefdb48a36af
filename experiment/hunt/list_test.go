package hunt

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/nemesis"
)

func statuses(r *Result) map[string]string {
	all := make(map[string]string)
	for _, e := range r.List.Entries {
		if e.Status != statusNotApplicable {
			all[e.Mode+" "+e.Episode] = e.Status
		}
	}
	return all
}

func readRecords(t *testing.T, r *Result) (all []Record) {
	for line := range strings.Lines(readFile(t, r.Out, runsFile)) {
		var record Record
		require.NoError(t, json.Unmarshal([]byte(line), &record))
		all = append(all, record)
	}
	return all
}

func TestListRunsInEveryModeBeforeTheSearch(t *testing.T) {
	o := testOptions(t)
	o.Modes, o.Budget = nil, 4*time.Minute
	r := new(fakeSystem).runHunt(t, o, time.Hour)
	require.True(t, r.List.Finished)
	for _, mode := range []string{"master-slave", "dledger", "isr"} {
		require.Equal(t, statusPassed, statuses(r)[mode+" control"])
		require.Equal(t, statusPassed, statuses(r)[mode+" crash-all"])
	}
	records := readRecords(t, r)
	firstRandom := slices.IndexFunc(records, func(record Record) bool { return slices.Contains(record.Nemesis, nemesis.Swarm) })
	require.Equal(t, 3, firstRandom, "one cluster serves all episodes of a mode")
	require.Contains(t, readFile(t, o.Out, IndexFile), `<span data-status="passed">passed</span>`)
}

func TestUnfinishedListStatesTheBudgetThatFinishesIt(t *testing.T) {
	trials.Integration(t, "long hunts")
	o := testOptions(t)
	o.Modes, o.Budget = nil, 2*time.Minute
	r := (&fakeSystem{startDelay: 10 * time.Second}).runHunt(t, o, time.Hour)
	require.False(t, r.List.Finished)
	require.Positive(t, r.List.count(statusNotRun))
	for _, mode := range []string{"master-slave", "dledger", "isr"} {
		require.Equal(t, statusPassed, statuses(r)[mode+" control"])
	}
	require.Zero(t, r.List.count(statusNoVerdict), "no episode is cut off")
	require.Regexp(t, `about --budget \d+m would finish them(?s:.*)decisive episodes are untested`, r.Text())
	var junit strings.Builder
	require.NoError(t, r.JUnit(&junit))
	require.Regexp(t, `name="decisive-episodes"(?s:.*)<skipped`, junit.String())

	short, needed := o.Budget, time.Duration(r.List.NeededBudgetMS)*time.Millisecond
	o.Out, o.Budget = t.TempDir(), needed/2 // the estimate allows time for restarts, which the fake does not need
	r = (&fakeSystem{startDelay: 10 * time.Second}).runHunt(t, o, time.Hour)
	require.False(t, r.List.Finished)
	require.Equal(t, statusPassed, statuses(r)["isr crash-all"], "the last mode gets its share")

	o.Out, o.Budget = t.TempDir(), needed
	require.True(t, (&fakeSystem{startDelay: 10 * time.Second}).runHunt(t, o, time.Hour).List.Finished)

	o.Out, o.Budget, o.ExtendForList = t.TempDir(), short, true
	synctest.Test(t, func(t *testing.T) {
		r, err := Run(t.Context(), (&fakeSystem{startDelay: 10 * time.Second}).catalog(), o)
		require.NoError(t, err)
		require.True(t, r.List.Finished)
		require.Greater(t, r.Runs.Total, 3, "random runs follow")
		require.LessOrEqual(t, r.WallMS, r.List.WallMS+short.Milliseconds()/2)
	})
}

func TestFailureWithoutFaultsIsOneReport(t *testing.T) {
	trials.Integration(t, "long hunts")
	o := testOptions(t)
	o.Budget = 3 * time.Minute
	r := (&fakeSystem{options: func(int64) fakecluster.Options { return withBugs(3, true) }}).runHunt(t, o, time.Hour)
	require.Equal(t, judge.ExitInvalid, r.Exit)
	require.Len(t, r.Groups, 1, r.Text())
	g := r.Groups[0]
	require.True(t, g.WithoutFaults)
	require.NotEmpty(t, g.Also, "it has several symptoms")
	require.Contains(t, readFile(t, o.Out, g.Report), ", without any fault")
	require.Equal(t, statusFailed, statuses(r)["master-slave control"])
	require.Equal(t, statusFailed, statuses(r)["master-slave crash-all"], "its own loss would look like the control's")

	o.Out, o.Accept, o.Budget = t.TempDir(), []string{g.ID}, 2*time.Minute
	r = (&fakeSystem{options: func(int64) fakecluster.Options { return withBugs(3, true) }}).runHunt(t, o, time.Hour)
	require.Equal(t, judge.ExitInvalid, r.Exit, "one ID does not accept the other symptoms")

	o.Out, o.Accept, o.Budget = t.TempDir(), append(slices.Collect(maps.Keys(g.Also)), g.ID), 2*time.Minute
	r = (&fakeSystem{options: func(cluster int64) fakecluster.Options {
		if cluster == 1 {
			return withBugs(3, true)
		}
		return fakecluster.Options{Idle: true}
	}}).runHunt(t, o, 10*time.Second)
	require.Equal(t, 1, r.Runs.Invalid)
	require.Equal(t, judge.ExitUnknown, r.Exit, "an accepted failure without faults is no pass")
}

func TestSearchContinuesAfterAFailedControl(t *testing.T) {
	trials.Integration(t, "long hunts")
	for faulty, want := range map[int64]string{0: statusPassed, 1000: statusFailed} {
		s := &fakeSystem{faulty: faulty, options: func(int64) fakecluster.Options { return withBugs(0, true) }}
		r := s.runHunt(t, testOptions(t), time.Hour)
		require.Equal(t, want, statuses(r)["master-slave crash-all"])
		control := find(r.Groups, func(g *Group) bool { return g.WithoutFaults })
		require.Equal(t, initialReruns, control.Reproducer.Reruns)
		require.Equal(t, r.Runs.Total, control.Count)
		loss := find(r.Groups, func(g *Group) bool { return g.Symptom.Class == checker.LostWrite })
		require.Equal(t, faulty > 0, loss != nil, r.Text())
		require.Nil(t, find(r.Groups, func(g *Group) bool { return g != control && g.Symptom.Class == checker.AbortedRead }))
	}
}

func TestUncheckedControlStopsTheFaultsIfItRecurs(t *testing.T) {
	trials.Integration(t, "long hunts")
	for unreadable, want := range map[int64]string{1: statusPassed, 1000: statusNotRun} {
		o := testOptions(t)
		o.Budget, o.Spec.Options = 8*time.Minute, map[string]string{"partitions": "1"}
		r := (&fakeSystem{options: func(cluster int64) fakecluster.Options {
			if cluster > unreadable {
				return fakecluster.Options{}
			}
			return fakecluster.Options{Mangle: func(op histories.Op, err error) (histories.Op, error) {
				if op.F == histories.Final || op.F == histories.Scan {
					err = harness.ErrNotApplied
				}
				return withBugs(0, true).Mangle(op, err)
			}}
		}}).runHunt(t, o, time.Hour)
		require.Equal(t, statusFailed, statuses(r)["master-slave control"])
		require.Equal(t, want, statuses(r)["master-slave crash-all"])
	}
}

func TestControlAloneIsNoPass(t *testing.T) {
	o := testOptions(t)
	r := (&fakeSystem{options: func(int64) fakecluster.Options { return fakecluster.Options{Idle: true} }}).runHunt(t, o, 10*time.Second)
	require.Equal(t, statusPassed, statuses(r)["master-slave control"])
	require.Zero(t, r.Runs.Total)
}

func TestGroupGetsOneRerunUntilTheListIsDone(t *testing.T) {
	trials.Integration(t, "long hunts")
	o := testOptions(t)
	o.Modes, o.Budget = nil, 8*time.Minute
	var events []string
	synctest.Test(t, func(t *testing.T) {
		o.Log = func(line string) { events = append(events, line) }
		r, err := Run(t.Context(), (&fakeSystem{faulty: 1000}).catalog(), o)
		require.NoError(t, err)
		require.True(t, r.List.Finished)
		require.Equal(t, statusFailed, statuses(r)["isr crash-all"])
		require.Contains(t, readFile(t, o.Out, IndexFile), `<span data-status="failed">failed</span><br><a href=`)
	})
	done := slices.IndexFunc(events, func(line string) bool { return strings.HasPrefix(line, "decisive episodes") })
	during, after := strings.Join(events[:done], "\n"), strings.Join(events[done:], "\n")
	require.Regexp(t, `recurred`, during)
	require.NotRegexp(t, `shrunk|of \d+ reruns`, during)
	require.Regexp(t, `of \d+ reruns`, after)
}

func TestEpisodesAfterAStallRunOnANewCluster(t *testing.T) {
	trials.Integration(t, "long hunts")
	o := testOptions(t)
	o.Budget = 10 * time.Minute
	r := (&fakeSystem{options: func(cluster int64) fakecluster.Options {
		stallsAt := time.Now().Add(2 * time.Second)
		return fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
			s.Up = s.Up && (cluster != 2 || time.Now().Before(stallsAt))
			return s
		}}
	}}).runHunt(t, o, time.Hour)
	require.Equal(t, 1, r.List.count(statusFailed), statuses(r))
	require.Equal(t, statusPassed, statuses(r)["master-slave crash-all"])
	require.True(t, r.List.Finished)
}

func TestSeedsSelectOnlyRandomRuns(t *testing.T) {
	o := testOptions(t)
	o.Seeds = 2
	r := new(fakeSystem).runHunt(t, o, time.Hour)
	records := readRecords(t, r)
	require.Len(t, records, 2)
	require.Equal(t, o.Spec.Seed, records[0].Seed)
	require.Contains(t, readFile(t, o.Out, IndexFile), "not run, because --seeds")
}
