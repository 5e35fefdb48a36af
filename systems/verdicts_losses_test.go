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

func powerAll(r *story) { r.fault("power", power, nil, "n1", "n2", "n3") }

// lostTail loses offset 3 in a power loss.
func lostTail(r *story) { r.send(1); powerAll(r); r.log = r.log[:3] }

func (r *story) all() []histories.Message { return histtest.Msgs(0, r.log...) }
func (r *story) end() int64               { return int64(len(r.log)) }

func (r *story) scans(n2 []histories.Message) {
	r.Scan(10, "n1", 0, 0).OK(r.end(), r.all()...)
	r.Scan(11, "n2", 0, 0).OK(r.end(), n2...)
	r.Scan(12, "n3", 0, 0).OK(r.end(), r.all()...)
}

// bare is a story without sends.
func bare(r *story) {
	*r = story{Builder: histtest.New()}
	r.Did(histories.NewGroupNote(0, "n1", "n2", "n3"))
	r.At(5 * time.Second)
}

func (r *story) quietFault(name string, e histories.Event, nodes ...string) {
	r.faults++
	e.Strike = r.faults
	r.Did(histories.NewInject(name, e, nodes...))
	heal := histories.NewHeal(name, r.faults, nodes...)
	heal.Effect, heal.Event.Outcome = "done", histories.OutcomeEffective
	r.Did(heal)
	for _, n := range nodes {
		r.Did(histories.NewNote(histories.NoteCaughtUp, n))
	}
}

func (r *story) drain() {
	r.Recovered("")
	r.Dequeue(2).Done()
	r.At(2 * time.Hour).Dequeue(2).Done()
}

var crash = histories.Event{Harm: histories.HarmNone, Traits: histories.Crashes}

