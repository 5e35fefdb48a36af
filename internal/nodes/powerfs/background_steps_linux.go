// This file holds the steps of background tasks while the disk waits for Faults.StopAt. A snapshot or a
// compaction usually goes wrong only if clients write between two of its steps, which are microseconds apart.

package powerfs

import (
	"time"

	"github.com/assay-project/assay/internal/records/disktrace"
)

const (
	// holdTimeout ends the hold of a step that the clients' writes are waiting for.
	holdTimeout = 300 * time.Millisecond
	// maxBlockingSteps limits how often holds stall the server during the wait for one step.
	maxBlockingSteps = 10
	// maxExpiries is how often the hold of one kind may expire, although other steps completed meanwhile.
	// Those may be unrelated to the clients' writes, such as the lines of a log.
	maxExpiries = 3
	// A write or a sync that recurs within writePathInterval is on the write path. Any other step that
	// recurs within loopInterval continues a loop. Neither is held.
	writePathInterval = 250 * time.Millisecond
	loopInterval      = 50 * time.Millisecond
	// maxCompletions limits the remembered steps. Forgetting only costs a hold.
	maxCompletions = 1024
)

// holdState is the part of a Disk that holds background steps. Disk.mu guards it.
type holdState struct {
	roundsAtStart int64                        // Faults.WriteRounds before the program could serve clients
	completedAt   map[disktrace.Step]time.Time // by recurrenceOf
	completions   int64
	blocking      map[disktrace.Step]bool // the kinds whose hold has stalled the server
	expiries      map[disktrace.Step]int  // by kind
	holdsChanged  chan struct{}           // closed when held steps must check their condition; may be nil
}

// recurrenceOf returns what a step has in common with its repetitions, and their longest interval.
func recurrenceOf(s disktrace.Step) (disktrace.Step, time.Duration) {
	if s.Op == disktrace.OpWrite || s.Op == disktrace.OpSync || s.Op.IsTear() {
		return s, writePathInterval
	}
	return s.Kind(), loopInterval
}

func (d *Disk) noteCompletion(s disktrace.Step) {
	if d.completedAt == nil || len(d.completedAt) >= maxCompletions {
		d.completedAt = make(map[disktrace.Step]time.Time)
	}
	key, _ := recurrenceOf(s)
	d.completedAt[key] = time.Now()
	d.completions++
}

// mayHold reports whether the disk is waiting for its step, while clients are writing.
func (d *Disk) mayHold() bool {
	isServing := !d.ignoresSteps && !d.isKilled && d.faults.WriteRounds > d.roundsAtStart
	return isServing && d.stop == Stop{} && len(d.blocking) < maxBlockingSteps
}

// holdInBackground delays a background step until a write that was sent after now has been acknowledged, or for
// holdTimeout. The caller holds d.mu, which is released meanwhile.
func (d *Disk) holdInBackground(s disktrace.Step) {
	if !d.mayHold() || s.Path == "" {
		return
	}
	key, interval := recurrenceOf(s)
	if time.Since(d.completedAt[key]) < interval || d.blocking[s.Kind()] {
		return
	}
	rounds, completions, timeout := d.faults.WriteRounds, d.completions, time.After(holdTimeout)
	for d.mayHold() && d.faults.WriteRounds < rounds+2 { // the current round began before the hold
		if d.awaitHoldChange(timeout) {
			continue
		}
		if d.blocking == nil {
			d.blocking, d.expiries = make(map[disktrace.Step]bool), make(map[disktrace.Step]int)
		}
		if d.expiries[s.Kind()]++; d.completions == completions || d.expiries[s.Kind()] >= maxExpiries {
			d.blocking[s.Kind()] = true
		}
		return
	}
}

// awaitHoldChange releases d.mu until wakeHeldSteps is called. It returns false at the timeout.
func (d *Disk) awaitHoldChange(timeout <-chan time.Time) bool {
	if d.holdsChanged == nil {
		d.holdsChanged = make(chan struct{})
	}
	changed := d.holdsChanged
	d.mu.Unlock()
	defer d.mu.Lock()
	select {
	case <-changed:
		return true
	case <-timeout:
		return false
	}
}

func (d *Disk) wakeHeldSteps() {
	if d.holdsChanged != nil {
		close(d.holdsChanged)
		d.holdsChanged = nil
	}
}

// updateHolds prepares for new faults. Each wait for a step starts afresh, because a hold also expires while
// the cluster is unavailable for another reason.
func (d *Disk) updateHolds(next Faults) {
	if next.StopAt != d.faults.StopAt {
		d.roundsAtStart, d.blocking, d.firstPage = 0, nil, nil
	}
	d.wakeHeldSteps()
}
