package systems_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/impossible"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/etcd"
	"github.com/assay-project/assay/harness/target/reference/promise"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/systems"
	"github.com/assay-project/assay/workloads/log"
)

// exitStory is a scenario in which n1 exits in a given way.
type exitStory struct {
	*scenario
	how histories.Exit
}

var (
	failingDisk = histories.Event{Harm: histories.HarmWrites, Traits: histories.Unclassified}
	crash       = histories.Event{Harm: histories.HarmNone, Traits: histories.Crashes}
)

// during injects a fault on a node, calls each step at 6 s, and heals it. The fault's name is meaningless.
func (s exitStory) during(e histories.Event, node string, steps ...func()) {
	s.faults++
	e.Strike = s.faults
	s.Did(histories.NewInject("fault", e, node))
	s.send(1)
	s.At(6 * time.Second)
	for _, step := range steps {
		step()
	}
	heal := histories.NewHeal("fault", s.faults, node)
	heal.Effect, heal.Event.Outcome, heal.Event.Dropped = "done", histories.OutcomeEffective, e.Dropped
	s.Did(heal)
}

func (s exitStory) exit(uptime time.Duration, cause histories.Cause, lastLines ...string) {
	s.how.Uptime, s.how.Listened, s.how.LastLines = int64(uptime), true, lastLines
	op := histories.NewNote(histories.NoteExit, "n1")
	op.Event = &histories.Event{Exit: &s.how, Cause: cause}
	s.Did(op)
}

func (s exitStory) stop()        { s.exit(6*time.Second, "", "giving up") }
func (s exitStory) stopOnError() { s.exit(6*time.Second, histories.CauseDisk, "giving up") }
func (s exitStory) failStart()   { s.exit(time.Millisecond, "", "opening", "bad manifest") }

// crashAt injects a fault on n1, after which it fails to start.
func (s exitStory) crashAt(at time.Duration, e histories.Event) {
	s.At(at)
	s.faults++
	e.Strike = s.faults
	s.Did(histories.NewInject("fault", e, "n1"))
	s.At(at + time.Second)
	s.failStart()
	heal := histories.NewHeal("fault", s.faults, "n1")
	heal.Effect, heal.Event.Outcome = "done", histories.OutcomeEffective
	s.Did(heal)
}

// serveUntil lets n1 acknowledge a send at a later time.
func (s exitStory) serveUntil(at time.Duration) { s.At(at); s.send(1) }

// crashRules checks the log workload as an experiment does.
func crashRules(terms contract.Terms) judge.Rules {
	rules := log.Judging(terms)
	rules.Checkers = append(rules.Checkers, impossible.Checker{NeverPanics: terms.NeverPanics})
	return rules
}

// judgeOnTargetFile checks a scenario against a guarantee of a target file.
func judgeOnTargetFile(t *testing.T, s *scenario, guarantee string, keys ...string) judge.Judgement {
	t.Helper()
	noBug(s)
	catalog := systems.Catalog()
	parsed, err := catalog.ParseTarget(target.UserFile{Text: []byte(minimalTarget + strings.Join(keys, "\n"))}, true)
	require.NoError(t, err)
	in := judge.Input{History: s.History(), NoScans: true, Rules: crashRules}
	in.Promise, err = parsed.Promise(target.Config{Mode: "replication", Nodes: 3, Options: map[string]string{"guarantee": guarantee}})
	require.NoError(t, err)
	return judge.Judge(t.Context(), in)
}

