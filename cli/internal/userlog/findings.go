package userlog

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/assay-project/assay/cli/internal/userlog/internal/extsort"
)

// This file aggregates per-message findings into the result's lists of ids, and into ranges: runs
// of consecutive messages with the same finding.

// finding is one result for one message, such as a loss or a duplicate.
type finding struct {
	kind  Kind
	cause Cause
	group *group // nil if it is not specific to a consumer group
	// A message may have one finding per group and cause. These flags prevent double counting.
	primary        bool // it counts toward the total of its kind
	primaryOfCause bool
	repeatInGroup  bool // its group has another finding of the kind for this message
}

// addFinding stores a finding with the record r that shows it. If r is a read, sent is the matching
// send, or nil.
func (c *checkPass) addFinding(f finding, r, sent *record) {
	timelineRecord := r
	if sent != nil {
		timelineRecord = sent
	}
	group := 0
	if f.group != nil {
		group = f.group.index + 1
	}
	b := append(make([]byte, 0, 128), byte(slices.Index(causes[:], f.cause)), boolToByte(f.primary), boolToByte(f.primaryOfCause),
		boolToByte(f.repeatInGroup), byte(c.timelineBin(timelineRecord)+1), boolToByte(r.status == received))
	b = binary.LittleEndian.AppendUint64(b, uint64(timelineRecord.time))
	key := extsort.Key{
		Hi: uint64(slices.Index(kinds[:], f.kind))<<56 | uint64(group)<<32 | uint64(r.origin.index),
		Lo: uint64(r.row),
	}
	if r.origin.order == byLineReversed {
		key.Lo = ^key.Lo
	}
	c.findings.Add(key, r.appendTo(b))
}

// listedID is an id for a List, with its row number across all producer logs or all consumer logs.
type listedID struct {
	row int64
	id  string
}

// collector consumes the findings, which are sorted by kind, consumer group, origin (file,
// partition and client) and row.
type collector struct {
	*checkPass
	ids          map[*List][]listedID
	reordered    map[string]bool // reordered ids that were already counted, up to MaxIDs
	openRange    Range
	openKey      uint64
	lastRangeSeq int64 // rangeSeq of the last record in openRange
}

// collectFindings fills the result's lists, ranges and timeline.
func (c *checkPass) collectFindings() error {
	col := &collector{checkPass: c, ids: make(map[*List][]listedID), reordered: make(map[string]bool)}
	var previous extsort.Key
	var n int64
	for c.findings.Sort(); c.findings.Next() && !c.isCanceled(n); n++ {
		key := c.findings.Key
		kind := kinds[key.Hi>>56]
		if kind != Reordered || key != previous && !c.hasHiddenPartitions() { // the producer and offset checks may both flag one read
			col.add(kind, key.Hi, c.findings.Data)
		}
		previous = key
	}
	col.endRange()
	for list, ids := range col.ids {
		slices.SortStableFunc(ids, func(a, b listedID) int { return cmp.Compare(a.row, b.row) })
		for _, id := range ids {
			list.IDs = append(list.IDs, id.id)
		}
	}
	slices.SortStableFunc(c.result.Ranges, func(a, b Range) int {
		return cmp.Or(slices.Index(kinds[:], a.Kind)-slices.Index(kinds[:], b.Kind),
			a.From.Compare(b.From), cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line))
	})
	c.addAdviceNotes()
	return nil
}

func (col *collector) add(kind Kind, key uint64, d decoder) {
	f := finding{
		kind:           kind,
		cause:          causes[d.readByte()],
		primary:        d.readByte() == 1,
		primaryOfCause: d.readByte() == 1,
		repeatInGroup:  d.readByte() == 1,
	}
	bin, source, result := int(d.readByte())-1, col.sent, col.result
	if d.readByte() == 1 {
		source = col.read
	}
	var r record
	sentAt := d.readInt64()
	d.readRecord(source, &r)
	if kind == Reordered {
		f.primary = !col.reordered[string(r.id)]
		if len(col.groups) > 1 && len(col.reordered) < MaxIDs {
			col.reordered[string(r.id)] = true
		}
	}
	if g := key >> 32 & (1<<24 - 1); g > 0 {
		f.group = col.groups[g-1]
		if !f.repeatInGroup {
			f.group.Counts[kind]++
		}
	}
	if f.primary {
		col.addToList(result.List(kind), &r)
		if kind == Lost {
			result.lostRows += hashOfRow(&r)
		}
		if bin >= 0 {
			result.Timeline.Found[kind][bin]++
		}
	}
	if f.primaryOfCause && f.cause == ByConsumer {
		col.addToList(&result.Redelivered, &r)
	} else if f.primaryOfCause && f.cause == ByProducer {
		col.addToList(&result.StoredTwice, &r)
	}
	if step := r.rangeSeq - col.lastRangeSeq; col.openRange.Count == 0 || key != col.openKey || f.cause != col.openRange.Cause ||
		step > 1 || step < -1 {
		col.endRange()
		col.beginRange(f, &r)
		// The "time" column of a consumer log often holds the producer's timestamp.
		col.openRange.WhenRead = r.status == received && r.time != 0 &&
			(sentAt == 0 || f.kind == Unexpected || containsName(readTimeNames, r.origin.file.byRole[roleTime].Label))
	}
	col.openKey, col.lastRangeSeq = key, r.rangeSeq
	col.extendRange(&r, sentAt)
}

