package cause_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// sampleLeader records a sample with the leader as the only ISR member, and with n2's log end
// offset.
func (s *scenario) sampleLeader(at time.Duration, leader string, end int64, terms ...histories.TermStart) {
	o := histories.Observation{
		Asked: int64(at), Answered: int64(at), Leader: leader, Terms: terms, ISR: []string{leader},
		Logs: []histories.ReplicaLog{{Node: "n2", End: end}},
	}
	s.At(at).Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{o}}))
}

// failover is a fault on n1, after which a leader starts from offset 0.
type failover struct {
	fault       string
	harm        histories.Harm
	dropped     *histories.Dropped
	followerEnd int64 // n2's log end offset after the fault; -1: not observed
	leader      string
	unstored    bool // n1 is seen without the message before the fault
	violation   bool // the guarantee forbids the loss
	survivor    bool // n1 acknowledges another message, which is not lost
	options     map[string]string
	assumed     string // an option whose value was not read
}

func (f failover) explain(t *testing.T) judge.Cause {
	t.Helper()
	s, final := newScenario(), []int64{}
	if f.assumed != "" {
		setting := histories.EffectiveSetting{Name: f.assumed, Value: f.options[f.assumed], Source: histories.SourceAssumed}
		s.Did(histories.NewObservedNote(histories.Event{Settings: []histories.EffectiveSetting{setting}}))
	}
	if f.survivor {
		s.Send(0, 0, 8).On("n1").OK(1)
		s.Send(1, 0, 9).Info()
		final = []int64{9, 8}
	}
	if f.unstored {
		o := histories.Observation{Asked: 15e8, Answered: 15e8, Leader: "n1", Logs: []histories.ReplicaLog{{Node: "n1"}}}
		s.At(1500 * time.Millisecond).Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{o}}))
	}
	s.injectFault(2*time.Second, f.fault, f.harm, "n1")
	s.History()[len(s.History())-1].Event.Dropped = f.dropped
	if f.followerEnd >= 0 {
		s.sampleLeader(3*time.Second, "n1", f.followerEnd)
	}
	s.sampleLeader(4*time.Second, f.leader, 0, histories.TermStart{Epoch: 2, Leader: f.leader})
	s.events = nil
	run, j := s.finishAndCheck(t, final...)
	for i := range j.Anomalies {
		j.Anomalies[i].Permitted = !f.violation
	}
	return explain(run, j, cause.System{
		Options: f.options,
		Remedies: contract.Remedies{
			Flush: []string{"sync=always"}, Ack: []string{"wait=1"}, MinISR: []string{"isr=2"}, Election: []string{"unclean=false"},
			Cautions: map[string]string{"isr=2": "Add a replica.\nAdd a replica."},
		},
		Quote: func(span cause.LogSpan) string { return "line of " + span.Node },
	})[0]
}

func TestStallReportsBrokerErrorCode(t *testing.T) {
	s := newScenario()
	s.Batch(0, 0, 8, 9).Fail()
	failed := &s.History()[len(s.History())-1]
	failed.Code = "NOT_ENOUGH_REPLICAS"
	s.extraAnomalies = []checker.Anomaly{{Class: checker.Stall, Explanation: "no progress", Witnesses: []int64{failed.Index}}}
	run, j := s.finishAndCheck(t, 7)
	require.Contains(t, cause.Analyze(t.Context(), run, j, cause.System{}).Causes[0].Text, "1 send failed with NOT_ENOUGH_REPLICAS")
}

func TestPowerLossAfterWhichNoNodeLeads(t *testing.T) {
	files := []histories.DroppedFile{{Node: "n1", Bytes: 100}, {Node: "n2", Bytes: 100}}
	for damaged, want := range map[int]string{1: cause.NotKnown, 2: cause.NeverFlushed} {
		s := newScenario()
		s.At(2 * time.Second).Did(histories.NewInject("power", histories.Event{Strike: 1, Harm: histories.HarmUnsynced}, "n1", "n2"))
		heal := histories.NewHeal("power", 1, "n1", "n2")
		heal.Event.Dropped = &histories.Dropped{Nodes: []string{"n1", "n2"}, Files: files[:damaged]}
		s.At(3 * time.Second).Did(heal)
		s.events = nil
		run, j := s.finishAndCheck(t)
		system := cause.System{Options: map[string]string{"sync": "2m"}, Copies: 2}
		system.Remedies.Flush = []string{"sync=always"}
		require.Equal(t, want, explain(run, j, system)[0].Name)
	}
}

