package systems_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

func powerLossOnAllNodes(s *scenario) { s.injectFault("power", powerLossEvent, nil, "n1", "n2", "n3") }

// loseTail appends a record at offset 3, and loses it in a power loss.
func loseTail(s *scenario) { s.send(1); powerLossOnAllNodes(s); s.log = s.log[:3] }

func (s *scenario) messages() []histories.Message { return histtest.Msgs(0, s.log...) }
func (s *scenario) logEndOffset() int64           { return int64(len(s.log)) }

// scanReplicas records a scan of each replica. n1 and n3 return the whole log, and n2 returns
// n2Log.
func (s *scenario) scanReplicas(n2Log []histories.Message) {
	s.Scan(10, "n1", 0, 0).OK(s.logEndOffset(), s.messages()...)
	s.Scan(11, "n2", 0, 0).OK(s.logEndOffset(), n2Log...)
	s.Scan(12, "n3", 0, 0).OK(s.logEndOffset(), s.messages()...)
}

// resetScenario discards the initial sends and poll of a scenario.
func resetScenario(s *scenario) {
	*s = scenario{Builder: histtest.New()}
	s.Did(histories.NewGroupNote(0, "n1", "n2", "n3"))
	s.At(5 * time.Second)
}

func (s *scenario) injectFaultWithoutSend(name string, e histories.Event, nodes ...string) {
	s.injectFaultAround(func() {}, name, e, nodes...)
}

// injectFaultAround injects a fault, calls during, and heals the fault.
func (s *scenario) injectFaultAround(during func(), name string, e histories.Event, nodes ...string) {
	s.faults++
	e.Strike = s.faults
	s.Did(histories.NewInject(name, e, nodes...))
	during()
	heal := histories.NewHeal(name, s.faults, nodes...)
	heal.Effect, heal.Event.Outcome = "done", histories.OutcomeEffective
	s.Did(heal)
	for _, n := range nodes {
		s.Did(histories.NewNote(histories.NoteCaughtUp, n))
	}
}

func (s *scenario) drainQueue() {
	s.Recovered("")
	s.Dequeue(2).Done()
	s.At(2 * time.Hour).Dequeue(2).Done()
}

var crashEvent = histories.Event{Harm: histories.HarmNone, Traits: histories.Crashes}

