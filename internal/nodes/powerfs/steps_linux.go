// This file stops the disk at a step of its program's protocol: see Faults.StopAt.

package powerfs

import (
	"path/filepath"
	"syscall"

	"github.com/assay-project/assay/internal/records/disktrace"
)

// stepState is the part of a Disk that follows the steps of the mounted program. Disk.mu guards it.
type stepState struct {
	ignoresSteps bool          // the program is not the server
	isKilled     bool          // its processes have been sent SIGKILL
	stop         Stop          // the zero value unless the disk has stopped
	stopEntry    *journalEntry // the directory change at which it has stopped, or nil
	resumed      chan struct{} // closed when blocked requests may return; nil if none must block
	firstPage    *firstPage    // nil unless the latest write may be continued
}

// BeginProgram must be called before each mount. Only a server has steps: a command that prepares its disk
// need not survive a crash.
func (d *Disk) BeginProgram(isServer bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.unblock()
	d.stepState = stepState{ignoresSteps: !isServer}
	d.holdState = holdState{roundsAtStart: d.faults.WriteRounds}
	d.trace.ForgetSteps()
}

// Killed must be called after the program's processes have been sent SIGKILL, because they cannot exit while
// the disk blocks their requests. If it has stopped, those requests fail without effect.
func (d *Disk) Killed() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.isKilled = true
	d.wakeHeldSteps()
	d.unblock()
}

func (d *Disk) unblock() {
	if d.resumed != nil {
		close(d.resumed)
		d.resumed = nil
	}
}

// step calls change, which is one step. The caller holds d.mu, which is released while the step waits.
func (d *Disk) step(s disktrace.Step, change func() error) error {
	d.holdInBackground(s)
	return d.stepWithoutHold(s, change)
}

func (d *Disk) stepWithoutHold(s disktrace.Step, change func() error) error {
	if err := d.awaitResume(s); err != nil {
		return err
	}
	if err := change(); err != nil {
		return err
	}
	d.reach(s)
	return nil
}

// awaitResume blocks the next step while the disk has stopped.
func (d *Disk) awaitResume(next disktrace.Step) error {
	for d.resumed != nil {
		if d.stop.Before == (disktrace.Step{}) {
			d.stop.Before = next
		}
		resumed := d.resumed
		d.mu.Unlock()
		<-resumed
		d.mu.Lock()
	}
	if d.stop != (Stop{}) {
		return syscall.EINTR // the caller has been killed
	}
	return nil
}

// reach records a completed step, and stops the disk if that is due.
func (d *Disk) reach(s disktrace.Step) {
	if d.ignoresSteps || s.Path == "" { // the file has no name yet, or a sync changed nothing
		return
	}
	d.trace.Step(s)
	d.noteCompletion(s)
	if d.firstPage != nil && s.Path == d.firstPage.file.linkPath() { // another step ends its write
		d.firstPage = nil
	}
	if d.stopsAt(s) {
		d.stop, d.resumed = Stop{After: s}, make(chan struct{})
	}
}

func (d *Disk) stopsAt(s disktrace.Step) bool {
	return !d.ignoresSteps && !d.isKilled && d.faults.StopAt.Includes(s)
}

// changeEntry is like step, for a change to the entries of a directory.
func (d *Disk) changeEntry(op disktrace.Op, dir *inode, name string, change func() error) error {
	s := disktrace.Step{Op: op, Path: filepath.Join(dir.path(), name)}
	return d.step(s, func() error {
		if err := change(); err != nil {
			return err
		}
		dir.lastEntryChange = s
		if d.stopsAt(s) {
			d.stopEntry = dir.pending[name]
		}
		return nil
	})
}

func (n *inode) stepOf(op disktrace.Op) disktrace.Step {
	return disktrace.Step{Op: op, Path: n.linkPath()}
}

// syncStep returns the step that a sync of n is. n is nil for a sync of the whole disk. The step has no path if
// nothing has changed since the last sync, because some servers sync all their files when they start.
func (d *Disk) syncStep(n *inode) disktrace.Step {
	switch {
	case n == nil:
		return disktrace.Step{Op: disktrace.OpSync, Path: "."}
	case d.dirtyFiles[n]:
		return n.stepOf(disktrace.OpSync)
	case n.lastEntryChange.Op == "":
		return disktrace.Step{}
	}
	change := n.lastEntryChange
	n.lastEntryChange = disktrace.Step{}
	return disktrace.Step{Op: disktrace.OpSync + "-" + change.Op, Path: change.Path}
}

// writeInSteps executes a program's write. Each way in which it can tear is a step before it. If the disk is to
// stop at one, those sectors become durable first, as if the power failed during their writeback.
func (d *Disk) writeInSteps(n *inode, data []byte, offset int64) error {
	whole := n.stepOf(disktrace.OpWrite)
	d.holdInBackground(whole)
	if err := d.awaitResume(whole); err != nil {
		return err
	}
	if d.stopsAt(n.stepOf(disktrace.OpTearStart)) || d.stopsAt(n.stepOf(disktrace.OpTearMiddle)) {
		var err error
		if data, offset, err = d.joinFirstPage(n, data, offset); err != nil {
			return err
		}
		canTear := d.tearableBytes(n, disktrace.OpTearStart, offset, len(data)) == len(data)
		if canTear && mayBeFirstPage(offset, len(data)) {
			return d.writeFirstPage(n, data, offset)
		}
	}
	for _, op := range []disktrace.Op{disktrace.OpTear, disktrace.OpTearStart, disktrace.OpTearMiddle} {
		tear, torn := n.stepOf(op), data[:d.tearableBytes(n, op, offset, len(data))]
		from, to := disktrace.LostInTear(op, offset, len(torn))
		if from >= to {
			continue
		}
		if !d.stopsAt(tear) {
			d.reach(tear)
			continue
		}
		if err := d.persistAllBut(n, torn, offset, from, to); err != nil {
			return err
		}
		d.reach(tear)
		data, offset = data[from:], offset+int64(from)
		break
	}
	return d.stepWithoutHold(whole, func() error { return d.writeAndTrace(n, data, offset, false) })
}

// tearableBytes returns how many bytes at the start of a write can tear in some way. ext4 persists appended
// data before the file's size, so only overwritten and preallocated sectors can survive out of order.
func (d *Disk) tearableBytes(n *inode, op disktrace.Op, offset int64, size int) int {
	if op == disktrace.OpTear || d.opts.POSIX {
		return size
	}
	return int(min(int64(size), max(0, n.size-offset)))
}

// persistAllBut writes data except for data[from:to], and makes the file durable.
func (d *Disk) persistAllBut(n *inode, data []byte, offset int64, from, to int) (err error) {
	if from > 0 {
		err = d.writeAndTrace(n, data[:from], offset, false)
	}
	if err == nil && to < len(data) {
		err = d.writeAndTrace(n, data[to:], offset+int64(to), false)
	}
	d.writeBack(n)
	return err
}