func TestExitIsJudgedByItsCircumstances(t *testing.T) {
	const flushed, cached = "majority-flushed", "majority-cached"
	const valid, unknown, invalid = judge.ExitValid, judge.ExitUnknown, judge.ExitInvalid
	wipe, corrupt := histories.Event{Harm: histories.HarmDisk, Traits: histories.Crashes}, histories.Event{Harm: histories.HarmBits, Traits: histories.Restarts}
	clock := histories.Event{Harm: histories.HarmNone, Traits: histories.ShiftsClock}
	torn := powerLossEvent
	torn.DiskStop = &histories.DiskStop{Node: "n1", After: "tear=db"}
	for _, c := range []struct {
		name, guarantee string
		want            int
		story           func(s exitStory)
	}{
		{"no fault", flushed, invalid, func(s exitStory) { s.At(6 * time.Second); s.stop() }},
		{"failing disk", flushed, valid, func(s exitStory) { s.during(failingDisk, "n1", s.stopOnError) }},
		{"another node's disk", flushed, invalid, func(s exitStory) { s.during(failingDisk, "n2", s.stop) }},
		{"just after disk errors", flushed, valid, func(s exitStory) { s.during(failingDisk, "n1"); s.stopOnError() }},
		{"long after disk errors", flushed, invalid, func(s exitStory) {
			s.during(failingDisk, "n1")
			s.serveUntil(12 * time.Second)
			s.exit(12*time.Second, histories.CauseDisk, "nil map")
		}},
		{"long after a disk error that it logged and survived", flushed, invalid, func(s exitStory) {
			s.during(failingDisk, "n1")
			s.serveUntil(12 * time.Second)
			s.exit(12*time.Second, histories.CauseDisk, "append: Input/output error", "assertion failed")
		}},
		{"no memory for a damaged length", flushed, invalid, func(s exitStory) {
			s.during(crash, "n1")
			s.At(7 * time.Second)
			s.exit(time.Millisecond, "", "a record of 99999999999 bytes: out of memory")
		}},
		{"no start on the healed disk", flushed, invalid, func(s exitStory) { s.during(failingDisk, "n1", s.stopOnError, s.failStart) }},
		{"no start after a kill", cached, invalid, func(s exitStory) { s.during(crash, "n1", s.failStart) }},
		{"no start after a power loss", flushed, invalid, func(s exitStory) { s.during(powerLossEvent, "n1", s.failStart) }},
		{"no start after a power loss, not promised", cached, unknown, func(s exitStory) { s.during(powerLossEvent, "n1", s.failStart) }},
		{"long after a power loss", cached, invalid, func(s exitStory) {
			s.during(powerLossEvent, "n1")
			s.serveUntil(12 * time.Second)
			s.stop()
		}},
		{"no start after corruption", flushed, valid, func(s exitStory) { s.during(corrupt, "n1"); s.failStart() }},
		{"no start after a wipe", flushed, valid, func(s exitStory) { s.during(wipe, "n1", s.failStart) }},
		{"no start after a torn first start", flushed, unknown, func(s exitStory) {
			s.during(wipe, "n1")
			s.crashAt(7*time.Second, torn)
		}},
		{"no start after a wipe, nor after a later crash", flushed, valid, func(s exitStory) {
			s.during(wipe, "n1", s.failStart)
			s.crashAt(7*time.Second, torn)
		}},
		{"killed before its peers could reject it", flushed, valid, func(s exitStory) { s.during(wipe, "n1"); s.crashAt(7*time.Second, crash) }},
		{"killed long after a wipe", flushed, unknown, func(s exitStory) { s.during(wipe, "n1"); s.crashAt(12*time.Second, crash) }},
		{"killed after it had rejoined", flushed, invalid, func(s exitStory) {
			s.during(wipe, "n1")
			s.serveUntil(11 * time.Second)
			s.crashAt(12*time.Second, crash)
		}},
		{"long after a wipe", flushed, invalid, func(s exitStory) { s.during(wipe, "n1"); s.serveUntil(12 * time.Second); s.stop() }},
		{"no start without a peer", flushed, unknown, func(s exitStory) { s.during(crash, "n2", s.failStart) }},
		{"no start with the peer either", flushed, invalid, func(s exitStory) {
			s.during(crash, "n2", s.failStart)
			s.At(7 * time.Second)
			s.failStart()
		}},
		{"wrong clock", flushed, unknown, func(s exitStory) { s.during(clock, "n1", s.stop) }},
	} {
		for _, how := range []histories.Exit{{Status: 0}, {Status: 1}, {Status: 134}, {Status: 2, Panic: "panic: giving up"}} {
			s := exitStory{newScenario(), how}
			c.story(s)
			j := judgeOnTargetFile(t, s.scenario, c.guarantee)
			require.Equal(t, c.want, j.Exit, "%s, %+v: %+v %v", c.name, how, j.Anomalies, j.Unknown)
			require.LessOrEqual(t, len(j.Anomalies), 1, "%s: all exits have one ruling", c.name)
		}
	}
}

