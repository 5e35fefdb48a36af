package dledger

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/coded"
	"github.com/assay-project/assay/broker/replication/internal/waiting"
	"github.com/assay-project/assay/internal/vfs"
)

// batch is a record batch on its way into the log.
type batch struct {
	part *partitions.Index
	data []byte
	head partitions.BatchHeader
	w    *waiting.Waiter
	base int64 // set before w is answered
}

// Size implements consensus.Proposal.
func (p *batch) Size() int { return len(p.data) }

// Refuse implements consensus.Proposal.
func (p *batch) Refuse(reason error) { p.w.Answer(refusal(reason)) }

// enter implements proposal. What the batch becomes is decided here, in the order of the log: so a
// batch that is sent again meets the first one wherever that was stored, also under another leader.
func (p *batch) enter(l *leading) {
	part := p.part
	if now := l.b.log.machine.Partition(part.Topic, part.Number); now != nil {
		part = now // the log may have been read again since
	} else {
		p.w.Answer(coded.Errorf(kerr.UnknownTopicOrPartition, "partition %s-%d was deleted", part.Name, part.Number))
		return
	}
	dup, found, err := part.CheckProducer(p.head)
	if err != nil {
		p.w.Answer(fmt.Errorf("%s-%d, producer %d: %w", part.Name, part.Number, p.head.ProducerID, err))
		return
	}
	if found { // it is acknowledged when the first one is
		p.base = dup.BaseOffset
		if l.settled(dup.End) {
			p.w.Answer(nil)
		} else {
			l.b.waiting.PutAgain(p.w, dup.End)
		}
		return
	}
	if err := vfs.Room(l.b.cfg.FS); err != nil {
		p.w.Answer(coded.Errorf(kerr.KafkaStorageError, "%v", err))
		return
	}
	base := part.LogEnd()
	partitions.StampBatch(p.data, base, int32(l.e.Term))
	f, err := l.frame(partitions.KindBatch, partitions.AppendBatchPayload(make([]byte, 0, 32), part.Topic, part.Number, base, nil), p.data)
	if err != nil {
		p.w.Answer(err)
		return
	}
	p.base = base
	l.b.waiting.Put(p.w, f.End)
}

// appendTo is Append of a partition's replica. Whatever acks says, a batch is acknowledged
// when a majority has it.
func (b *Broker) appendTo(part *partitions.Index, data []byte) (replication.Appended, error) {
	head, err := partitions.ParseBatch(data)
	if err != nil {
		return replication.Appended{}, coded.Errorf(kerr.CorruptMessage, "%v", err)
	}
	if err := b.server.Err(); err != nil {
		return replication.Appended{}, coded.Errorf(kerr.KafkaStorageError, "%v", err)
	}
	p := &batch{part: part, data: data, head: head, w: waiting.New(time.Now())}
	if err := b.server.Propose(p); err != nil {
		return replication.Appended{}, refusal(err)
	}
	return replication.Appended{BaseOffset: -1, LogStart: part.LogStart(), Wait: func(ctx context.Context) (int64, error) {
		err := p.w.Wait(ctx)
		if errors.Is(err, kerr.OutOfOrderSequenceNumber) || errors.Is(err, kerr.InvalidProducerEpoch) {
			// The next leader may have what is missing here. A producer that takes it for lost sends it
			// again with new numbers, and it is stored twice.
			if no := b.server.Confirm(ctx, time.Now(), false); no != nil {
				return -1, refusal(no)
			}
		}
		if err != nil {
			return -1, err
		}
		return p.base, nil
	}}, nil
}

// change is a change of topics, or of what is left of a partition, which needs the state as it
// is in the order of the log.
type change struct {
	do      func(l *leading) // refused is nil then
	refused error
	done    chan struct{} // closed when it was done or refused
}

// Size implements consensus.Proposal.
func (c *change) Size() int { return 256 }

// Refuse implements consensus.Proposal.
func (c *change) Refuse(reason error) {
	c.refused = refusal(reason)
	close(c.done)
}

// enter implements proposal.
func (c *change) enter(l *leading) {
	c.do(l)
	close(c.done)
}

// alter carries out a change as the leader. It returns when that has its place in the log, and not
// that it is committed. The error is Kafka's.
func (b *Broker) alter(ctx context.Context, do func(l *leading)) error {
	if err := b.server.Err(); err != nil {
		return coded.Errorf(kerr.KafkaStorageError, "%v", err)
	}
	c := &change{do: do, done: make(chan struct{})}
	if err := b.server.Propose(c); err != nil {
		return refusal(err)
	}
	select {
	case <-c.done:
		return c.refused
	case <-ctx.Done():
		return coded.TimedOut("the change may be made later: " + ctx.Err().Error())
	case <-b.ctx.Done():
		return coded.TimedOut(errEnded.Error())
	}
}

// settled says whether what has a position in the log is committed. A new leader says so once
// something of its own term is committed: until then every waiter is answered by that. The caller
// holds Broker.mu.
func (l *leading) settled(position int64) bool {
	return position <= l.b.committed && l.b.settled == l.e.Term
}

// await returns a waiter for what has a position in the log. The caller holds Broker.mu.
func (l *leading) await(position int64) *waiting.Waiter {
	w := waiting.New(l.now)
	if l.settled(position) {
		w.Answer(nil)
	} else {
		l.b.waiting.PutAgain(w, position)
	}
	return w
}
