package dledger

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/coded"
	"github.com/assay-project/assay/broker/replication/internal/grouped"
	"github.com/assay-project/assay/broker/replication/internal/produce"
	"github.com/assay-project/assay/broker/replication/internal/waiting"
)

// batch is a record batch on its way into the log.
type batch struct {
	*produce.Batch // stored before w is answered
	part           *partitions.Index
	guard          partitions.Guard
	size           int
	w              *waiting.Waiter
}

// Size implements consensus.Proposal.
func (p *batch) Size() int { return p.size }

// Refuse implements consensus.Proposal.
func (p *batch) Refuse(reason error) { p.w.Answer(refusal(reason)) }

// enter implements proposal. The batch gets its offset here, in the order of the log. So a
// duplicate finds its original wherever that was stored, also under another leader.
func (p *batch) enter(l *leading) {
	part := l.Machine().Partition(p.part.Topic, p.part.Number) // the log may have been read again since
	if part == nil {
		p.w.Answer(grouped.Deleted(p.part))
		return
	}
	switch err := p.Store(l, part, int32(l.e.Term), p.guard); {
	case err != nil:
		p.w.Answer(err)
	case p.Duplicate && l.settled(p.End):
		p.w.Answer(nil)
	default:
		l.b.waiting.Put(p.w, p.End, p.Duplicate)
	}
}

// Admit implements produce.Log.
func (l *leading) Admit() error { return produce.Room(l.b.cfg.FS) }

// Write implements produce.Log.
func (l *leading) Write(part *partitions.Index, b *produce.Batch) (end int64, err error) {
	f, err := l.frame(partitions.KindBatch, partitions.AppendBatchPayload(make([]byte, 0, 32), part.Topic, part.Number, b.Base, nil), b.Data)
	return f.End, err
}

// Append implements replication.Replica. Whatever acks says, a batch is acknowledged when a
// majority has it.
func (p replica) Append(ctx context.Context, data []byte, all bool) (replication.Appended, error) {
	return p.AppendTxn(ctx, data, all, partitions.Guard{})
}

// AppendTxn implements replication.Changeable.
func (p replica) AppendTxn(_ context.Context, data []byte, _ bool, g partitions.Guard) (out replication.Appended, err error) {
	parsed, err := produce.Parse(data)
	if err != nil {
		return out, err
	}
	w := waiting.New(time.Now())
	if err := p.b.propose(&batch{Batch: parsed, part: p.part, guard: g, size: len(data), w: w}); err != nil {
		return out, err
	}
	return replication.Appended{BaseOffset: -1, LogStart: p.part.LogStart(), Wait: func(ctx context.Context) (int64, error) {
		err := w.Wait(ctx)
		if produce.OutOfSequence(err) {
			if no := p.b.server.Confirm(ctx, time.Now(), false); no != nil {
				err = refusal(no)
			}
		}
		return parsed.Result(err)
	}}, nil
}

// propose hands something to the goroutine that writes the log. The error is Kafka's.
func (b *Broker) propose(p proposal) error {
	if err := b.server.Err(); err != nil {
		return coded.Errorf(kerr.KafkaStorageError, "%v", err)
	}
	if err := b.server.Propose(p); err != nil {
		return refusal(err)
	}
	return nil
}

// change is a change of topics, or a removal of records. It needs the state as it is in the order
// of the log.
type change struct {
	do   func(l *leading) error
	done chan error // has room for the one result
}

// Size implements consensus.Proposal.
func (c *change) Size() int { return 256 }

// Refuse implements consensus.Proposal.
func (c *change) Refuse(reason error) { c.done <- refusal(reason) }

// enter implements proposal.
func (c *change) enter(l *leading) { c.done <- c.do(l) }

// alter carries out a change as the leader. It returns when the change has its place in the log,
// before it is committed. The error is Kafka's. After REQUEST_TIMED_OUT, do may still be called.
func (b *Broker) alter(ctx context.Context, do func(l *leading) error) error {
	c := &change{do: do, done: make(chan error, 1)}
	if err := b.propose(c); err != nil {
		return err
	}
	select {
	case err := <-c.done:
		return err
	case <-ctx.Done():
		return coded.TimedOut("the change may be made later: " + ctx.Err().Error())
	case <-b.ctx.Done():
		return coded.TimedOut(errEnded.Error())
	}
}

// settled reports whether a position is committed. A new leader says yes only after it has
// committed in its own term, which also answers all earlier waiters. The caller holds Broker.mu.
func (l *leading) settled(position int64) bool {
	return position <= l.b.committed && l.b.settled == l.e.Term
}

// Await implements grouped.Leadership.
func (l *leading) Await(position int64) *waiting.Waiter {
	w := waiting.New(l.now)
	if !l.settled(position) {
		return l.b.waiting.Put(w, position, true)
	}
	w.Answer(nil)
	return w
}

// append adds a frame, and returns a waiter for its commit. The error is Kafka's.
func (l *leading) append(kind uint8, payload []byte) (*waiting.Waiter, error) {
	f, err := l.frame(kind, payload)
	if err != nil {
		return nil, err
	}
	return l.b.waiting.Put(waiting.New(l.now), f.End, false), nil
}
