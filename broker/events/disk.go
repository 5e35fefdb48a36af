package events

import (
	"encoding/binary"
	"sync"
	"time"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/internal/vfs"
)

// Role is the file in which a node remembers its role.
type Role struct {
	File  string
	Draft string // its next version, which replaces it
	// Decode returns the event for its content; false if the file is damaged.
	Decode func(content []byte) (Event, bool)
}

// Disk is a file system that reports the real state of the log and the role. Watch makes it.
type Disk struct {
	vfs.FS
	sink Sink
	role Role

	mu       sync.Mutex // guards what follows; held for in-memory work only
	opened   bool       // the log was recovered: what is written now is new
	failedAt time.Time  // zero: never
	unnamed  []*segment // files whose names are not durable
	draft    []byte     // the role file's next version, as it was synced
	replaced []byte     // the same, renamed, while the directory is not synced
	waiting  []*segment // synced too early to report: see waits
	removals int        // of segments, since the disk is watched
	gone     int        // how many of them are durable
	doubt    []Event    // frames at the log's end that no later one claims to have been durable
	start    int64      // position at which the log begins
	begins   bool       // the log was reset there, and has no segment yet

	starts map[string]Event // what each draft of the log's start says
}

var _ vfs.FS = (*Disk)(nil)

// Watch returns a file system that behaves like fsys, and reports to sink.
func Watch(fsys vfs.FS, sink Sink, role Role) *Disk {
	return &Disk{FS: fsys, sink: sink, role: role, starts: make(map[string]Event)}
}

// Recovered takes a frame that the log has at the start, in order.
func (d *Disk) Recovered(f commitlog.Frame) {
	for len(d.doubt) > 0 && d.doubt[0].End <= f.Flushed {
		d.doubt = d.doubt[1:]
	}
	e := frameEvent(f)
	e.Kind = Found
	d.doubt = append(d.doubt, e)
}

// Opened reports that the log was recovered, after Recovered was called for each of its frames. e
// says what the node remembers of its role.
func (d *Disk) Opened(e Event, tail commitlog.Boundary) {
	for _, f := range d.doubt {
		d.sink(f)
	}
	d.doubt = nil
	e.Kind, e.End, e.Chain = Opened, tail.Position, tail.Chain
	d.sink(e)
	d.mu.Lock()
	waiting := d.waiting
	d.opened, d.waiting = true, nil
	d.mu.Unlock()
	for _, s := range waiting {
		s.tell()
	}
}

// waits reports whether it is too early to report a segment, and remembers it if so. Syncs during
// recovery mean nothing before the log's content was reported. And while a power loss could bring
// back a removed segment, newer writes would not continue the log.
func (d *Disk) waits(s *segment) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	wait := !d.opened || d.gone < d.removals
	if wait {
		d.waiting = append(d.waiting, s)
	}
	return wait
}

// isOpen reports whether the log was recovered.
func (d *Disk) isOpen() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.opened
}

// Open implements vfs.FS.
func (d *Disk) Open(name string, create bool) (vfs.File, error) {
	f, err := d.FS.Open(name, create)
	if err != nil {
		return nil, err
	}
	if base, ok := commitlog.SegmentBase(name); ok {
		s := &segment{File: f, disk: d, base: base, named: !create}
		if create {
			d.mu.Lock()
			d.begins = d.begins && base != d.start
			d.unnamed = append(d.unnamed, s)
			d.mu.Unlock()
		}
		return s, nil
	}
	if commitlog.IsStartDraft(name) {
		return &startDraft{File: f, disk: d, name: name}, nil
	}
	if name == d.role.Draft {
		return &draft{File: f, disk: d}, nil
	}
	return f, nil
}

// Room is the method for the function vfs.Room.
func (d *Disk) Room() error { return vfs.Room(d.FS) }

// Remove implements vfs.FS.
func (d *Disk) Remove(name string) error {
	err := d.FS.Remove(name)
	if base, ok := commitlog.SegmentBase(name); ok && err == nil && d.cuts(base) {
		d.sink(Event{Kind: Cut, End: base})
	}
	return err
}