func TestCrashAfterAWipeIsBlamedOnlyWithProof(t *testing.T) {
	const rejection = "panic: tocommit(9) is out of range [lastIndex(0)]. Was the raft log corrupted, truncated, or lost? (raft/log.go:203)"
	for want, all := range map[int][]histories.Exit{
		judge.ExitUnknown: {
			{Status: 2, Panic: rejection},
			{Status: 1, LastLines: []string{"repaired wal/0.wal", "the member has already been bootstrapped"}},
			{Status: 1, LastLines: []string{"cannot open /data/intact.db"}},
			{Status: 1, LastLines: []string{`{"level":"fatal","logger":"raft","msg":"the member was removed"}`}},
		},
		judge.ExitInvalid: {
			{Status: 128 + 7},
			{Status: 128 + 11},
			{Status: 2, Panic: "fatal error: fault, in go.etcd.io/bbolt.(*freelist).read (freelist.go:265)"},
			{Status: 2, Panic: "panic: runtime error: index out of range"},
			{Status: 2, Panic: "panic: open /data/log: bad header"},
			{Status: 1, LastLines: []string{"0.wal has no header"}},
			{Status: 1, LastLines: []string{"cannot parse meta.json"}},
		},
	} {
		for _, how := range all {
			s, torn := exitStory{newScenario(), how}, powerLossEvent
			torn.DiskStop = &histories.DiskStop{Node: "n1", After: "create=meta.json"}
			torn.Dropped = &histories.Dropped{}
			for _, path := range []string{"0", "log", "raft", "wal/0.wal"} {
				torn.Dropped.Files = append(torn.Dropped.Files, histories.DroppedFile{Node: "n1", Path: path, Bytes: 512})
			}
			s.during(histories.Event{Harm: histories.HarmDisk, Traits: histories.Crashes}, "n1")
			s.during(torn, "n1", func() { s.At(7 * time.Second); s.exit(time.Millisecond, "", how.LastLines...) })
			j := judgeOnTargetFile(t, s.scenario, "majority-flushed")
			require.Equal(t, want, j.Exit, "%+v: %+v %v", how, j.Anomalies, j.Unknown)
		}
	}
}

func TestFileCanPromiseARestartWithoutDurability(t *testing.T) {
	for key, want := range map[string]int{"": judge.ExitUnknown, "\nrestarts-after: power-loss": judge.ExitInvalid} {
		for _, guarantee := range []string{"leader-written", "majority-cached"} {
			s := exitStory{newScenario(), histories.Exit{Status: 1}}
			s.during(powerLossEvent, "n1", s.failStart)
			require.Equal(t, want, judgeOnTargetFile(t, s.scenario, guarantee, key).Exit, guarantee+key)
		}
	}
	_, err := systems.Catalog().ParseTarget(target.UserFile{Text: []byte(minimalTarget + "\nrestarts-after: wipe")}, true)
	require.ErrorContains(t, err, "power-loss")
}

