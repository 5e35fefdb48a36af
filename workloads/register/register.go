// Package register is the key-value store workload. Clients get, put and compare-and-set unique
// values in a few registers at a time. It needs no offsets.
//
// Each register is replaced by a new one after a few writes. The final reads therefore cover writes
// from the whole run, and checking time is linear in the run's length.
//
// histories.Get, histories.Put and histories.CAS specify the client's behaviour.
package register

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/internal/partitions"
)

// Name is the name of the workload and of its topic.
const Name = "register"

const (
	liveRegisters = 3  // registers in use at a time
	maxWrites     = 20 // per register
	// mismatchPeriod is the number of ops per compare-and-set that must fail. Clients that rarely
	// overlap would otherwise never test the comparison.
	mismatchPeriod = 10
	// finalReaders is how many clients share the final reads.
	finalReaders = 8
)

// Config configures the workload.
type Config struct {
	NoCAS         bool // the target cannot compare and set
	ReadsReplicas bool // the target supports histories.GetLocal
}

// Workload is the register workload, for one run.
type Workload struct {
	cfg    Config
	groups int64 // register k is in partition k mod groups; set by Setup
	keys   int64 // the registers of the load and the probes are 1 to keys; set by the generator, before Finals

	mu    sync.Mutex // guards added
	added []int64    // see AddRegister
}

var _ harness.Workload = (*Workload)(nil)

// New returns the workload.
func New(cfg Config) *Workload { return &Workload{cfg: cfg} }

// Judging returns the rules for checking a history of the workload. Writes and final reads must
// always be linearizable. Reads under load must be linearizable only if the configuration
// guarantees it.
func Judging(t contract.Terms) judge.Rules {
	return judge.Rules{
		Checkers: []checker.Checker{
			linearizabilityChecker{requiresLinearizable: t.Linear, mayLose: t.MayLose, isSequential: t.SequentialReads},
			partitions.AvailabilityChecker(t, histories.Put),
		},
		Evidence: judge.Evidence{
			Load:         []string{histories.Get, histories.Put, histories.CAS},
			Acknowledged: []string{histories.Put}, Answered: []string{histories.Get, histories.CAS},
		},
	}
}

// Name implements harness.Workload.
func (*Workload) Name() string { return Name }

// Functions implements harness.Workload. It lists the operation types and their result fields.
func (w *Workload) Functions() []harness.Function {
	all := []harness.Function{{Name: histories.Get, ReadOnly: true, Answer: harness.FieldValue}, {Name: histories.Put}}
	if !w.cfg.NoCAS {
		all = append(all, harness.Function{Name: histories.CAS})
	}
	if w.cfg.ReadsReplicas {
		all = append(all, harness.Function{Name: histories.GetLocal, ReadOnly: true, Answer: harness.FieldValue})
	}
	return all
}

// Setup implements harness.Workload. If the cluster can create topics, it makes one for the
// registers, with a partition in each group.
func (w *Workload) Setup(ctx context.Context, c harness.Cluster) error {
	if w.groups == 0 {
		w.groups = int64(len(harness.GroupsOf(c)))
	}
	if maker, ok := harness.Can[harness.TopicMaker](c); ok {
		return partitions.CreateTopic(ctx, maker, harness.Topic{Name: Name, Partitions: int(w.groups)})
	}
	return nil
}

// newOp returns an op on a register.
func (w *Workload) newOp(f string, key int64) histories.Op {
	op := histories.New(histories.Invoke, 0, f)
	op.Key, op.Part = key, int32(key%max(1, w.groups))
	return op
}

// newFinalGet returns a get for use after the load. It must return the current value, even if other
// reads may be stale.
func (w *Workload) newFinalGet(key int64) histories.Op {
	op := w.newOp(histories.Get, key)
	op.From = 0
	return op
}

// AddRegister includes a register that the load does not use, such as a script's, in the final reads.
func (w *Workload) AddRegister(key int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Contains(w.added, key) {
		w.added = append(w.added, key)
	}
}

// finalRegister is a register that is read at the end of a run.
type finalRegister struct {
	index int    // among the keys
	value *int64 // nil until it is read
}

