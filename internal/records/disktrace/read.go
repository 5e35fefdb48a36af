package disktrace

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// maxLineBytes exceeds the line of the largest write.
const maxLineBytes = 64 << 20

// Read indexes a trace, which may be compressed with gzip. A damaged or incomplete one gives a Trace
// with a Problem, because a missing record would look like a missing copy.
func Read(in io.Reader) *Trace {
	r := reader{disks: make(map[string]*diskReader)}
	lines, err := decompressed(in)
	if err == nil {
		err = eachRecord(lines, r.add)
	}
	switch {
	case err != nil:
		return &Trace{Problem: fmt.Sprintf("%s cannot be read: %v", FileName, err), Damaged: true}
	case r.lost != "":
		return &Trace{Problem: "the trace of the disks was lost: " + r.lost, Lost: true}
	case !r.complete:
		return &Trace{Problem: FileName + " is incomplete", Damaged: true}
	}
	t := &Trace{ClockError: r.clockError}
	for _, node := range slices.Sorted(maps.Keys(r.disks)) {
		t.Disks = append(t.Disks, r.disks[node].finish())
	}
	return t
}

func decompressed(in io.Reader) (io.Reader, error) {
	buffered := bufio.NewReader(in)
	if magic, _ := buffered.Peek(2); string(magic) == "\x1f\x8b" {
		return gzip.NewReader(buffered)
	}
	return buffered, nil
}

// eachRecord parses lines. It ignores a last line without a newline, which a killed process leaves.
func eachRecord(in io.Reader, visit func(*Record) error) error {
	lines := bufio.NewScanner(in)
	lines.Buffer(make([]byte, 64<<10), maxLineBytes)
	lines.Split(func(data []byte, _ bool) (int, []byte, error) { return bufio.ScanLines(data, false) })
	var r Record
	for number := 1; lines.Scan(); number++ {
		if len(bytes.TrimSpace(lines.Bytes())) == 0 {
			continue
		}
		err := r.parse(lines.Bytes())
		if err == nil {
			err = visit(&r)
		}
		if err != nil {
			return fmt.Errorf("line %d: %w", number, err)
		}
	}
	return lines.Err()
}

// reader builds a Trace.
type reader struct {
	disks      map[string]*diskReader
	records    int64
	clockError int64
	lost       string
	complete   bool // the last record is the end, and none is missing
}

func (r *reader) add(rec *Record) error {
	before := r.records
	r.records++
	r.complete = rec.Kind == kindEnd && slices.Equal(rec.Numbers, []int64{before})
	switch {
	case before == 0:
		isBegin := rec.Kind == kindBegin && len(rec.Numbers) == 2
		if !isBegin || rec.Numbers[0] != formatVersion || rec.Numbers[1] < 0 {
			return fmt.Errorf("it does not begin a trace of format %d", formatVersion)
		}
		r.clockError = rec.Numbers[1]
	case rec.Kind == kindLost:
		r.lost = rec.Text
	case rec.Kind != kindEnd:
		d := r.disks[rec.Node]
		if d == nil {
			d = newDiskReader(rec)
			r.disks[rec.Node] = d
		}
		return d.add(rec)
	}
	return nil
}

// diskReader builds a Disk.
type diskReader struct {
	*Disk
	unsynced map[int32][]int32 // by index of file, the indexes of its unsynced writes
	fileBase int32             // what to add to a record's file number to get its index
	last     int64             // the time of the latest record
	lastTick int64             // the time of the latest KindAlive or KindOpen
	open     bool
	removed  []removedMessage // in order of time
}

// removedMessage is a message in a record of KindTruncate or KindOverwrite.
type removedMessage struct {
	Removal
	value        int64
	file, writes int32 // the index of its file, and the number of the disk's writes until then
}

func newDiskReader(first *Record) *diskReader {
	return &diskReader{
		Disk:     &Disk{Node: first.Node, Files: []File{{Path: "."}}, removals: make(map[Sighting]Removal)},
		unsynced: make(map[int32][]int32),
		last:     first.Time,
	}
}