// cuts reports whether removing a segment truncates the log to the segment's start, and counts
// that.
func (d *Disk) cuts(base int64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.opened || d.begins || base < d.start {
		return false
	}
	d.removals++
	return true
}

// begin tells that the log begins where a draft says.
func (d *Disk) begin(draft string) {
	d.mu.Lock()
	e := d.starts[draft]
	known := d.start == e.End && e.Kind != Begun
	d.start, d.begins = e.End, d.begins || e.Kind == Begun
	d.mu.Unlock()
	if !known {
		d.sink(e)
	}
}

// Rename implements vfs.FS.
func (d *Disk) Rename(oldName, newName string) error {
	err := d.FS.Rename(oldName, newName)
	if err == nil && newName == commitlog.StartFile {
		d.begin(oldName)
	}
	if err == nil && newName == d.role.File {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.replaced, d.draft = d.draft, nil
	}
	return err
}

// SyncDir implements vfs.FS.
func (d *Disk) SyncDir() error {
	d.mu.Lock()
	unnamed, replaced, removals := d.unnamed, d.replaced, d.removals
	d.unnamed = nil
	d.mu.Unlock()
	if err := d.FS.SyncDir(); err != nil {
		d.fail()
		return err
	}
	for _, s := range d.removed(removals) {
		s.tell()
	}
	for _, s := range unnamed {
		s.isNamed()
	}
	if d.records(replaced) {
		if e, ok := d.role.Decode(replaced); ok {
			e.Kind = Recorded
			d.sink(e)
		}
	}
	return nil
}

// records reports whether the role file has just become durable. Several syncs may be under way.
// The first one that ends counts, because its caller goes on.
func (d *Disk) records(replaced []byte) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(replaced) == 0 || len(d.replaced) == 0 || &replaced[0] != &d.replaced[0] {
		return false
	}
	d.replaced = nil
	return true
}

// removed notes that this many removals are durable, and returns the segments that waited for that.
func (d *Disk) removed(removals int) (waited []*segment) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.gone = max(d.gone, removals)
	if d.opened {
		waited, d.waiting = d.waiting, nil
	}
	return waited
}

// fail tells that the disk has refused something.
func (d *Disk) fail() {
	d.sink(Event{Kind: Failed})
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.failedAt.IsZero() {
		d.failedAt = time.Now()
	}
}

// late reports whether the disk had failed before a time.
func (d *Disk) late(t time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.failedAt.IsZero() && d.failedAt.Before(t)
}

// segment is an open segment file of the log.
type segment struct {
	vfs.File
	disk *Disk
	base int64

	mu     sync.Mutex // guards what follows; held for in-memory work only
	named  bool       // its name is durable
	synced int64      // position
	told   int64      // position up to which Flushed was told
}

// WriteAt implements vfs.File.
func (s *segment) WriteAt(b []byte, off int64) (int, error) {
	began := time.Now()
	n, err := s.File.WriteAt(b, off)
	if err != nil {
		if vfs.CauseOf(err) == vfs.Medium { // or else the log cuts it off, and goes on
			s.disk.fail()
		}
		return n, err
	}
	if s.disk.isOpen() { // or else recovery writes again what was there
		late := s.disk.late(began)
		commitlog.Written(s.base, off, b, func(f commitlog.Frame) {
			e := frameEvent(f)
			e.Late = late
			s.disk.sink(e)
		})
	}
	return n, nil
}

// Sync implements vfs.File. It covers what was written before the call. After a failed sync, a
// successful one proves nothing.
func (s *segment) Sync() error {
	began := time.Now()
	size, err := s.Size()
	if err == nil {
		err = s.File.Sync()
	}
	if err != nil {
		s.disk.fail()
		return err
	}
	if s.disk.late(began) {
		return nil
	}
	s.mu.Lock()
	s.synced = max(s.synced, commitlog.SegmentEnd(s.base, size))
	s.mu.Unlock()
	s.tell()
	return nil
}

