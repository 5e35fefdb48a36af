package controller

import (
	"errors"
	"time"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/internal/task"
)

const (
	// SegmentBytes is the default size of a segment of the log. Commands are small, and a reader
	// keeps one cluster per command until it is committed.
	SegmentBytes = 1 << 20
	// trimGap is the time between two checks for commands that nobody needs.
	trimGap = 10 * time.Second
)

// trims removes old commands. A start reads them all, and so does a controller whose log was
// truncated.
func (c *Controller) trims() {
	for range task.Ticks(c.ctx, c.server.Failed(), trimGap) {
		c.trim()
	}
}

// trim removes unneeded files except the last one. They must be committed and flushed here. The
// active controller also waits for all that it reaches. Others get a snapshot.
func (c *Controller) trim() {
	log := c.server.Log()
	c.mu.Lock()
	needed := min(c.log.start.end, log.Flushed())
	c.mu.Unlock()
	if c.server.Leading() {
		needed = min(needed, c.server.Copied())
	}
	needed -= c.cfg.Consensus.SegmentBytes
	to := log.Trimmable(func(f commitlog.Closed) bool { return f.End > needed })
	if to == log.Start() {
		return
	}
	if err := c.server.Trim(to); err != nil && !errors.Is(err, commitlog.ErrPosition) && !errors.Is(err, commitlog.ErrClosed) {
		c.cfg.Logger.Warn("cannot remove old commands", "before", to.Position, "err", err)
	}
}
