// Each rule that a target's page lists as checked must reject a history under that target's own
// guarantee, and accept a similar correct one.

package systems_test

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/groups"
	"github.com/assay-project/assay/checker/impossible"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/harness/target/kafka"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/internal/records/disktrace"
	"github.com/assay-project/assay/workloads/log"
)

// ruleViolation continues a new scenario. If broken is true, it violates one rule.
type ruleViolation struct {
	field, name string
	class       checker.Class
	only        string // the only target whose client records such a history, if any
	record      func(s *scenario, broken bool)
}

var ruleViolations = []ruleViolation{
	{"Copies", "one replica", checker.WeakAckLie, "", keepOneCopy},
	{"Acked", "late write", checker.EarlyAck, "", ackBeforeWriting},
	{"Visible", "late write", checker.EarlyAck, "", serveBeforeWriting},
	{"AckersServe", "rejected polls", checker.Stall, "", rejectPolls},
	{"AckersServe", "latest offset after a failover", checker.Invariant, "kafka", lowerLatestOffsetAfterFailover},
	{"LinearReads", "stale poll", checker.StaleRead, "", serveStalePoll},
	{"StableLeaderReads", "stale poll", checker.StaleRead, "", serveStalePoll},
	{"StableLeaderReads", "timestamp lookup", checker.WrongListOffset, "", skipMessageInLookup},
	{"CommittedScans", "wrong last entry", checker.ReplicaDivergence, "", scanWrongTail},
	{"Silences", "rejected sends", checker.Stall, "", rejectSendsWithoutFollower},
	{"Offsets.Silences", "rejected joins", checker.StuckGroup, "", rejectJoinsWithoutFollower},
	{"StepsDown", "isolated leader", checker.Invariant, "", leadInIsolation},
	{"Retention.Bytes", "early removal", checker.LostWrite, "", removeEarly},
	{"Retention.Age", "early removal", checker.LostWrite, "", removeEarly},
}

func TestRulesRejectTheirViolations(t *testing.T) {
	for _, system := range realTargets() {
		for _, d := range decisions[system.Name] {
			if d.status != checked {
				continue
			}
			for field := range strings.FieldsSeq(d.fields) {
				tested := false
				for _, v := range ruleViolations {
					if v.field == field && (v.only == "" || v.only == system.Name) {
						tested = true
						t.Run(system.Name+"/"+field+"/"+v.name, func(t *testing.T) { v.test(t, promiseFor(t, system, d.with)) })
					}
				}
				require.True(t, tested, "no history violates %s of %s", field, system.Name)
			}
		}
	}
}

func (v ruleViolation) test(t *testing.T, p contract.Promise) {
	good, bad := newScenario(), newScenario()
	v.record(good, false)
	v.record(bad, true)
	require.Empty(t, forbiddenClasses(t, good, p))
	require.Contains(t, forbiddenClasses(t, bad, p), v.class)
	overloaded := newScenario()
	v.record(overloaded, true)
	overloaded.overloadedFor(overloaded.now())
	require.Equal(t, !v.class.IsLiveness(), slices.Contains(forbiddenClasses(t, overloaded, p), v.class), "an overload explains only outages")
	promiseField(&p, v.field).SetZero()
	p.Acked = cmp.Or(p.Acked, &contract.Durability{}) // nil would derive it from the exemptions
	require.NotContains(t, forbiddenClasses(t, bad, p), v.class, "only this rule may reject the history")
}

func forbiddenClasses(t *testing.T, s *scenario, p contract.Promise) (classes []checker.Class) {
	t.Helper()
	run := recorded.Of(s.History())
	if s.storedAt != nil {
		disktrace.Attach(run, s.diskTrace(t, run))
	}
	j := judge.Judge(t.Context(), judge.Input{History: run, Promise: p, NoScans: true, Rules: func(terms contract.Terms) judge.Rules {
		rules := log.Judging(terms)
		rules.Checkers = append(rules.Checkers, impossible.Checker{AcksShown: terms.AckersServe}, groups.New(terms))
		return rules
	}})
	require.Empty(t, j.Error)
	for _, a := range j.Anomalies {
		if !a.Permitted && !a.Doubtful {
			classes = append(classes, a.Class)
		}
	}
	return classes
}

// ifBroken selects the value for the broken history or for the correct one.
func ifBroken[T any](broken bool, wrong, right T) T {
	if broken {
		return wrong
	}
	return right
}

func (s *scenario) now() time.Duration { return time.Duration(s.History()[s.Len()-1].Time) }

func (s *scenario) observe(leader string, epoch int64, logs ...histories.ReplicaLog) {
	at := int64(s.now() + time.Millisecond)
	logs = append(logs, histories.ReplicaLog{Node: leader, End: int64(len(s.log))})
	s.Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{{
		Asked: at, Answered: at, Leader: leader, Epoch: &epoch, Logs: logs,
	}}}))
}

