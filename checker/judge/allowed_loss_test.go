package judge_test

// An allowed loss never makes a failing history pass, also without event logs. internal/testing/forge tests
// the same on simulated runs, which include transactions.

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/groups"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/workloads/compacted"
	"github.com/assay-project/assay/workloads/queue"
	"github.com/assay-project/assay/workloads/register"
)

// lossyNode scripts the history of one node, which may lose its last writes in a power loss.
type lossyNode struct {
	*histtest.Builder
	last int64   // the last value, offset or generation that was used
	log  []int64 // the values that the node has
}

func (n *lossyNode) next() int64 { n.last++; return n.last }

func (n *lossyNode) losePower() {
	n.Did(histories.NewInject("power", histories.Event{Strike: 1, Harm: histories.HarmUnsynced, Traits: histories.Crashes}, "n1"))
	heal := histories.NewHeal("power", 1, "n1")
	heal.Effect, heal.Event.Outcome = "done", histories.OutcomeEffective
	n.Did(heal)
	n.Did(histories.NewNote(histories.NoteCaughtUp, "n1"))
}

func (n *lossyNode) store(write *histtest.Pending) {
	write.On("n1").OK(int64(len(n.log)))
	n.History()[n.Len()-1].Offset = int64(len(n.log)) // the builder sets no offset for a put
	n.log = append(n.log, n.last)
}

func (n *lossyNode) dropLast() { n.log = n.log[:len(n.log)-1] }

// concurrently records successful operations that overlap.
func (n *lossyNode) concurrently(ops ...histories.Op) {
	for _, typ := range []histories.Type{histories.Invoke, histories.OK} {
		for process, op := range ops {
			op.Type, op.Process, op.Node = typ, process, "n1"
			if typ == histories.Invoke && op.F == histories.Join {
				op.Member = &histories.Member{Name: op.Member.Name}
			}
			n.Did(op)
		}
	}
}

// lossyWorkload has the steps from which histories are composed.
type lossyWorkload struct {
	checkers                     []checker.Checker
	work, lose, violate, readAll func(*lossyNode)
}

func lossyLog() lossyWorkload {
	send := func(n *lossyNode) { n.store(n.Send(1, 0, n.next())) }
	return lossyWorkload{
		checkers: []checker.Checker{delivery.New(), order.New()},
		work:     send,
		lose:     func(n *lossyNode) { send(n); n.losePower(); n.dropLast() },
		violate: func(n *lossyNode) {
			from := int64(len(n.log))
			send(n)
			send(n)
			n.Poll(2, 0, from).On("n1").OK(from+2, histtest.Msgs(from+1, n.last)...)
		},
		readAll: func(n *lossyNode) { n.Whole(0, n.log...) },
	}
}

func lossyCompacted() lossyWorkload {
	put := func(n *lossyNode) { key := n.next(); n.store(n.Put(1, key, key)) }
	return lossyWorkload{
		checkers: compacted.Judging(contract.Terms{}).Checkers[:1],
		work:     func(n *lossyNode) { n.store(n.Put(1, 1, n.next())) },
		lose:     func(n *lossyNode) { put(n); n.losePower(); n.dropLast() },
		violate:  func(n *lossyNode) { put(n); put(n); n.dropLast(); put(n) },
		readAll: func(n *lossyNode) { // the first put was compacted
			n.Final(9, 0, 0).OK(int64(len(n.log)), histtest.Msgs(1, n.log[1:]...)...)
		},
	}
}

func lossyQueue() lossyWorkload {
	pass := func(n *lossyNode) { n.Enqueue(1, n.next()).On("n1").Done(); n.Dequeue(2).On("n1").Got(n.last) }
	return lossyWorkload{
		checkers: queue.Judging(contract.Terms{}).Checkers[:1],
		work:     pass,
		lose:     func(n *lossyNode) { n.Enqueue(1, n.next()).On("n1").Done(); n.losePower() },
		violate:  func(n *lossyNode) { pass(n); n.Dequeue(2).On("n1").Got(n.last) },
		readAll: func(n *lossyNode) {
			n.Dequeue(2).Got(histories.Unset)
			n.At(time.Hour).Dequeue(2).Got(histories.Unset)
		},
	}
}

func lossyRegister() lossyWorkload {
	put := func(n *lossyNode) { n.Put(1, 1, n.next()).On("n1").Done() }
	get := func(n *lossyNode, value int64) { n.Get(2, 1).On("n1").Got(value) }
	return lossyWorkload{
		checkers: register.Judging(contract.Terms{LinearReads: true}).Checkers[:1],
		work:     put,
		lose:     func(n *lossyNode) { put(n); put(n); n.losePower(); get(n, n.last-1) },
		violate:  func(n *lossyNode) { put(n); put(n); get(n, n.last-1); get(n, n.last) },
		readAll:  func(n *lossyNode) { get(n, n.last) },
	}
}

