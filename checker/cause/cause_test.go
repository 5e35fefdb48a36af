package cause_test

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// scenario is a run of n1 and n2 in which n1 acknowledges message 7 at offset 0, at 1 s.
type scenario struct {
	*histtest.Builder
	events         []histories.NodeEvent
	extraAnomalies []checker.Anomaly // reported by Check, in place of other checkers
}

func newScenario() *scenario {
	s := &scenario{Builder: histtest.New()}
	s.Did(histories.NewGroupNote(0, "n1", "n2"))
	s.addEvent(0, "n1", histories.NodeEvent{Kind: histories.NodeOpened})
	s.addEvent(0, "n2", histories.NodeEvent{Kind: histories.NodeOpened})
	s.addEvent(0, "n1", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 1})
	p := s.At(900*time.Millisecond).Send(0, 0, 7).On("n1")
	s.At(1010 * time.Millisecond)
	p.OK(0)
	return s
}

func (s *scenario) addEvent(seconds float64, node string, e histories.NodeEvent) {
	e.Time, e.Node = int64(seconds*1e9), node
	s.events = append(s.events, e)
}

// appendMessage appends the message to the logs of the given nodes.
func (s *scenario) appendMessage(seconds float64, nodes ...string) {
	for _, n := range nodes {
		s.addEvent(seconds, n, histories.NodeEvent{Kind: histories.NodeAppended, Epoch: 1, End: 100, Chain: 1, Topic: 5})
	}
}

func (s *scenario) acknowledge() {
	s.addEvent(1, "n1", histories.NodeEvent{Kind: histories.NodeAcknowledged, Topic: 5})
}

// injectFault injects a fault on a node, which restarts without the message half a second later.
func (s *scenario) injectFault(at time.Duration, fault string, harm histories.Harm, node string, held ...histories.Held) {
	number := int(at / time.Second)
	s.At(at).Did(histories.NewInject(fault, histories.Event{Strike: number, Harm: harm, Held: held}, node))
	s.At(at + time.Second/2).Did(histories.NewHeal(fault, number, node))
	s.addEvent(at.Seconds()+0.5, node, histories.NodeEvent{Kind: histories.NodeOpened})
}

func (s *scenario) becomeLeader(seconds float64, node string) {
	s.addEvent(seconds, node, histories.NodeEvent{Kind: histories.NodeLed, Epoch: 2})
}

func (*scenario) Name() string { return "scenario" }

func (s *scenario) Check(context.Context, histories.Reader) checker.Result {
	return checker.Result{Verdict: checker.Valid, Anomalies: s.extraAnomalies}
}

// finishAndCheck ends the run with the given values as the final log contents, and checks it.
func (s *scenario) finishAndCheck(t *testing.T, values ...int64) (*recorded.Run, *judge.Judgement) {
	s.At(9*time.Second).Whole(0, values...)
	run := recorded.Of(s.History()).WithNodes(s.events)
	return run, new(judge.Judge(t.Context(), judge.Input{History: run, Rules: func(contract.Terms) judge.Rules {
		return judge.Rules{Checkers: []checker.Checker{delivery.New(), s}}
	}}))
}