// Finals implements harness.Workload. It reads every register, and then each replica's copy.
func (w *Workload) Finals(c harness.Cluster) [][]harness.FinalRead {
	w.mu.Lock()
	keys := slices.Clone(w.added) // the load's newest register comes last
	w.mu.Unlock()
	for key := range w.keys {
		keys = append(keys, key+1)
	}
	finals := make(map[int64]*finalRegister, len(keys))
	for i, key := range keys {
		finals[key] = &finalRegister{index: i}
	}
	var all []harness.FinalRead
	for _, first := range keys[:min(finalReaders, len(keys))] {
		all = append(all, harness.FinalRead{Op: w.newFinalGet(first), Next: func(req, resp histories.Op) (histories.Op, bool) {
			finals[req.Key].value = new(resp.Value)
			if next := finals[req.Key].index + finalReaders; next < len(keys) {
				return w.newFinalGet(keys[next]), false
			}
			return req, true
		}})
	}
	if !w.cfg.ReadsReplicas || len(keys) == 0 {
		return [][]harness.FinalRead{all}
	}
	return [][]harness.FinalRead{all, w.replicaReads(c, keys, finals)}
}

// Generator implements harness.Workload.
func (w *Workload) Generator(seed uint64) harness.Generator {
	return &generator{w: w, rng: rand.New(rand.NewPCG(seed, 0)), lastValue: partitions.FirstValue(seed)}
}

// liveRegister is a register in use.
type liveRegister struct {
	key        int64
	writesLeft int   // until the register is replaced
	lastSeen   int64 // the value in the latest response
	replaced   int64 // the previous lastSeen
	// needsRead is set after a mismatch with lastSeen. A get then tells a lost write from a wrong comparison.
	needsRead bool
}

type generator struct {
	w         *Workload
	rng       *rand.Rand
	lastValue int64
	live      [liveRegisters]liveRegister
	ops       int64
}

var _ harness.Prober = (*generator)(nil)

// Next implements harness.Generator. About half of the ops are reads.
func (g *generator) Next(c harness.Context) (histories.Op, harness.Status) {
	if c.WritesSuspended && g.w.keys > 0 { // the newest registers are the most likely to have lost a write
		return g.w.newOp(histories.Get, g.w.keys-g.rng.Int64N(min(g.w.keys, 4*liveRegisters))), harness.Ready
	}
	reg := &g.live[g.rng.IntN(liveRegisters)]
	if reg.writesLeft == 0 {
		g.w.keys++
		*reg = liveRegister{key: g.w.keys, writesLeft: 1 + g.rng.IntN(maxWrites), lastSeen: histories.Unset, replaced: histories.Unset}
	}
	g.ops++
	if g.ops%mismatchPeriod == 0 && !g.w.cfg.NoCAS {
		return g.newFailingCAS(reg), harness.Ready
	}
	choice := g.rng.IntN(4)
	if choice < 2 || reg.needsRead {
		reg.needsRead = false
		return g.w.newOp(histories.Get, reg.key), harness.Ready
	}
	reg.writesLeft--
	op := g.newPut(reg.key)
	if choice == 2 && reg.lastSeen != histories.Unset && !g.w.cfg.NoCAS {
		op.F, op.From = histories.CAS, reg.lastSeen
	}
	return op, harness.Ready
}

// newFailingCAS returns a compare-and-set that expects a value which is never written or, every
// second time, one that was overwritten.
func (g *generator) newFailingCAS(reg *liveRegister) histories.Op {
	expected := reg.replaced
	if expected == histories.Unset || g.ops/mismatchPeriod%2 == 1 {
		g.lastValue++
		expected = g.lastValue
	}
	op := g.newPut(reg.key)
	op.F, op.From = histories.CAS, expected
	return op
}

func (g *generator) newPut(key int64) histories.Op {
	g.lastValue++
	op := g.w.newOp(histories.Put, key)
	op.Value = g.lastValue
	return op
}

// Observe implements harness.Generator.
func (g *generator) Observe(_ harness.Context, op histories.Op) {
	for i := range g.live {
		switch reg := &g.live[i]; {
		case reg.key != op.Key:
		case op.Type == histories.OK && op.Value != reg.lastSeen:
			reg.replaced = reg.lastSeen
			reg.lastSeen = max(op.Value, histories.Unset) // never use a corrupt value in a compare-and-set
		case op.IsMismatch() && op.From == reg.lastSeen:
			reg.needsRead = true
		}
	}
}

// Probed implements harness.Prober. It lists the partitions that get a test write after the faults.
func (g *generator) Probed() []int32 {
	return partitions.Numbers(harness.Topic{Partitions: int(max(1, g.w.groups))})
}

// Probe implements harness.Prober. It writes a new register, so that it cannot mask a lost write,
// and reads the register until it returns the value.
func (g *generator) Probe(part int32) harness.FinalRead {
	for g.w.keys++; g.w.keys%max(1, g.w.groups) != int64(part); {
		g.w.keys++
	}
	put := g.newPut(g.w.keys)
	return harness.FinalRead{Op: put, Next: func(req, resp histories.Op) (histories.Op, bool) {
		return g.w.newFinalGet(put.Key), req.F == histories.Get && resp.Value == put.Value
	}}
}
