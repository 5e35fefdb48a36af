// This file records when a program mostly waits for the disk, which is much slower than a real one.

package powerfs

import (
	"cmp"
	"time"

	"github.com/assay-project/assay/internal/records/disktrace"
)

// roundTrip is what a request may cost on a loaded machine, besides the time in its handler. The disk cannot
// measure that part, which is most of a small write.
const roundTrip = time.Millisecond

// busyState is the cost of the requests since the last tick. Disk.mu guards it.
type busyState struct {
	lastTick time.Time
	costs    map[*inode]time.Duration
}

// delaysOnPurpose reports whether a fault may delay a request. The history already has that delay.
func (d *Disk) delaysOnPurpose() bool {
	return d.faults.SlowMax > 0 || d.faults.StopAt != disktrace.Step{}
}

// charge adds the cost of a request that has finished. The caller holds d.mu.
func (d *Disk) charge(n *inode, arrived time.Time) {
	if !d.delaysOnPurpose() {
		d.costs[n] += time.Since(arrived) + roundTrip
	}
}

// traceBusy ends a tick, and records it if requests may have taken most of it. The caller holds d.mu.
func (d *Disk) traceBusy() {
	var total time.Duration
	var busiest *inode
	for n, cost := range d.costs {
		total += cost
		if cost > d.costs[busiest] {
			busiest = n
		}
	}
	if 2*total > time.Since(d.lastTick) {
		d.trace.Note(disktrace.KindBusy, cmp.Or(busiest.linkPath(), "."))
	}
	clear(d.costs)
	d.lastTick = time.Now()
}
