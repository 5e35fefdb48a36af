package powerfs

import (
	"maps"
	"slices"
	"time"
)

// entry is one atomic change of names or of a size that may not be durable yet.
type entry struct {
	serial uint64
	at     time.Time
	after  []*entry // must be durable first
	done   bool

	bindings []binding

	file   *inode // whose size changes
	size   int64
	shrink bool
	// ordered has the pages of file that become durable with the entry, as in ext4's data=ordered.
	ordered map[int64][]byte
}

// binding says what a name in a directory refers to: nothing, if node is nil.
type binding struct {
	dir  *inode
	name string
	node *inode
}

// committed is true for nil, too: there is nothing to wait for.
func (e *entry) committed() bool { return e == nil || e.done }

// commit makes an entry durable, with all that it depends on.
func (e *entry) commit() {
	if e.committed() {
		return
	}
	for _, before := range e.after {
		before.commit()
	}
	for _, b := range e.bindings {
		if b.node == nil {
			delete(b.dir.durable, b.name)
		} else {
			b.dir.durable[b.name] = b.node
		}
		if b.dir.pending[b.name] == e {
			delete(b.dir.pending, b.name)
		}
	}
	if e.file != nil {
		e.file.store(e.size, e.shrink)
		maps.Copy(e.file.old, e.ordered)
	}
	*e = entry{done: true} // inodes still point to it, and it must not keep others alive
}

// log appends an entry to the journal. In ext4, each depends on the one before it.
func (d *Disk) log(e *entry) {
	e.serial, e.at = d.next(), time.Now()
	if last := len(d.journal) - 1; !d.opts.POSIX && last >= 0 {
		e.after = []*entry{d.journal[last]}
	}
	e.after = slices.DeleteFunc(e.after, (*entry).committed)
	d.journal = append(d.journal, e)
}

// logNames logs a change of names before it is made. Its dependencies see to it that no subset of
// the journal loses a file that merely moved, or makes a directory its own ancestor.
func (d *Disk) logNames(bindings []binding) {
	e := &entry{bindings: bindings, after: []*entry{d.moved}}
	var involved []*inode
	for _, b := range bindings {
		e.after = append(e.after, b.dir.pending[b.name])
		if old := b.dir.child(b.name); old != nil {
			involved = append(involved, old)
			if len(old.names) == 0 { // whatever left a directory does so before it is removed
				for _, left := range old.pending {
					e.after = append(e.after, left)
				}
			}
		}
		if b.node == nil {
			continue
		}
		involved = append(involved, b.node)
		if b.node.links > 0 { // the new place of an old inode must be reachable
			for dir := b.dir; dir != nil; dir = dir.parent {
				e.after = append(e.after, dir.named)
			}
			if b.node.names != nil {
				d.moved = e
			}
		}
	}
	for _, n := range involved {
		e.after = append(e.after, n.named)
	}
	for _, n := range involved {
		n.named = e
	}
	for _, b := range bindings {
		b.dir.pending[b.name] = e
	}
	d.log(e)
}

func (d *Disk) commitAll() {
	for _, e := range d.journal {
		e.commit()
	}
	d.journal = nil
}

func (d *Disk) commitUntil(t time.Time) {
	for _, e := range d.journal {
		if e.at.After(t) {
			return
		}
		e.commit()
	}
}

// collect frees the deleted inodes that the kernel has forgotten and no power loss can bring back.
func (d *Disk) collect() {
	if len(d.deleted) == 0 {
		return
	}
	marked := map[*inode]bool{}
	var mark func(n *inode)
	mark = func(n *inode) {
		if n != nil && !marked[n] {
			marked[n] = true
			for _, k := range n.durable {
				mark(k)
			}
		}
	}
	mark(d.root)
	for _, e := range d.journal {
		for _, b := range e.bindings {
			mark(b.node)
		}
	}
	for n := range d.deleted {
		if !marked[n] && n.lookups == 0 {
			d.free(n)
		}
	}
}
