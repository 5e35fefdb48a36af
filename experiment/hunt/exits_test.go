package hunt

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/internal/trends/memory"
)

// exitRun returns a run in which a node stopped. The server has named the first of the files that lost data if named is 1.
func exitRun(detail string, named int, files ...string) *experiment.Result {
	res, a := killThenPowerLoss(), violation(exitRule)
	a.Node, a.Detail = "n1", "n1 "+detail
	addIncident(res, a).Restarts = []judge.Restart{{Node: "n1", FailedStart: true, Files: files, Named: named}}
	return res
}

func failedStart(line string, named int, files ...string) *experiment.Result {
	return exitRun("failed to start (exit code 1), and last logged: "+line, named, files...)
}

func firstID(res *experiment.Result) string { return independentFailures(res)[0].id() }

func TestFailedStartIsIdentifiedByItsFile(t *testing.T) {
	id := firstID(failedStart("unexpected EOF", 0, "wal/log-0007"))
	for name, c := range map[string]struct {
		res    *experiment.Result
		isSame bool
	}{
		"other words and numbers":      {failedStart("bad checksum", 0, "wal/log-0012", "wal/log-0013"), true},
		"named among others":           {failedStart("log-0003 is short", 1, "wal/log-0003", "index"), true},
		"a panic":                      {exitRun("crashed with: panic: slice bounds out of range", 0, "wal/log-0001"), true},
		"the same words, another file": {failedStart("unexpected EOF", 0, "meta"), false},
		"another file is named":        {failedStart("meta: unexpected EOF", 1, "meta", "wal/log-0007"), false},
		"only a routine line names it": {failedStart("bad term", 1, "wal/log-0007", "meta"), false},
		"no file lost data":            {failedStart("unknown flag", 0), false},
		"several files, none named":    {failedStart("bad checksum", 0, "meta", "wal/log-0007"), false},
	} {
		require.Equal(t, c.isSame, id == firstID(c.res), name)
		require.Equal(t, !c.isSame, hasUnacceptedGroup(t, c.res, id), name)
		require.Equal(t, c.isSame, independentFailures(c.res)[0].isRecurrenceOf(id), name)
	}
}

func TestBareExitCodeAcceptsNoFailedStartWithAFile(t *testing.T) {
	id := firstID(failedStart("INFO closing", 0, "log-1", "meta"))
	require.True(t, hasUnacceptedGroup(t, failedStart("INFO goodbye", 0, "index"), id))
}

func TestStallBehindAFailedStartIsIdentifiedByItsFile(t *testing.T) {
	stallID := func(line, file string) string {
		res := killThenPowerLoss()
		incident := addIncident(res, newFinding(checker.Stall, 0, 0))
		incident.Cause.LastLine, incident.Restarts = line, []judge.Restart{{Node: "n1", FailedStart: true, Files: []string{file}}}
		return firstID(res)
	}
	require.Equal(t, stallID("reading", "log-1"), stallID("waiting", "log-2"))
	require.NotEqual(t, stallID("reading", "log-1"), stallID("reading", "meta"))
}

func TestFailedStartWithoutAFileJoinsTheGroupWithItsWords(t *testing.T) {
	groups := openedBy(t, failedStart("unexpected EOF", 0, "meta"), nil, kindSearch)
	require.Empty(t, openedBy(t, failedStart("unexpected EOF", 0, "log-1", "meta"), groups, kindSearch))
	require.Len(t, openedBy(t, failedStart("bad checksum", 0, "log-1", "meta"), groups, kindSearch), 1)
	require.Len(t, openedBy(t, failedStart("unexpected EOF", 0, "log-1"), groups, kindSearch), 1)
}

func TestExitIsIdentifiedByItsKind(t *testing.T) {
	kinds := [][]string{
		{"exited (signal 11)", "exited (signal 11), and last logged: accepted a client", "exited (signal 11) after it logged: WARN slow disk"},
		{"exited (signal 8), and last logged: accepted a client"},
		{"crashed during its shutdown (signal 11)"},
		{"exited (signal 6), and last logged: assertion failed: offset"},
		{"exited (signal 6), and last logged: assertion failed: term"},
		{"exited (exit code 1)", "exited (exit code 1), and last logged: INFO closing", "exited (exit code 1), and last logged: level=debug bye"},
		{"exited (exit code 3), and last logged: INFO closing"},
		{
			"exited (exit code 1), and last logged: [main] ERROR no leader for 'orders'",
			"exited (exit code 1) after it logged: [scheduler] ERROR no leader for 'users'",
		},
		{"exited (exit code 1), and last logged: [main] ERROR bad index"},
	}
	seen := make(map[string]bool)
	for _, details := range kinds {
		id := firstID(exitRun(details[0], 0))
		require.False(t, seen[id], details[0])
		seen[id] = true
		for _, detail := range details[1:] {
			require.Equal(t, id, firstID(exitRun(detail, 0)), detail)
		}
	}
}

func TestReleasedIDOfAnExitKeepsWorking(t *testing.T) {
	res := failedStart("unexpected EOF", 0, "meta")
	released := independentFailures(res)[0].Symptom
	released.Detail, released.File = "no-panic: failed to start exit code and last unexpected EOF", ""
	require.False(t, hasUnacceptedGroup(t, res, released.id()))
	require.True(t, hasUnacceptedGroup(t, failedStart("bad checksum", 0, "log-1"), released.id()))
	require.True(t, independentFailures(res)[0].isRecurrenceOf(released.id()))

	history, night := new(memory.History), time.Unix(0, 0)
	add := func(s memory.Sighting) {
		night = night.Add(24 * time.Hour)
		history.Add(memory.Night{StartTime: night}, memory.Observation{ID: "1/1", Sightings: []memory.Sighting{s}})
	}
	sightingIn := func(res *experiment.Result) memory.Sighting {
		a := new(knownFailures).groupRun(res, independentFailures(res), nil, kindSearch).assignments[0]
		return a.newSighting(a.failures[0].Symptom)
	}
	add(memory.Sighting{ID: released.id(), Symptom: released.stored()})
	add(sightingIn(res))
	add(sightingIn(failedStart("bad checksum", 0, "meta")))
	require.Len(t, history.Problems, 1)
	add(sightingIn(failedStart("unexpected EOF", 0, "log-1")))
	require.Len(t, history.Problems, 2)
}

// n1 was down from 3 s to 9 s, at first because of an allowed exit.
func TestStallJoinsTheFailedStartOfItsNode(t *testing.T) {
	for name, c := range map[string]struct {
		node, cause string
		failedAt    time.Duration
		want        int
	}{
		"it then failed to start": {"n1", cause.NodeDown, 5 * time.Second, 1},
		"it had failed earlier":   {"n1", cause.NodeDown, 2 * time.Second, 2},
		"another node was down":   {"n2", cause.NodeDown, 5 * time.Second, 2},
		"no node was down":        {"n1", cause.NotKnown, 5 * time.Second, 2},
	} {
		res := failedStart("unexpected EOF", 0, "log-1")
		res.Findings[0].At = int64(c.failedAt)
		stall := addIncident(res, newFinding(checker.Stall, 0, 0))
		stall.FromMS, stall.ToMS, stall.Cause.Name, stall.Cause.Nodes = 3000, 9000, c.cause, []string{c.node}
		require.Len(t, openedBy(t, res, nil, kindSearch), c.want, name)
	}
}
