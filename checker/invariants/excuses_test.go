package invariants_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/histories"
)

// healed has a strike on some nodes that is over at once.
func (f *forger) healed(harm histories.Harm, nodes ...string) {
	f.strike(harm, nodes...)
	op := histories.NewHeal("strike", len(f.ops), nodes...)
	op.Time, op.Index = f.now, int64(len(f.ops))
	f.ops = append(f.ops, op)
}

func (f *forger) serve(node string, offset int64) {
	f.add(node, histories.NodeEvent{Kind: histories.NodeServed, Topic: 7, Offset: offset})
}

// record has a node record epoch 4.
func (f *forger) record(node string) {
	f.add(node, histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4})
}

// longer gives n1 a batch that nobody else has, and promotes n2.
func (f *forger) longer() {
	f.batch(3, 2, "n1")
	f.flush("n1")
	f.promoted(4, true, "n2")
}

// stale has n1 lead on without a batch that n2 has, and n2 serve it much later.
func (f *forger) stale(between func()) {
	f.batch(3, 2, "n1")
	f.flush("n1")
	f.batch(3, 2, "n2")
	f.flush("n2")
	f.commit("n1", 3)
	f.healed(histories.HarmBits, "n1")
	f.reopen("n1", 3, 3)
	f.add("n1", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 3, End: f.end("n1")})
	f.now += int64(10 * time.Second)
	between()
	f.serve("n2", 2)
}

// other has n4 lead another group since long ago, which n1 has not heard.
func (f *forger) other() {
	f.add("n4", histories.NodeEvent{Kind: histories.NodeOpened, Group: 1})
	f.add("n4", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 5, Leading: true})
	f.add("n4", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 5})
	f.now += int64(10 * time.Second)
	f.add("n4", histories.NodeEvent{Kind: histories.NodeFlushed})
}