func TestNoServerHasAProgramFaultByDesign(t *testing.T) {
	const sigbus, sigsegv = 128 + 7, 128 + 11
	clock := histories.Event{Harm: histories.HarmNone, Traits: histories.ShiftsClock}
	nilDereference := histories.Exit{Status: 2, Panic: "panic: runtime error: invalid memory address or nil pointer dereference"}
	for _, c := range []struct {
		how   histories.Exit
		fault histories.Event
		want  int
		text  string
	}{
		{histories.Exit{Status: sigsegv}, failingDisk, judge.ExitInvalid, "SIGSEGV"},
		{histories.Exit{Status: sigsegv}, clock, judge.ExitInvalid, "SIGSEGV"},
		{nilDereference, failingDisk, judge.ExitInvalid, "nil pointer"},
		{histories.Exit{Status: 2, Panic: "SIGSEGV: segmentation violation"}, failingDisk, judge.ExitInvalid, "SIGSEGV"},
		{histories.Exit{Status: 134, Stopping: true}, crash, judge.ExitInvalid, "crashed during its shutdown (signal 6)"},
		{histories.Exit{Status: sigbus}, failingDisk, judge.ExitValid, ""},
	} {
		for _, guarantee := range []string{"majority-flushed", "leader-written"} {
			s := exitStory{newScenario(), c.how}
			s.during(c.fault, "n1", s.stopOnError)
			j := judgeOnTargetFile(t, s.scenario, guarantee)
			require.Equal(t, c.want, j.Exit, "%s, %+v: %+v %v", guarantee, c, j.Anomalies, j.Unknown)
			for a := range j.Report.All() {
				require.Contains(t, a.Explanation, c.text)
			}
		}
	}
}

// etcd leaves its panics unspecified from a disk fault until the end of the run.
func TestExemptionForPanicsCoversNoFailedStart(t *testing.T) {
	guarantee, err := etcd.Target().Promise(target.Config{Nodes: 3})
	require.NoError(t, err)
	for message, want := range map[string]int{"": judge.ExitInvalid, "panic: bad page": judge.ExitUnknown} {
		s := exitStory{newScenario(), histories.Exit{Status: 2, Panic: message}}
		s.during(failingDisk, "n2")
		s.At(20 * time.Second)
		s.failStart()
		noBug(s.scenario)
		j := judge.Judge(t.Context(), judge.Input{History: s.History(), NoScans: true, Rules: crashRules, Promise: guarantee})
		require.Equal(t, want, j.Exit, "%+v %v", j.Anomalies, j.Unknown)
	}
}

func TestFailedStartQuotesTheNode(t *testing.T) {
	s := exitStory{newScenario(), histories.Exit{Status: 1}}
	s.during(crash, "n1", s.failStart)
	j := judgeOnTargetFile(t, s.scenario, "leader-cached")
	require.Contains(t, j.Anomalies[0].Explanation, "n1 failed to start (exit code 1), and last logged: bad manifest (after: opening)")

	s = exitStory{newScenario(), histories.Exit{Status: 1}}
	s.during(crash, "n1", func() { s.exit(time.Millisecond, "", "ERROR bad snapshot", "ERROR Exiting with code 1") })
	j = judgeOnTargetFile(t, s.scenario, "leader-cached")
	require.Contains(t, j.Anomalies[0].Explanation, "n1 failed to start (exit code 1) after it logged: ERROR bad snapshot")
	require.NotContains(t, j.Anomalies[0].Explanation, "Exiting", "it follows every reason")
}

func TestLateExitMustNameItsDiskError(t *testing.T) {
	const diskError = "checkpoint: Input/output error"
	for _, c := range []struct {
		how  histories.Exit
		want int
	}{
		{histories.Exit{Status: 1}, judge.ExitValid},
		{histories.Exit{Status: 134}, judge.ExitValid},
		{histories.Exit{Status: 2, Panic: "panic: " + diskError}, judge.ExitValid},
		{histories.Exit{Status: 2, Panic: "panic: index out of range"}, judge.ExitInvalid},
		{histories.Exit{Status: 139}, judge.ExitInvalid},
	} {
		s := exitStory{newScenario(), c.how}
		s.during(failingDisk, "n1")
		s.serveUntil(12 * time.Second)
		s.exit(12*time.Second, histories.CauseDisk, diskError)
		require.Equal(t, c.want, judgeOnTargetFile(t, s.scenario, "majority-flushed").Exit, "%+v", c.how)
	}
}

