package cause_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/internal/records/disktrace"
	"github.com/assay-project/assay/internal/records/serverlog"
)

// sampleBounds records a sample whose log ends, of n1 and n2, are only lower bounds.
func (s *scenario) sampleBounds(at time.Duration, leader string, epoch, n1, n2 int64, terms ...histories.TermStart) {
	o := histories.Observation{
		Asked: int64(at), Answered: int64(at), Leader: leader, Epoch: &epoch, Terms: terms,
		Logs: []histories.ReplicaLog{{Node: "n1", End: n1, AtLeast: true}, {Node: "n2", End: n2, AtLeast: true}},
	}
	s.At(at).Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{o}}))
}

// describeSteps returns one line for each step, with a star if it is decisive.
func describeSteps(t cause.Timeline) string {
	var lines []string
	for _, s := range t.Steps {
		line := fmt.Sprintf("%.1f %s", float64(s.At)/1e9, s.Text)
		if s.Decisive {
			line = "*" + line
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}

func logOf(lines map[time.Duration]string) serverlog.Logs {
	var all []serverlog.Line
	for at, text := range lines {
		all = append(all, serverlog.Line{At: at, Timed: true, Text: text})
	}
	slices.SortFunc(all, func(a, b serverlog.Line) int { return int(a.At - b.At) })
	return serverlog.Logs{"n2": slices.Values(all)}
}

func TestDeposedLeaderAcknowledgesAfterTheFailover(t *testing.T) {
	s := newScenario()
	s.events = nil
	s.sampleBounds(1500*time.Millisecond, "n1", 1, 1, 1)
	s.At(2*time.Second).Inject("partition", "n1")
	send := s.At(2500*time.Millisecond).Send(0, 0, 8).On("n1")
	s.sampleBounds(3*time.Second, "n2", 2, 2, 1)
	s.At(4*time.Second).Heal("partition", "n1")
	s.At(4500 * time.Millisecond)
	send.OK(1)
	s.sampleBounds(5*time.Second, "n2", 2, 2, 1)
	s.sampleBounds(5500*time.Millisecond, "n2", 2, 1, 1)
	s.injectFault(6*time.Second, "kill", histories.HarmNone, "n1")
	s.sampleBounds(7*time.Second, "n2", 2, 1, 1, histories.TermStart{Epoch: 2, Leader: "n2", Start: 1})
	s.events = nil
	run, j := s.finishAndCheck(t, 7)

	analysis := cause.Analyze(t.Context(), run, j, cause.System{})
	c := analysis.Incidents[0].Cause
	require.Equal(t, "1 message was lost: after n1 was partitioned at 2.0 s and n2 was seen leading at 3.0 s, "+
		"the deposed n1 acknowledged it at 4.5 s, and n2 continued the log without it.", c.Text)
	require.Equal(t, []int{0}, c.Faults)
	require.Equal(t, []string{"n1"}, c.Location.Nodes)
	require.EqualValues(t, 7000, analysis.ByEvent.Incidents[0].Cause.Location.Damaged.AtMS, "group IDs depend on this time")

	lost := slices.Collect(j.Report.All())[0]
	steps := describeSteps(cause.NewTimelines(run, nil, cause.System{}).Of(lost, &c))
	require.Regexp(t, `(?s)\*2.0 n1 was partitioned.*\*2.5 message 8 was sent to partition 0\n\*3.0 n2 was the leader in epoch 2\n`+
		`\*4.5 n1 acknowledged message 8.*\*5.5 n1's reported log end fell from 2 to 1\n6.0 n1 was killed`, steps)
}

// n1 acknowledges a message just before it is killed. Its successor n2 reuses that offset, and is then
// replaced by n1, which still has its own message.
func TestPredecessorIsNotNamedAsSuccessor(t *testing.T) {
	s := newScenario()
	s.sampleBounds(1500*time.Millisecond, "n1", 1, 1, 1)
	s.At(1800*time.Millisecond).Send(0, 0, 8).On("n1").OK(1)
	s.injectFault(2*time.Second, "kill", histories.HarmNone, "n1")
	s.sampleBounds(3*time.Second, "n2", 2, 0, 1)
	s.At(4*time.Second).Send(0, 0, 9).On("n2").OK(1)
	s.injectFault(5*time.Second, "kill", histories.HarmNone, "n2")
	s.sampleBounds(6*time.Second, "n1", 3, 2, 0)
	s.events = nil
	run, j := s.finishAndCheck(t, 7, 8)

	c := cause.Analyze(t.Context(), run, j, cause.System{}).Causes[0]
	require.Equal(t, []int64{9}, c.Values)
	require.Equal(t, "1 message was lost: at 4.0 s n2 acknowledged message 9 at offset 1 of partition 0; "+
		"at 4.0 s n2 acknowledged message 9 at offset 1, although at 1.8 s n1 acknowledged message 8 at offset 1; "+
		"the cause could not be determined.", c.Text)
	require.NotContains(t, fmt.Sprint(c.Location), "n1 led without")
}

// n1 is deposed, and still acknowledges a message. Its successor n2 uses the same offset, and later loses it.
func TestDeposedPredecessorIsNotNamedAsSuccessor(t *testing.T) {
	for _, ackers := range [][]string{{"n1", "n2"}, {"n2", "n1"}} {
		s := newScenario()
		s.sampleBounds(1500*time.Millisecond, "n1", 1, 1, 1)
		s.sampleBounds(3*time.Second, "n2", 2, 1, 1)
		for i, node := range ackers {
			s.At(time.Duration(3200+500*i)*time.Millisecond).Send(0, 0, map[string]int64{"n1": 8, "n2": 9}[node]).On(node).OK(1)
		}
		s.injectFault(4*time.Second, "kill", histories.HarmNone, "n1")
		s.sampleBounds(4500*time.Millisecond, "n2", 2, 0, 2)
		s.injectFault(5*time.Second, "kill", histories.HarmNone, "n2")
		s.sampleBounds(6*time.Second, "n1", 3, 2, 0)
		s.events = nil
		run, j := s.finishAndCheck(t, 7, 8)

		c := cause.Analyze(t.Context(), run, j, cause.System{}).Causes[0]
		require.Equal(t, []int64{9}, c.Values)
		require.Equal(t, cause.NotKnown, c.Name, c.Text)
	}
}

func TestTimelineHasEverythingAboutAnOffset(t *testing.T) {
	const second = time.Second
	s := newScenario()
	for _, at := range []time.Duration{2 * second, 2200 * time.Millisecond, 2400 * time.Millisecond} {
		s.At(at).Poll(1, 0, 0).On("n2").OK(1, histtest.Msgs(0, 7)...)
	}
	s.Send(0, 1, 50).On("n1").OK(0)
	s.injectFault(3*second, "kill", histories.HarmNone, "n2")
	s.sampleLogEnds(4*second, 1, 1)
	s.At(5*second).Send(2, 0, 8).On("n2").Info()
	s.At(6*second).Poll(1, 0, 0).On("n2").OK(1, histtest.Msgs(0, 8)...)
	s.At(7*second).Poll(3, 0, 0).On("n1").OK(1, histtest.Msgs(0, 7)...)
	s.At(9*second).Whole(0, 7)
	s.Replica("n2", 0, 8)
	a := &checker.Anomaly{Class: checker.ReplicaDivergence, Offsets: []int64{0}, Witnesses: []int64{int64(s.Len() - 1)}}
	run := recorded.Of(s.History())
	disktrace.Attach(run, traceOfMessage(t, true, []int64{7}))
	system := cause.System{
		PartitionNames: map[string][]int32{"log-0": {0}, "log-1": {1}},
		Logs: logOf(map[time.Duration]string{
			second / 10:             "INFO recovered to offset 0",
			1500 * time.Millisecond: "INFO log-0 advanced past offset 0",
			2500 * time.Millisecond: "INFO Truncating log-0 to offset 5",
			2600 * time.Millisecond: "INFO Truncating log-1 to offset 6",
			2700 * time.Millisecond: "INFO Truncating log-0 to 9 has no effect",
			3600 * time.Millisecond: "INFO recovered to offset 30",
		}),
	}

	timeline := cause.NewTimelines(run, nil, system).Of(a, nil)
	require.Equal(t, "offset 0 of partition 0", timeline.Subject)
	require.Equal(t, `1.0 n1 wrote 7 to log
*1.0 n1 acknowledged message 7 at offset 0 of partition 0
1.1 n1 synced 7
1.5 INFO log-0 advanced past offset 0
2.0 a read from n2 returned message 7 at offset 0
*2.4 a read from n2 returned message 7 at offset 0 of partition 0
*2.5 INFO Truncating log-0 to offset 5
*3.0 n2 was killed (kill, for 0.5 s)
*3.6 INFO recovered to offset 30
*4.0 n1 was the leader
4.0 n2 first reported a log end of 1 after its restart
*5.0 message 8 was sent, and never acknowledged
5.0 the send of message 8 to partition 0 ended with an unknown outcome
*6.0 a read from n2 returned 1 unacknowledged message from offset 0 instead, sent at 5.0 s
7.0 a read from n1 returned message 7 at offset 0
9.0 a read from the system returned message 7 at offset 0
9.0 a scan of n2 returned message 8 at offset 0`, describeSteps(timeline))

	for text, isKeyStep := range map[string]bool{"has no effect": true, "to offset 6": false, "advanced past": false} {
		system.KnownLines = map[checker.Class][]string{a.Class: {text}}
		steps := describeSteps(cause.NewTimelines(run, nil, system).Of(a, nil))
		require.Equal(t, isKeyStep, regexp.MustCompile(`\*.*`+text).MatchString(steps), "%s:\n%s", text, steps)
	}
}

func TestTimelineFollowsACopyInTheEventLogs(t *testing.T) {
	s := newScenario()
	s.appendMessage(1, "n1")
	s.acknowledge()
	s.addEvent(1.5, "n1", histories.NodeEvent{Kind: histories.NodeFlushed, End: 100})
	s.becomeLeader(2, "n2")
	s.addEvent(2.5, "n1", histories.NodeEvent{Kind: histories.NodeCut})
	run, j := s.finishAndCheck(t)

	steps := describeSteps(cause.NewTimelines(run, nil, cause.System{}).Of(slices.Collect(j.Report.All())[0], nil))
	require.Regexp(t, `(?s)1.0 n1 stored the entry of epoch 1 at offset 0.*1.5 n1 synced the entry.*`+
		`\*2.0 n2 became the leader in epoch 2\n\*2.5 n1 truncated the entry`, steps)
}

func TestStallNamesItsNodeStartAndFirstError(t *testing.T) {
	const second = time.Second
	logs := logOf(map[time.Duration]string{
		second / 2:              "ERROR no metrics endpoint",
		2200 * time.Millisecond: "ERROR cannot reach a peer",
		3 * second:              "ERROR no metrics endpoint",
		3500 * time.Millisecond: "WARN retrying after an error",
		4 * second:              "ERROR the logs diverged",
		5 * second:              "ERROR giving up",
	})
	unwell := func(s *scenario, node, problem string) {
		note := histories.NewNote(histories.NoteUnwell, node)
		note.Err = problem
		s.At(8 * second).Did(note)
	}
	for name, c := range map[string]struct {
		build     func(*scenario)
		logs      serverlog.Logs
		nodes     []string
		startMS   int64
		hasEvents bool
	}{
		"only its log dates it": {build: func(s *scenario) { unwell(s, "", "n2 is rejected") }, logs: logs, nodes: []string{"n2"}, startMS: 4000},
		"samples date it": {build: func(s *scenario) {
			s.sampleLogEnds(2800*time.Millisecond, 1, 1)
			s.sampleLogEnds(2900*time.Millisecond, 5, 1)
			s.At(8 * second).Did(histories.NewNote(histories.NoteLags, "n2"))
		}, logs: logs, nodes: []string{"n2"}, startMS: 2900},
		"event logs date it": {build: func(s *scenario) {
			s.appendMessage(3, "n1")
			unwell(s, "", "n2 is rejected")
		}, nodes: []string{"n2"}, startMS: 3000, hasEvents: true},
		"nothing dates it":       {build: func(s *scenario) { unwell(s, "", "n2 is rejected") }, nodes: []string{"n2"}, startMS: 8001},
		"no node is singled out": {build: func(s *scenario) { unwell(s, "", "there is no leader") }, nodes: []string{}, startMS: 8001},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario()
			s.injectFault(2*second, "kill", histories.HarmNone, "n2")
			c.build(s)
			s.Recovered("not healthy")
			s.reportAnomaly(checker.Stall, -1, "")
			if !c.hasEvents {
				s.events = nil
			}
			run, j := s.finishAndCheck(t, 7)
			l := explain(run, j, cause.System{Logs: c.logs})[0].Location
			require.Equal(t, c.nodes, l.Nodes)
			require.Equal(t, c.startMS, l.Damaged.AtMS)
			if c.logs != nil {
				steps := describeSteps(cause.NewTimelines(run, nil, cause.System{Logs: c.logs}).Of(&s.extraAnomalies[0], nil))
				require.Contains(t, steps, "*4.0 ERROR the logs diverged")
			}
		})
	}
}