func TestAllowedLossDoesNotExemptUnrelatedAnomalies(t *testing.T) {
	const unclean = "kafka kraft unclean.leader.election.enable=true"
	for _, c := range []struct {
		name, workload, config, want string
		build                        func(*scenario)
	}{
		{"control: lost tail", "log", strictKafka, "permitted", func(s *scenario) { loseTail(s); s.At(time.Hour); s.send(50); s.finish() }},
		{"skip an hour after the loss of a record that was retried", "log", strictKafka, "invalid", func(s *scenario) {
			p := s.Send(7, 0, 999).On("n1")
			s.Poll(5, 0, 3).On("n1").OK(4, histtest.Msgs(3, 999)...)
			powerLossOnAllNodes(s)
			s.send(1)
			p.OK(4)
			s.log = append(s.log, 999)
			s.send(3)
			s.At(time.Hour).Poll(6, 0, 0).On("n1").OK(s.logEndOffset(), slices.Delete(s.messages(), 3, 4)...)
			s.finish()
		}},
		{"skip of a reused offset an hour later", "log", strictKafka, "invalid", func(s *scenario) {
			s.send(1)
			s.Poll(5, 0, 0).On("n1").OK(4, s.messages()...)
			powerLossOnAllNodes(s)
			s.log = s.log[:3]
			s.send(4)
			s.At(time.Hour).Poll(6, 0, 0).On("n1").OK(s.logEndOffset(), slices.Delete(s.messages(), 3, 4)...)
			s.finish()
		}},
		{"skip before a power loss", "log", "nats jetstream", "invalid", func(s *scenario) {
			s.send(3)
			s.Poll(6, 0, 0).On("n1").OK(s.logEndOffset(), slices.Delete(s.messages(), 3, 4)...)
			s.At(time.Hour)
			powerLossOnAllNodes(s)
			s.send(1)
			s.finish()
		}},
		{"phantom and loss", "log", strictKafka, "invalid", func(s *scenario) { loseTail(s); s.send(2); s.log = append(s.log, 777); s.finish() }},
		{"late stale read", "log", "reference dledger flush=async", "invalid", func(s *scenario) {
			loseTail(s)
			s.send(1)
			s.At(time.Hour)
			s.send(50)
			s.Poll(5, 0, 4).On("n1").OK(4)
			s.finish()
		}},
		{"late high watermark regress", "log", strictKafka, "invalid", func(s *scenario) {
			loseTail(s)
			s.send(1)
			s.At(time.Hour)
			s.send(50)
			s.Poll(5, 0, 0).On("n1").OK(s.logEndOffset(), s.messages()...)
			s.Poll(6, 0, 0).On("n1").OK(0)
			s.finish()
		}},
		{"dirty read under one leader", "log", "rocketmq controller allAckInSyncStateSet=false", "invalid", func(s *scenario) {
			killFollowerAndWaitAnHour(s)
			s.send(1)
			s.Send(7, 0, 999).On("n1").Info()
			s.Poll(5, 0, 4).On("n1").OK(5, histtest.Msgs(4, 999)...)
			s.send(3)
			s.finish()
		}},
		{"control: acknowledged under one leader", "log", "rocketmq controller allAckInSyncStateSet=false", "invalid", func(s *scenario) {
			killFollowerAndWaitAnHour(s)
			s.send(1)
			s.Send(7, 0, 999).On("n1").OK(4)
			s.send(3)
			s.finish()
		}},
		{"wrong acknowledged offset", "log", unclean, "invalid", func(s *scenario) {
			killFollower(s)
			s.send(1)
			s.Send(1, 0, 999).On("n1").OK(6)
			s.log = append(s.log, 999)
			s.send(5)
			s.finish()
		}},
		{"wrong acknowledged offset before power loss", "log", "nats jetstream", "invalid", func(s *scenario) {
			s.Send(7, 0, 999).On("n1").OK(600)
			s.log = append(s.log, 999)
			s.send(5)
			s.Poll(5, 0, 0).On("n1").OK(s.logEndOffset(), s.messages()...)
			s.At(time.Hour)
			s.injectFault("power", powerLossEvent, nil, "n3")
			s.send(1)
			s.finish()
		}},
		{"gap on n2 before power loss on n3", "log", "nats jetstream", "unknown", func(s *scenario) {
			s.send(5)
			s.At(time.Hour)
			s.injectFault("power", powerLossEvent, nil, "n3")
			s.send(1)
			s.finish()
			s.scanReplicas(slices.Delete(s.messages(), 4, 5))
		}},
		{"gap on n2 before fsync on n3", "log", "nats jetstream sync_interval=always", "invalid", func(s *scenario) {
			s.send(5)
			s.At(time.Hour)
			s.injectFault("fsync", histories.Event{Harm: histories.HarmWrites}, nil, "n3")
			s.send(1)
			s.finish()
			s.scanReplicas(slices.Delete(s.messages(), 4, 5))
		}},
		{"older gap hides a divergence", "log", "nats jetstream", "invalid", func(s *scenario) {
			s.Send(7, 0, 999).On("n3").Info()
			s.send(5)
			s.At(time.Hour)
			s.injectFault("power", powerLossEvent, nil, "n2")
			s.send(1)
			s.finish()
			m := s.messages()
			m[3].Value = 999
			s.scanReplicas(slices.Delete(m, 1, 2))
		}},
		{"divergence after the lost offset", "log", strictKafka, "invalid", func(s *scenario) {
			loseTail(s)
			s.send(1)
			s.At(time.Hour)
			s.Send(7, 0, 999).On("n1").Info()
			s.send(5)
			s.finish()
			m := s.messages()
			m[4].Value = 999
			s.scanReplicas(m)
		}},
		{"register stale read of another key", "register", "etcd raft", "invalid", func(s *scenario) {
			resetScenario(s)
			s.Put(1, 2, 20).Done()
			s.Put(1, 2, 21).Done()
			s.Put(1, 1, 10).Done()
			s.Put(1, 1, 11).Done()
			s.injectFaultWithoutSend("wipe", histories.Event{Harm: histories.HarmDisk}, "n1", "n2")
			s.Get(1, 1).Got(10)
			s.At(time.Minute).Get(1, 2).Got(21)
			s.At(time.Hour).Get(1, 2).Got(20)
			s.Recovered("")
			s.Get(1, 2).Got(21)
			s.Get(1, 1).Got(10)
		}},
		{"queue duplicate an hour after a loss", "queue", "redis replication", "invalid", func(s *scenario) {
			resetScenario(s)
			s.Enqueue(1, 1).Done()
			s.Enqueue(1, 2).Done()
			s.injectFaultWithoutSend("power", powerLossEvent, "n1", "n2", "n3")
			s.At(time.Hour).Dequeue(2).Got(1)
			s.Dequeue(2).Got(1)
			s.drainQueue()
		}},
		{"queue lost removal", "queue", "redis replication", "permitted", func(s *scenario) {
			resetScenario(s)
			s.Enqueue(1, 1).Done()
			s.Dequeue(2).Got(1)
			s.injectFaultAround(func() { s.Enqueue(1, 2).Fail() }, "power", powerLossEvent, "n1", "n2", "n3")
			s.Dequeue(2).Got(1)
			s.drainQueue()
		}},
		{"compacted hole before the fault", "compacted", "kafka kraft", "invalid", func(s *scenario) {
			resetScenario(s)
			for i, key := range []int64{1, 1, 2, 3, 4} {
				s.put(key, int64(10+i), int64(i))
			}
			s.At(time.Hour)
			s.injectFaultWithoutSend("power", powerLossEvent, "n1", "n2", "n3")
			s.Recovered("")
			s.Final(9, 0, 0).On("n1").OK(5, append(histtest.Msgs(1, 11), histtest.Msgs(3, 13, 14)...)...)
		}},
		{"compacted duplicate and divergence before the fault", "compacted", "kafka kraft", "invalid", func(s *scenario) {
			resetScenario(s)
			s.put(1, 10, 0)
			s.put(1, 11, 1)
			s.put(2, 12, 2)
			s.put(3, 13, 4)
			s.At(time.Hour)
			s.put(4, 14, 5)
			s.injectFaultWithoutSend("power", powerLossEvent, "n1", "n2", "n3")
			s.Recovered("")
			s.Final(9, 0, 0).On("n1").OK(5, histtest.Msgs(1, 11, 12, 12, 13)...)
			s.Scan(10, "n2", 0, 0).OK(5, histtest.Msgs(2, 12, 12, 13)...)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newScenario()
			c.build(s)
			assertVerdict(t, c.want, s, c.workload, c.config)
		})
	}
}

