package vfs

import (
	"hash/fnv"
	"math"
	"math/rand/v2"
	"sync/atomic"
	"time"
)

// Latency says how long the operations of a simulated disk take. Each one draws a time from a
// range, more often near the minimum than near the maximum. Now and then the whole disk stalls:
// operations that begin then wait until the stall ends.
type Latency struct {
	SyncMin, SyncMax   time.Duration // of Sync and SyncDir
	WriteMin, WriteMax time.Duration // of WriteAt
	StallEvery         time.Duration // mean time between two stalls; 0: there are none
	StallMin, StallMax time.Duration
}

// slowWrites is which part of the additional time of a slow disk a write waits for: it goes to the
// page cache, which has to be written back now and then.
const slowWrites = 20

// pace is what a disk's latency is at the moment. It is guarded by Disk.mu.
type pace struct {
	Latency
	seed             uint64
	drawn            map[work]*source // see draws
	slowMin, slowMax time.Duration    // see SetSlow
	slow             bool
	nextStall        time.Time     // zero: not drawn yet
	stalled          time.Time     // until when
	hangs            *atomic.Int32 // calls of Hang that are on; images share it
}

// SetLatency changes the latency of operations that begin from now on.
func (d *Disk) SetLatency(l Latency) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pace.Latency, d.pace.nextStall = l, time.Time{}
}

// SetSlow adds a time between least and most to each Sync and SyncDir, and a twentieth of that to
// each WriteAt. Two zeros end it. It is a fault of the hardware, like FailSync.
func (d *Disk) SetSlow(least, most time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pace.slowMin, d.pace.slowMax = least, most
	d.pace.slow = most > 0 && !d.detached
}

// Hang makes Sync and SyncDir wait until end is called, also on images of the disk.
func (d *Disk) Hang() (end func()) {
	hangs := d.pace.hangs // it never changes
	hangs.Add(1)
	return func() { hangs.Add(-1) }
}

// hangPoll is how soon a sync notices that its disk no longer hangs.
const hangPoll = 10 * time.Millisecond

// syncs waits as long as the sync of a file takes; "": of the directory.
func (d *Disk) syncs(file string) {
	time.Sleep(d.takes(work{'s', file}))
	for first := true; d.hanging(first); first = false {
		time.Sleep(hangPoll)
	}
}

// hanging reports whether a sync has to wait, and counts it if it asks for the first time.
func (d *Disk) hanging(first bool) bool {
	if d.pace.hangs.Load() == 0 {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if first && !d.detached {
		d.counters.HungSyncs++
	}
	return !d.detached
}

// work is what a disk needs random times for.
type work struct {
	kind byte   // 's' sync, 'w' write, '!' stall
	file string // "": the directory, or the whole disk
}

// draws returns the source of the times of one kind of work. Each has its own, which begins anew at
// each moment. So neither who is first of those who need the disk at the same moment, which the
// scheduler decides, nor what was done before changes anything of the times.
func (d *Disk) draws(w work, now time.Time) *rand.Rand {
	s := d.pace.drawn[w]
	if s == nil {
		h := fnv.New64a()
		_, _ = h.Write(append([]byte{w.kind}, w.file...))
		s = &source{name: h.Sum64()}
		s.Rand = rand.New(&s.pcg)
		d.pace.drawn[w] = s
	}
	if !now.Equal(s.at) {
		s.at = now
		s.pcg.Seed(d.pace.seed^s.name, uint64(now.UnixNano()))
	}
	return s.Rand
}

// source draws the times of one kind of work.
type source struct {
	*rand.Rand
	pcg  rand.PCG
	name uint64
	at   time.Time // the moment of the latest draw
}

// takes draws how long a sync or a write takes that begins now.
func (d *Disk) takes(w work) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	rng := d.draws(w, now)
	if w.kind == 's' {
		return between(rng, d.pace.SyncMin, d.pace.SyncMax) + d.stall(now) + d.slowness(rng, 1)
	}
	return between(rng, d.pace.WriteMin, d.pace.WriteMax) + d.stall(now) + d.slowness(rng, slowWrites)
}

// slowness draws what a slow disk adds to an operation, and counts the operation.
func (d *Disk) slowness(rng *rand.Rand, part time.Duration) time.Duration {
	if !d.pace.slow {
		return 0
	}
	more := between(rng, d.pace.slowMin, d.pace.slowMax) / part
	d.counters.SlowedOps++
	d.counters.SlowedTime += more
	return more
}

// stall returns what is left of the present stall. Stalls come whether or not the disk is used.
func (d *Disk) stall(now time.Time) time.Duration {
	p := &d.pace
	if p.StallEvery <= 0 {
		return 0
	}
	if p.nextStall.IsZero() {
		p.nextStall = now.Add(d.untilStall(now))
	}
	for !now.Before(p.nextStall) {
		p.stalled = p.nextStall.Add(between(d.draws(work{kind: '!'}, p.nextStall), p.StallMin, p.StallMax))
		p.nextStall = p.stalled.Add(d.untilStall(p.stalled))
	}
	return max(0, p.stalled.Sub(now))
}

// untilStall draws the time to the next stall.
func (d *Disk) untilStall(now time.Time) time.Duration {
	return time.Duration(d.draws(work{kind: '!'}, now).ExpFloat64() * float64(d.pace.StallEvery))
}

// between draws a time between two. Its logarithm is nearer to the least more often than to the
// most.
func between(rng *rand.Rand, least, most time.Duration) time.Duration {
	if most <= least {
		return least
	}
	from := math.Log(float64(max(least, time.Microsecond)))
	u := rng.Float64()
	return max(least, time.Duration(math.Exp(from+u*math.Sqrt(u)*(math.Log(float64(most))-from))))
}