func TestStallIgnoresErrorsOutsideItsPeriod(t *testing.T) {
	const second = time.Second
	for name, c := range map[string]struct {
		lines map[time.Duration]string
		want  string // the decisive error
	}{
		"at the start": {lines: map[time.Duration]string{second / 2: "ERROR no metrics endpoint", 4 * second: "ERROR diverged"}, want: "*4.0 ERROR diverged"},
		"at shutdown":  {lines: map[time.Duration]string{2200 * time.Millisecond: "ERROR diverged", 60 * second: "ERROR closed"}, want: "*2.2 ERROR diverged"},
	} {
		s := newScenario()
		s.injectFault(2*second, "partition", histories.HarmNone, "n2")
		note := histories.NewNote(histories.NoteUnwell, "")
		note.Err = "n2 is rejected"
		s.At(8 * second).Did(note)
		s.Recovered("not healthy")
		s.reportAnomaly(checker.Stall, -1, "")
		s.events = nil
		run, j := s.finishAndCheck(t, 7)
		system := cause.System{Logs: logOf(c.lines)}
		l := explain(run, j, system)[0].Location
		require.Greater(t, l.Damaged.AtMS, int64(2000), name)
		require.Contains(t, describeSteps(cause.NewTimelines(run, nil, system).Of(&s.extraAnomalies[0], nil)), c.want, name)
		if l.Damaged.AtMS > 4000 {
			require.Contains(t, fmt.Sprint(l.Events), "ERROR diverged", name)
		}
	}
}

