package cause

import (
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
)

// This file follows the messages of an anomaly to their log entries.

// claim is a response that places a message at an offset.
type claim struct {
	replay.Response
	send *recorded.Send
	f    string // the op's function: a send, or a kind of read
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
			all = append(all, claim{replay.AckOf(s), s, histories.Send})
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
					read := replay.Response{
						Node: op.Node, Part: s.Part, Offset: m.Offset, Read: true,
						From: q.run.Invocation(w).Time, To: op.Time, Sent: s.Call,
					}
					all = append(all, claim{read, s, op.F})
				}
			}
		}
	}
	return all
}

// claimTime returns when the node made its claim about an entry, in ns, and whether the event log
// has that time. For a scan, it returns when the node got the entry.
func (q *inquiry) claimTime(c claim, x *replay.Entry) (at int64, logged bool) {
	own := q.fateOf(q.trace.CopyOn(c.Node, x, c.To))
	switch c.f {
	case histories.Scan:
		return own.From, false
	case histories.Poll, histories.Final:
		return max(c.From, own.From), false
	}
	if at, logged = q.trace.AckTime(c.Response, x.Offset); logged {
		return at, true
	}
	return min(c.To, own.gone()), false
}

// traced returns the story of the first message of an anomaly that a log has lost; nil for none.
func (q *inquiry) traced(a *checker.Anomaly) *story {
	for _, c := range q.claims(a) {
		i := q.run.SendOf(c.send.Value)
		if q.run.InTruth(i) && !q.run.Moved(i) && c.Offset == c.send.Offset {
			continue
		}
		x := q.trace.EntryOf(c.Response)
		if x == nil {
			if c.f == histories.Send && (a.Class == checker.LostWrite || q.retained[a]) {
				return q.unwritten(c)
			}
			continue
		}
		l := &loss{inquiry: q, claim: c, x: x, group: x.Writer.Group, story: &story{loss: true}}
		l.quorum = len(l.group.Assignments) == 0
		l.at, l.logged = q.claimTime(c, x)
		if l.explain(a.Class == checker.LostWrite && !q.retained[a]) {
			return l.story
		}
	}
	return nil
}

// unwritten tells of a message that was acknowledged at an offset where its node never wrote it.
// It returns nil if the event log knows neither that offset nor that answer.
func (q *inquiry) unwritten(c claim) *story {
	t := &story{name: AnsweredBeforeStored, head: c.Node + " acknowledged them", at: c.To, loss: true, nodes: []string{c.Node}}
	for _, x := range q.trace.Batches(c.send.Part, c.Offset) {
		if own := q.trace.CopyOn(c.Node, x, c.To); own != nil && (own.During(c.From, c.To) || own.Ending == replay.Removed) {
			t.rest = " without writing them, and gave the producer the offsets of older messages"
			return t
		}
	}
	if _, logged := q.trace.AckTime(c.Response, c.Offset); logged {
		t.rest = ", when its log had no entry at that position"
		return t
	}
	return nil
}
