package masterslave

import (
	"time"

	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
)

// settleInterval is the time between two syncs of the log's own record.
const settleInterval = 500 * time.Millisecond

// flushSoon asks for a flush now, where the configuration waits for flushes. One flush serves all
// appends before it.
func (b *Broker) flushSoon() {
	if b.opts.Flush == protocol.FlushSync || b.opts.Flush == protocol.FlushLeader && b.state.Leading() {
		task.Wake(b.wanted)
	}
}

// flushes is the flusher.
func (b *Broker) flushes() {
	background := time.NewTicker(b.opts.FlushInterval)
	defer background.Stop()
	for {
		select {
		case <-b.ctx.Done():
			return
		case <-b.failed:
			return
		case <-b.wanted:
		case <-background.C:
		}
		before := b.log.Flushed()
		if before == b.log.End() {
			continue
		}
		start := time.Now()
		_, err := b.log.Flush()
		if err == nil && b.cfg.Observer != nil {
			b.cfg.Observer.Flushed(time.Since(start))
		}
		_ = b.do(b.ctx, func() { b.afterFlush(err) }) // an error means that the broker stops
	}
}

// settles syncs the log's own record. It runs apart from the flusher, since nobody waits for it.
func (b *Broker) settles() {
	for range task.Ticks(b.ctx, b.failed, settleInterval) {
		if err := b.log.Settle(); err != nil {
			_ = b.do(b.ctx, func() { b.state.Fail("flush", err) }) // an error means that the broker stops
		}
	}
}

// afterFlush draws the consequences of a flush.
func (b *Broker) afterFlush(err error) {
	if err != nil {
		b.state.Fail("flush", err)
		return
	}
	b.state.Advance(time.Now())
	b.saveSoon()
	if n := b.state.follow.notify; n != nil && b.opts.Flush == protocol.FlushSync {
		task.Wake(n)
	}
}
