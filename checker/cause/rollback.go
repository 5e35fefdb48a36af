package cause

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker/internal/epochs"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// This file finds the rollback that lost a message: the first leader whose log ended before it. It
// needs no event logs. It uses acknowledgements and samples, which are periodic snapshots of a
// partition's leader and log end offsets.

// partitionView is the state of one partition as clients and samples observed it.
type partitionView struct {
	*evidence.Partition
	Terms       []*epochs.Term // those of the partition, as far as the analysis may use them
	replicas    []string
	removals    []replicaRemoval                    // the removals that ended in an election
	isrSamples  map[string][]*histories.Observation // by leader: the samples that have its ISR
	mayUseProof func() bool                         // see analyzer.mayUseProof

	// These are filled on demand.
	ackedBytes  map[string][]int64 // see bytesAcked
	sampledEnds map[replicaQuery]sampledEnds
	acksAt      map[int64][]*recorded.Send        // see acksAtOffset
	takeovers   map[*epochs.Term]*evidence.LogEnd // see takeoverIn
}

func (an *analyzer) viewOf(part int32) *partitionView {
	if v := an.views[part]; v != nil {
		return v
	}
	v := &partitionView{
		Partition: evidence.Of(an.run, part), isrSamples: make(map[string][]*histories.Observation),
		ackedBytes: make(map[string][]int64), sampledEnds: make(map[replicaQuery]sampledEnds), mayUseProof: an.mayUseProof,
		takeovers: make(map[*epochs.Term]*evidence.LogEnd),
	}
	for i := range v.Samples {
		if o := &v.Samples[i]; o.ISR != nil {
			v.isrSamples[o.Leader] = append(v.isrSamples[o.Leader], o)
		}
	}
	if v.replicas = v.LastReplicas; v.replicas == nil {
		v.replicas = an.run.Members(cmp.Or(an.run.Part(part), &recorded.Part{ID: part})) // registers have no Part
	}
	for _, t := range v.Partition.Terms {
		if t.HasLateEpoch && !an.mayUseProof() { // released group IDs were derived without that epoch
			early := *t
			early.Epoch, early.LogEpoch = nil, nil
			t = &early
		}
		v.Terms = append(v.Terms, t)
	}
	v.removals = electionsAfterRemoval(v.Samples)
	for i := range v.removals {
		v.removals[i].start = v.termStartOf(&v.removals[i])
	}
	an.views[part] = v
	return v
}

// lastAck returns the last message that the writer of s had acknowledged by a time, or else by the
// time that it acknowledged s.
func (v *partitionView) lastAck(s *recorded.Send, at int64) *evidence.LeaderAck {
	acks := v.AcksUntil(s.Node, max(at, s.Return))
	return &acks[len(acks)-1]
}

// refutesAck reports whether a leader was seen without a message that it had acknowledged, before
// any fault on that leader. In that case, no later fault can be the cause. The last messages before
// a fault may not have been sampled, so the first of the consecutive lost messages is checked too.
func (v *partitionView) refutesAck(s *recorded.Send, faults timeline.Timeline) bool {
	for _, m := range []*recorded.Send{s, cmp.Or(v.lastAck(s, s.Return).FirstLost, s)} {
		if o := v.LeaderSampledWithout(m); o != nil && !faults.Any(timeline.Between(m.Call, o.Answered), timeline.On(m.Node)) {
			return true
		}
	}
	return false
}

