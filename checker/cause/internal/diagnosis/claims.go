package diagnosis

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/fates"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// This file maps the messages of an anomaly to entries in the nodes' replayed event logs (the
// trace). Its entries have no message values, so the link is an offset that a node reported to a
// client.

// offsetClaim is a response in which a node stated that a message is at an offset.
type offsetClaim struct {
	replay.Response
	send   *recorded.Send
	opKind string // histories.Send, Poll, Final or Scan
}

// maxTracedMessages is the number of messages per anomaly that are looked up in the event logs.
const maxTracedMessages = 4

// offsetClaims returns the responses that gave clients the offsets of an anomaly's first messages.
func (dg *diagnoser) offsetClaims(a *checker.Anomaly) (all []offsetClaim) {
	for _, value := range a.Values[:min(len(a.Values), maxTracedMessages)] {
		i := dg.Run.SendOf(value)
		if i < 0 {
			continue
		}
		s := &dg.Run.Sends[i]
		if s.Type == histories.OK && s.Offset != histories.Unset {
			all = append(all, offsetClaim{replay.AckOf(s), s, histories.Send})
		}
		if a.Class == checker.LostWrite {
			continue
		}
		for _, w := range a.Witnesses {
			op := dg.Run.Op(w)
			if op == nil || op.Type != histories.OK || op.Part != s.Part ||
				op.F != histories.Poll && op.F != histories.Final && op.F != histories.Scan {
				continue
			}
			for _, m := range op.Msgs {
				if m.Value == value {
					read := replay.Response{
						Node: op.Node, Part: s.Part, Offset: m.Offset, Read: true,
						From: dg.Run.Invocation(w).Time, To: op.Time, Sent: s.Call,
					}
					all = append(all, offsetClaim{read, s, op.F})
				}
			}
		}
	}
	return all
}

// claimTime returns when the node acknowledged or served an entry, in ns, and whether that time
// comes from the event log. For a scan, which reads a replica directly, it returns when the node
// stored the entry.
func (dg *diagnoser) claimTime(c offsetClaim, entry *replay.Entry) (at int64, logged bool) {
	nodeCopy := dg.fateOf(dg.Trace.CopyOn(c.Node, entry, c.To+dg.Trace.ClockError))
	switch c.opKind {
	case histories.Scan:
		return nodeCopy.From, false
	case histories.Poll, histories.Final:
		return max(c.From, nodeCopy.From), false
	}
	if at, logged = dg.Trace.AckTime(c.Response, entry.Offset); logged {
		return at, true
	}
	if dg.Trace.RealTime { // the node may have responded after a fault was recorded
		return c.To + dg.Trace.ClockError, false
	}
	return min(c.To, nodeCopy.lostAt()), false
}

// explainLossFromTrace uses the event logs to explain the first message of an anomaly that was lost
// from a log. It returns nil if there is none.
func (dg *diagnoser) explainLossFromTrace(a *checker.Anomaly) *Explanation {
	for _, c := range dg.offsetClaims(a) {
		i := dg.Run.SendOf(c.send.Value)
		if dg.Run.InFinalLog(i) && !dg.Run.Moved(i) && c.Offset == c.send.Offset {
			continue
		}
		entry := dg.Trace.EntryOf(c.Response)
		if entry == nil {
			if dg.HasCompleteTrace() && c.opKind == histories.Send && (a.Class == checker.LostWrite || dg.ByRetention[a]) {
				return dg.explainUnwrittenAck(c)
			}
			continue
		}
		l := &lossAnalysis{claimedLoss: dg.lossOf(c), entry: entry, group: entry.Writer.Group}
		l.majorityAcks = len(l.group.Assignments) == 0
		l.From, l.ackLogged = dg.claimTime(c, entry)
		if l.explain(a.Class == checker.LostWrite && !dg.ByRetention[a]) && !l.mayLackEvents() {
			l.Opening.Retried = dg.hasEarlierAttempt(c.send, entry.Time, entry.Writer.Node)
			return l.Explanation
		}
	}
	return nil
}

// hasEarlierAttempt reports whether a disk had stored a message before a time in ns, apart from one write by
// the given node.
func (dg *diagnoser) hasEarlierAttempt(s *recorded.Send, before int64, writer string) bool {
	trace := disktrace.Of(dg.Run.Whole())
	return slices.ContainsFunc(trace.Disks, func(d *disktrace.Disk) bool {
		writes := search.Count(d.Sightings(s.Value), func(seen disktrace.Sighting) bool {
			return d.Writes[seen.Write].At >= s.Call && d.Writes[seen.Write].At <= before-trace.ClockError
		})
		return writes > 1 || writes == 1 && d.Node != writer
	})
}

// explainUnwrittenAck explains a message that a node acknowledged at an offset where it never wrote
// the message. It returns nil if the event log has neither that offset nor that acknowledgement.
func (dg *diagnoser) explainUnwrittenAck(c offsetClaim) *Explanation {
	ex := LossOf(AnsweredBeforeStored, acknowledgedBy(c.Node), c.To)
	for _, entry := range dg.Trace.Batches(c.send.Part, c.Offset) {
		if nodeCopy := dg.Trace.CopyOn(c.Node, entry, c.To); nodeCopy != nil &&
			(nodeCopy.During(c.From, c.To) || nodeCopy.Ending == replay.Removed) {
			ex.Outcome = []fact.Fact{{Kind: fact.GaveOlderOffsets}}
			if fates.Of(dg.Run, c.send, histories.Never)[c.Node].Fate.WasWritten() {
				ex.Outcome[0].Kind = fact.GaveWrongOffsets
			}
			return ex
		}
	}
	if _, logged := dg.Trace.AckTime(c.Response, c.Offset); logged {
		ex.Outcome = []fact.Fact{{Kind: fact.HadNoEntry}}
		return ex
	}
	return nil
}