// whileDown records what happens while a node is killed.
func (s *scenario) whileDown(node string, during func()) {
	s.faults++
	e := crashEvent
	e.Strike = s.faults
	s.Did(histories.NewInject("kill", e, node))
	during()
	heal := histories.NewHeal("kill", s.faults, node)
	heal.Effect = "done"
	s.Did(heal)
}

// repeatEachSecond calls attempt for longer than any target's failover takes, or else only briefly.
func (s *scenario) repeatEachSecond(tooLong bool, attempt func()) {
	for range ifBroken(tooLong, 150, 3) {
		attempt()
		s.At(s.now() + time.Second)
	}
}

func keepOneCopy(s *scenario, broken bool) {
	s.finish()
	s.Leader(0, "n1")
	s.Replica("n1", 0, s.log...)
	for _, follower := range []string{"n2", "n3"} {
		s.Replica(follower, 0, ifBroken(broken, s.log[:2], s.log)...)
	}
}

// diskTrace returns a trace in which every node writes and syncs each message at s.storedAt.
func (s *scenario) diskTrace(t *testing.T, run *recorded.Run) *disktrace.Trace {
	var stored bytes.Buffer
	w := disktrace.NewWriter(&stored, 0)
	for _, node := range []string{"n1", "n2", "n3"} {
		w.Add(&disktrace.Record{Node: node, Kind: disktrace.KindFile, File: 1})
		for i := range run.Sends {
			at := s.storedAt(&run.Sends[i])
			w.Add(&disktrace.Record{Time: at, Node: node, Kind: disktrace.KindWrite, File: 1, Numbers: []int64{run.Sends[i].Value}})
			w.Add(&disktrace.Record{Time: at, Node: node, Kind: disktrace.KindSync, File: 1})
		}
	}
	require.NoError(t, w.Close())
	return disktrace.Read(&stored)
}

func ackBeforeWriting(s *scenario, broken bool) {
	s.storedAt = func(m *recorded.Send) int64 { return ifBroken(broken, m.Return+1, m.Call) }
	s.finish()
}

func serveBeforeWriting(s *scenario, broken bool) {
	s.storedAt = func(m *recorded.Send) int64 { return ifBroken(broken, m.Return, m.Call) }
	send := s.Send(1, 0, 4).On("n1")
	s.Poll(2, 0, 3).On("n1").OK(4, histtest.Msgs(3, 4)...)
	send.OK(3)
	s.log = append(s.log, 4)
	s.finish()
}

func rejectPolls(s *scenario, broken bool) {
	s.repeatEachSecond(broken, func() {
		s.send(1)
		s.Poll(2, 0, 3).On("n1").Rejected(histories.CodeOffsetNotAvailable)
	})
	s.finish()
}

func lowerLatestOffsetAfterFailover(s *scenario, broken bool) {
	s.whileDown("n1", func() {
		s.List(2, 0, histories.Latest).On("n2").OK(ifBroken[int64](broken, 2, 3))
		s.Send(1, 0, 4).On("n2").OK(3)
		s.log = append(s.log, 4)
	})
	s.finish()
}

func serveStalePoll(s *scenario, broken bool) {
	s.whileDown("n3", func() {
		s.observe("n1", 1)
		s.send(2)
		end := ifBroken[int64](broken, 4, 5)
		s.Poll(2, 0, 3).On("n1").OK(end, histtest.Msgs(3, s.log[3:end]...)...)
		s.send(1)
		s.observe("n1", 1)
	})
	s.finish()
}

func skipMessageInLookup(s *scenario, broken bool) {
	s.whileDown("n3", func() {
		s.observe("n1", 1)
		s.Send(1, 0, 4).Stamped(1000).On("n1").OK(3)
		s.Send(1, 0, 5).Stamped(2000).On("n1").OK(4)
		s.List(2, 0, 1000).On("n1").OK(ifBroken[int64](broken, 4, 3))
		s.Send(1, 0, 6).Stamped(3000).On("n1").OK(5)
		s.log = append(s.log, 4, 5, 6)
		s.observe("n1", 1)
	})
	s.finish()
}

func scanWrongTail(s *scenario, broken bool) {
	s.Send(3, 0, 99).On("n2").Info()
	s.Scan(7, "n2", 0, 0).Of(0, 1).OK(3, histtest.Msgs(0, 1, 2, ifBroken[int64](broken, 99, 3))...)
	s.finish()
}

func rejectSendsWithoutFollower(s *scenario, broken bool) {
	s.send(1)
	s.whileDown("n3", func() {
		s.repeatEachSecond(broken, func() {
			s.sent++
			s.Send(1, 0, s.sent).On("n1").Fail()
		})
	})
	noBug(s)
}

func rejectJoinsWithoutFollower(s *scenario, broken bool) {
	s.whileDown("n3", func() {
		s.repeatEachSecond(broken, func() {
			s.send(1)
			for _, opType := range []histories.Type{histories.Invoke, histories.Fail} {
				op := histories.New(opType, 5, histories.Join)
				op.Member = &histories.Member{Name: "m1", Session: 3000}
				s.Did(op)
			}
		})
	})
	s.finish()
}

