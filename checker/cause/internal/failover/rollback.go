package failover

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// This file finds the rollback that lost a message: the first leader whose log ended before it. It
// needs no event logs. It uses acknowledgements and samples, which are periodic snapshots of a
// partition's leader and log end offsets.

// LastAck returns the last message that the writer of s had acknowledged by a time, or else by the
// time that it acknowledged s.
func (v *View) LastAck(s *recorded.Send, at int64) *evidence.LeaderAck {
	acks := v.AcksUntil(s.Node, max(at, s.Return))
	return &acks[len(acks)-1]
}

// TraceableAck returns a lost message with the node that acknowledged it. It returns nil if that node or the
// offset is unknown, or if the node was seen without the message before any fault on it. In that case, no later
// fault can be the cause. The last messages before a fault may not have been sampled, so the first of the
// consecutive lost messages is checked too.
func (v *View) TraceableAck(s *recorded.Send) *recorded.Send {
	if s = v.WithAckingNode(s); s.Offset == histories.Unset || s.Node == "" {
		return nil
	}
	for _, m := range []*recorded.Send{s, cmp.Or(v.LastAck(s, s.Return).FirstLost, s)} {
		if o := v.LeaderSampledWithout(m); o != nil && !v.faults.Any(timeline.Between(m.Call, o.Answered), timeline.On(m.Node)) {
			return nil
		}
	}
	return s
}

// Rollbacks returns the first evidence that a leader continued the log from below a lost message.
// If that evidence may come from stale metadata, the first certain evidence follows it.
func (v *View) Rollbacks(s *recorded.Send) (found []*evidence.LogEnd) {
	ambiguous, certain := v.rollbackAfterRestart(s)
	for _, leader := range v.Leaders() {
		if leader.Node != s.Node {
			maybe, end := v.rollbackBy(leader, s)
			ambiguous, certain = evidence.Earlier(ambiguous, maybe), evidence.Earlier(certain, end)
		}
	}
	if ambiguous != nil && evidence.Earlier(ambiguous, certain) == ambiguous {
		found = append(found, ambiguous)
		if certain != nil && v.keptLeadingUntilFault(ambiguous, certain.From) {
			return found // the certain evidence is about a later failover
		}
	}
	if certain != nil {
		found = append(found, certain)
	}
	return found
}

// keptLeadingUntilFault reports whether the node of an ambiguous log end really led from that end, until
// another fault before the given time. Its log must have grown while the samples named it as the leader.
// It may have reused the lost offsets for writes that no client saw acknowledged.
func (v *View) keptLeadingUntilFault(end *evidence.LogEnd, until int64) bool {
	later := func(fault *histories.Strike) bool { return fault.From > end.To }
	next := v.faults.First(timeline.Between(end.To, until), timeline.On(end.Leader), records.MayDepose, later)
	if next == nil {
		return false
	}
	samples := v.SamplesBetween(end.To, next.From)
	hasOtherLeader := func(o histories.Observation) bool { return o.Leader != "" && o.Leader != end.Leader }
	grew := func(o histories.Observation) bool {
		log := o.Log(o.Leader)
		return log != nil && log.End > end.Offset
	}
	return !slices.ContainsFunc(samples, hasOtherLeader) && slices.ContainsFunc(samples, grew)
}

// rollbackOffsets returns the offsets to which a rollback of s can have truncated the log by a
// time. They are above every survivor that the writer had acknowledged.
func (v *View) rollbackOffsets(s *recorded.Send, at int64) intervals.Interval {
	return intervals.Between(v.LastAck(s, at).MaxSurvivingOffset+1, s.Offset)
}