// rollbacks returns the first evidence that a leader continued the log from below a lost message.
// If that evidence may come from stale metadata, the first certain evidence follows it.
func (v *partitionView) rollbacks(s *recorded.Send, faults timeline.Timeline) (found []*evidence.LogEnd) {
	ambiguous, certain := v.rollbackAfterRestart(s, faults)
	for _, leader := range v.Leaders() {
		if leader.Node != s.Node {
			maybe, end := v.rollbackBy(leader, s, faults)
			ambiguous, certain = evidence.Earlier(ambiguous, maybe), evidence.Earlier(certain, end)
		}
	}
	if ambiguous != nil && evidence.Earlier(ambiguous, certain) == ambiguous {
		found = append(found, ambiguous)
		if certain != nil && v.keptLeadingUntilFault(ambiguous, certain.From, faults) {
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
func (v *partitionView) keptLeadingUntilFault(end *evidence.LogEnd, until int64, faults timeline.Timeline) bool {
	later := func(fault *histories.Strike) bool { return fault.From > end.To }
	next := faults.First(timeline.Between(end.To, until), timeline.On(end.Leader), mayDepose, later)
	if next == nil {
		return false
	}
	grew := false
	for _, o := range v.SamplesFrom(end.To) {
		if o.Answered >= next.From {
			break
		}
		if o.Leader != "" && o.Leader != end.Leader {
			return false
		}
		if log := o.Log(o.Leader); log != nil && log.End > end.Offset {
			grew = true
		}
	}
	return grew
}

// rollbackOffsets returns the offsets to which a rollback of s can have truncated the log by a
// time. They are above every survivor that the writer had acknowledged.
func (v *partitionView) rollbackOffsets(s *recorded.Send, at int64) intervals.Interval {
	return intervals.Between(v.lastAck(s, at).MaxSurvivingOffset+1, s.Offset)
}

// rollbackBy returns the first certain evidence that a leader other than the writer lacked s, and the
// first ambiguous evidence before that. Either may be nil.
func (v *partitionView) rollbackBy(leader *evidence.Leader, s *recorded.Send, faults timeline.Timeline) (ambiguous, certain *evidence.LogEnd) {
	tail := cmp.Or(v.lastAck(s, s.Return).LostTailStart, s)
	since, superseded := v.writersTermBounds(s)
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
		case v.crashedInEpoch(end, faults), mayNotHaveTakenOver(end, faults, settleTime):
			ambiguous, from = cmp.Or(ambiguous, end), end.To+1
		default:
			return ambiguous, end
		}
	}
	return ambiguous, nil
}

// crashedInEpoch reports whether a log end comes from metadata that still has the epoch in which its
// leader crashed.
func (v *partitionView) crashedInEpoch(end *evidence.LogEnd, faults timeline.Timeline) bool {
	n := v.TermsSeenBy(end.To)
	return end.Epoch != nil && n > 0 && v.Terms[n-1].Leader == end.Leader && leaderCrashedBy(v.Terms[n-1], end.To, faults)
}

// mayNotHaveTakenOver reports whether only metadata says that a log end is a leader's, and a fault may
// have kept that node from learning of its election. A fault counts until grace (ns) after its end.
func mayNotHaveTakenOver(end *evidence.LogEnd, faults timeline.Timeline, grace int64) bool {
	return end.Epoch != nil && faults.Any(timeline.Between(end.To-grace, end.To), timeline.On(end.Leader), mayDepose)
}

// rollbackAfterRestart returns the first certain evidence that the writer led without s after a
// crash, and the first ambiguous evidence before that. Either may be nil.
func (v *partitionView) rollbackAfterRestart(s *recorded.Send, faults timeline.Timeline) (ambiguous, certain *evidence.LogEnd) {
	crash := faults.First(timeline.Since(s.Return), timeline.On(s.Node), endsProcess, startedSince(s))
	if crash == nil {
		return nil, nil
	}
	since := timeline.Since(max(crash.From, s.Return))
	for end := range v.Leader(s.Node).Ends.All(since, v.rollbackOffsets(s, crash.From)) {
		switch {
		case end.From <= s.Return:
		case v.epochSeenBefore(end.Epoch, crash.From), v.crashedInEpoch(end, faults), mayNotHaveTakenOver(end, faults, 0):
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
func (v *partitionView) epochSeenBefore(epoch *int64, at int64) bool {
	if epoch == nil {
		return false
	}
	for _, o := range slices.Backward(v.SamplesBefore(at)) {
		if o.Epoch != nil {
			return *epoch <= *o.Epoch
		}
	}
	return false
}

// endsProcess selects the faults after which a node may have to load its log again.
func endsProcess(fault *histories.Strike) bool {
	return fault.Has(histories.Crashes|histories.Restarts|histories.StopsCleanly) || mayCostCopy(fault)
}

// mayCostCopy selects the faults that can be the cause of a node's missing copy: they destroy its
// data, keep it from being written, or remove the replica. Only the first kind excuses a loss.
func mayCostCopy(fault *histories.Strike) bool {
	return (fault.Harm.DestroysData() || fault.FailsWrites() || fault.RemovesReplica()) && !fault.Refused()
}

// startedSince selects the faults that may have taken effect after a message was sent.
func startedSince(s *recorded.Send) timeline.Filter {
	return func(fault *histories.Strike) bool {
		retried := fault.To < s.Return // the send outlasted the fault
		return !retried && fault.From+evidence.InjectionDelay >= s.Call || fault.Harm == histories.HarmWrites ||
			fault.Harm == histories.HarmMembers
	}
}