func (d *diskReader) add(r *Record) error {
	if r.Time < d.last {
		return errors.New("its time precedes that of the node's previous record")
	}
	previous := d.last
	d.last = r.Time
	switch r.Kind {
	case KindOpen:
		if d.open {
			d.gaps = append(d.gaps, gap{previous, r.Time})
		}
		d.reset(previous)
		d.open, d.fileBase = true, int32(len(d.Files)-1)
		d.lastTick = r.Time
	case KindAlive:
		d.lastTick = r.Time
	case KindBusy:
		d.Busy = append(d.Busy, Busy{d.lastTick, r.Time, r.Text})
	case KindClose:
		d.open = false
	case KindReset:
		d.reset(r.Time)
		d.Resets = append(d.Resets, r.Time)
	case KindBlind:
		d.Blind = r.Text
	case KindStep:
		op, file, _ := strings.Cut(r.Text, "=")
		if !IsOp(op) || file == "" {
			return fmt.Errorf("%q is not a disk step", r.Text)
		}
		d.Steps = append(d.Steps, Occurrence{Kind: Step{Op(op), file}.Kind(), Path: file, At: r.Time})
	case KindFile:
		d.Files = append(d.Files, File{Path: r.Text})
	case KindSyncDir: // names can hold data too
		d.Writes = append(d.Writes, Write{At: r.Time, Synced: r.Time})
	case KindWrite, KindMapped, KindSync, KindSyncFailed, KindSyncRange, KindTruncate, KindOverwrite, KindDelete, KindRename:
		if r.File < 1 || int(d.fileBase)+int(r.File) >= len(d.Files) {
			return fmt.Errorf("unknown file %d", r.File)
		}
		d.addToFile(r, d.fileBase+r.File)
	default: // only its time matters
	}
	return nil
}

func (d *diskReader) addToFile(r *Record, file int32) {
	switch f := &d.Files[file]; r.Kind {
	case KindWrite, KindMapped:
		d.addWrite(r, file)
	case KindSyncRange:
		d.addRangeSync(r, file)
	case KindTruncate, KindOverwrite:
		for _, value := range r.Numbers {
			d.removed = append(d.removed, removedMessage{Removal{r.Kind, r.Time}, value, file, int32(len(d.Writes))})
		}
	case KindDelete:
		f.deleted = &Removal{r.Kind, r.Time}
	case KindRename:
		f.renames, f.deleted = append(f.renames, rename{r.Time, r.Text}), nil
	default:
		d.addSync(r, file)
	}
}

func (d *diskReader) addWrite(r *Record, file int32) {
	index := int32(len(d.Writes))
	d.Writes = append(d.Writes, Write{At: r.Time, Synced: Never, File: file, HasMessages: len(r.Numbers) > 0})
	d.unsynced[file] = append(d.unsynced[file], index)
	if r.Kind == KindMapped {
		d.Files[file].Mapped = true
	}
	for _, value := range r.Numbers {
		d.sightings = append(d.sightings, Sighting{value, index})
	}
}

func (d *diskReader) addSync(r *Record, file int32) {
	pending := d.unsynced[file]
	covered := len(pending)
	if len(r.Numbers) > 0 {
		covered -= int(min(max(r.Numbers[0], 0), int64(covered)))
	}
	if r.Kind == KindSyncFailed { // they stay pending: a later write to the same page can save them
		for _, i := range pending[:covered] {
			d.Writes[i].MaybeLost = true
		}
		return
	}
	for _, i := range pending[:covered] {
		d.Writes[i].Synced = r.Time
	}
	d.unsynced[file] = slices.Delete(pending, 0, covered)
}

func (d *diskReader) addRangeSync(r *Record, file int32) {
	pending := d.unsynced[file]
	for _, age := range r.Numbers {
		if 0 <= age && age < int64(len(pending)) {
			d.Writes[pending[int64(len(pending))-1-age]].Synced = r.Time
		}
	}
	d.unsynced[file] = slices.DeleteFunc(pending, func(i int32) bool { return d.Writes[i].Synced != Never })
}

// reset notes that each unsynced write was lost or became durable.
func (d *diskReader) reset(at int64) {
	for _, pending := range d.unsynced {
		for _, i := range pending {
			d.Writes[i].Synced, d.Writes[i].MaybeLost = at, true
		}
	}
	clear(d.unsynced)
}

func (d *diskReader) finish() *Disk {
	if d.open {
		d.gaps = append(d.gaps, gap{d.last, Never})
	}
	slices.SortFunc(d.sightings, func(a, b Sighting) int {
		if a.Value != b.Value {
			return cmp.Compare(a.Value, b.Value)
		}
		return cmp.Compare(a.Write, b.Write)
	})
	for _, m := range d.removed {
		d.markRemoved(m)
	}
	return d.Disk
}

// markRemoved finds the sightings that a removal ended. An overwrite ends only the oldest one, because a
// copy-on-write store reuses a page after it has copied the message to another page of the same file.
func (d *diskReader) markRemoved(m removedMessage) {
	for _, s := range d.Sightings(m.value) {
		if _, isRemoved := d.removals[s]; isRemoved || s.Write >= m.writes || d.Writes[s.Write].File != m.file {
			continue
		}
		d.removals[s] = m.Removal
		if m.Kind == KindOverwrite {
			return
		}
	}
}
