package models

import (
	"cmp"
	"maps"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/jepsen"
)

// consumer is the known state of one process's consumer.
type consumer struct {
	assigned []*partition // from its last assign or subscribe
	// subscribed means that the system assigns its partitions, and may rebalance between any two
	// polls.
	subscribed bool
	position   map[*partition]record // the last record polled, if known
	finals     map[*partition]*finalRead
}

// finalRead is a read from the start of a partition, in chunks.
type finalRead struct {
	first   *op
	next    int64
	records []record
}

// checkConsumers replays and checks each consumer's polls.
func (l *logCheck) checkConsumers(ops []*op) {
	for _, p := range l.partitions {
		p.offsets = slices.Sorted(maps.Keys(p.claims))
	}
	all := make(map[jepsen.Value]*consumer)
	var emptyPoll *op // the last poll that returned no records
	for _, o := range ops {
		c := all[o.Process]
		if c == nil || o.F == "crash" {
			c = &consumer{position: make(map[*partition]record), finals: make(map[*partition]*finalRead)}
			all[o.Process] = c
		}
		switch {
		case changesAssignment(o):
			l.assign(c, o)
		case o.F != "poll" && (o.F != "txn" || !hasMicroOp(o, "poll")), o.Type == histories.Fail && len(l.polled[o]) == 0:
			if hasRebalance(o.More.Get("rebalance-log")) {
				clear(c.position)
			}
		case !isOK(o) && l.transactional && len(l.polled[o]) > 0:
			l.checkAbortedPoll(c, o)
		case !isOK(o):
			clear(c.position) // the client may have got further than the history shows
		case !hasPollResult(o): // Maelstrom records its final polls this way
			clear(c.position)
			l.countNote("successful polls with no recorded result, which may have returned any messages: %d")
			l.markUnrecorded(c, o)
		case l.checkPoll(c, o):
			emptyPoll = o
		}
	}
	// If no consumer ever assigns or subscribes, each one reads all partitions.
	if emptyPoll != nil && !slices.ContainsFunc(ops, changesAssignment) {
		for _, p := range l.partitions {
			if p.emptyPoll == nil || p.emptyPoll.Call < emptyPoll.Call {
				p.emptyPoll = emptyPoll
			}
		}
	}
}

// hasPollResult reports whether a poll's completion says what it returned, even if that is nothing.
func hasPollResult(o *op) bool {
	recorded := false
	for step := range o.Out.Items() {
		if microOpFunc(step) != "poll" {
			continue
		}
		if _, result, _ := step.Pair(); !result.IsMap() {
			return false
		}
		recorded = true
	}
	return recorded
}

// checkAbortedPoll checks the polls of a transaction that did not end with ok. As in Jepsen, the
// client must then rewind its consumer.
func (l *logCheck) checkAbortedPoll(c *consumer, o *op) {
	before := maps.Clone(c.position)
	l.checkPoll(c, o)
	c.position = before
	if hasRebalance(o.More.Get("rebalance-log")) {
		clear(c.position)
	}
}

// markUnrecorded notes a poll without a recorded result in the partitions that it may have read.
func (l *logCheck) markUnrecorded(c *consumer, o *op) {
	keys := c.assigned
	if keys == nil {
		keys = l.partitions
	}
	for _, p := range keys {
		p.unrecorded = max(p.unrecorded, o.Return)
	}
}

func changesAssignment(o *op) bool { return o.F == "assign" || o.F == "subscribe" }

// assign changes the partitions of a consumer. It keeps its position in those that it had.
func (l *logCheck) assign(c *consumer, o *op) {
	if o.Type == histories.Fail {
		return
	}
	c.assigned = nil
	for key := range o.In.Items() {
		c.assigned = append(c.assigned, l.partitionFor(key))
	}
	repositioned := l.lenient || c.subscribed || o.F == "subscribe" || !isOK(o) || o.More.Get("seek-to-beginning?") == "true"
	maps.DeleteFunc(c.position, func(p *partition, _ record) bool { return repositioned || !slices.Contains(c.assigned, p) })
	c.subscribed = o.F == "subscribe"
}

// hasRebalance reports whether a :rebalance-log has an event. Clients write it in several shapes.
func hasRebalance(log jepsen.Value) bool {
	for item := range log.Items() {
		if log.IsList() || hasRebalance(item) {
			return true
		}
	}
	return false
}