func TestCausesFromEventLogs(t *testing.T) {
	const lostPrefix = "1 message was lost: n1 acknowledged it"
	for name, c := range map[string]struct {
		build      func(s *scenario)
		name, text string
	}{
		"the only copy is wiped": {func(s *scenario) {
			s.appendMessage(1, "n1")
			s.acknowledge()
			s.injectFault(2*time.Second, "wipe", histories.HarmDisk, "n1")
			s.becomeLeader(3, "n2")
		}, cause.NeverCopied, lostPrefix + " with one copy (replication=async) at 1.0 s, its disk was wiped at 2.0 s, and n2, made leader at 3.0 s, never had it."},
		"a power loss drops unflushed records": {func(s *scenario) {
			s.appendMessage(1, "n1", "n2")
			s.acknowledge()
			s.injectFault(2*time.Second, "power", histories.HarmUnsynced, "n1")
			s.becomeLeader(3, "n1")
		}, cause.NeverFlushed, lostPrefix + " at 1.0 s, lost power at 2.0 s before it was flushed (flush=async), and became leader again without it at 3.0 s, although n2 still had it."},
		"a custom fault is described by its traits": {func(s *scenario) {
			s.appendMessage(1, "n1")
			s.acknowledge()
			s.injectFault(2*time.Second, "unplug", histories.HarmUnsynced, "n1")
			s.History()[len(s.History())-2].Event.Traits = histories.Crashes
			s.becomeLeader(3, "n1")
		}, cause.NeverFlushed, "lost power at 2.0 s before it was flushed"},
		"a violation without fields is quoted": {func(s *scenario) {
			s.acknowledge()
			s.extraAnomalies = []checker.Anomaly{{Class: checker.Invariant, Explanation: "my rule: at 3.0s n2 failed"}}
		}, cause.AnsweredBeforeStored, "the first invariant violation: my rule: at 3.0s n2 failed."},
		"a power loss does not explain the loss of flushed records": {func(s *scenario) {
			s.appendMessage(1, "n1")
			s.acknowledge()
			s.addEvent(1.5, "n1", histories.NodeEvent{Kind: histories.NodeFlushed, End: 100})
			s.injectFault(2*time.Second, "power", histories.HarmUnsynced, "n1")
			s.becomeLeader(3, "n1")
		}, cause.NotKnown, "had flushed it but restarted without it at 2.5 s"},
		"failed reads do not explain a loss": {func(s *scenario) {
			s.appendMessage(1, "n1")
			s.acknowledge()
			s.injectFault(2*time.Second, "unreadable", histories.HarmWrites, "n1")
			s.becomeLeader(3, "n1")
		}, cause.NotKnown, "restarted without it at 2.5 s"},
		"a wipe after the election is not the cause": {func(s *scenario) {
			s.appendMessage(1, "n1")
			s.acknowledge()
			s.becomeLeader(2, "n2")
			s.addEvent(2.5, "n1", histories.NodeEvent{Kind: histories.NodeCut})
			s.injectFault(3*time.Second, "wipe", histories.HarmDisk, "n1")
		}, cause.CutOff, lostPrefix + " with one copy (replication=async) at 1.0 s, n2, made leader at 2.0 s, never had it, and n1 truncated it at 2.5 s."},
		"both copies are wiped": {func(s *scenario) {
			s.appendMessage(1, "n1", "n2")
			s.acknowledge()
			s.injectFault(2*time.Second, "wipe", histories.HarmDisk, "n2")
			s.injectFault(3*time.Second, "wipe", histories.HarmDisk, "n1")
			s.becomeLeader(4, "n2")
		}, cause.AllCopiesDestroyed, "n2's disk was wiped at 2.0 s, n1's disk was wiped at 3.0 s, and n2 was made leader at 4.0 s without it."},
		"nothing was written": {func(s *scenario) { s.acknowledge() }, cause.AnsweredBeforeStored, lostPrefix + " at 1.0 s, when its log had no entry at that position."},
		"an older message has the offset": {func(s *scenario) {
			s.appendMessage(0.5, "n1")
			s.acknowledge()
		}, cause.AnsweredBeforeStored, "without writing it"},
		"the leader overwrites the message": {func(s *scenario) {
			s.appendMessage(1, "n1")
			s.acknowledge()
			s.addEvent(2, "n1", histories.NodeEvent{Kind: histories.NodeAppended, Epoch: 1, End: 90, Chain: 2, Topic: 5})
		}, cause.Overwritten, lostPrefix + " at 1.0 s, and wrote other messages in its place at 2.0 s, without an election."},
		"the event logs show no loss": {func(s *scenario) {
			s.appendMessage(1, "n1", "n2")
			s.acknowledge()
		}, cause.NotKnown, "found that the log ends at offset 0; the cause could not be determined."},
		"no event logs": {func(s *scenario) {
			s.Poll(1, 0, 0).OK(1, histtest.Msgs(0, 7)...)
			s.injectFault(2*time.Second, "power", histories.HarmUnsynced, "n1", histories.Held{Node: "n1", End: 1}, histories.Held{Node: "n2", End: 1})
			s.Replica("n1", 0)
			s.Replica("n2", 0, 7)
			s.events = nil
		}, cause.NotKnown, "; after the run the message is still in the log of n2; the cause could not be determined."},
		"the earliest invariant violation is reported": {func(s *scenario) {
			s.acknowledge()
			s.extraAnomalies = []checker.Anomaly{
				{Class: checker.Invariant, At: 3e9, Statement: "a leader has every committed entry", Detail: "n2 began to lead"},
				{Class: checker.Invariant, At: 1.02e9, Statement: "what is committed has its copies", Detail: "n1 committed position 100"},
			}
		}, cause.AnsweredBeforeStored, "at 1.0 s n1 committed position 100 (violating the invariant that what is committed has its copies)."},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario()
			c.build(s)
			run, j := s.finishAndCheck(t)
			causes := cause.Analyze(t.Context(), run, j, cause.System{Options: map[string]string{"replication": "async", "flush": "async"}}).Causes
			require.Len(t, causes, 1)
			require.Contains(t, causes[0].Text, c.text)
			require.Equal(t, c.name, causes[0].Name)
			require.Equal(t, []int64{7}, causes[0].Values)
			if c.name == cause.Overwritten { // ci/mutants verifies the other examples
				examples, err := os.ReadFile("../../cli/explain_causes.yaml")
				require.NoError(t, err)
				require.Contains(t, strings.Join(strings.Fields(string(examples)), " "), causes[0].Text)
			}
		})
	}
}

func TestRunWithoutAnomaliesHasNoCauses(t *testing.T) {
	_, j := newScenario().finishAndCheck(t, 7)
	require.Nil(t, cause.Analyze(t.Context(), nil, j, cause.System{}).Causes, "the run must not be accessed")
}

func TestCustomAnomalyClassGetsASentence(t *testing.T) {
	s := newScenario()
	s.extraAnomalies = []checker.Anomaly{{Class: "gap", Explanation: "a user's checker found 100% of something"}}
	run, j := s.finishAndCheck(t, 7)
	causes := cause.Analyze(t.Context(), run, j, cause.System{}).Causes
	require.Len(t, causes, 1)
	require.Equal(t, "A user's checker found 100% of something; the cause could not be determined.", causes[0].Text)
}

func TestPanicDuringAnalysisYieldsUnknownCause(t *testing.T) {
	_, j := newScenario().finishAndCheck(t)
	causes := cause.Analyze(t.Context(), nil, j, cause.System{}).Causes
	require.Len(t, causes, 1)
	require.Equal(t, cause.NotKnown, causes[0].Name)
	require.Contains(t, causes[0].Text, "1 lost-write, and the search for the cause crashed")
}

func explain(run *recorded.Run, j *judge.Judgement, system cause.System) []judge.Cause {
	return cause.Analyze(context.Background(), run, j, system).Causes
}
