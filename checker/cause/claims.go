package cause

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// This file finds the entry that holds a message. Event logs have offsets and times, and no values.

// claim is a node's word to a client that it has a message at an offset.
type claim struct {
	send     *recorded.Send
	f        string // of the op: a send, or a kind of read
	node     string
	offset   int64
	from, to int64 // ns, of the op
}

// mostClaims is how many messages of one anomaly are followed.
const mostClaims = 4

// claims returns what clients were told about the first messages of an anomaly.
func (q *inquiry) claims(a *checker.Anomaly) (all []claim) {
	for _, value := range a.Values[:min(len(a.Values), mostClaims)] {
		i := q.run.SendOf(value)
		if i < 0 {
			continue
		}
		s := &q.run.Sends[i]
		if s.Type == histories.OK && s.Offset != histories.Unset {
			all = append(all, claim{s, histories.Send, s.Node, s.Offset, s.Call, s.Return})
		}
		if a.Class == checker.LostWrite {
			continue
		}
		for _, w := range a.Witnesses {
			op := q.run.Op(w)
			if op == nil || op.Type != histories.OK || op.Part != s.Part || op.F != histories.Poll && op.F != histories.Final && op.F != histories.Scan {
				continue
			}
			for _, m := range op.Msgs {
				if m.Value == value {
					all = append(all, claim{s, op.F, op.Node, m.Offset, q.run.Invocation(w).Time, op.Time})
				}
			}
		}
	}
	return all
}

// place returns the topic of a partition of the history, and its number there. The topic is empty
// if the run has only one.
func (q *inquiry) place(part int32) (topic string, number int32) {
	topic, number = q.run.Topics[part], part
	for _, first := range q.run.Firsts[topic] {
		if first <= part {
			number = min(number, part-first)
		}
	}
	return topic, number
}

// entriesAt returns all entries that ever had an offset of a partition, oldest first.
func (q *inquiry) entriesAt(part int32, offset int64) []*entry {
	topic, number := q.place(part)
	return slices.DeleteFunc(slices.Clone(q.logs.batches[slotOf(number, offset)]), func(x *entry) bool {
		name := q.logs.names[x.Topic]
		return offset < x.Offset || offset > x.Last || name != topic && (topic != "" || name == "__consumer_offsets")
	})
}

// entryOf returns the entry that a claim is about; nil if its node had none that fits.
func (q *inquiry) entryOf(c claim) (found *entry) {
	for _, x := range q.entriesAt(c.send.Part, c.offset) {
		own := x.copyOf(c.node, c.to)
		switch {
		case own == nil || x.Time < c.send.Call:
		case c.f != histories.Send:
			if own.during(c.from, c.to) {
				found = x
			}
		case found == nil || x.Node == c.node: // a deposed leader may have copied another message there
			found = x
		}
	}
	return found
}

// toldAt returns when the node made its claim about an entry, ns, and whether its event log says
// so. The client heard of it later. Of a scan, it returns when the node got the entry.
func (q *inquiry) toldAt(c claim, x *entry) (at int64, logged bool) {
	own := q.fateOf(x.copyOf(c.node, c.to))
	switch c.f {
	case histories.Scan:
		return own.from, false
	case histories.Poll, histories.Final:
		return max(c.from, own.from), false
	}
	for _, e := range slices.Backward(q.logs.acks[slotOf(x.Part, x.Offset)]) {
		if e.Offset == x.Offset && e.Node == c.node && e.Topic == x.Topic && e.Time >= c.from && e.Time <= c.to {
			return e.Time, true
		}
	}
	return min(c.to, own.gone()), false
}

// traced returns the story of the first message of an anomaly that a log has lost; nil for none.
func (q *inquiry) traced(a *checker.Anomaly) *story {
	for _, c := range q.claims(a) {
		i := q.run.SendOf(c.send.Value)
		if q.run.InTruth(i) && !q.run.Moved(i) && c.offset == c.send.Offset {
			continue
		}
		x := q.entryOf(c)
		if x == nil {
			if c.f == histories.Send && (a.Class == checker.LostWrite || q.retained[a]) {
				return q.unwritten(c)
			}
			continue
		}
		l := &loss{inquiry: q, claim: c, x: x, story: &story{loss: true}}
		l.at, l.logged = q.toldAt(c, x)
		if l.explain(a.Class == checker.LostWrite && !q.retained[a]) {
			return l.story
		}
	}
	return nil
}

// unwritten tells of a message that was acknowledged at an offset where its node never wrote it.
// It returns nil if the event log knows neither that offset nor that answer.
func (q *inquiry) unwritten(c claim) *story {
	t := &story{name: AnsweredBeforeStored, head: c.node + " acknowledged them", at: c.to, loss: true, nodes: []string{c.node}}
	for _, x := range q.entriesAt(c.send.Part, c.offset) {
		if own := x.copyOf(c.node, c.to); own != nil && (own.during(c.from, c.to) || own.ending == removed) {
			t.rest = " without writing them, and gave the producer the offsets of older messages"
			return t
		}
	}
	_, number := q.place(c.send.Part)
	if slices.ContainsFunc(q.logs.acks[slotOf(number, c.offset)], func(e told) bool {
		return e.Offset == c.offset && e.Node == c.node && e.Time >= c.from && e.Time <= c.to
	}) {
		t.rest = ", when its log had nothing at that place"
		return t
	}
	return nil
}