// Each excuse matters: without it the rule is broken, and with it nothing is.
func TestExcuses(t *testing.T) {
	one := invariants.Copies{Nodes: 1}
	for _, c := range []struct {
		name string
		rule invariants.Rule
		then func(f *forger, excused bool)
	}{
		{"who has more was joining", invariants.Safe(both), func(f *forger, excused bool) {
			f.longer()
			f.add("n1", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4, Joining: excused})
			f.lead(4, "n2", "n3")
		}},
		{"its disk had failed", invariants.Safe(both), func(f *forger, excused bool) {
			f.longer()
			if excused {
				f.add("n1", histories.NodeEvent{Kind: histories.NodeFailed})
			}
			f.record("n1")
			f.lead(4, "n2", "n3")
		}},
		{"it was another process by then", invariants.Safe(both), func(f *forger, excused bool) {
			f.longer()
			f.record("n1")
			if excused {
				f.reopen("n1", 4, 4)
			}
			f.lead(4, "n2", "n3")
		}},
		{"all nodes had recorded the epoch", invariants.Safe(both), func(f *forger, excused bool) {
			f.append(3, 0, "n3")
			f.batch(3, 0, "n3")
			f.batch(3, 1, "n3")
			f.flush("n3")
			f.strike(histories.HarmBits, "n2", "n3")
			f.reopen("n2", 3, 2)
			f.reopen("n3", 3, 2)
			f.promoted(6, true, "n1")
			if excused {
				f.lead(6, "n1", "n2", "n3")
			} else {
				f.lead(6, "n1", "n2")
			}
		}},
		{"the disk of who counted had not failed", invariants.Safe(both), func(f *forger, excused bool) {
			f.promoted(4, true, "n2")
			if !excused {
				f.add("n1", histories.NodeEvent{Kind: histories.NodeFailed})
			}
			f.record("n1")
			f.lead(4, "n2")
		}},
		{"what a node had lost was given up by force", invariants.Safe(both), func(f *forger, excused bool) {
			f.strike(histories.HarmDisk, "n1")
			f.reopen("n1", 3, 0)
			f.promoted(6, false, "n1")
			if excused {
				f.lead(6, "n1")
			}
			f.promoted(9, true, "n1")
			f.add("n3", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 9})
			f.lead(9, "n1")
		}},
		{"a joining node was made the leader", invariants.Joined(), func(f *forger, excused bool) {
			f.add("n2", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4, Joining: true})
			f.add("n2", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4, Leading: excused})
		}},
		{"the leader has just begun", invariants.Follows(), func(f *forger, excused bool) {
			f.stale(func() {
				if excused {
					f.add("n1", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 3, End: f.end("n1")})
				}
			})
		}},
		{"the follower has just begun to follow", invariants.Follows(), func(f *forger, excused bool) {
			f.stale(func() {
				if excused {
					f.reopen("n2", 3, 4)
				}
			})
		}},
		{"the follower was struck", invariants.Follows(), func(f *forger, excused bool) {
			f.stale(func() {
				if excused {
					f.healed(histories.HarmNone, "n2")
				}
			})
		}},
		{"the leader was struck", invariants.Follows(), func(f *forger, excused bool) {
			f.stale(func() {
				if excused {
					f.healed(histories.HarmNone, "n1")
				}
			})
		}},
		{"a fault is still on", invariants.Refused(both), func(f *forger, excused bool) {
			if excused {
				f.strike(histories.HarmNone, "n3")
			}
			f.refuse()
		}},
		{"a disk has failed", invariants.Refused(both), func(f *forger, excused bool) {
			if excused {
				f.add("n3", histories.NodeEvent{Kind: histories.NodeFailed})
			}
			f.refuse()
		}},
		{"who has most is joining", invariants.Refused(both), func(f *forger, excused bool) {
			f.append(3, 0, "n3")
			for offset := range int64(3) {
				f.batch(3, offset, "n3")
			}
			f.add("n3", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4, Joining: excused})
			f.refuse()
		}},
		{"the promote was not safe", kept(both, false), func(f *forger, excused bool) {
			f.promoted(5, !excused, "n3")
			f.lead(5, "n3")
			f.serve("n1", 0)
		}},
		{"as many nodes as there are copies were damaged", kept(both, false), func(f *forger, excused bool) {
			if excused {
				f.strike(histories.HarmBits, "n1", "n2")
			}
			f.promoted(5, true, "n3")
			f.lead(5, "n3")
			f.serve("n1", 0)
		}},
		{"who had the entry comes back without it", kept(both, false), func(f *forger, excused bool) {
			f.strike(histories.HarmDisk, "n1", "n2")
			f.promoted(5, true, "n3")
			f.lead(5, "n3")
			if excused {
				f.reopen("n1", 3, 0)
				f.reopen("n2", 3, 0)
			}
			f.serve("n1", 0)
		}},
		{"a leader may lead on without what it had not flushed", kept(both, true), func(f *forger, excused bool) {
			f.strike(histories.HarmUnsynced, "n1")
			f.reopen("n1", 3, 1)
			if excused {
				f.add("n1", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 3, End: f.end("n1")})
			} else {
				f.promoted(6, true, "n1")
				f.lead(6, "n1")
			}
			f.serve("n2", 0)
		}},
		{"the newer leader was not promoted safely", kept(one, false), func(f *forger, excused bool) {
			f.promoted(4, !excused, "n2")
			f.lead(4, "n2", "n3")
			f.batch(3, 2, "n1")
			f.commit("n1", 3)
			f.commit("n2", 4)
		}},
		{"the newer leader had the entry", kept(one, false), func(f *forger, excused bool) {
			f.batch(3, 2, "n1")
			if excused {
				f.batch(3, 2, "n2")
			}
			f.promoted(4, true, "n2")
			f.lead(4, "n2", "n3")
			f.commit("n1", 3)
			f.commit("n2", 4)
		}},
		{"the replica was moved away and back", invariants.Restart(), func(f *forger, excused bool) {
			f.add("n2", histories.NodeEvent{Kind: histories.NodeAssigned, Epoch: 3})
			f.strike(map[bool]histories.Harm{false: histories.HarmNone, true: histories.HarmMembers}[excused], "n2")
			f.reopen("n2", 0, 0)
		}},
		{"the power went when the log was just begun anew", invariants.Restart(), func(f *forger, excused bool) {
			f.add("n3", histories.NodeEvent{Kind: histories.NodeBegun, End: f.end("n1"), Chain: f.chain("n1")})
			f.strike(map[bool]histories.Harm{false: histories.HarmNone, true: histories.HarmUnsynced}[excused], "n3")
			f.reopen("n3", 3, 0)
		}},
		{"the leader of the other group has just begun", invariants.Names(), func(f *forger, excused bool) {
			f.other()
			if excused {
				f.add("n4", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 5})
			}
			f.serve("n1", 1)
		}},
		{"the node has just been started", invariants.Names(), func(f *forger, excused bool) {
			f.other()
			if excused {
				f.reopen("n1", 3, 3)
			}
			f.serve("n1", 1)
		}},
		{"the leader has just begun to lead on", invariants.Stops(), func(f *forger, excused bool) {
			f.overwrite()
			f.now += int64(6 * time.Second)
			if excused {
				f.add("n1", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 3, End: f.end("n1")})
			}
			f.batch(3, 3, "n1")
		}},
		{"who has more has just been started", invariants.Stops(), func(f *forger, excused bool) {
			f.overwrite()
			f.now += int64(6 * time.Second)
			if excused {
				f.reopen("n2", 3, 4)
			}
			f.batch(3, 3, "n1")
		}},
		{"an operator is at work", invariants.Stops(), func(f *forger, excused bool) {
			f.overwrite()
			f.now += int64(6 * time.Second)
			if excused {
				f.strike(histories.HarmLeadership, "n1")
			}
			f.batch(3, 3, "n1")
		}},
		{"who has more may not be able to read it", invariants.Stops(), func(f *forger, excused bool) {
			if excused {
				f.healed(histories.HarmBits, "n2")
			}
			f.overwrite()
			f.now += int64(6 * time.Second)
			f.batch(3, 3, "n1")
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			for _, excused := range []bool{false, true} {
				f := run()
				c.then(f, excused)
				r := invariants.New(f.events, c.rule).Check(context.Background(), f.ops)
				require.Equal(t, excused, len(r.Anomalies) == 0, "excused: %v; %v", excused, r.Anomalies)
			}
		})
	}
}