// checkPoll checks the order of a poll's records. It reports whether the poll was empty, and so
// shows the end of its partitions.
func (l *logCheck) checkPoll(c *consumer, o *op) bool {
	batches, rebalanced := l.polled[o], hasRebalance(o.More.Get("rebalance-log")) || l.lenient && c.subscribed
	from, hasFrom := o.More.Get("from").Int()
	end, hasEnd := o.More.Get("end").Int()
	showsEnd := isOK(o) && !hasMicroOp(o, "send") // an open transaction blocks its own polls
	if c.subscribed || rebalanced {
		clear(c.position)
	}
	for _, b := range batches {
		l.key = b.key
		if hasFrom {
			start, _ := o.More.Get("start").Int()
			b.hasFetchOffsets, c.position[b.partition] = true, record{offset: max(from, start) - 1}
			l.addFinalChunk(c, o, b, from, start)
		} else if showsEnd && len(b.records) == 0 && (c.assigned == nil || slices.Contains(c.assigned, b.partition)) {
			b.emptyPoll = o
		}
		for _, r := range b.records {
			if hasFrom && hasEnd && r.offset >= end {
				l.report(checker.UncommittedRead, r.value, []*op{o},
					"%s read offset %d, but reports high watermark %d", o, r.offset, end)
			}
			if before, ok := c.position[b.partition]; ok && !rebalanced && !b.sentTwice && r.offset != histories.Unset {
				l.checkConsecutive(b.partition, before, r)
			}
			c.position[b.partition] = r
			if r.offset == histories.Unset {
				delete(c.position, b.partition)
			}
		}
	}
	// A poll may omit some of its partitions, so only an entirely empty poll shows the ends of all.
	if hasFrom || !showsEnd || slices.ContainsFunc(batches, func(b polledBatch) bool { return len(b.records) > 0 }) {
		return false
	}
	for _, p := range c.assigned {
		p.emptyPoll = o
	}
	return true
}

// checkConsecutive checks that r is the next message after another one. An offset with no known
// message may be a gap, as in Kafka's logs.
func (l *logCheck) checkConsecutive(p *partition, before, r record) {
	if r.offset == before.offset+1 {
		return
	}
	next, _ := slices.BinarySearch(p.offsets, before.offset+1)
	switch {
	case r.offset <= before.offset:
		l.report(checker.NonmonotonicPoll, r.value, []*op{before.by, r.by}, "process %s was past offset %d, and then read offset %d (%s)",
			r.by.Process, before.offset, r.offset, r.by)
	case p.offsets[next] < r.offset:
		skipped := p.claims[p.offsets[next]]
		l.report(checker.PollSkip, skipped.value, []*op{before.by, r.by, skipped.by}, "process %s went from offset %d to %d (%s), skipping %s at offset %d (%s)",
			r.by.Process, before.offset, r.offset, r.by, skipped.value, skipped.offset, skipped.by)
	}
}

// addFinalChunk adds a poll to the final read of its consumer, if it is a part of one.
func (l *logCheck) addFinalChunk(c *consumer, o *op, b polledBatch, from, start int64) {
	next, _ := o.More.Get("next").Int() // past markers and aborted records
	end, ok := o.More.Get("end").Int()
	if !ok || o.More.Get("final?") != "true" {
		return
	}
	if from == 0 {
		c.finals[b.partition] = &finalRead{first: o}
	}
	f := c.finals[b.partition]
	if f == nil || from > f.next {
		return
	}
	b.logStart, f.next, f.records = max(b.logStart, start), max(f.next, start, next), append(f.records, b.records...)
	for _, r := range b.records {
		f.next = max(f.next, r.offset+1)
	}
	if f.next < end {
		if len(b.records) == 0 {
			b.emptyPoll = o
		}
		return
	}
	for _, r := range f.records {
		r.inFinal = true
	}
	f.records = nil
	if b.final == nil || b.final.Call < f.first.Call {
		b.final = f.first
	}
}

// checkProducerOrder checks that the messages of each process have increasing offsets. It also
// checks real-time order, which Jepsen does not: a message that was acknowledged before another was
// sent must have a lower offset.
func (l *logCheck) checkProducerOrder(p *partition) {
	sent := slices.DeleteFunc(slices.Clone(p.messages), func(m *message) bool {
		return m.send == nil || m.send.Type == histories.Fail || m.lost || m.knownOffset() < p.logStart ||
			len(m.reads) == 1 && m.reads[0].offset != m.knownOffset()
	})
	slices.SortStableFunc(sent, func(a, b *message) int { return cmp.Compare(a.send.Call, b.send.Call) })
	last := make(map[jepsen.Value]*message) // committed sends only: an indeterminate one may arrive after the next
	var spans []rankedOp
	for _, m := range sent {
		if before := last[m.send.Process]; before != nil && m.knownOffset() <= before.knownOffset() {
			l.report(checker.NonmonotonicSend, m.value, []*op{before.send, m.send}, "process %s sent %s to offset %d (%s), and then %s to offset %d (%s)",
				m.send.Process, before.value, before.knownOffset(), before.send, m.value, m.knownOffset(), m.send)
		}
		if l.isCommitted(m.send) {
			last[m.send.Process] = m
		}
		spans = append(spans, rankedOp{m.send.Call, m.send.Return, int(m.knownOffset()), int(m.knownOffset()), m.send})
	}
	first, second := findInversion(spans)
	if first != nil && (p.final != nil || !p.hasFetchOffsets && first.Process != second.Process) {
		l.report(checker.Nonlinearizable, "", []*op{first, second},
			"%s was acknowledged before %s began, but has a higher offset", first, second)
	}
}
