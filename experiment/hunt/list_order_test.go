package hunt

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/internal/trends/memory"
)

func taskWith(nodes int, s stage, episodes ...string) *listTask {
	t := &listTask{nodes: nodes}
	for _, name := range episodes {
		t.entries = append(t.entries, &ListEntry{Episode: name, Status: statusNotRun, stage: s, task: t})
	}
	if t.entries[0].isCrash() {
		t.crash = new(crashTask)
	}
	return t
}

// passNext lets the next run pass, and returns its episodes.
func passNext(p *listProgress) (names []string) {
	turn := p.nextTurns()[0]
	turn.task.runs++
	p.lastHadCrashes = turn.task.crash != nil
	for _, e := range turn.entries {
		e.finish(statusPassed, "")
		names = append(names, e.Episode)
	}
	return names
}

func TestCrashStepsAlternateWithEpisodesAfterTheStandardTest(t *testing.T) {
	episodes := taskWith(3, stageRest, "standard", "a", "b", "c")
	episodes.entries[0].stage = stageStandard
	crashes := taskWith(3, stageRest, "crash@write=a", "crash@sync=a", "crash@tear=a", "crash@write=b", "crash@lag@write=a", "crash@rejoin@write=a")
	p := &listProgress{tasks: []*listTask{crashes, episodes}}
	for _, want := range [][]string{
		{"standard"},
		{"crash@write=a", "crash@write=b", "crash@lag@write=a", "crash@rejoin@write=a"},
		{"a", "b"},
		{"crash@sync=a", "crash@tear=a"},
		{"c"},
	} {
		require.Equal(t, want, passNext(p))
	}
	require.Empty(t, p.nextTurns())
}

func TestFirstRunReachesEachFileAndIsNotCutShortByAFirstStart(t *testing.T) {
	crashes := taskWith(1, stageRest, "crash@write=snapshot", "crash@sync=snapshot", "crash@rename=snapshot",
		"crash@first-start@create=log", "crash@write=log", "crash@delete=log")
	p := &listProgress{tasks: []*listTask{crashes}}
	require.Equal(t, []string{"crash@rename=snapshot", "crash@delete=log", "crash@write=snapshot", "crash@write=log", "crash@sync=snapshot"}, passNext(p))
	require.Equal(t, []string{"crash@first-start@create=log"}, passNext(p))
}

func TestStepsOnAFileWithAFailureComeLast(t *testing.T) {
	crashes := taskWith(1, stageRest, "crash@create=meta", "crash@write=meta", "crash@write=log")
	crashes.entries[0].finish(statusFailed, "")
	require.Equal(t, []string{"crash@write=log", "crash@write=meta"}, passNext(&listProgress{tasks: []*listTask{crashes}}))
}

func TestEntriesThatAFailurePreventedAreUntested(t *testing.T) {
	task := taskWith(3, stageStandard, "before", "after")
	res := killThenPowerLoss()
	res.Summary.Exit, res.Gaps = judge.ExitInvalid, []judge.Reason{judge.ReasonMissingEvidence}
	addIncident(res, newFinding(checker.Stall, 0, 0))
	run := &completedRun{Result: res, assignments: []*assignment{{group: &Group{ID: "stall-1a2b3c4d", Accepted: true}}}}
	before, after := task.entries[0], task.entries[1]
	for range maxAttempts + 1 {
		before.postpone(run, true, true)
		after.record(run, false, true)
	}
	require.Equal(t, statusNoVerdict, before.Status)
	require.Equal(t, statusNotRun, after.Status)
	require.Contains(t, after.Why, "stall-1a2b3c4d")
	p := &listProgress{tasks: []*listTask{task}}
	require.Equal(t, []string{"before"}, passNext(p), "the other may repeat the failure")

	for range maxAttempts {
		after.record(run, false, false)
	}
	require.Empty(t, p.nextTurns(), "a failure that precedes every episode does not keep the list busy")
	require.Equal(t, statusNotRun, after.Status)
}

func TestWorkloadWithTheSameCallsIsNotListed(t *testing.T) {
	keyedStatus := func(workloads ...string) string {
		h := &hunter{setup: setup{Options: testOptions(t), catalog: new(fakeSystem).catalog()}}
		h.Workloads, h.catalog.Workloads = workloads, append(h.catalog.Workloads, experiment.Standard().Workloads[1])
		require.NoError(t, h.prepare(t.Context()))
		return find(h.result.List.Entries, func(e *ListEntry) bool { return e.Workload == "keyed" }).Status
	}
	require.Equal(t, statusNotApplicable, keyedStatus())
	require.Equal(t, statusNotRun, keyedStatus("log", "keyed"))
}

// steppingCluster has disks that reach every step at once, except those of the file "gone".
type steppingCluster struct {
	fakeCluster
	step *atomic.Value
}

func (c steppingCluster) StopDiskAt(_ context.Context, _ harness.NodeID, step string) (harness.Undo, error) {
	c.step.Store(step)
	return func(context.Context) (harness.Effect, error) { c.step.Store(""); return harness.Effect{}, nil }, nil
}

func (c steppingCluster) DiskStop(_ context.Context, n harness.NodeID) (stop *histories.DiskStop, _ error) {
	if step, _ := c.step.Load().(string); step != "" && step != "write=gone" {
		stop = &histories.DiskStop{Node: string(n), After: step}
	}
	return stop, nil
}

func TestListContinuesOnTheNextNight(t *testing.T) {
	trials.Integration(t, "long hunts")
	o := optionsWithPast(t, 100*time.Second)
	o.Spec.Rate, o.Spec.Clients, o.Spec.Pinned = 60, 4, []string{"nodes", "rate", "clients"}
	var learned []memory.ListItem
	for _, file := range strings.Fields("gone a b c d e f g h i j k l m n o p q r s t u v w x y z") {
		key := memory.ListKey{Env: "fake", Mode: "master-slave", Workload: "log", Nodes: o.Spec.Nodes, Episode: "crash@write=" + file}
		learned = append(learned, memory.ListItem{ListKey: key})
	}
	require.NoError(t, (&memory.History{Nights: []memory.Night{}, Lists: map[string][]memory.ListItem{"reference": learned}}).Save(o.Past.File))

	var passed []string // crash steps, night after night
	for day := 0; len(passed) < len(learned); day++ {
		o.Out = t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Duration(day) * 24 * time.Hour)
			r, err := Run(t.Context(), (&fakeSystem{hasDiskSteps: true}).catalog(), o)
			require.NoError(t, err)
			require.False(t, r.List.Finished)
			require.Equal(t, statusPassed, statuses(r)["master-slave crash-all"], "the standard test runs every night")
			require.Equal(t, day == 0, statuses(r)["master-slave crash@write=gone"] != "", "a step that no longer occurs is forgotten")
			before := len(passed)
			for _, record := range readRecords(t, r) {
				for _, variant := range record.Nemesis {
					if name := strings.TrimPrefix(variant, "swarm/"); strings.Contains(name, "=") && name != "crash@write=gone" {
						passed = append(passed, name)
					}
				}
			}
			require.Greater(t, len(passed), before)
			for _, item := range learned[1:] {
				ranTonight := slices.Contains(passed[before:], item.Episode)
				require.Equal(t, ranTonight, statuses(r)["master-slave "+item.Episode] == statusPassed, "%s: %+v", item.Episode, r.List.entryOf(r.Configurations[0], item.Episode))
			}
		})
	}
	for i, name := range passed {
		require.Equal(t, learned[1+i%(len(learned)-1)].Episode, name, "each step runs once, and then the list starts over")
	}
}
