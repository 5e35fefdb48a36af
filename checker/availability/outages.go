package availability

import (
	"cmp"
	"fmt"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// partition holds the sends to one partition, and its exempt periods: the times in which a fault
// allows it to be unavailable.
type partition struct {
	*recorded.Part
	ackTimes []int64          // sorted times of the workload's acknowledgements, even under-replicated ones
	sends    []*recorded.Send // the sends during the workload, in invocation order
	probes   []*recorded.Send // the sends after recovery, in invocation order
	exempt   intervals.Union

	ackedAfterLoad bool

	ackers map[int64]string // see ackerAt
}

func (cs *checkState) newPartition(p *recorded.Part) *partition {
	x := &partition{
		Part:     p,
		exempt:   intervals.UnionOf(cs.exemptions(p.ID), Span.interval),
		ackTimes: make([]int64, 0, len(p.Sends)+1),
		sends:    make([]*recorded.Send, 0, len(p.Sends)),
	}
	for _, i := range p.Sends {
		s := &cs.run.Sends[i]
		if s.Txn != 0 { // a transactional send also needs its coordinator, and may be fenced
			continue
		}
		if s.NotSent {
			continue
		}
		if s.Invoke > cs.run.LoadOver {
			x.ackedAfterLoad = x.ackedAfterLoad || isAcknowledged(s)
			if s.Invoke > cs.run.WorkloadOver() {
				x.probes = append(x.probes, s)
			}
			continue
		}
		if s.Acks == histories.AcksNone { // an acks=0 send gets no response
			continue
		}
		x.sends = append(x.sends, s)
		if isAcknowledged(s) {
			x.ackTimes = append(x.ackTimes, s.Return)
		}
	}
	slices.Sort(x.ackTimes)
	byCall := func(a, b *recorded.Send) int { return cmp.Compare(a.Invoke, b.Invoke) }
	slices.SortStableFunc(x.sends, byCall) // faster, as they are nearly in order
	slices.SortFunc(x.probes, byCall)
	// Earlier probes count only if they were not repeated, as after a failure that cancels the closing crash.
	if i := slices.IndexFunc(x.probes, func(s *recorded.Send) bool { return s.Invoke > cs.run.FinalPhase }); i > 0 {
		x.probes = x.probes[i:]
	}
	return x
}

func isAcknowledged(s *recorded.Send) bool { return s.Type == histories.OK || s.Type == histories.Weak }

// isExemptAt reports whether the partition is allowed to be unavailable at a time.
func (p *partition) isExemptAt(at int64) bool { return len(p.exempt.Overlapping(intervals.At(at))) > 0 }

// nonExemptTime returns how much of w lies outside the exempt periods, in ns.
func (p *partition) nonExemptTime(w Span) int64 { return p.exempt.Uncovered(w.interval()) }

// sendsDuring returns the workload's sends that were invoked within w.
func (p *partition) sendsDuring(w Span) []*recorded.Send {
	return intervals.Within(p.sends, w.interval(), func(s *recorded.Send) int64 { return s.Call })
}

// ackerAt returns the node that acknowledged a send at a time, or "".
func (p *partition) ackerAt(at int64) string {
	if p.ackers == nil {
		p.ackers = make(map[int64]string, len(p.ackTimes))
		for _, s := range p.sends {
			if isAcknowledged(s) {
				p.ackers[s.Return] = s.Node
			}
		}
	}
	return p.ackers[at]
}

// checkOutages checks each gap between the acknowledgements of a partition, however many faults it
// spans. It reports whether a send was attempted outside the exempt periods. anyAcked says whether
// any partition acknowledged a send during the workload.
func (cs *checkState) checkOutages(p *partition, anyAcked bool) (attempted bool) {
	if len(p.sends) == 0 {
		return false
	}
	first, end := p.sends[0].Call, cs.run.LoadEnd
	if p.Over.Is() {
		end = min(end, p.Over.At)
	}
	last := first
	for _, t := range append(p.ackTimes, end) {
		if w := (Span{last, t}); !cs.checkSingleFaultTimeout(p, w) && p.nonExemptTime(w) > cs.budget &&
			cs.provenOutage(p, w) > cs.budget {
			cs.maybeReportOutage(p, w)
		}
		last = t
	}
	if len(p.ackTimes) == 0 && anyAcked && !p.Over.Is() && !p.ackedAfterLoad {
		// A partition that never worked is stalled, however short the run was. Deleted topics are
		// excluded: one may have been deleted before it was ready, and cannot be probed.
		cs.maybeReportOutage(p, Span{first, end})
	}
	return slices.ContainsFunc(p.sends, func(s *recorded.Send) bool { return !p.isExemptAt(s.Call) })
}

// provenOutage returns the non-exempt time within w, in ns, for which the sends prove an outage.
func (cs *checkState) provenOutage(p *partition, w Span) int64 {
	total := p.nonExemptTime(w)
	unobserved := unobservedSpan(cs.withoutRedirects(p.sendsDuring(w), p.ackerAt(w.Until)), w)
	for _, unproven := range intervals.UnionOf([]Span{cs.staleLeaderSpan(p, w), unobserved}, Span.interval) {
		total -= p.exempt.Uncovered(unproven)
	}
	return total
}

// notLeaderCodes are the two names of Kafka's error 6.
var notLeaderCodes = []histories.Code{"NOT_LEADER_FOR_PARTITION", "NOT_LEADER_OR_FOLLOWER"}

// withoutRedirects omits each client's first request that a node other than the next leader rejected with
// NOT_LEADER. That shows only that the client's metadata was stale, however long ago the leader changed.
func (cs *checkState) withoutRedirects(sends []*recorded.Send, nextLeader string) (kept []*recorded.Send) {
	firstRedirect := make(map[int]int64) // the index of its invocation, by process
	for _, s := range sends {
		missedLeader := nextLeader != "" && s.Node != nextLeader && s.Type == histories.Fail
		isRedirect := missedLeader && slices.Contains(notLeaderCodes, cs.run.Op(s.Done).ErrorCode())
		if _, ok := firstRedirect[s.Proc]; isRedirect && !ok {
			firstRedirect[s.Proc] = s.Invoke
		}
		if !isRedirect || firstRedirect[s.Proc] != s.Invoke {
			kept = append(kept, s)
		}
	}
	return kept
}

// maybeReportOutage reports that p acknowledged nothing within w, if at least minAttempts sends
// were attempted outside the exempt periods. Fewer are enough if they waited for longer than the
// budget while no fault was active. During a fault, they may have waited for one node, which is inconclusive.
func (cs *checkState) maybeReportOutage(p *partition, w Span) {
	var failed []*recorded.Send
	numAttempts, prevInvoke := 0, int64(-1) // a batch counts as one attempt
	for _, s := range p.sendsDuring(w) {
		if p.isExemptAt(s.Call) {
			continue
		}
		// The sends whose acknowledgement ends the outage did not fail.
		if !isAcknowledged(s) || s.Return > w.Until {
			failed = append(failed, s)
			if s.Invoke != prevInvoke {
				numAttempts, prevInvoke = numAttempts+1, s.Invoke
			}
		}
	}
	metFault := func(s *recorded.Send) bool { return cs.run.Timeline.Any(timeline.Between(s.Call, s.Return)) }
	if numAttempts < minAttempts && p.waitingTime(slices.DeleteFunc(slices.Clone(failed), metFault), w) <= cs.budget {
		if waited := p.waitingTime(failed, w); waited > cs.budget {
			cs.findings.AddInconclusive(fmt.Sprintf(
				"partition %d acknowledged no writes from %s to %s, and its sends waited for %s, but during a fault it takes %d attempts to show a stall",
				p.ID, histories.Seconds(w.From), histories.Seconds(w.Until), histories.Seconds(waited), minAttempts))
		}
		return
	}
	a, b := failed[0], failed[len(failed)-1]
	why := "no fault explains the outage"
	if nonExempt := p.nonExemptTime(w); nonExempt < w.Until-w.From {
		why = fmt.Sprintf("faults explain only %s of the outage", histories.Seconds(w.Until-w.From-nonExempt))
	}
	cs.reportStall(p.ID, sendWitnesses(a, b),
		"partition %d acknowledged no writes from %s to %s, although %d sends were attempted, and %s",
		p.ID, histories.Seconds(w.From), histories.Seconds(w.Until), numAttempts, why)
}

// waitingTime returns the non-exempt time within w, in ns, in which one of the sends awaited its response.
func (p *partition) waitingTime(sends []*recorded.Send, w Span) (total int64) {
	pending := func(s *recorded.Send) intervals.Interval { return intervals.Between(s.Call, min(s.Return, w.Until)) }
	for _, period := range intervals.UnionOf(sends, pending) {
		total += p.exempt.Uncovered(period)
	}
	return total
}

// staleLeaderSpan returns the part of an outage in which the new leader served reads, but every
// send went to the old leader. The old leader was partitioned from the new one, and so kept
// advertising itself to clients. That period does not prove a stall. The span is empty if followers
// serve reads too.
func (cs *checkState) staleLeaderSpan(p *partition, w Span) (span Span) {
	oldLeader, newLeader := p.ackerAt(w.From), ""
	if oldLeader == "" {
		return Span{}
	}
	first := sort.Search(len(p.Reads), func(i int) bool { return cs.run.Reads[p.Reads[i]].Return >= w.From-rejoinTime })
	for _, i := range p.Reads[first:] {
		r := &cs.run.Reads[i]
		if r.Return > w.Until {
			break
		}
		separates := func(k *histories.Strike) bool { return !k.Stops() && k.Parts(oldLeader, r.Node, r.Call, r.Return) }
		switch {
		case r.F != histories.Poll || r.Node == oldLeader:
		case r.Return <= w.From, newLeader != "" && r.Node != newLeader:
			return Span{}
		case cs.run.Timeline.Any(timeline.Ever(), separates):
			newLeader, span = r.Node, Span{cmp.Or(span.From, r.Return), max(span.Until, r.Return)}
		}
	}
	triedOtherNode := func(s *recorded.Send) bool { return s.Node != oldLeader && !isAcknowledged(s) }
	if slices.ContainsFunc(p.sendsDuring(span), triedOtherNode) {
		return Span{}
	}
	return span
}

// sendWitnesses returns the history indexes of two sends, as the evidence of an anomaly.
func sendWitnesses(a, b *recorded.Send) []int64 { return []int64{a.Invoke, a.Done, b.Invoke, b.Done} }
