package partitions

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/broker/records"
)

// Logs are copied and compared by byte position, so compaction never rewrites one. It has two
// steps, which every node takes by itself, on committed records only:
//
//   - Index.Compact puts the survivors of a partition's oldest batches into memory. Consumers get
//     those instead of the batches. The disk does not change, so a restart or a truncation only
//     undoes this step.
//   - Machine.Carry puts them into the image with which a log begins when its first segments go.
//     That image is durable before a segment is removed, and followers that lack the segments
//     already copy it. So compaction adds no file, no message and no moment to crash at.
//
// Carry drops a record only for a later one in the same removed segments. Whatever happens to the
// rest of the log, the image and that rest have the last record of each key that they ever had.

// Policy is the name of a topic's setting that says how old records go: compact, delete, both
// or neither. An unset policy means delete.
const Policy = "cleanup.policy"

// Compacts reports whether a topic with this Policy keeps only the last record of each key.
func Compacts(policy string) bool { return strings.Contains(policy, "compact") }

// Deletes reports whether records of a topic with this Policy may go for their age or size, or at a
// client's request.
func Deletes(policy string) bool { return policy == "" || strings.Contains(policy, "delete") }

const (
	// MaxKept is the most bytes of batches that a partition keeps in memory, and that the start of
	// a log carries. Beyond it they stay in the log as they are.
	MaxKept = 128 << 20
	// stepBytes is how much of a log one pass takes in.
	stepBytes = 64 << 20
	// retryMS is how long a partition is left alone after a pass has failed.
	retryMS = 60_000
)

// ErrTooMuch is returned when the records to keep do not fit MaxKept.
var ErrTooMuch = fmt.Errorf("the records that must stay have more than %d bytes", MaxKept)

// Compaction has a topic's settings, as Kafka's cleaner uses them. Times are in ms.
type Compaction struct {
	DirtyRatio float64 // share of a partition's bytes that must be new to a pass
	MinLag     int64   // younger records are left alone, by their timestamps
	MaxLag     int64   // after this time a pass is due, whatever the ratio
	Segment    int64   // after this time a new batch closes the active segment
	Tombstones int64   // how long they stay after their first pass
}

// young reports whether records with this greatest timestamp must be left alone.
func (c *Compaction) young(latest, now int64) bool {
	return c.MinLag > 0 && latest > now-c.MinLag && latest <= now+aheadMS
}

// Source is the log that has a machine's frames, at one moment.
type Source struct {
	// Read returns batches of a partition, one after the other.
	Read      func(p *Index, entries []Entry) ([]byte, error)
	Closed    int64 // position of its last segment
	Committed int64 // position
	Now       int64 // ms
}

// backlog is what waits for the next pass. It spares Compact to count all batches again.
type backlog struct {
	from, to int64 // offsets of the batches that a pass may take
	bytes    int64 // their size
	since    int64 // ms; when a committed batch was first seen to wait; 0: none was
	failed   int64 // ms; when the latest pass failed
	active   activeSegment
}

// activeSegment tracks where Kafka's active segment would begin. Kafka never compacts it, and rolls
// it only when a batch arrives whose timestamp is too far past that of its first batch. Log files
// here roll only by size, so the boundary is derived from the timestamps in the index.
type activeSegment struct {
	span   int64 // ms; the setting from which the other fields were derived
	closed int64 // log position at which the closed segments end
	first  int64 // ms; timestamp of the segment's first batch
	next   int64 // offset of the first batch not yet examined; 0: none was
}

// roll advances the active segment over the batches that are committed up to a position.
func (p *Index) roll(span, committed int64) {
	a := &p.backlog.active
	if a.span != span {
		*a = activeSegment{span: span}
	}
	for e := range p.from(max(a.next, p.backlog.from)) {
		if e.End() > committed {
			break
		}
		if at := max(e.MaxTimestamp, 0); a.next == 0 || at-a.first > span {
			a.closed, a.first = e.Start, at
		}
		a.next = e.Next()
	}
}