// A correct failover or restart loses the last two records. That must not be a violation, even if
// the history lacks node names, offsets or reads.
func TestLostTailIsAllowedWithIncompleteEvidence(t *testing.T) {
	for _, config := range []string{"kafka kraft acks=1", "rocketmq controller allAckInSyncStateSet=false", "nats jetstream", "rocketmq master-slave"} {
		for _, ack := range []string{"ok", "weak", "info", "nooffset"} {
			for n := range 16 {
				named, read, final, refill := n&1 > 0, n&2 > 0, n&4 > 0, n&8 > 0
				t.Run(fmt.Sprint(config, " ", ack, " named=", named, " read=", read, " final=", final, " refill=", refill), func(t *testing.T) {
					s, node := &scenario{}, ""
					resetScenario(s)
					if named {
						node = "n1"
					}
					send := func(outcome string) {
						s.sent++
						switch p := s.Send(int(100+s.sent), 0, s.sent).On(node); {
						case ack == "nooffset":
							p.Done()
						case outcome == "weak":
							p.Weak(s.logEndOffset())
						case outcome == "info":
							p.Info()
						default:
							p.OK(s.logEndOffset())
						}
						s.log = append(s.log, s.sent)
					}
					send("ok")
					send("ok")
					send(ack)
					send(ack)
					if read {
						s.Poll(2, 0, 0).On(node).OK(4, s.messages()...)
					}
					if config[0] == 'n' || config == "rocketmq master-slave" {
						powerLossOnAllNodes(s)
					} else {
						s.injectFault("kill", crashEvent, nil, "n1")
						if named {
							node = "n2"
						}
					}
					s.log = s.log[:2]
					s.Poll(3, 0, 0).On(node).OK(2, s.messages()...)
					if refill {
						send("ok")
						send("ok")
						send("ok")
					}
					s.Poll(4, 0, 0).On(node).OK(s.logEndOffset(), s.messages()...)
					s.Recovered("")
					if final {
						s.Final(9, 0, 0).On(node).OK(s.logEndOffset(), s.messages()...)
					}
					if got, detail := checkHistory(t, s, "log", config); got == "invalid" || final && got == "unknown" {
						t.Errorf("%s %q", got, detail)
					}
				})
			}
		}
	}
}