func TestALossExplainsOnlyItsOwnRecordsAndTime(t *testing.T) {
	const unclean = "kafka kraft unclean.leader.election.enable=true"
	for _, c := range []struct {
		name, workload, config, want string
		build                        func(*story)
	}{
		{"control lost tail", "log", strictKafka, "permitted", func(r *story) { lostTail(r); r.At(time.Hour); r.send(50); r.finish() }},
		{"skip an hour after the loss of a record that was retried", "log", strictKafka, "invalid", func(r *story) {
			p := r.Send(7, 0, 999).On("n1")
			r.Poll(5, 0, 3).On("n1").OK(4, histtest.Msgs(3, 999)...)
			powerAll(r)
			r.send(1)
			p.OK(4)
			r.log = append(r.log, 999)
			r.send(3)
			r.At(time.Hour).Poll(6, 0, 0).On("n1").OK(r.end(), slices.Delete(r.all(), 3, 4)...)
			r.finish()
		}},
		{"skip of a reused offset an hour later", "log", strictKafka, "invalid", func(r *story) {
			r.send(1)
			r.Poll(5, 0, 0).On("n1").OK(4, r.all()...)
			powerAll(r)
			r.log = r.log[:3]
			r.send(4)
			r.At(time.Hour).Poll(6, 0, 0).On("n1").OK(r.end(), slices.Delete(r.all(), 3, 4)...)
			r.finish()
		}},
		{"skip before a power loss", "log", "nats jetstream", "invalid", func(r *story) {
			r.send(3)
			r.Poll(6, 0, 0).On("n1").OK(r.end(), slices.Delete(r.all(), 3, 4)...)
			r.At(time.Hour)
			powerAll(r)
			r.send(1)
			r.finish()
		}},
		{"phantom and loss", "log", strictKafka, "invalid", func(r *story) { lostTail(r); r.send(2); r.log = append(r.log, 777); r.finish() }},
		{"late stale read", "log", "reference dledger flush=async", "invalid", func(r *story) {
			lostTail(r)
			r.send(1)
			r.At(time.Hour)
			r.send(50)
			r.Poll(5, 0, 4).On("n1").OK(4)
			r.finish()
		}},
		{"late high watermark regress", "log", strictKafka, "invalid", func(r *story) {
			lostTail(r)
			r.send(1)
			r.At(time.Hour)
			r.send(50)
			r.Poll(5, 0, 0).On("n1").OK(r.end(), r.all()...)
			r.Poll(6, 0, 0).On("n1").OK(0)
			r.finish()
		}},
		{"dirty read under one leader", "log", "rocketmq controller allAckInSyncStateSet=false", "invalid", func(r *story) {
			anHourAfterKill(r)
			r.send(1)
			r.Send(7, 0, 999).On("n1").Info()
			r.Poll(5, 0, 4).On("n1").OK(5, histtest.Msgs(4, 999)...)
			r.send(3)
			r.finish()
		}},
		{"control acknowledged under one leader", "log", "rocketmq controller allAckInSyncStateSet=false", "invalid", func(r *story) {
			anHourAfterKill(r)
			r.send(1)
			r.Send(7, 0, 999).On("n1").OK(4)
			r.send(3)
			r.finish()
		}},
		{"wrong acknowledged offset", "log", unclean, "invalid", func(r *story) {
			killFollower(r)
			r.send(1)
			r.Send(1, 0, 999).On("n1").OK(6)
			r.log = append(r.log, 999)
			r.send(5)
			r.finish()
		}},
		{"wrong acknowledged offset before power loss", "log", "nats jetstream", "invalid", func(r *story) {
			r.Send(7, 0, 999).On("n1").OK(600)
			r.log = append(r.log, 999)
			r.send(5)
			r.Poll(5, 0, 0).On("n1").OK(r.end(), r.all()...)
			r.At(time.Hour)
			r.fault("power", power, nil, "n3")
			r.send(1)
			r.finish()
		}},
		{"gap on n2 before power loss on n3", "log", "nats jetstream", "unknown", func(r *story) {
			r.send(5)
			r.At(time.Hour)
			r.fault("power", power, nil, "n3")
			r.send(1)
			r.finish()
			r.scans(slices.Delete(r.all(), 4, 5))
		}},
		{"gap on n2 before fsync on n3", "log", "nats jetstream sync_interval=always", "invalid", func(r *story) {
			r.send(5)
			r.At(time.Hour)
			r.fault("fsync", histories.Event{Harm: histories.HarmWrites}, nil, "n3")
			r.send(1)
			r.finish()
			r.scans(slices.Delete(r.all(), 4, 5))
		}},
		{"older gap hides a divergence", "log", "nats jetstream", "invalid", func(r *story) {
			r.Send(7, 0, 999).On("n3").Info()
			r.send(5)
			r.At(time.Hour)
			r.fault("power", power, nil, "n2")
			r.send(1)
			r.finish()
			m := r.all()
			m[3].Value = 999
			r.scans(slices.Delete(m, 1, 2))
		}},
		{"divergence after the lost offset", "log", strictKafka, "invalid", func(r *story) {
			lostTail(r)
			r.send(1)
			r.At(time.Hour)
			r.Send(7, 0, 999).On("n1").Info()
			r.send(5)
			r.finish()
			m := r.all()
			m[4].Value = 999
			r.scans(m)
		}},
		{"register stale read of another key", "register", "etcd raft", "invalid", func(r *story) {
			bare(r)
			r.Put(1, 2, 20).Done()
			r.Put(1, 2, 21).Done()
			r.Put(1, 1, 10).Done()
			r.Put(1, 1, 11).Done()
			r.quietFault("wipe", histories.Event{Harm: histories.HarmDisk}, "n1", "n2")
			r.Get(1, 1).Got(10)
			r.At(time.Minute).Get(1, 2).Got(21)
			r.At(time.Hour).Get(1, 2).Got(20)
			r.Recovered("")
			r.Get(1, 2).Got(21)
			r.Get(1, 1).Got(10)
		}},
		{"queue duplicate an hour after a loss", "queue", "redis replication", "invalid", func(r *story) {
			bare(r)
			r.Enqueue(1, 1).Done()
			r.Enqueue(1, 2).Done()
			r.quietFault("power", power, "n1", "n2", "n3")
			r.At(time.Hour).Dequeue(2).Got(1)
			r.Dequeue(2).Got(1)
			r.drain()
		}},
		{"queue lost removal", "queue", "redis replication", "permitted", func(r *story) {
			bare(r)
			r.Enqueue(1, 1).Done()
			r.Dequeue(2).Got(1)
			r.quietFault("power", power, "n1", "n2", "n3")
			r.Dequeue(2).Got(1)
			r.drain()
		}},
		{"compacted hole before the fault", "compacted", "kafka kraft", "invalid", func(r *story) {
			bare(r)
			for i, key := range []int64{1, 1, 2, 3, 4} {
				r.put(key, int64(10+i), int64(i))
			}
			r.At(time.Hour)
			r.quietFault("power", power, "n1", "n2", "n3")
			r.Recovered("")
			r.Final(9, 0, 0).On("n1").OK(5, append(histtest.Msgs(1, 11), histtest.Msgs(3, 13, 14)...)...)
		}},
		{"compacted duplicate and divergence before the fault", "compacted", "kafka kraft", "invalid", func(r *story) {
			bare(r)
			r.put(1, 10, 0)
			r.put(1, 11, 1)
			r.put(2, 12, 2)
			r.put(3, 13, 4)
			r.At(time.Hour)
			r.put(4, 14, 5)
			r.quietFault("power", power, "n1", "n2", "n3")
			r.Recovered("")
			r.Final(9, 0, 0).On("n1").OK(5, histtest.Msgs(1, 11, 12, 12, 13)...)
			r.Scan(10, "n2", 0, 0).OK(5, histtest.Msgs(2, 12, 12, 13)...)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newStory()
			c.build(r)
			expect(t, c.want, r, c.workload, c.config)
		})
	}
}

