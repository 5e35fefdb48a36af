package disktrace

import (
	"math"
	"slices"
	"sort"
)

// Never is the time of something that did not happen.
const Never = math.MaxInt64

// Trace is a trace, indexed for queries. Its times are in ns on the history's clock. Callers must not
// change it.
type Trace struct {
	// Problem says why the trace proves nothing. If it is set, there are no Disks.
	Problem    string
	Damaged    bool    // the Problem is that the file is not as it was written
	Lost       bool    // the Problem is that the recording failed
	ClockError int64   // the most by which a time can be wrong
	Disks      []*Disk // by node name
}

// WasAttempted reports whether the run recorded a trace, even one that proves nothing.
func (t *Trace) WasAttempted() bool { return t.Problem == "" || t.Damaged || t.Lost }

// Disk is the trace of one node.
type Disk struct {
	Node   string
	Files  []File       // the first stands for all directories
	Writes []Write      // in order of time
	Blind  string       // why some syncs were not observed; empty if all were
	Resets []int64      // the times of the records of KindReset
	Steps  []Occurrence // in order of time
	Busy   []Busy       // in order of time

	gaps      []gap
	sightings []Sighting // by value, and then by time
	removals  map[Sighting]Removal
}

// Busy is a period that a node spent mostly in requests to its disk. Path is the file that took longest.
type Busy struct {
	From, To int64
	Path     string
}

// File is a file, from its first write until the next KindOpen.
type File struct {
	Path   string // at the time of that write
	Mapped bool   // it was changed through mmap, so its writes are seen late

	renames []rename // in order of time
	deleted *Removal // nil if the file still has a name
}

type rename struct {
	at   int64
	path string
}

// PathAt returns the name that the file had at a time.
func (f *File) PathAt(at int64) string {
	path := f.Path
	for _, r := range f.renames {
		if r.at <= at {
			path = r.path
		}
	}
	return path
}

// Removal is a node's own removal of a message from a file.
type Removal struct {
	Kind Kind // KindTruncate, KindOverwrite or KindDelete
	At   int64
}

// Write is one write to a file.
type Write struct {
	At     int64
	Synced int64 // when it became durable, by a sync or by the kernel's writeback; or Never
	File   int32 // index into Disk.Files
	// MaybeLost means that a power loss or a failed sync may have dropped the write. Synced is then
	// the earliest time at which it can have become durable.
	MaybeLost   bool
	HasMessages bool
}

// Sighting is a message that was recognized in a write.
type Sighting struct {
	Value int64
	Write int32 // index into Disk.Writes
}

// gap is a period that was not recorded.
type gap struct{ from, to int64 }

// Copy says when one node stored a message. It does not say how long the node kept it.
type Copy struct {
	Node    string
	Path    string // of the first file that had the message, at that time
	Written int64  // if Mapped, the node may have had the message earlier
	Synced  int64  // Never if no write of it certainly became durable
	Mapped  bool
}

// Unavailable returns a trace that proves nothing, for the given reason.
func Unavailable(reason string) *Trace { return &Trace{Problem: reason} }

// Copies returns the recognized copies of a message that was first sent at a time. A node without one
// may still have had the message in another form.
func (t *Trace) Copies(value, sent int64) (all []Copy) {
	for _, d := range t.Disks {
		if c, ok := d.Copy(value, sent-t.ClockError); ok {
			all = append(all, c)
		}
	}
	return all
}

// Rewrites returns the copies of a message that nodes stored after they had removed their first one.
func (t *Trace) Rewrites(value int64) (all []Copy) {
	for _, d := range t.Disks {
		sightings := d.Sightings(value)
		if len(sightings) == 0 {
			continue
		}
		removal, removed := d.RemovalOf(sightings[0])
		if c, ok := d.Copy(value, removal.At); removed && ok {
			all = append(all, c)
		}
	}
	return all
}

// Copy returns the disk's copy of a message, from the writes since a time.
func (d *Disk) Copy(value, since int64) (c Copy, ok bool) {
	for _, s := range d.Sightings(value) {
		w := &d.Writes[s.Write]
		if w.At < since {
			continue
		}
		if !ok {
			file := &d.Files[w.File]
			c, ok = Copy{Node: d.Node, Path: file.PathAt(w.At), Written: w.At, Synced: Never, Mapped: file.Mapped}, true
		}
		if !w.MaybeLost {
			c.Synced = min(c.Synced, w.Synced)
		}
	}
	return c, ok
}

// Sightings returns where a message was recognized, oldest first.
func (d *Disk) Sightings(value int64) []Sighting {
	first := sort.Search(len(d.sightings), func(i int) bool { return d.sightings[i].Value >= value })
	end := first
	for end < len(d.sightings) && d.sightings[end].Value == value {
		end++
	}
	return d.sightings[first:end]
}

// RemovalOf returns how the node removed a message from the file in which it was recognized. The traces
// of simulations and of older versions have no removals.
func (d *Disk) RemovalOf(s Sighting) (r Removal, ok bool) {
	r, ok = d.removals[s]
	if deleted := d.Files[d.Writes[s.Write].File].deleted; !ok && deleted != nil {
		return *deleted, true
	}
	return r, ok
}

// HasMessages reports whether any message was recognized on the disk.
func (d *Disk) HasMessages() bool { return len(d.sightings) > 0 }

// WritesBetween returns the writes of a period, including both of its ends.
func (d *Disk) WritesBetween(from, to int64) []Write {
	later := d.Writes[sort.Search(len(d.Writes), func(i int) bool { return d.Writes[i].At >= from }):]
	return later[:sort.Search(len(later), func(i int) bool { return later[i].At > to })]
}

// Covers reports whether the disk was recorded throughout a period.
func (d *Disk) Covers(from, to int64) bool {
	return !slices.ContainsFunc(d.gaps, func(g gap) bool { return g.from <= to && from <= g.to })
}

// Run is a recorded run, which keeps data for other packages. Pass the whole run, not a view of it.
type Run interface {
	Derived(key any, build func() any) any
}

type traceKey struct{}

// Attach keeps a trace with its run. It must precede any call of Of.
func Attach(run Run, t *Trace) { run.Derived(traceKey{}, func() any { return t }) }

// Of returns the trace of a run. It is never nil.
func Of(run Run) *Trace {
	return run.Derived(traceKey{}, func() any { return Unavailable("the run has no trace of its disks") }).(*Trace)
}