func TestStallThatPrecedesAllFaultsKeepsItsFirstError(t *testing.T) {
	s := newScenario()
	s.At(3 * time.Second).Did(histories.NewNote(histories.NoteWell, ""))
	s.injectFault(6*time.Second, "partition", histories.HarmNone, "n1")
	note := histories.NewNote(histories.NoteUnwell, "")
	note.Err = "n2 is rejected"
	s.At(8 * time.Second).Did(note)
	s.Recovered("not healthy")
	s.reportAnomaly(checker.Stall, -1, "")
	s.events = nil
	run, _ := s.finishAndCheck(t, 7)
	system := cause.System{Logs: logOf(map[time.Duration]string{4 * time.Second: "ERROR diverged"})}
	require.Contains(t, describeSteps(cause.NewTimelines(run, nil, system).Of(&s.extraAnomalies[0], nil)), "*4.0 ERROR diverged")
}

func TestStallIsNotAboutTheKeyOfItsWitness(t *testing.T) {
	s := newScenario()
	s.At(2*time.Second).Send(0, 0, 8).Of(5, 1).Info()
	witnesses := []int64{int64(s.Len() - 1)}
	timelines := cause.NewTimelines(recorded.Of(s.History()), nil, cause.System{})
	for _, class := range []checker.Class{checker.Stall, checker.StuckGroup} {
		require.Equal(t, "partition 0", timelines.Of(&checker.Anomaly{Class: class, Witnesses: witnesses}, nil).Subject)
	}
}