func TestCausesWithoutEventLogs(t *testing.T) {
	kill := failover{fault: "kill", harm: histories.HarmNone, leader: "n2", options: map[string]string{"wait": "0", "isr": "2"}}
	wipe := failover{fault: "wipe", harm: histories.HarmDisk, leader: "n2", options: map[string]string{"wait": "1", "isr": "1"}}
	power := failover{fault: "power", harm: histories.HarmUnsynced, leader: "n1", options: map[string]string{"sync": "2m"}}
	unchanged := func(*failover) {}
	lostBytes := &histories.Dropped{Nodes: []string{"n1"}, Files: []histories.DroppedFile{{Node: "n1", Bytes: 1000}}}
	for name, c := range map[string]struct {
		base               failover
		change             func(*failover)
		name, remedy, text string
	}{
		"a follower lags": {kill, unchanged, cause.CutOff, "wait=1",
			"n1 acknowledged it (wait=0) at 1.0 s, was killed at 2.0 s, and n2, elected by 4.0 s, never had it."},
		"an unclean election": {kill, func(f *failover) { f.options = map[string]string{"unclean": "true"} },
			cause.CutOff, "unclean=false", "elected uncleanly (unclean=true)"},
		"the new leader was seen with the message": {kill, func(f *failover) { f.followerEnd = 1 }, cause.NotKnown, "", "could not be determined"},
		"a later message survived":                 {kill, func(f *failover) { f.survivor = true }, cause.NotKnown, "", "could not be determined"},
		"the leader never stored the message":      {kill, func(f *failover) { f.unstored = true }, cause.NotKnown, "", "could not be determined"},
		"a violation has no remedy":                {kill, func(f *failover) { f.violation = true }, cause.CutOff, "", "never had it"},
		"a kill destroys nothing":                  {kill, func(f *failover) { f.leader = "n1" }, cause.NotKnown, "", "could not be determined"},

		"the only copy is wiped":          {wipe, unchanged, cause.NeverCopied, "isr=2", "its disk was wiped at 2.0 s"},
		"the minimum ISR is assumed":      {wipe, func(f *failover) { f.assumed = "isr" }, cause.NeverCopied, "", "was wiped"},
		"the remedy is already in effect": {wipe, func(f *failover) { f.options = map[string]string{"isr": "2"} }, cause.NeverCopied, "", "with one copy"},
		"the follower was not observed":   {wipe, func(f *failover) { f.leader, f.followerEnd = "n1", -1 }, cause.NotKnown, "", "could not be determined"},

		"a power loss":       {power, unchanged, cause.NeverFlushed, "sync=always", "lost power at 2.0 s before it was flushed (sync=2m)"},
		"a follower kept it": {power, func(f *failover) { f.followerEnd = 1 }, cause.NeverFlushed, "sync=always", "lost power"},
		"a follower kept it, and the election may have been unclean": {power, func(f *failover) {
			f.followerEnd, f.options = 1, map[string]string{"sync": "2m", "unclean": "true"}
		}, cause.NotKnown, "", "could not be determined"},
		"the disk lost nothing": {power, func(f *failover) { f.dropped = &histories.Dropped{Nodes: []string{"n1"}} },
			cause.NotKnown, "", "could not be determined"},
		"the disk lost bytes, and the setting is unknown": {power, func(f *failover) { f.dropped, f.options = lostBytes, nil },
			cause.NeverFlushed, "sync=always", "before it was flushed"},
		"the disk lost bytes, although every write is flushed": {power, func(f *failover) {
			f.dropped, f.options = lostBytes, map[string]string{"sync": "always"}
		}, cause.NotKnown, "", "could not be determined"},
		"every write is flushed": {power, func(f *failover) { f.options = map[string]string{"sync": "always"} },
			cause.NotKnown, "", "could not be determined"},
	} {
		t.Run(name, func(t *testing.T) {
			c.change(&c.base)
			got := c.base.explain(t)
			require.Contains(t, got.Text, c.text)
			require.Equal(t, c.name, got.Name)
			require.Equal(t, c.remedy, got.Remedy)
			require.Equal(t, c.remedy == "isr=2", got.Caution == "Add a replica.")
			require.Equal(t, c.name != cause.NotKnown, got.LogLine == "line of "+c.base.leader)
		})
	}
}