// hashOfRow identifies the line of a record, whichever column is the id.
func hashOfRow(r *record) uint64 {
	return xxhash.Sum64(appendNumber([]byte(r.origin.file.name()), r.line))
}

func (col *collector) addToList(l *List, r *record) {
	if l.Count++; l.Count > MaxIDs {
		l.Truncated = true
		return
	}
	col.ids[l] = append(col.ids[l], listedID{r.origin.file.rowBase + r.row, string(r.id)})
}

func (col *collector) beginRange(f finding, r *record) {
	o := r.origin
	col.openRange = Range{
		Kind:      f.kind,
		Cause:     f.cause,
		Topic:     o.topic,
		Partition: o.partition,
		Key:       string(r.key),
		First:     string(r.id),
		File:      o.file.name(),
		Line:      r.line,
	}
	if f.group != nil {
		col.openRange.Group = f.group.Name
	}
	if r.offset != noOffset {
		col.openRange.Offsets = []int64{r.offset, r.offset}
	}
	col.result.Worsen(col.exitCode(f.kind, f.cause))
}

// extendRange adds a row to the open range.
func (col *collector) extendRange(r *record, sentAt int64) {
	rng := &col.openRange
	rng.Count, rng.Last = rng.Count+1, string(r.id)
	if rng.Key != string(r.key) {
		rng.Key = ""
	}
	if rng.Offsets != nil && r.offset != noOffset {
		rng.Offsets[1] = r.offset
	}
	at := col.displayTime(sentAt)
	if rng.WhenRead {
		at = col.displayTime(r.time)
	}
	if !at.IsZero() && (rng.From.IsZero() || at.Before(rng.From)) {
		rng.From = at
	}
	if at.After(rng.To) {
		rng.To = at
	}
}

func (col *collector) endRange() {
	if col.openRange.Count == 0 {
		return
	}
	if list := col.result.List(col.openRange.Kind); list.Ranges < MaxRanges {
		col.openRange.Near = col.nearestEvent(&col.openRange)
		col.result.Ranges = append(col.result.Ranges, col.openRange)
	}
	col.result.List(col.openRange.Kind).Ranges++
	col.openRange.Count = 0
}

// addAdviceNotes explains the findings that may be caused by information that the logs lack.
func (c *checkPass) addAdviceNotes() {
	r := c.result
	switch {
	case r.Reordered.Count > 0 && c.unpartitionedReorders > 0 && c.unpartitionedReads > 0:
		c.addNote("The files have no partition or key column, so all messages are treated as one sequence. " +
			"If ordering is not guaranteed, use --allow reordered.")
	case r.Reordered.Count > 0 && c.sent.first.byRole[roleProducer] == nil:
		c.addNote("Each --sent file is treated as one producer. " +
			"If several threads write to it, select the thread column with --columns producer=NAME.")
	}
	if len(c.read.files) > 1 && len(c.groups) == 1 && 2*r.Duplicate.Count > r.Sent {
		c.addNote("All --read files are treated as one consumer group. "+
			"If each consumer reads every message, use --columns group=%s.", fileColumn)
	}
	if r.Unexpected.Count > 0 && r.Sent == r.Acknowledged {
		c.addNote("The producer log has only acknowledged sends. " +
			"If it omits sends that timed out, they may explain the unexpected messages.")
	}
	if r.Lost.Count > 0 && !slices.ContainsFunc(slices.Concat(c.sent.origins, c.read.origins), func(o *origin) bool {
		return o.partition != "" || o.offsetCount > 0 || o.file.hasKeys
	}) {
		c.addNote("The files have no partition column. " +
			"If the consumer was lagging on one of several partitions, its unread messages appear to be lost.")
	}
	if r.Acknowledged == 0 || r.InDoubt.Count > 0 && r.Recovered.Count >= 20 && 5*r.Recovered.Count > r.Sent {
		c.addUndecided("Many sends are treated as unacknowledged. " +
			"If the status values shown above were misread, use --acked VALUE or --columns status=.")
	}
	if r.NotReadYet.Count > 0 && !c.allows(NotReadYet) {
		c.addUndecided("Unread messages may be lost. If the consumers had caught up, use --read-to-end to count them as lost.")
	}
}
