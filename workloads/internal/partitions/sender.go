package partitions

import (
	"math/rand/v2"
	"sync/atomic"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

const (
	sendStream = 0x73656e64 // of random numbers
	mostBatch  = 3          // values of one send
)

// Sender generates only sends, for workloads whose consumers are actors. A send depends on the seed
// and the op's number, so that it stays the same when others are left out.
type Sender struct {
	Seed       uint64
	Partitions int
	Every      int64                  // one in this many ops of the rate is a send
	NoAcks     bool                   // sends get no response
	Acked      func(op *histories.Op) // is called for each acknowledged send; it may be nil

	drawn  rand.PCG
	values atomic.Int64 // how many were used
}

var _ harness.Prober = (*Sender)(nil)

// Next implements harness.Generator.
func (g *Sender) Next(c harness.Context) (histories.Op, harness.Status) {
	if c.Number%g.Every > 0 {
		return histories.Op{}, harness.Pending
	}
	g.drawn.Seed(g.Seed^sendStream, uint64(c.Number))
	rng := rand.New(&g.drawn)
	part := rng.IntN(g.Partitions)
	if nth := c.Number / g.Every; nth < int64(g.Partitions) {
		part = int(nth) // the first sends go round, so that none is left out
	}
	return g.Send(int32(part), 1+rng.IntN(mostBatch)), harness.Ready
}

// Send returns a send of unique values. It may be called concurrently.
func (g *Sender) Send(part int32, values int) histories.Op {
	op := histories.New(histories.Invoke, 0, histories.Send)
	op.Part = part
	for range values {
		op.Msgs = append(op.Msgs, histories.Message{Offset: histories.Unset, Value: FirstValue(g.Seed) + g.values.Add(1)})
	}
	if values == 1 {
		op.Value, op.Msgs = op.Msgs[0].Value, nil
	}
	return op
}

// Observe implements harness.Generator.
func (g *Sender) Observe(_ harness.Context, op histories.Op) {
	if op.Type == histories.OK && g.Acked != nil {
		g.Acked(&op)
	}
}

// Probed implements harness.Prober.
func (g *Sender) Probed() []int32 {
	if g.NoAcks {
		return nil
	}
	return Numbers(harness.Topic{Partitions: g.Partitions})
}

// Probe implements harness.Prober.
func (g *Sender) Probe(part int32) harness.FinalRead { return Probe(g.Send(part, 1)) }