// Compact makes a pass over the partition if one is due. Only one goroutine may call it. After an
// error nothing has changed.
func (p *Index) Compact(c *Compaction, s Source) error {
	k, entries, o, due := p.due(c, s)
	if !due {
		return nil
	}
	k, err := k.extended(p, entries, o, c, s)
	if err != nil {
		p.backlog.failed = s.Now
		return fmt.Errorf("compact %s-%d: %w", p.Name, p.Number, err)
	}
	p.backlog = backlog{active: p.backlog.active}
	p.keep(k, true)
	return nil
}

// due returns what the next pass works on, and whether it is time for it.
func (p *Index) due(c *Compaction, s Source) (k kept, entries []Entry, o outcomes, due bool) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	k, b := p.kept, &p.backlog
	if from := max(p.start, k.clean); b.from != from {
		b.from, b.to, b.bytes = from, from, 0
	}
	if b.since == 0 && p.highWatermark(s.Committed) > b.from {
		b.since = s.Now
	}
	waited := int64(0)
	if b.since > 0 {
		waited = s.Now - b.since
	}
	p.roll(min(c.Segment, c.MaxLag), s.Committed)
	limit := min(max(s.Closed, b.active.closed), s.Committed)
	o = p.outcomes(max(p.highWatermark(s.Committed), p.carried))
	for e := range p.from(b.to) {
		if e.End() > limit || e.Next() > o.stable || c.young(e.MaxTimestamp, s.Now) || b.bytes >= stepBytes {
			break
		}
		b.to, b.bytes = e.Next(), b.bytes+int64(e.Size)
	}
	dirty := b.bytes > 0 && (waited >= c.MaxLag || b.bytes >= stepBytes || float64(b.bytes) >= c.DirtyRatio*float64(b.bytes+k.bytes))
	expired := k.tombstone > 0 && s.Now-k.tombstone >= c.Tombstones
	if !dirty && !expired || b.failed > 0 && s.Now-b.failed < retryMS {
		return k, nil, o, false
	}
	for e := range p.from(max(p.start, k.end)) {
		if e.Next() > b.to {
			break
		}
		entries = append(entries, e)
	}
	return k, entries, o, true
}

// extended returns k with the batches that follow it in the log. Unless c is nil, it is compacted.
func (k kept) extended(p *Index, entries []Entry, o outcomes, c *Compaction, s Source) (kept, error) {
	data, err := s.Read(p, entries)
	if err != nil {
		return k, err
	}
	all, known := slices.Grow(slices.Clone(k.batches), len(entries)), len(k.batches)
	for _, e := range entries {
		size := BatchSize(data)
		all, data, k.end = append(all, keptBatch{data: data[:size], latest: e.MaxTimestamp}), data[size:], e.Next()
	}
	ripe := 0 // all[:ripe] are compacted
	ready := func(b keptBatch) bool { return b.entry().Next() <= o.stable && !c.young(b.latest, s.Now) }
	for c != nil && ripe < len(all) && (all[ripe].cleaned > 0 || ready(all[ripe])) {
		k.clean = max(k.clean, all[ripe].entry().Next())
		ripe++
	}
	aborted := slices.Concat(k.aborted, o.aborted)
	role := roles(all[:ripe], aborted)
	k.aborted = append(abortIndex(nil), aborted.from(k.clean).before(k.end)...)
	pass := pass{Compaction: c, now: s.Now, later: make(map[string]bool), last: true}
	inspector := records.NewInspector(records.Limits{UnpackedBytes: MaxKept, Unpackers: 1})
	k.batches, k.bytes = nil, 0
	for i, b := range slices.Backward(all) {
		keep := func(records.Record) bool { return true }
		if i < ripe {
			keep = pass.over(&b, role[i])
		}
		if left, latest, err := inspector.Filter(context.Background(), b.data, keep); err == nil {
			b.data, b.latest = left, latest
		} else { // from a version that did not check what it stored; it stays as it is
			b.latest, pass.last = -1, pass.last && i >= ripe
		}
		if b.data == nil {
			continue
		}
		if i >= known {
			b.data = bytes.Clone(b.data) // or it would hold all that was read
		}
		if k.batches, k.bytes = append(k.batches, b), k.bytes+int64(len(b.data)); k.bytes > MaxKept {
			return k, ErrTooMuch
		}
	}
	slices.Reverse(k.batches)
	k.tombstone = pass.tombstone
	return k, nil
}

