package isr

import (
	"errors"
	"time"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/internal/task"
)

// With a checkpoint, a start does not read a long log as a whole.

// checkpointGap is the time between two checks for logs that need a checkpoint.
const checkpointGap = 10 * time.Second

// checkpoints reads the parts of logs that the start has skipped, and only then writes checkpoints.
// So no checkpoint covers a damaged log.
func (b *Broker) checkpoints() {
	for _, r := range b.all() {
		if err := r.log.Scrub(b.on, commitlog.ScrubRate); err != nil && b.on.Err() == nil && !errors.Is(err, commitlog.ErrClosed) {
			b.fail("check a partition's log", err)
			return
		}
	}
	for range task.Ticks(b.on, nil, checkpointGap) {
		b.shared.Rest()
		for _, r := range b.all() {
			r.checkpoint(false)
		}
	}
}

// checkpoint writes one if it is due. A failure only slows the next start, unless the log's flush
// has failed. One goroutine calls it at a time.
func (r *replica) checkpoint(atEnd bool) {
	r.writer <- struct{}{}
	r.mu.Lock()
	lost := r.startLost
	r.mu.Unlock()
	if lost || !r.log.CheckpointDue(atEnd) {
		<-r.writer
		return
	}
	at, state := r.log.Tail(), r.machine.Image()
	<-r.writer
	switch err := r.log.Checkpoint(at, state); {
	case errors.Is(err, commitlog.ErrFailed) && !atEnd: // else an idle replica would pass for sound
		r.b.fail("flush a partition's log", err)
	case err != nil && !errors.Is(err, commitlog.ErrPosition) && !errors.Is(err, commitlog.ErrClosed):
		r.b.logger.Warn("no checkpoint was written", "topic", r.topic, "partition", r.partition, "position", at.Position, "err", err)
	}
}