func TestMachineIsNotTheServersFault(t *testing.T) {
	for lastLine, how := range map[string]histories.Exit{
		"serving":                      {Status: 137},
		"bind: Address already in use": {Status: 1},
		"java.lang.OutOfMemoryError":   {Status: 3},
		"goroutine 1 [running]:":       {Status: 2, Panic: "panic: bind: address already in use"},
	} {
		s := exitStory{newScenario(), how}
		s.At(6 * time.Second)
		s.exit(6*time.Second, "", lastLine)
		require.Equal(t, judge.ExitUnknown, judgeOnTargetFile(t, s.scenario, "leader-flushed").Exit, lastLine)
	}
}

// Earlier releases recorded only an undated panic, at the end of the run.
func TestUndatedPanicMustQuoteItsDiskError(t *testing.T) {
	for _, c := range []struct {
		message, faulted string
		want             int
	}{
		{"panic: saving the term: input/output error", "n1", judge.ExitValid},
		{"panic: saving the term: input/output error", "n2", judge.ExitInvalid},
		{"panic: index out of range", "n1", judge.ExitInvalid},
	} {
		s, note := exitStory{scenario: newScenario()}, histories.NewNote(histories.NotePanic, "n1")
		note.Err = c.message
		s.during(failingDisk, c.faulted)
		s.Did(note)
		require.Equal(t, c.want, judgeOnTargetFile(t, s.scenario, "majority-flushed").Exit, "%+v", c)
	}
}

func TestReferenceBrokerNeverPanics(t *testing.T) {
	for message, want := range map[string]int{"": judge.ExitValid, "panic: input/output error": judge.ExitInvalid} {
		s := exitStory{newScenario(), histories.Exit{Status: 2, Panic: message}}
		s.during(failingDisk, "n1", s.stopOnError)
		noBug(s.scenario)
		guarantee := promise.Config{Mode: promise.DLedger, Groups: 1, Acks: "all"}.Promise()
		j := judge.Judge(t.Context(), judge.Input{History: s.History(), NoScans: true, Rules: crashRules, Promise: guarantee})
		require.Equal(t, want, j.Exit, "%+v %v", j.Anomalies, j.Unknown)
	}
}

