package masterslave

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication/internal/coded"
	"github.com/assay-project/assay/broker/replication/internal/grouped"
	"github.com/assay-project/assay/broker/replication/internal/retention"
	"github.com/assay-project/assay/broker/replication/internal/waiting"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
)

// README.md, "Retention", explains why nothing that is still needed is lost.

// retains removes what is too old or too much.
func (b *Broker) retains() {
	for range task.Ticks(b.ctx, b.failed, retention.Gap) {
		_ = b.do(b.ctx, func() { // an error means that the broker stops
			b.log.SetSegmentBytes(grouped.SegmentBytes(b.state.machine, b.opts.Log.SegmentBytes))
			b.removeSoon() // first, because retain's new decision is not committed yet
			b.retain(time.Now())
		})
	}
}

// retain makes a leader remove what the options do not keep, in whole segments. It removes nothing
// that is uncommitted, or that a connected follower still has to copy. Other followers can reset
// their logs to the new start.
func (b *Broker) retain(now time.Time) {
	s := &b.state
	if !s.Leading() || s.Failed() != "" {
		return
	}
	for _, old := range retention.Expired(s.machine, b.self.Group, b.opts.Groups, s.Committed(), now) {
		_, _ = b.moveStart(old) // an error is noted
	}
	limit, everybody := s.Copied()
	free := int64(0)
	if everybody {
		free = b.unneeded(limit)
	}
	to := retention.Start(b.log, b.opts.Log, min(limit, s.machine.Pinned()), free, now)
	if to.Position <= s.machine.Removed() {
		return
	}
	payload := partitions.AppendStartPayload(nil, partitions.StartPayload{Position: to.Position})
	if _, err := b.appendFrame(partitions.KindStart, payload); err != nil {
		return // it is noted
	}
	b.logger.Info("old messages are removed", "group", b.self.Group, "before", to.Position, "end", b.log.End())
	b.flushSoon()
}

// unneeded returns the position before which no partition has a record left. Every node must have
// copied that far first: a log that ends before another one's start cannot be compared with it, and
// may have what the other has lost.
func (b *Broker) unneeded(copied int64) int64 {
	s := &b.state
	if s.freed == 0 || s.freed > copied {
		return 0
	}
	s.freed = 0
	return s.machine.Needed()
}

// moveStart removes the records of a partition before an offset. Its caller owns the state of a
// leader.
func (b *Broker) moveStart(old retention.Removal) (commitlog.Frame, error) {
	f, err := b.appendFrame(partitions.KindStart, old.Payload())
	b.flushSoon()
	return f, err
}

// Remove implements replication.Replica.
func (p replica) Remove(ctx context.Context, offset int64) (start int64, err error) {
	var w *waiting.Waiter
	b, s := p.b, &p.b.state
	err = b.lead(ctx, func() error {
		now := time.Now()
		defer s.Advance(now)
		old, err := retention.Asked(p.part, offset, p.part.HighWatermark(s.Committed()))
		switch {
		case !s.Serving():
			return coded.TimedOut("the leader does not know yet what is committed")
		case s.machine.Partition(p.part.Topic, p.part.Number) != p.part:
			return grouped.Deleted(p.part)
		case err != nil:
			return err
		case old.Offset <= p.part.LogStart(): // their removal may not be committed yet
			w = s.AwaitAgain(b.log.End(), now)
			return nil
		}
		f, err := b.moveStart(old)
		if err == nil {
			w = s.Await(f.End, time.Now()) // the write may have taken long
		}
		return err
	})
	if err == nil {
		err = w.Wait(ctx)
	}
	if err != nil {
		return -1, err
	}
	return p.part.LogStart(), nil
}

// removeSoon schedules the removal of the segments that the leader has released, once that decision
// is committed and flushed. Its caller owns the state.
func (b *Broker) removeSoon() {
	s := &b.state
	committed := s.Committed()
	if s.removal == 0 || s.removal > min(committed, b.log.Flushed()) || s.saving || s.Failed() != "" {
		return
	}
	s.removal = 0
	to := b.log.Trimmable(func(c commitlog.Closed) bool { return c.End > min(s.machine.Removed(), committed) })
	if to != b.log.Start() {
		s.saving = true
		b.toSave <- saving{at: to}
	}
}

// remove removes the segments before a boundary. It reads them once more for the state after them.
// A later start of this node begins with that state, and so does a follower whose log ends earlier.
func (b *Broker) remove(to commitlog.Boundary) {
	sum := b.nothing()
	err := b.log.Before(to, b.loads(&sum), sum.apply)
	if err == nil {
		sum.machine.RemoveBefore(to.Position)
		err = b.log.TrimHead(to, sum.saved())
	}
	switch {
	case errors.Is(err, commitlog.ErrCorrupt):
		_ = b.do(b.ctx, func() { b.state.Fail("check the log", err) }) // an error means that the broker stops
	case err != nil:
		b.logger.Warn("old segments were not removed", "group", b.self.Group, "before", to.Position, "err", err)
	}
}

// maxStartPart is how much of it goes into one answer.
const maxStartPart = 512 << 10

// startFrom returns the part of the state at the log's start from an offset on.
func (b *Broker) startFrom(offset int64) (*protocol.StartPart, error) {
	part := &protocol.StartPart{}
	err := b.log.ReadStart(func(at commitlog.Boundary, state io.Reader) error {
		part.At = at
		if _, err := io.CopyN(io.Discard, state, offset); err != nil {
			return err
		}
		data, err := io.ReadAll(io.LimitReader(state, maxStartPart))
		if err != nil {
			return err
		}
		rest, err := io.Copy(io.Discard, state)
		part.Bytes, part.Size = data, offset+int64(len(data))+rest
		return err
	})
	return part, err
}