func (s *scenario) put(key, value, offset int64) {
	op := histories.New(histories.Invoke, 1, histories.Put)
	op.Part, op.Key, op.Value, op.Node = 0, key, value, "n1"
	s.Did(op)
	op.Type, op.Offset = histories.OK, offset
	s.Did(op)
}

// customChecker always reports one anomaly, and declares that its class can result from a lost
// write.
type customChecker struct{ anomaly checker.Anomaly }

func (customChecker) Name() string                   { return "extension" }
func (e customChecker) FollowsLoss() []checker.Class { return []checker.Class{e.anomaly.Class} }
func (e customChecker) Check(context.Context, histories.Reader) checker.Result {
	return checker.Result{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{e.anomaly}}
}

// Message 4 is lost from offset 3, which is allowed, and a custom checker reports a consequence of
// that loss. In the cases with a transaction, the anomalies lack fields, which must not cause a
// panic.
func TestAnomaliesOfCustomCheckers(t *testing.T) {
	for _, c := range []struct {
		name    string
		txn     bool
		anomaly checker.Anomaly
	}{
		{"skip with offsets only", false, checker.Anomaly{Class: checker.PollSkip, Offsets: []int64{3}}},
		{"conflict with values only", false, checker.Anomaly{Class: checker.InconsistentOffsets, Values: []int64{4}}},
		{"weak-ack-lie with values only", false, checker.Anomaly{Class: checker.WeakAckLie, Values: []int64{4}}},
		{"skipped with values only", false, checker.Anomaly{Class: checker.SkippedMessage, Values: []int64{4}}},
		{"declared aborted read", false, checker.Anomaly{Class: checker.AbortedRead, Values: []int64{4}, Offsets: []int64{3}}},
		{"unknown transaction", true, checker.Anomaly{Class: checker.DuplicateProcessing, Txns: []int64{42}}},
		{"skipped without values", true, checker.Anomaly{Class: checker.SkippedMessage, Txns: []int64{1}}},
		{"hanging without partition", true, checker.Anomaly{Class: checker.HangingTransaction, Part: -1, Offsets: []int64{1}}},
		{"divergence without partition", true, checker.Anomaly{Class: checker.ReplicaDivergence, Part: -1, Values: []int64{4}, Offsets: []int64{3}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newScenario()
			loseTail(s)
			s.send(2)
			if c.txn {
				txn := s.Txn(3, 1).By(histories.Transactor{ID: "a"})
				txn.Poll(0, 0).OK(5, s.messages()...)
				txn.Processed(0, s.messages()...)
				txn.Abort().Done()
			}
			s.finish()
			j := judge.Judge(t.Context(), judge.Input{History: s.History(), NoScans: true,
				Promise: contract.Promise{Groups: 1, Permitted: func(contract.Facts) []contract.Permit {
					return []contract.Permit{{Class: checker.LostWrite, Until: histories.Never, Reason: "always"}}
				}},
				Rules: func(contract.Terms) judge.Rules {
					return judge.Rules{Checkers: []checker.Checker{&delivery.Checker{}, customChecker{c.anomaly}}}
				}})
			if !c.txn && j.Verdict() != "permitted" || len(c.anomaly.Txns) > 0 && j.Verdict() != "invalid" {
				t.Errorf("got %s", j.Verdict())
			}
		})
	}
}