// Metadata names a crashed leader until the next election, even after that node has restarted.
func TestOnlyANewEpochProvesThatARestartedNodeLed(t *testing.T) {
	for epoch, want := range map[int64]string{1: cause.NotKnown, 2: cause.NeverFlushed} {
		s := newScenario()
		sample := func(at time.Duration, epoch int64, logs ...histories.ReplicaLog) {
			o := histories.Observation{Asked: int64(at), Answered: int64(at), Leader: "n1", Epoch: &epoch, Logs: logs}
			s.At(at).Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{o}}))
		}
		sample(1500*time.Millisecond, 1)
		s.injectFault(2*time.Second, "power", histories.HarmUnsynced, "n1")
		s.History()[len(s.History())-1].Event.Dropped = &histories.Dropped{
			Nodes: []string{"n1"}, Files: []histories.DroppedFile{{Node: "n1", Bytes: 100, Parts: []int32{0}}},
		}
		sample(4*time.Second, epoch, histories.ReplicaLog{Node: "n1"})
		s.sampleLeader(5*time.Second, "n2", 0, histories.TermStart{Epoch: 3, Leader: "n2"})
		s.events = nil
		run, j := s.finishAndCheck(t)
		require.Equal(t, want, explain(run, j, cause.System{})[0].Name, "epoch %d", epoch)
	}
}

func TestLossIsAttributedToMissingTopic(t *testing.T) {
	explain := func(missingPart int32, final ...int64) judge.Cause {
		s := newScenario()
		s.Send(1, 0, 9).Info()
		note := histories.NewNote(histories.NoteTopicGone, "n1,n2")
		note.Part = missingPart
		s.At(8 * time.Second).Did(note)
		s.events = nil
		run, j := s.finishAndCheck(t, final...)
		return cause.Analyze(t.Context(), run, j, cause.System{}).Causes[0]
	}
	got := explain(0)
	require.Equal(t, cause.TopicGone, got.Name)
	require.Equal(t, "1 message was lost: n1 acknowledged it at 1.0 s, no fault was active, "+
		"and at 8.0 s n1 and n2 still denied that the topic exists.", got.Text)
	require.Equal(t, cause.NotKnown, explain(1).Name, "another partition is gone")
	require.Equal(t, cause.NotKnown, explain(0, 9).Name, "the topic came back")
}

func TestStallIsAttributedToMissingTopicOnlyIfTheyOverlap(t *testing.T) {
	for until, want := range map[int]string{0: cause.NotKnown, 1: cause.TopicGone} {
		s := &scenario{Builder: histtest.New()}
		failAt := func(second int64) int64 {
			s.At(time.Duration(second)*time.Second).Send(0, 0, second).Fail()
			return int64(len(s.History()) - 1)
		}
		failures := []int64{failAt(1)}
		note := histories.NewNote(histories.NoteTopicGone, "n1")
		note.Part = 0
		s.At(2 * time.Second).Did(note)
		failures = append(failures, failAt(3))
		s.extraAnomalies = []checker.Anomaly{{Class: checker.Stall, Explanation: "no progress", Witnesses: failures[:until+1]}}
		run, j := s.finishAndCheck(t)
		require.Equal(t, want, cause.Analyze(t.Context(), run, j, cause.System{}).Causes[0].Name)
	}
}

// n1 acknowledges a message at 1 s, is wiped at 3 s, and is seen to lead without the message at 5 s.
func TestPromotionBeforeAWipeIsNotTheLoss(t *testing.T) {
	for promoted, want := range map[time.Duration]string{2 * time.Second: "without it by 5.0 s", 4 * time.Second: "without it at 4.0 s"} {
		s := newScenario()
		promoteIf := func(isDue bool) {
			if isDue {
				s.At(promoted).Did(histories.NewPromoteNote(0, "n1", histories.Promote{Epoch: 2, Safe: true}))
			}
		}
		alone := histories.Observation{Asked: 15e8, Answered: 15e8, Leader: "n1", Replicas: []string{"n1"}}
		s.At(1500 * time.Millisecond).Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{alone}}))
		promoteIf(promoted < 3*time.Second)
		s.injectFault(3*time.Second, "wipe", histories.HarmDisk, "n1")
		promoteIf(promoted > 3*time.Second)
		s.sampleLeader(5*time.Second, "n1", 0, histories.TermStart{Epoch: 3, Leader: "n1"})
		s.events = nil
		run, j := s.finishAndCheck(t)
		require.Contains(t, explain(run, j, cause.System{})[0].Text, want)
	}
}
