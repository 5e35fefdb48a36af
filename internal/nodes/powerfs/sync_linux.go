// This file implements the calls that make data durable, and the delays of a slow disk.

package powerfs

import (
	"cmp"
	"math/rand/v2"
	"syscall"
	"time"
)

const (
	writeDelayDivisor = 20 // ratio of sync delay to write delay on a slow disk
	// overlapDivisor is the ratio of a sync's delay to its last part. The data is durable by then,
	// so the sync does not cover the writes that complete during that part.
	overlapDivisor = 4
)

// HoldFunc keeps a thread that waits for a sync from returning to its program for a time. It does
// not wait for that time, and reports whether it could hold the thread.
//
// The kernel locks a file while its FUSE server handles an fsync. A delay in the server therefore
// blocks all writes to that file, which ext4 does not.
type HoldFunc func(thread uint32, delay time.Duration) bool

// syncCall describes a sync of one inode.
type syncCall struct {
	thread   uint32    // the caller; 0 if it cannot be held
	dataOnly bool      // fdatasync: a new modification time does not commit the journal
	only     pageRange // the pages of a synchronous write; the zero value means the whole file
}

// sync is fsync of a file or a directory, or syncfs if n is nil.
func (d *Disk) sync(n *inode) error { return d.flush(n, syncCall{}) }

// flush executes a sync, with the delay of a slow disk. The caller holds d.mu.
func (d *Disk) flush(n *inode, call syncCall) error {
	delay := d.chooseDelay(1)
	overlap := delay / overlapDivisor
	if d.failsSync(n, call) {
		overlap = 0
	}
	d.sleep(delay - overlap)
	if err := d.step(d.syncStep(n), func() error { return d.persist(n, call) }); err != nil {
		return err
	}
	if overlap > 0 && !d.holdThread(call.thread, overlap) {
		d.sleep(overlap)
	}
	return nil
}

// persist makes the changes that a sync covers durable.
func (d *Disk) persist(n *inode, call syncCall) error {
	if d.isPoweredOff() {
		return syscall.EIO
	}
	defer d.traceCommittedNames(d.uncommittedNames())
	flushPages, fails := d.writeBackPages, d.failsSync(n, call)
	if fails {
		flushPages = d.failPages
	}
	switch {
	case n == nil:
		for file := range d.dirtyFiles {
			flushPages(file, allPages)
		}
	case call.only != pageRange{}:
		flushPages(n, call.only)
	case n.hasType(syscall.S_IFREG):
		flushPages(n, allPages)
	}
	switch {
	case fails:
		d.counters.FailedSyncs++
		return syscall.EIO
	case n == nil || !d.opts.POSIX && !call.dataOnly:
		d.commitAll()
	default:
		for _, e := range n.pending {
			e.commit()
		}
	}
	return nil
}

// failsSync reports whether a fault makes a sync fail now.
func (d *Disk) failsSync(n *inode, call syncCall) bool {
	if d.faults.FailSync || !d.faults.FailMultiPageSync {
		return d.faults.FailSync
	}
	for file := range d.dirtyFiles {
		if isCovered := n == nil || n == file; isCovered && len(file.dirty.within(cmp.Or(call.only, allPages))) > 1 {
			return true
		}
	}
	return false
}

// chooseDelay returns a slow disk's sync delay divided by divisor, and counts it.
func (d *Disk) chooseDelay(divisor time.Duration) time.Duration {
	f := d.faults
	if f.SlowMax <= 0 || d.isPoweredOff() {
		return 0
	}
	delay := (f.SlowMin + rand.N(max(0, f.SlowMax-f.SlowMin)+1)) / divisor
	d.counters.SlowedOps++
	d.counters.SlowedTime += delay
	return delay
}

// sleep releases d.mu for a time, or until the power goes off.
func (d *Disk) sleep(delay time.Duration) {
	if delay <= 0 {
		return
	}
	off := d.poweredOff
	d.mu.Unlock()
	defer d.mu.Lock()
	select {
	case <-time.After(delay):
	case <-off:
	}
}

// holdThread calls the mount's HoldFunc, if there is one. It releases d.mu meanwhile.
func (d *Disk) holdThread(thread uint32, delay time.Duration) bool {
	hold := d.hold
	if hold == nil || thread == 0 {
		return false
	}
	d.mu.Unlock()
	defer d.mu.Lock()
	return hold(thread, delay)
}
