package userlog

import (
	"encoding/binary"
	"math"

	"github.com/cespare/xxhash/v2"

	"github.com/assay-project/assay/cli/internal/userlog/internal/extsort"
)

// This file checks the order in which messages were first read. Order is checked per lane: one
// consumer's reads of one partition, or of one key if the logs have no partitions. Within a lane,
// each producer's messages must be in send order, and offsets must increase.

// If the logs have neither partitions nor keys, heavy reordering may come from several
// partitions, so the order is undecided. That requires at least minMixedReorders reordered
// messages, and more than one in every mixedReorderRatio.
const (
	minMixedReorders  = 20
	mixedReorderRatio = 10
)

// queueOrderCheck adds the first read of a message to its lane, for checkOrder.
func (c *checkPass) queueOrderCheck(msg *message, r *record) {
	pos := r.position()
	if pos == noPosition {
		r.origin.file.unordered.add(r.line)
		return
	}
	lane, key := uint64(r.origin.index), r.key
	if r.origin.partition == "" || r.origin.topic == "" {
		lane |= uint64(msg.origin.partitionID) << 24
	}
	if len(key) == 0 {
		key = msg.key
	}
	switch {
	case r.origin.partition != "" || msg.origin.partition != "":
	case len(key) > 0:
		lane = (xxhash.Sum64(key) + lane) | 1<<63
	case r.origin.file.hasKeys || msg.origin.file.hasKeys:
		return // a message without a key is unordered relative to keyed messages
	default:
		c.unpartitionedReads++
	}
	if r.origin.order == byTime { // lines of the same µs keep their order
		pos = (pos-r.origin.file.minTime)/1000<<17 | r.row&(1<<17-1)
	}
	b := c.scratch[:0]
	for _, n := range [...]int64{msg.minPos, msg.maxPos, msg.time} {
		b = binary.LittleEndian.AppendUint64(b, uint64(n))
	}
	b = appendNumber(appendNumber(b, int64(msg.origin.index)), msg.row)
	c.scratch = r.appendTo(b)
	c.lanes.Add(extsort.Key{Hi: lane, Lo: uint64(pos) ^ 1<<63}, c.scratch)
}

// orderEntry is a first read, with the range of positions at which its message was sent.
type orderEntry struct {
	minPos, maxPos int64
	producer       int
	data           []byte // encoded by queueOrderCheck
}

func (e *orderEntry) copyFrom(o *orderEntry) {
	data := append(e.data[:0], o.data...)
	*e = *o
	e.data = data
}

// sequenceChecker checks that entries arrive in position order. It normally reports the late entry.
// If one entry has overtaken several others, it reports that entry instead.
type sequenceChecker struct {
	started, hasPending bool
	highest             orderEntry // the entry with the highest minPos so far
	secondHighest       int64      // the second highest minPos
	pending             orderEntry // if hasPending, an unreported entry that only highest has overtaken
}

func (s *sequenceChecker) add(e *orderEntry, report func(e *orderEntry, cause Cause)) {
	switch {
	case !s.started:
		s.started, s.secondHighest = true, math.MinInt64
		s.highest.copyFrom(e)
	case e.maxPos >= s.highest.minPos:
		s.flush(report)
		if e.minPos > s.highest.minPos {
			s.secondHighest = s.highest.minPos
			s.highest.copyFrom(e)
		}
	case e.maxPos < s.secondHighest:
		report(e, "")
	case !s.hasPending:
		s.hasPending = true
		s.pending.copyFrom(e)
	default:
		report(&s.highest, TooSoon)
		s.highest, s.pending, s.hasPending = s.pending, s.highest, false
		s.add(e, report)
	}
}

// flush reports the pending entry, if there is one.
func (s *sequenceChecker) flush(report func(e *orderEntry, cause Cause)) {
	if s.hasPending {
		report(&s.pending, "")
	}
	s.hasPending = false
}

// checkOrder checks the send order and the offset order of every lane.
func (c *checkPass) checkOrder() error {
	var (
		lane      uint64
		offsets   sequenceChecker
		producers = make(map[int]*sequenceChecker)
		sent, r   record
		e         orderEntry
		n         int64
		current   *sequenceChecker
	)
	report := c.reportReordered
	endLane := func() {
		for _, s := range producers {
			s.flush(report)
		}
		offsets.flush(report)
		clear(producers)
		offsets.started, current = false, nil
	}
	for c.lanes.Sort(); c.lanes.Next() && !c.isCanceled(n); n++ {
		if c.lanes.Key.Hi != lane {
			endLane()
			lane = c.lanes.Key.Hi
		}
		e = orderEntry{data: c.lanes.Data}
		c.decodeEntry(&e, &sent, &r)
		if current == nil || current.highest.producer != e.producer {
			if current = producers[e.producer]; current == nil {
				current = new(sequenceChecker)
				producers[e.producer] = current
			}
		}
		if current.started && lacksPartitionAndKey(&sent, &r) && e.maxPos < current.highest.minPos {
			c.maxLag = max(c.maxLag, current.highest.minPos-e.maxPos)
		}
		current.add(&e, report)
		// For a single producer, only its send order counts, because offsets are reused after a log
		// truncation.
		if len(producers) > 1 && r.offset != noOffset && r.origin.singlePartition {
			offsets.started = offsets.started && (offsets.highest.producer != e.producer || r.offset > offsets.highest.minPos)
		} else {
			offsets.started = false
		}
		e.minPos, e.maxPos = r.offset, r.offset
		offsets.add(&e, report)
	}
	endLane()
	c.lanes.Close()
	return nil
}

// decodeEntry decodes e.data into e and its two records. sent gets only the fields that the
// timeline needs.
func (c *checkPass) decodeEntry(e *orderEntry, sent, read *record) {
	d := decoder(e.data)
	e.minPos, e.maxPos, sent.time = d.readInt64(), d.readInt64(), d.readInt64()
	sent.origin = c.sent.origins[d.readNumber()]
	sent.row, e.producer = d.readNumber(), sent.origin.producer
	d.readRecord(c.read, read)
}

func (c *checkPass) reportReordered(e *orderEntry, cause Cause) {
	var sent, r record
	c.decodeEntry(&orderEntry{data: e.data}, &sent, &r)
	c.addFinding(finding{kind: Reordered, cause: cause, group: r.origin.group}, &r, &sent)
	if lacksPartitionAndKey(&sent, &r) {
		c.unpartitionedReorders++
	}
}

// lacksPartitionAndKey reports whether neither record has a partition, and neither file has keys.
func lacksPartitionAndKey(sent, read *record) bool {
	return read.origin.partition == "" && sent.origin.partition == "" && !read.origin.file.hasKeys && !sent.origin.file.hasKeys
}

// hasHiddenPartitions reports whether the logs seem to interleave several partitions without naming
// them.
func (c *checkPass) hasHiddenPartitions() bool {
	return c.unpartitionedReads > 0 && c.unpartitionedReorders >= minMixedReorders &&
		c.unpartitionedReorders*mixedReorderRatio > c.unpartitionedReads
}
