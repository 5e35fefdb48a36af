package hunt

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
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
	crashes := taskWith(3, stageRest, "crash@write=a", "crash@write=b", "crash@write=c", "crash@write=d", "crash@lag@write=a", "crash@rejoin@write=a")
	p := &listProgress{tasks: []*listTask{crashes, episodes}}
	for _, want := range [][]string{
		{"standard"},
		{"crash@write=a", "crash@lag@write=a", "crash@rejoin@write=a", "crash@write=b"},
		{"a", "b"},
		{"crash@write=c", "crash@write=d"},
		{"c"},
	} {
		require.Equal(t, want, passNext(p))
	}
	require.Empty(t, p.nextTurns())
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