// pass decides about records, from the last to the first.
type pass struct {
	*Compaction
	now       int64
	later     map[string]bool // the keys that it has seen
	last      bool            // it has seen no record yet
	tombstone int64           // see kept
}

// over returns whether each record of a batch stays, and marks the batch as compacted. The last
// record always does: without it, consumers could not tell that they have reached the end. Other
// records without a key are from before the topic was compacted. They go, as in Kafka. The keys
// of markers and aborted records displace nothing.
func (p *pass) over(b *keptBatch, role batchRole) func(records.Record) bool {
	expired := b.cleaned > 0 && p.now-b.cleaned >= p.Tombstones
	needed := role == roleMarker || role == roleEmptyMarker && (b.cleaned == 0 || p.now-b.cleaned < min(p.Tombstones, maxMarkerMS))
	if b.cleaned == 0 || role == roleMarker {
		b.cleaned = p.now
	}
	cleaned := b.cleaned
	return func(r records.Record) bool {
		last := p.last
		p.last = false
		if role != roleData {
			return needed || last
		}
		if r.Key == nil || p.later[string(r.Key)] {
			return last
		}
		p.later[string(r.Key)] = true
		if !r.Tombstone || last {
			return true
		}
		if !expired && (p.tombstone == 0 || cleaned < p.tombstone) {
			p.tombstone = cleaned
		}
		return !expired
	}
}

// Cargo is a partition that still has records in segments that are to go.
type Cargo struct {
	Part       *Index      // as it serves readers
	Start      int64       // its first offset, which must be committed
	Compaction *Compaction // nil: all its records stay
}

// Carry prepares the image with which a log begins at a position. m has seen the frames before
// that. It forgets their batches, except for the cargo, which Image then includes. The readers of
// the cargo no longer need those frames either. After an error, m is of no use.
func (m *Machine) Carry(position int64, cargo []Cargo, s Source) error {
	carried, total := make(map[*Index]bool), int64(0)
	for _, c := range cargo {
		p := m.Partition(c.Part.Topic, c.Part.Number)
		if p == nil || p.removeTo(c.Start) != nil || p.start == p.next {
			continue // its records begin later
		}
		err := p.carry(c, s)
		if total += p.kept.bytes; err == nil && total > MaxKept {
			err = ErrTooMuch
		}
		if err != nil {
			return fmt.Errorf("keep the records of %s-%d: %w", p.Name, p.Number, err)
		}
		carried[p] = true
		c.Part.keep(p.kept, false)
	}
	m.removed, m.carries = max(m.removed, position), len(carried) > 0
	for p := range m.all() {
		if !carried[p] {
			p.removeBefore(position)
			p.kept, p.carried = kept{}, 0
		}
	}
	return nil
}

// carry replaces all batches by kept ones. Nobody else knows p. It does not rely on markers in the
// rest of the log, which a truncation may remove.
func (p *Index) carry(c Cargo, s Source) (err error) {
	c.Part.mu.RLock()
	if c.Compaction != nil && c.Part.start == c.Start && c.Part.kept.end == p.next && len(p.txns.open) == 0 {
		p.kept = c.Part.kept // Compact has seen just these batches
	}
	c.Part.mu.RUnlock()
	for p.kept.end < p.next && err == nil {
		entries := p.Batches(max(p.start, p.kept.end), p.next, stepBytes)
		p.kept, err = p.kept.extended(p, entries, p.outcomes(p.next), c.Compaction, s)
	}
	p.txns.drop(p.next)
	p.index, p.carried = index{}, p.next
	return err
}

// Adopt takes the records that the start of m's log carries. Call it once that start is durable,
// and after the load of a checkpoint: these do not have the records.
func (m *Machine) Adopt(start *Machine) {
	for from := range start.all() {
		from.mu.RLock()
		k, carried := from.kept, from.carried
		from.mu.RUnlock()
		if p := m.Partition(from.Topic, from.Number); p != nil && carried > 0 {
			p.keep(k, false)
			p.mu.Lock()
			p.carried = max(p.carried, carried)
			p.index.drop(carried)
			p.txns.drop(carried)
			p.mu.Unlock()
		}
	}
}