func lossyGroup() lossyWorkload {
	member := func(name string, generation int64) *histories.Member {
		return &histories.Member{Name: name, Generation: generation, Parts: []int32{0}}
	}
	join := func(name string, generation int64) histories.Op {
		return histories.Op{F: histories.Join, Member: member(name, generation)}
	}
	work := func(n *lossyNode) {
		for _, name := range []string{"m1", "m2"} {
			n.concurrently(join(name, n.next()))
			n.concurrently(histories.Op{F: histories.Commit, Offset: n.last, Member: member(name, n.last)})
		}
	}
	return lossyWorkload{
		checkers: []checker.Checker{groups.New(contract.Terms{})},
		work:     work,
		lose: func(n *lossyNode) {
			work(n)
			n.losePower()
			n.last-- // its last generation is used again
			n.StableOffset(3, 0).On("n1").OK(n.last)
		},
		violate: func(n *lossyNode) {
			generation := n.next()
			n.concurrently(join("m3", generation), join("m4", generation))
		},
		readAll: func(*lossyNode) {},
	}
}

// judgeSteps runs some steps in a seeded order, with seeded pauses.
func (w *lossyWorkload) judgeSteps(t *testing.T, seed uint64, steps ...func(*lossyNode)) judge.Judgement {
	r, n := rand.New(rand.NewPCG(seed, 0)), &lossyNode{Builder: histtest.New()}
	r.Shuffle(len(steps), func(i, k int) { steps[i], steps[k] = steps[k], steps[i] })
	n.Did(histories.NewGroupNote(0, "n1"))
	for _, step := range append(slices.Insert(steps, 0, w.work), w.work) {
		pause := []time.Duration{time.Millisecond, time.Second, 20 * time.Second}[r.IntN(3)]
		n.At(time.Duration(n.History()[n.Len()-1].Time) + pause)
		step(n)
	}
	n.Recovered("")
	w.readAll(n)
	return ignoringCoverage(judge.Judge(t.Context(), judge.Input{
		History: n.History(), NoScans: true,
		Promise: contract.Promise{
			Groups: 1, Permitted: contract.OneCopy(contract.Cached).Through(contract.UnflushedData), Offsets: contract.Offsets{InLog: true},
		},
		Rules: func(contract.Terms) judge.Rules {
			return judge.Rules{Checkers: w.checkers, Evidence: judge.Evidence{NoEnds: true}}
		},
	}))
}

func TestAllowedLossNeverMakesAFailingHistoryPass(t *testing.T) {
	for name, w := range map[string]lossyWorkload{
		"log": lossyLog(), "compacted": lossyCompacted(), "queue": lossyQueue(), "register": lossyRegister(), "group": lossyGroup(),
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(60) {
				require.Equal(t, "invalid", new(w.judgeSteps(t, seed, w.violate, w.work, w.work)).Verdict(), "seed %d", seed)
				loss := w.judgeSteps(t, seed, w.work, w.lose, w.work)
				require.Equal(t, "permitted", loss.Verdict(), "seed %d: %+v %v", seed, loss.Anomalies, loss.Unknown)
				both := w.judgeSteps(t, seed, w.violate, w.lose, w.work)
				require.Contains(t, []string{"invalid", "unknown"}, both.Verdict(), "seed %d: %+v", seed, both.Anomalies)
			}
		})
	}
}

