package harness

import (
	"context"
	"slices"
	"time"
)

// ClosedLoop is a Generator that can ask for a closed loop: each client starts its next op a little
// after the last one is done, so a slow system gets less load. In an open loop, the default, ops
// start at their times whether or not the system keeps up.
type ClosedLoop interface {
	ClosedLoop() bool
}

// isClosed reports whether the generator asks for a closed loop.
func (l *load) isClosed() bool {
	c, ok := l.gen.(ClosedLoop)
	return ok && c.ClosedLoop()
}

// firstStandby keeps the numbers of standby ops apart from those of regular ops and bursts.
const firstStandby = firstRushed / 2

// driveClosed issues the ops of a closed loop. Test.Rate is what the clients reach together where
// the system answers at once.
func (l *load) driveClosed(ctx context.Context) {
	rest := l.interval() * time.Duration(l.r.t.Clients) // of a client, on average
	due := make(map[int]time.Duration)                  // of idle slots
	for i, tick := range l.intervals(ctx) {
		now := max(tick.begin, tick.window.At)
		if !l.wait(ctx, now) || l.finished {
			return
		}
		l.issueStandby(firstStandby + i)
		for _, slot := range slices.Sorted(slices.Values(l.idle)) {
			number := i*int64(l.r.t.Clients) + int64(slot)
			l.draw(number)
			at, known := due[slot]
			switch {
			case !known:
				due[slot] = now + time.Duration(2*l.rng.Float64()*float64(rest))
			case at <= now && l.err == nil && !l.finished:
				delete(due, slot)
				l.issueTo(slot, number)
			}
		}
	}
}
