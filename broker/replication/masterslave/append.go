package masterslave

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/coded"
	"github.com/assay-project/assay/broker/replication/internal/waiting"
	"github.com/assay-project/assay/internal/vfs"
)

// appendTo is Append of a partition's replica.
func (b *Broker) appendTo(ctx context.Context, part *partitions.Index, batch []byte, all bool) (replication.Appended, error) {
	head, err := partitions.ParseBatch(batch)
	if err != nil {
		return replication.Appended{}, coded.Errorf(kerr.CorruptMessage, "%v", err)
	}
	switch err := b.own(ctx); {
	case errors.Is(err, errStopped):
		return replication.Appended{}, coded.Errorf(kerr.NotLeaderForPartition, "%v", err)
	case err != nil:
		return replication.Appended{}, err
	}
	defer b.disown()
	base, w, err := b.appendOne(&appending{part: part, batch: batch, head: head, all: all})
	if errors.Is(err, kerr.OutOfOrderSequenceNumber) || errors.Is(err, kerr.InvalidProducerEpoch) {
		return b.doubted(err), nil
	}
	if err != nil {
		return replication.Appended{}, err
	}
	b.flushSoon()
	b.state.Advance(time.Now())
	out := replication.Appended{BaseOffset: base, LogStart: part.LogStart()}
	if w != nil {
		out.Wait = func(ctx context.Context) (int64, error) { return base, w.Wait(ctx) }
		out.Note = func() string { return w.Note }
	}
	return out, nil
}

// appending is a batch that is to be appended.
type appending struct {
	part  *partitions.Index
	batch []byte
	head  partitions.BatchHeader
	all   bool
}

// appendOne returns where a batch is, and who is to be waited for: nil for nobody.
func (b *Broker) appendOne(c *appending) (base int64, w *waiting.Waiter, err error) {
	s := &b.state
	if err := s.RefuseWrite(); err != nil {
		return 0, nil, err
	}
	if s.machine.Partition(c.part.Topic, c.part.Number) != c.part {
		return 0, nil, coded.Errorf(kerr.UnknownTopicOrPartition, "partition %s-%d is gone", c.part.Name, c.part.Number)
	}
	dup, found, err := c.part.CheckProducer(c.head)
	if err != nil {
		return 0, nil, fmt.Errorf("%s-%d, producer %d: %w", c.part.Name, c.part.Number, c.head.ProducerID, err)
	}
	if found {
		// It is acknowledged by the rule of the original, which may not be kept yet.
		if c.all {
			w = s.AwaitAgain(dup.End, time.Now())
		}
		return dup.BaseOffset, w, nil
	}
	if c.all {
		if err := s.RefuseCopies(); err != nil {
			return 0, nil, err
		}
	}
	if err := vfs.Room(b.space); err != nil {
		return 0, nil, coded.Errorf(kerr.KafkaStorageError, "%v", err)
	}
	base = c.part.LogEnd()
	partitions.StampBatch(c.batch, base, s.Epoch())
	s.scratch = partitions.AppendBatchPayload(s.scratch[:0], c.part.Topic, c.part.Number, base, c.batch)
	f, err := b.appendFrame(partitions.KindBatch, s.scratch)
	if err != nil {
		return 0, nil, err
	}
	if c.all {
		w = s.Await(f.End, time.Now()) // followers get their time, however slow this disk was
	}
	return base, w, nil
}

// appendFrame writes a frame of this leader's epoch. The error is a Kafka error.
func (b *Broker) appendFrame(kind uint8, payload []byte) (commitlog.Frame, error) {
	f, err := b.log.Append(uint32(b.state.Epoch()), commitlog.Kind(kind), payload)
	switch {
	case errors.Is(err, commitlog.ErrInvalid):
		return f, coded.Errorf(kerr.MessageTooLarge, "%v", err)
	case errors.Is(err, commitlog.ErrRefused): // nothing was written, and the log goes on
		return f, coded.Errorf(kerr.KafkaStorageError, "%v", err)
	case err != nil:
		b.state.Fail("append", err)
		return f, coded.TimedOut("the disk failed during the append")
	}
	if err := b.state.apply(f); err != nil {
		// The frame was made from the machine's own state, so this cannot happen; what is known to
		// be wrong must not be acknowledged.
		b.state.Fail("apply", err)
		return f, coded.TimedOut("the log does not follow its own state")
	}
	return f, nil
}
