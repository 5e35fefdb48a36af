package delivery

import (
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// checkLost reports acknowledged messages that are missing from the final log: the contents of
// their partition as read after the faults (Part.FinalLog). Such a message is unseen if a direct
// scan of the leader's log has it, and lost otherwise.
func (cs *checkState) checkLost() {
	var lostSends []int32
	for _, p := range cs.run.Parts {
		if !p.FinalLog.Known {
			cs.noteUnknownFinalLog(p)
			continue
		}
		cs.findHolders(p)
		for _, s := range p.Sends {
			if cs.run.Sends[s].Type != histories.OK || !cs.run.Lost(s) {
				continue
			}
			if slices.Contains(cs.holders[s], p.Leader) {
				cs.reportUnseen(p, s)
			} else {
				lostSends = append(lostSends, s)
			}
		}
	}
	cs.reportLostWrites(lostSends)
}

// noteUnknownFinalLog makes the result inconclusive for a partition whose final log is unknown. It
// does nothing if no message was acknowledged, the topic was deleted, or other replicas hold all
// the messages.
func (cs *checkState) noteUnknownFinalLog(p *recorded.Part) {
	acked := slices.ContainsFunc(p.Sends, func(s int32) bool { return cs.run.Sends[s].Type == histories.OK })
	if acked && !p.Over.Is() && !cs.run.Elsewhere(p) {
		cs.findings.AddInconclusive(fmt.Sprintf("partition %d has neither a complete final read nor a complete scan of its leader", p.ID))
	}
}

// findHolders records which replicas hold the messages that are missing from the final log of p.
func (cs *checkState) findHolders(p *recorded.Part) {
	for _, c := range p.Scans {
		cs.run.Each(c, func(m histories.Message, _ *recorded.Read) {
			s := cs.run.SendOf(m.Value)
			if s >= 0 && cs.run.Lost(s) && cs.run.Sends[s].Part == p.ID && !slices.Contains(cs.holders[s], c.Node) {
				cs.holders[s] = append(cs.holders[s], c.Node)
			}
		})
	}
}

func (cs *checkState) reportUnseen(p *recorded.Part, s int32) {
	a := finding.AnomalyForSend(checker.Unseen, &cs.run.Sends[s], p.FinalLog.Done)
	cs.findings.Addf(a, "%s and is in the log of the leader %s, but %s completed without returning it",
		describeAck(&cs.run.Sends[s]), p.Leader, p.FinalLog.Source)
}

// reportLostWrites reports the lost sends, each with the last read that returned it.
func (cs *checkState) reportLostWrites(lost []int32) {
	if len(lost) == 0 {
		return
	}
	lastRead := make([]int32, len(cs.run.Sends)) // by send: the index of the last read that returned it, + 1
	for i := range cs.run.Reads {
		r := &cs.run.Reads[i]
		if r.F == histories.Scan {
			continue
		}
		for _, m := range r.Msgs {
			if s := cs.run.SendOf(m.Value); s >= 0 {
				lastRead[s] = int32(i) + 1
			}
		}
	}
	cs.faults = newFaultLists(cs.run.Timeline)
	cs.findings.Grow(len(lost))
	for _, s := range lost {
		cs.reportLostWrite(cs.run.Part(cs.run.Sends[s].Part), s, lastRead[s])
	}
}

func (cs *checkState) reportLostWrite(p *recorded.Part, s, last int32) {
	send := &cs.run.Sends[s]
	witnesses := append(make([]int64, 0, 5+min(len(cs.run.Strikes), maxFaults)), p.FinalLog.Done)
	replacement := cs.run.Replacement(p, histories.Message{Offset: send.Offset, Value: send.Value})
	if replacement.Op != 0 {
		witnesses = append(witnesses, replacement.Op)
	}
	a := finding.AnomalyForSend(checker.LostWrite, send, witnesses...)
	var b strings.Builder
	b.WriteString(describeAck(send))
	since := send.Return
	if last > 0 {
		r := &cs.run.Reads[last-1]
		a.Witnesses = append(a.Witnesses, r.Invoke, r.Done)
		since = max(since, r.Return)
		fmt.Fprintf(&b, ", was last read by process %d from %s at %s,",
			r.Proc, recorded.OrSystem(r.Node), histories.Seconds(r.Return))
	} else {
		b.WriteByte(',')
	}
	b.WriteString(" but " + finding.DescribeLoss(p, replacement))
	if held := cs.holders[s]; len(held) > 0 {
		fmt.Fprintf(&b, ", although it is still in the log of %s", strings.Join(held, " and "))
	}
	if t := cs.run.Txn(send.Txn); t != nil && t.Outcome == histories.Fail {
		b.WriteString(" (its transaction did not commit, so only read_uncommitted consumers are affected)")
	}
	faults := cs.faults.between(since, p.FinalLog.At)
	a.Witnesses = append(a.Witnesses, faults.injections...)
	a.Explanation = b.String() + faults.text
	cs.findings.Add(a)
}

// describeAck returns a sentence about the acknowledgement that a client received.
func describeAck(s *recorded.Send) string {
	where := fmt.Sprintf("in partition %d", s.Part)
	if s.Offset != histories.Unset {
		where = fmt.Sprintf("at offset %d of partition %d", s.Offset, s.Part)
	}
	by := recorded.OrSystem(s.Node)
	switch s.Acks {
	case "", histories.AcksAll:
	case histories.AcksAlone:
		by += ", with one copy,"
	default:
		by += ", with acks=" + s.Acks + ","
	}
	return fmt.Sprintf("message %d was acknowledged %s at %s by %s to process %d",
		s.Value, where, histories.Seconds(s.Return), by, s.Proc)
}
