package group

import (
	"math/rand/v2"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/internal/partitions"
)

// Streams of random numbers that derive from the seed of the run.
const (
	sendStream = 0x73656e64 + iota
	idleStream
	memberStream // and one more for each member
)

// mostBatch is the most values of one send.
const mostBatch = 3

// producers is the load: sends of a few values. What it draws for a send follows from the seed and
// the op's number, so that the send stays the same when others are left out.
type producers struct {
	w     *Workload
	seed  uint64
	drawn rand.PCG
	last  int64 // value
}

var _ harness.Prober = (*producers)(nil)

// Generator implements harness.Workload.
func (w *Workload) Generator(seed uint64) harness.Generator {
	return &producers{w: w, seed: seed, last: partitions.FirstValue(seed)}
}

// Next implements harness.Generator. Half of the rate is left out, as it is for polls in other
// workloads. Members poll at their own pace.
func (g *producers) Next(c harness.Context) (histories.Op, harness.Status) {
	if c.Number%2 == 1 {
		return histories.Op{}, harness.Pending
	}
	g.drawn.Seed(g.seed^sendStream, uint64(c.Number))
	rng := rand.New(&g.drawn)
	part := rng.IntN(g.w.cfg.Partitions)
	if nth := c.Number / 2; nth < int64(g.w.cfg.Partitions) {
		part = int(nth) // the first sends go round, so that none is left out
	}
	return g.send(int32(part), 1+rng.IntN(mostBatch)), harness.Ready
}

func (g *producers) send(part int32, values int) histories.Op {
	op := histories.New(histories.Invoke, 0, histories.Send)
	op.Part = part
	for range values {
		g.last++
		op.Msgs = append(op.Msgs, histories.Message{Offset: histories.Unset, Value: g.last})
	}
	if values == 1 {
		op.Value, op.Msgs = g.last, nil
	}
	return op
}

// Observe implements harness.Generator.
func (g *producers) Observe(_ harness.Context, op histories.Op) {
	if op.Type == histories.OK {
		g.w.note(op.Part, func(p *progress) { p.sent = partitions.LastOffset(&op) + 1 })
	}
}

// Probed implements harness.Prober.
func (g *producers) Probed() []int32 {
	if g.w.cfg.NoAcks {
		return nil
	}
	return partitions.Numbers(harness.Topic{Partitions: g.w.cfg.Partitions})
}

// Probe implements harness.Prober.
func (g *producers) Probe(part int32) harness.FinalRead { return partitions.Probe(g.send(part, 1)) }
