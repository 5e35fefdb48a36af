package log

import (
	"time"

	"github.com/assay-project/assay/histories"
)

// When a leader hangs, all clients soon block on it. Reads would then stop just when they are most
// likely to expose bugs: while messages are uncommitted or the leader is being replaced. So with
// Config.ShortTimeout, the last idle clients form a reserve that only reads, at a low rate.

const (
	// The reserve is 1/reserveDivisor of the clients.
	reserveDivisor = 4
	// The interval between the reserve's reads is longer while one of them is in flight.
	reserveIdleInterval, reserveBusyInterval = 50 * time.Millisecond, 400 * time.Millisecond
)

// readReserve tracks the reads of the last idle clients.
type readReserve struct {
	reading  map[int]bool // the processes with a read in flight
	lastRead time.Duration
}

// onlyReserveIdle reports whether only the reserve is idle.
func (g *generator) onlyReserveIdle(clients int) bool {
	if g.cfg.ShortTimeout == 0 || clients < reserveDivisor {
		return false
	}
	busy := -len(g.reserve.reading)
	for _, part := range g.active {
		busy += g.parts[part].inFlight
	}
	return busy >= clients-clients/reserveDivisor
}

// nextReserveRead returns a read for a process of the reserve, if one is due.
func (g *generator) nextReserveRead(process int, number int64, now time.Duration) (op histories.Op, due bool) {
	r, gap := &g.reserve, reserveIdleInterval
	if len(r.reading) > 0 {
		gap = reserveBusyInterval
	}
	if now < r.lastRead+gap {
		return op, false
	}
	r.reading[process], r.lastRead = true, now
	g.reseed(uint64(number))
	part := g.active[g.rng.IntN(len(g.active))]
	if g.cfg.Seek && !g.cfg.lacks(histories.List) && g.rng.IntN(2) == 0 {
		op = g.newLookup(part)
		if g.rng.IntN(2) == 0 {
			op.Stamp = histories.Latest // the first lookup that a deposed leader gets wrong
		}
		return op, true
	}
	return g.newPoll(process, part), true
}