// A deposed coordinator goes on storing entries that are lost, while n1 assigns its generation again.
func TestLostGenerationDoesNotExcuseOneCoordinatorsConflict(t *testing.T) {
	join := func(name string) histories.Op {
		return histories.Op{F: histories.Join, Member: &histories.Member{Name: name, Generation: 4, Parts: []int32{0}}}
	}
	inTurn := func(between func(*lossyNode)) func(*lossyNode) {
		return func(n *lossyNode) { n.concurrently(join("m2")); between(n); n.concurrently(join("m3")) }
	}
	partition := func(n *lossyNode) { n.Inject("partition", "n2") }
	for name, tc := range map[string]struct {
		assign func(*lossyNode)
		want   string
	}{
		"one new owner":           {func(n *lossyNode) { n.concurrently(join("m2")) }, "permitted"},
		"two at once, in a fault": {func(n *lossyNode) { partition(n); n.concurrently(join("m2"), join("m3")) }, "invalid"},
		"two in turn":             {inTurn(func(*lossyNode) {}), "invalid"},
		"two in turn, in a fault": {inTurn(partition), "unknown"},
		"a power loss between":    {inTurn((*lossyNode).losePower), "permitted"},
		"a failover between":      {inTurn(func(n *lossyNode) { n.StableOffset(3, 0).On("n3").OK(1) }), "permitted"},
	} {
		n := &lossyNode{Builder: histtest.New()}
		n.concurrently(histories.Op{F: histories.Commit, Offset: 1, Member: &histories.Member{Name: "m0"}})
		n.concurrently(join("m1"))
		n.History()[n.Len()-1].Node = "n2"
		tc.assign(n)
		n.Recovered("")
		n.Whole(0)
		lost := stubChecker{Verdict: checker.Valid, Losses: []checker.Loss{{Offsets: true, First: 5, Last: 9, Until: int64(time.Hour)}}}
		in := judge.Input{History: n.History(), NoScans: true, Promise: contract.Promise{Offsets: contract.Offsets{InLog: true}}}
		j := ignoringCoverage(judgeWith(in, groups.New(contract.Terms{}), lost))
		require.Equal(t, tc.want, j.Verdict(), "%s: %v", name, j.Unknown)
	}
}

// Register 1 loses value 3 in a power loss. Register 2 loses nothing, and register 3 is written last.
func TestRegisterDivergesOnlyByItsOwnLoss(t *testing.T) {
	for name, c := range map[string]struct {
		replica [3]int64 // n2's registers, whose final values are 6, 7 and 8
		want    string
	}{
		"no difference":                     {[3]int64{6, 7, 8}, "permitted"},
		"keeps the lost value":              {[3]int64{3, 7, 8}, "permitted"},
		"keeps it, and lacks later writes":  {[3]int64{3, 2, histories.Unset}, "unknown"},
		"another value where one was lost":  {[3]int64{1, 7, 8}, "unknown"},
		"an indeterminate write":            {[3]int64{6, 4, 8}, "unknown"},
		"one from long after the fault":     {[3]int64{6, 9, 8}, "invalid"},
		"an old value of another register":  {[3]int64{6, 2, 8}, "invalid"},
		"that, and it keeps the lost value": {[3]int64{3, 2, 8}, "invalid"},
	} {
		for _, isWrittenEarly := range []bool{true, false} { // the final value of register 2
			w := lossyRegister()
			w.work = func(*lossyNode) {}
			w.readAll = func(n *lossyNode) {
				for key := int64(3); key > 0; key-- {
					n.Get(9, key).On("n1").Got(key + 5)
					n.GetLocal(10, "n2", key).Got(c.replica[key-1])
					n.Get(9, key).On("n1").Got(key + 5)
				}
			}
			j := w.judgeSteps(t, 0, func(n *lossyNode) {
				n.Put(1, 1, 1).On("n1").Done()
				n.Put(1, 2, 2).On("n1").Done()
				n.Put(1, 1, 3).On("n1").Done()
				n.Put(2, 2, 4).On("n1").Info()
				if isWrittenEarly {
					n.Put(1, 2, 7).On("n1").Done()
				}
				n.losePower()
				n.Get(1, 1).On("n1").Got(1)
				n.At(5 * time.Minute)
				n.Put(3, 2, 9).On("n1").Info()
				n.Put(1, 1, 6).On("n1").Done()
				if !isWrittenEarly {
					n.Put(1, 2, 7).On("n1").Done()
				}
				n.Put(1, 3, 8).On("n1").Done()
			})
			assert.Equal(t, c.want, j.Verdict(), "%s, %v: %+v %v", name, isWrittenEarly, j.Anomalies, j.Unknown)
		}
	}
}

// Only the final read reveals the loss in register 1, so the divergence of register 2 is within its period.
func TestConcurrentLossExcusesNoOtherRegister(t *testing.T) {
	w := lossyRegister()
	w.work = func(*lossyNode) {}
	w.readAll = func(n *lossyNode) {
		n.Get(9, 2).On("n1").Got(2)
		n.Get(9, 3).On("n1").Got(3)
		n.GetLocal(10, "n2", 3).Got(3)
		n.GetLocal(10, "n2", 2).Got(histories.Unset)
		n.Get(9, 2).On("n1").Got(2)
		n.Get(9, 1).On("n1").Got(histories.Unset)
	}
	j := w.judgeSteps(t, 0, func(n *lossyNode) {
		n.Put(1, 2, 2).On("n1").Done()
		n.Put(1, 3, 3).On("n1").Done()
		n.Put(1, 1, 4).On("n1").Done()
		n.losePower()
	})
	require.Equal(t, "invalid", j.Verdict(), "%+v", j.Anomalies)
}