// Allocate is the method for the function vfs.Allocate.
func (s *segment) Allocate(off, bytes int64) { vfs.Allocate(s.File, off, bytes) }

// isNamed notes that the file's name is durable.
func (s *segment) isNamed() {
	s.mu.Lock()
	s.named = true
	s.mu.Unlock()
	s.tell()
}

// tell reports how much of the segment is durable, if that has grown.
func (s *segment) tell() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.named && s.synced > max(s.told, s.base) && !s.disk.waits(s) {
		s.told = s.synced
		s.disk.sink(Event{Kind: Flushed, From: s.base, End: s.synced})
	}
}

// Truncate implements vfs.File.
func (s *segment) Truncate(size int64) error {
	if err := s.File.Truncate(size); err != nil {
		s.disk.fail()
		return err
	}
	end := commitlog.SegmentEnd(s.base, size)
	s.mu.Lock()
	s.synced, s.told = min(s.synced, end), min(s.told, end)
	s.mu.Unlock()
	if end >= s.base && s.disk.isOpen() {
		s.disk.sink(Event{Kind: Cut, End: end})
	}
	return nil
}

// draft is the role file's next version while it is written.
type draft struct {
	vfs.File
	disk    *Disk
	content []byte
}

// WriteAt implements vfs.File. The file is written at once.
func (f *draft) WriteAt(b []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(b, off)
	if err == nil && off == 0 {
		f.content = append([]byte(nil), b...)
	}
	return n, err
}

// Sync implements vfs.File.
func (f *draft) Sync() error {
	if err := f.File.Sync(); err != nil {
		return err
	}
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	f.disk.draft = f.content
	return nil
}

// startDraft is the next start of the log while it is written. To read it back could fail.
type startDraft struct {
	vfs.File
	disk *Disk
	name string
}

// WriteAt implements vfs.File.
func (f *startDraft) WriteAt(b []byte, off int64) (int, error) {
	if at, anew, ok := commitlog.WrittenStart(off, b); ok {
		e := Event{Kind: Removed, End: at.Position, Chain: at.Chain}
		if anew {
			e.Kind = Begun
		}
		f.disk.mu.Lock()
		f.disk.starts[f.name] = e
		f.disk.mu.Unlock()
	}
	return f.File.WriteAt(b, off)
}

// frameEvent tells of a frame in the log.
func frameEvent(f commitlog.Frame) Event {
	e := Event{Kind: Appended, Epoch: int32(f.Epoch), From: f.Position, End: f.End, Chain: f.Chain, Type: uint8(f.Kind)}
	switch e.Type {
	case partitions.KindBatch:
		if b, h, err := partitions.DecodeBatchPayload(f.Payload); err == nil {
			e.Batch = Batch{
				Topic: TopicID(b.Topic), Partition: b.Partition, Offset: b.BaseOffset, LastOffset: b.BaseOffset + int64(h.LastOffsetDelta),
				Producer: h.ProducerID, Generation: h.ProducerEpoch, Sequence: h.BaseSequence,
			}
		}
	case partitions.KindTopic:
		if t, err := partitions.DecodeTopicPayload(f.Payload); err == nil {
			e.Change = Change{Makes: TopicID(t.ID), Name: t.Name}
			switch {
			case t.Delete:
				e.Makes, e.Deletes = 0, e.Makes
			case t.Grow:
				e.Change = Change{}
			}
		}
	case partitions.KindMembers:
		for p := f.Payload; len(p) > 4 && len(e.Voters) < int(f.Payload[0]); p = p[4:] {
			e.Voters = append(e.Voters, int32(binary.BigEndian.Uint32(p[1:])))
		}
	case partitions.KindEpoch:
		e.Leader, _ = partitions.DecodeEpochPayload(f.Payload) // 0: nobody
	}
	return e
}