// rollbackBy returns the first certain evidence that a leader other than the writer lacked s, and the
// first ambiguous evidence before that. Either may be nil.
func (v *View) rollbackBy(leader *evidence.Leader, s *recorded.Send) (ambiguous, certain *evidence.LogEnd) {
	tail := cmp.Or(v.LastAck(s, s.Return).LostTailStart, s)
	since, superseded := v.boundsOf(v.writersTerm(s))
	offsets := v.rollbackOffsets(s, s.Return)
	// An earlier leader counts only if it had already deposed the writer.
	inTail := intervals.Between(max(offsets.Low, tail.Offset), offsets.High)
	for end := range leader.SurvivingEnds.All(timeline.Between(since, tail.Return-1), inTail) {
		if !v.isOfPredecessor(end, s) {
			return nil, end
		}
	}
	for from := max(since, min(tail.Return, superseded)); offsets.Low <= offsets.High; {
		end := leader.Ends.First(timeline.Since(from), offsets)
		if end == nil {
			break
		}
		switch offsets = v.rollbackOffsets(s, end.To); {
		case end.Offset < offsets.Low:
			from = end.To
		case v.isOfPredecessor(end, s):
			from = end.To + 1
		case v.crashedInEpoch(end), mayNotHaveTakenOver(end, v.faults, records.SettleTime):
			ambiguous, from = cmp.Or(ambiguous, end), end.To+1
		default:
			return ambiguous, end
		}
	}
	return ambiguous, nil
}

// crashedInEpoch reports whether a log end comes from metadata that still has the epoch in which its
// leader crashed.
func (v *View) crashedInEpoch(end *evidence.LogEnd) bool {
	n := v.TermsSeenBy(end.To)
	return end.Epoch != nil && n > 0 && v.Terms[n-1].Leader == end.Leader && LeaderCrashedBy(v.Terms[n-1], end.To, v.faults)
}

// mayNotHaveTakenOver reports whether only metadata says that a log end is a leader's, and a fault may
// have kept that node from learning of its election. A fault counts until grace (ns) after its end.
func mayNotHaveTakenOver(end *evidence.LogEnd, faults timeline.Timeline, grace int64) bool {
	return end.Epoch != nil && faults.Any(timeline.Between(end.To-grace, end.To), timeline.On(end.Leader), records.MayDepose)
}

// rollbackAfterRestart returns the first certain evidence that the writer led without s after a
// crash, and the first ambiguous evidence before that. Either may be nil.
func (v *View) rollbackAfterRestart(s *recorded.Send) (ambiguous, certain *evidence.LogEnd) {
	crash := v.faults.First(timeline.Since(s.Return), timeline.On(s.Node), records.EndsProcess, records.StartedSince(s))
	if crash == nil {
		return nil, nil
	}
	since := timeline.Since(max(crash.From, s.Return))
	for end := range v.Leader(s.Node).Ends.All(since, v.rollbackOffsets(s, crash.From)) {
		switch {
		case end.From <= s.Return:
		case v.epochSeenBefore(end.Epoch, crash.From), v.crashedInEpoch(end), mayNotHaveTakenOver(end, v.faults, 0):
			ambiguous = cmp.Or(ambiguous, end)
		default:
			return ambiguous, end
		}
	}
	return ambiguous, nil
}

// epochSeenBefore reports whether an epoch was observed before the given time. Metadata that still
// has the pre-crash epoch is ambiguous: either the node leads again, or its successor is not
// elected yet.
func (v *View) epochSeenBefore(epoch *int64, at int64) bool {
	if epoch == nil {
		return false
	}
	last := search.Last(v.SamplesBefore(at), func(o histories.Observation) bool { return o.Epoch != nil })
	return last.Epoch != nil && *epoch <= *last.Epoch
}

// RollbackOf returns the most certain evidence of the first leader without a lost message, or nil.
func (f *Finder) RollbackOf(s *recorded.Send) *evidence.LogEnd {
	if s == nil {
		return nil
	}
	view := f.ViewOf(s.Part)
	if s = view.TraceableAck(s); s == nil {
		return nil
	}
	ends := view.Rollbacks(s)
	if len(ends) == 0 {
		return nil
	}
	return ends[len(ends)-1]
}