// n1 is wiped, crashes at a disk step, and is still unhealthy after the recovery.
func TestWipeExcusesNoNodeThatALaterCrashMayKeepDown(t *testing.T) {
	wipe := histories.Event{Harm: histories.HarmDisk, Traits: histories.Crashes}
	recovers := func(s exitStory) {
		s.during(wipe, "n1")
		s.Did(histories.NewNote(histories.NoteCaughtUp, "n1"))
	}
	isReplaced := func(s exitStory) {
		s.during(wipe, "n1", s.failStart)
		s.Did(histories.NewNote(histories.NoteCaughtUp, "n1"))
	}
	for name, c := range map[string]struct {
		earlier func(exitStory)
		how     *histories.Exit // nil if the process keeps running
		note    string
		want    judge.Ruling
	}{
		"it may wait for its replacement":    {nil, nil, histories.NoteAway, judge.Unspecified},
		"it may lag until its replacement":   {nil, nil, histories.NoteLags, judge.Unspecified},
		"it may reject its disk":             {nil, &histories.Exit{Status: 1}, histories.NoteAway, judge.Unspecified},
		"it has a memory fault":              {nil, &histories.Exit{Status: 128 + 11}, histories.NoteAway, judge.Forbidden},
		"it hangs, unlike after a wipe":      {recovers, nil, histories.NoteAway, judge.Forbidden},
		"it lags, unlike after a wipe":       {recovers, nil, histories.NoteLags, judge.Forbidden},
		"it exits, unlike after a wipe":      {recovers, &histories.Exit{Status: 1}, histories.NoteAway, judge.Forbidden},
		"it had to be replaced after a wipe": {isReplaced, &histories.Exit{Status: 1}, histories.NoteAway, judge.Unspecified},
	} {
		s, torn := exitStory{scenario: newScenario()}, powerLossEvent
		if c.how != nil {
			s.how = *c.how
		}
		if c.earlier != nil {
			c.earlier(s)
		}
		torn.DiskStop = &histories.DiskStop{Node: "n1", After: "tear=db"}
		s.during(wipe, "n1")
		s.during(torn, "n1")
		if s.At(7 * time.Second); c.how != nil {
			s.failStart()
		}
		unhealthy := histories.NewNote(c.note, "n1")
		unhealthy.Part = 0
		s.Did(unhealthy)
		s.Recovered("n1 is unhealthy")
		guarantee, err := etcd.Target().Promise(target.Config{Nodes: 3})
		require.NoError(t, err)
		j := judge.Judge(t.Context(), judge.Input{History: s.History(), NoScans: true, Rules: crashRules, Promise: guarantee})
		i := slices.IndexFunc(j.Anomalies, func(a judge.AnomalySummary) bool { return a.Class == checker.Stall })
		require.GreaterOrEqual(t, i, 0, name)
		require.Equal(t, c.want, judge.RulingOf(j.Anomalies[i].Permitted, j.Anomalies[i].Doubtful), name)
	}
}

// The only node responds after a crash during its first start, but never becomes the leader.
func TestWipeExcusesNoGroupThatALaterCrashLeftWithoutALeader(t *testing.T) {
	wipe, atStep := histories.Event{Harm: histories.HarmDisk, Traits: histories.Crashes}, crash
	atStep.DiskStop = &histories.DiskStop{Node: "n1", After: "rename=term"}
	for name, c := range map[string]struct {
		ledAfterAWipe bool
		crash         histories.Event
		keys          string
		want          judge.Ruling
	}{
		"it led after the preceding wipe":    {true, atStep, "", judge.Forbidden},
		"only an empty node is bootstrapped": {true, atStep, "env: {NEW: '{{.bootstrap}}'}", judge.Unspecified},
		"only its format differs":            {true, atStep, "format: sh -c {{.bootstrap}}", judge.Forbidden},
		"it may need to be bootstrapped":     {false, atStep, "", judge.Unspecified},
		"the crash was at no disk step":      {false, crash, "", judge.Allowed},
	} {
		s := exitStory{scenario: &scenario{Builder: histtest.New()}}
		s.Did(histories.NewGroupNote(0, "n1"))
		if c.ledAfterAWipe {
			s.during(wipe, "n1")
			s.Did(histories.NewNote(histories.NoteCaughtUp, "n1"))
		}
		s.during(wipe, "n1")
		s.during(c.crash, "n1")
		unwell := histories.NewNote(histories.NoteUnwell)
		unwell.Part = 0
		s.At(7 * time.Second).Did(unwell)
		s.Recovered("there is no leader")
		parsed, err := systems.Catalog().ParseTarget(target.UserFile{Text: []byte(minimalTarget + c.keys)}, true)
		require.NoError(t, err)
		guarantee, err := parsed.Promise(target.Config{Mode: "replication", Nodes: 1, Options: map[string]string{"guarantee": "leader-flushed"}})
		require.NoError(t, err)
		j := judge.Judge(t.Context(), judge.Input{History: s.History(), NoScans: true, Rules: crashRules, Promise: guarantee})
		i := slices.IndexFunc(j.Anomalies, func(a judge.AnomalySummary) bool { return a.Class == checker.Stall })
		require.GreaterOrEqual(t, i, 0, name)
		require.Equal(t, c.want, judge.RulingOf(j.Anomalies[i].Permitted, j.Anomalies[i].Doubtful), name)
	}
}
