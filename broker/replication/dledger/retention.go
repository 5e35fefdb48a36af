package dledger

import (
	"time"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/consensus"
	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication/internal/grouped"
	"github.com/assay-project/assay/broker/replication/internal/retention"
)

// retains removes what is too old or too much.
func (b *Broker) retains() {
	for range task.Ticks(b.ctx, b.server.Failed(), retention.Gap) {
		if b.cfg.Poll != nil {
			b.cfg.Poll()
		}
		b.server.Log().SetSegmentBytes(grouped.SegmentBytes(b.machine(), b.opts.Log.SegmentBytes))
		b.compact()
		b.removeSoon() // first, because what retain says now is not committed yet
		b.retain(b.cfg.Clock.Now())
	}
}

// compact compacts the partitions for which that is due. Appends go on meanwhile.
func (b *Broker) compact() {
	b.mu.Lock()
	m, committed := b.log.machine, b.committed
	b.mu.Unlock()
	if err := retention.Compact(m, b.server.Log(), committed); err != nil {
		b.logger.Warn("compaction of a partition is postponed", "group", b.self.Group, "err", err)
	}
}

// retain makes a leader remove what the options do not keep. It keeps uncommitted entries, and
// those that a reachable member still has to copy. Other members get a snapshot.
func (b *Broker) retain(now time.Time) {
	if !b.server.Leading() {
		return
	}
	limit := b.server.Copied()
	_ = b.alter(b.ctx, func(l *leading) error { // harmless if this node no longer leads
		s := b.log
		for _, old := range retention.Expired(s.machine, b.self.Group, b.opts.Log.Groups, b.committed, now) {
			_, _ = l.frame(partitions.KindStart, old.Payload()) // it is short
		}
		free := int64(0)
		if s.freed > 0 && s.freed <= limit {
			s.freed, free = 0, s.machine.Needed()
		}
		if to := retention.Start(b.server.Log(), b.opts.Log, min(limit, b.committed), free, now); to.Position > s.machine.Removed() {
			b.logger.Info("deleting old messages", "group", b.self.Group, "before", to.Position)
			_, _ = l.frame(partitions.KindStart, partitions.AppendStartPayload(nil, partitions.StartPayload{Position: to.Position}))
		} else if payload := b.releaser.Release(s.machine, b.server.Log(), b.opts.Log, min(limit, b.committed)); payload != nil {
			_, _ = l.frame(partitions.KindStart, payload)
		}
		return nil
	})
}

// removeSoon removes the segments that the leader has released, once that decision is committed and
// flushed.
func (b *Broker) removeSoon() {
	log := b.server.Log()
	b.mu.Lock()
	s := b.log
	needed := min(s.machine.Removed(), b.committed)
	due := s.removal > 0 && s.removal <= min(b.committed, log.Flushed())
	var cargo []partitions.Cargo
	if due {
		s.removal, cargo = 0, retention.Cargo(s.machine, needed)
	}
	b.mu.Unlock()
	if !due {
		return
	}
	if to := log.Trimmable(func(c commitlog.Closed) bool { return c.End > needed }); to != log.Start() {
		if err := b.trim(to, cargo); err != nil {
			b.logger.Warn("cannot remove old segments", "group", b.self.Group, "before", to.Position, "err", err)
		}
	}
}

// trim removes the segments before a boundary, and keeps the cargo.
func (b *Broker) trim(to commitlog.Boundary, cargo []partitions.Cargo) error {
	start := begun{at: to}
	err := b.server.TrimWith(to, func(s consensus.State) error {
		m := s.(*summary).machine
		if len(cargo) > 0 {
			start.machine = m
		}
		return m.Carry(to.Position, cargo, retention.Source(b.server.Log(), to.Position))
	})
	if err == nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.start = start
		b.adopt()
	}
	return err
}

// adopt gives the machine what the start of the log carries. A truncation may have read the log
// just before its segments went, and hand over its machine only after that. The caller holds mu.
func (b *Broker) adopt() {
	if b.start.machine != nil && b.start.at == b.server.Log().Start() {
		b.log.machine.Adopt(b.start.machine)
	}
}