func TestTimelineAgreesWithTheStoredLocation(t *testing.T) {
	c := &judge.Cause{Name: cause.NotKnown, Location: &judge.Location{
		Nodes:   []string{"n2"},
		Intact:  judge.Sighting{AtMS: 1500, Node: "n2", Text: "n2 agreed with n1"},
		Damaged: judge.Sighting{AtMS: 4000, Node: "n2", Text: "n2 logged: ERROR diverged"},
		Log:     []judge.Sighting{{AtMS: 3000, Node: "n2", Text: "WARN a short read"}},
	}}
	timeline := cause.NewTimelines(recorded.Of(newScenario().History()), nil, cause.System{}).Of(&checker.Anomaly{Class: checker.Stall, Part: -1}, c)
	require.Equal(t, "*1.5 n2 agreed with n1\n3.0 WARN a short read\n*4.0 n2 logged: ERROR diverged", describeSteps(timeline))
}

func TestKeyStepsAreLimited(t *testing.T) {
	s := newScenario()
	c := &judge.Cause{Name: cause.CutOff, Location: &judge.Location{Damaged: judge.Sighting{AtMS: 30000, Text: "it was gone"}}}
	for i := range 20 {
		s.injectFault(time.Duration(2+i)*time.Second, "kill", histories.HarmNone, "n2")
		c.Faults = append(c.Faults, i)
	}
	steps := describeSteps(cause.NewTimelines(recorded.Of(s.History()), nil, cause.System{}).Of(&checker.Anomaly{Class: checker.Stall, Part: -1}, c))
	require.LessOrEqual(t, strings.Count(steps, "*"), 10)
	require.Contains(t, steps, "*21.0 n2 was killed")
	require.Contains(t, steps, "*30.0 it was gone")
}