// A correct failover or restart loses two records, with various evidence missing.
func TestALostTailIsAllowedWhateverEvidenceIsMissing(t *testing.T) {
	for _, config := range []string{"kafka kraft acks=1", "rocketmq controller allAckInSyncStateSet=false", "nats jetstream", "rocketmq master-slave"} {
		for _, ack := range []string{"ok", "weak", "info", "nooffset"} {
			for n := range 16 {
				named, read, final, refill := n&1 > 0, n&2 > 0, n&4 > 0, n&8 > 0
				t.Run(fmt.Sprint(config, " ", ack, " named=", named, " read=", read, " final=", final, " refill=", refill), func(t *testing.T) {
					r, node := &story{}, ""
					bare(r)
					if named {
						node = "n1"
					}
					send := func(how string) {
						r.sent++
						switch p := r.Send(int(100+r.sent), 0, r.sent).On(node); {
						case ack == "nooffset":
							p.Done()
						case how == "weak":
							p.Weak(r.end())
						case how == "info":
							p.Info()
						default:
							p.OK(r.end())
						}
						r.log = append(r.log, r.sent)
					}
					send("ok")
					send("ok")
					send(ack)
					send(ack)
					if read {
						r.Poll(2, 0, 0).On(node).OK(4, r.all()...)
					}
					if config[0] == 'n' || config == "rocketmq master-slave" {
						powerAll(r)
					} else {
						r.fault("kill", crash, nil, "n1")
						if named {
							node = "n2"
						}
					}
					r.log = r.log[:2]
					r.Poll(3, 0, 0).On(node).OK(2, r.all()...)
					if refill {
						send("ok")
						send("ok")
						send("ok")
					}
					r.Poll(4, 0, 0).On(node).OK(r.end(), r.all()...)
					r.Recovered("")
					if final {
						r.Final(9, 0, 0).On(node).OK(r.end(), r.all()...)
					}
					if got, detail := verdict(t, r, "log", config); got == "invalid" || final && got == "unknown" {
						t.Errorf("%s %q", got, detail)
					}
				})
			}
		}
	}
}

func (r *story) put(key, value, offset int64) {
	op := histories.New(histories.Invoke, 1, histories.Put)
	op.Part, op.Key, op.Value, op.Node = 0, key, value, "n1"
	r.Did(op)
	op.Type, op.Offset = histories.OK, offset
	r.Did(op)
}

type extension struct{ a checker.Anomaly }

func (extension) Name() string                   { return "extension" }
func (e extension) FollowsLoss() []checker.Class { return []checker.Class{e.a.Class} }
func (e extension) Check(context.Context, histories.Reader) checker.Result {
	return checker.Result{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{e.a}}
}

// Message 4 is lost from offset 3, which is allowed. A custom checker reports a consequence.
// The anomalies in runs with a transaction are incomplete, and must not crash the judge.
func TestAnomaliesOfCustomCheckers(t *testing.T) {
	for _, c := range []struct {
		name string
		txn  bool
		a    checker.Anomaly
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
			r := newStory()
			lostTail(r)
			r.send(2)
			if c.txn {
				x := r.Txn(3, 1).By(histories.Transactor{ID: "a"})
				x.Poll(0, 0).OK(5, r.all()...)
				x.Processed(0, r.all()...)
				x.Abort().Done()
			}
			r.finish()
			j := judge.Judge(t.Context(), judge.Input{History: r.History(), NoScans: true,
				Promise: contract.Promise{Groups: 1, Permitted: func(contract.Facts) []contract.Permit {
					return []contract.Permit{{Class: checker.LostWrite, Until: histories.Never, Reason: "always"}}
				}},
				Rules: func(contract.Terms) judge.Rules {
					return judge.Rules{Checkers: []checker.Checker{&delivery.Checker{}, extension{c.a}}}
				}})
			if !c.txn && j.Verdict() != "permitted" || len(c.a.Txns) > 0 && j.Verdict() != "invalid" {
				t.Errorf("got %s", j.Verdict())
			}
		})
	}
}