func leadInIsolation(s *scenario, broken bool) {
	s.Did(histories.NewInject("partition", histories.Event{Strike: 1, Harm: histories.HarmNone, Traits: histories.CutsNetwork}, "n3"))
	from := s.now()
	s.At(time.Minute)
	s.send(1)
	s.observe("n1", 2, histories.ReplicaLog{Node: "n3", AtLeast: true, Leads: broken})
	s.send(1)
	heal := histories.NewHeal("partition", 1, "n3")
	heal.Effect = "dropped"
	heal.Event.Apart = &histories.Apart{From: int64(from), To: int64(s.now())}
	s.Did(heal)
	s.finish()
}

func removeEarly(s *scenario, broken bool) {
	s.At(ifBroken(broken, time.Minute, 2*time.Hour))
	s.send(1)
	s.Recovered("")
	s.Final(9, 0, 0).From(2).On("n1").OK(4, histtest.Msgs(2, s.log[2:]...)...)
}

// Each history differs from the first one in a way that lets Kafka serve the stale poll.
func TestRuleOfStableLeadersAllowsOtherStaleReads(t *testing.T) {
	steps := map[string]func(*scenario){
		"epoch1":   func(s *scenario) { s.observe("n1", 1) },
		"epoch3":   func(s *scenario) { s.observe("n1", 3) },
		"ack":      func(s *scenario) { s.send(1) },
		"restart":  func(s *scenario) { s.whileDown("n1", func() {}) },
		"wipe":     func(s *scenario) { s.injectFault("wipe", wipe.event, nil, "n1", "n2", "n3") },
		"stale":    func(s *scenario) { s.Poll(2, 0, 3).On("n1").OK(3) },
		"stale@n2": func(s *scenario) { s.Poll(2, 0, 3).On("n2").OK(3) },
	}
	for _, c := range []struct {
		name, steps string
		want        []checker.Class
	}{
		{"stable leader", "epoch1 ack stale ack epoch1", []checker.Class{checker.StaleRead}},
		{"follower", "epoch1 ack stale@n2 ack epoch1", nil},
		{"new leader", "ack epoch1 stale ack epoch1", nil},
		{"possibly deposed leader", "epoch1 ack stale epoch1 ack", nil},
		{"reelected leader", "epoch1 ack stale ack epoch3", nil},
		{"restarted leader", "epoch1 ack restart stale ack epoch1", nil},
		{"log that may be lost", "wipe ack epoch1 ack stale ack epoch1", nil},
		{"no samples", "ack stale ack", nil},
	} {
		s := newScenario()
		for step := range strings.FieldsSeq(c.steps) {
			steps[step](s)
		}
		s.finish()
		require.Equal(t, c.want, forbiddenClasses(t, s, promiseFor(t, kafka.Target(), "")), c.name)
	}
}

func TestRuleOfStableLeadersCoversTimestampsUntilRecordsAreRemoved(t *testing.T) {
	for logStart, want := range map[int64][]checker.Class{0: {checker.WrongListOffset}, 1: nil} {
		s := newScenario()
		skipMessageInLookup(s, true)
		for _, op := range s.History() {
			if op.Event != nil && len(op.Event.Observations) > 0 {
				op.Event.Observations[0].Logs[0].Start = &logStart
			}
		}
		require.Equal(t, want, forbiddenClasses(t, s, promiseFor(t, kafka.Target(), "kraft retention.bytes=1")))
	}
}

func TestRuleOfServedPollsIgnoresPositionsPastTheLogEnd(t *testing.T) {
	for position, wantStall := range map[int64]bool{3: true, 1000: false} {
		s := newScenario()
		s.repeatEachSecond(true, func() {
			s.send(1)
			s.Poll(2, 0, position).On("n1").Rejected(histories.CodePastEnd)
		})
		s.finish()
		if got := forbiddenClasses(t, s, promiseFor(t, kafka.Target(), "")); wantStall {
			require.Contains(t, got, checker.Stall)
		} else {
			require.Empty(t, got)
		}
	}
}

// Retention removes the offsets 0 to 2 before the final read.
func TestRetentionDoesNotHideAnOverwrittenMessage(t *testing.T) {
	for _, c := range []struct {
		acks        string
		thirdOffset int64
		lost        bool
	}{{"all", 2, false}, {"all", 1, true}, {"1", 1, true}} {
		b := histtest.New()
		for i, offset := range []int64{0, 1, c.thirdOffset, 3} {
			b.Send(1, 0, int64(10+i)).On("n1").OK(offset)
		}
		b.Final(3, 0, 0).From(3).OK(4, histtest.Msgs(3, 13)...)
		p := promiseFor(t, kafka.Target(), "kraft retention.bytes=4096 acks="+c.acks)
		j := judge.Judge(t.Context(), judge.Input{History: b.History(), Promise: p, NoScans: true, Rules: log.Judging})
		require.Equal(t, c.lost, j.Report.Count(checker.LostWrite) == 1, "%+v: %v", c, j.Anomalies)
		require.Equal(t, c.lost, j.Exit == judge.ExitInvalid, "%+v: %v", c, j.Anomalies)
	}
}
