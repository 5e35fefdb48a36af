package diagnosis

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// This file explains delivery anomalies that replication did not cause by losing an entry:
// premature retention, skipped messages, duplicates and stale responses.

// explainRetention explains a message below the log start offset that a node reported, or returns
// nil.
func (dg *diagnoser) explainRetention(a *checker.Anomaly) *Explanation {
	s, op := dg.SendOf(a), dg.LastResponse(a, histories.Final, histories.Poll, histories.Scan, histories.List, histories.Trim)
	if s == nil || op == nil {
		return nil
	}
	if dg.HasCompleteTrace() && dg.Trace.EntryOf(replay.AckOf(s)) == nil {
		return nil // there is no evidence that the message was ever stored
	}
	ex := explained(RemovedByRetention, acknowledgedBy(s.Node), s.Return)
	ex.AddNodes(op.Node)
	var limits []string
	for _, name := range []string{"retention.ms", "retention.bytes"} {
		if value := dg.settings.Options[name]; value != "" && value != "-1" {
			limits = append(limits, name+"="+value)
		}
	}
	ex.Events = []fact.Fact{{Kind: fact.MovedLogStart, At: op.Time, Sampled: true, Nodes: fact.On(op.Node), Reason: fact.Because(text.And(limits))}}
	return ex
}

// explainSkip explains a message that a consumer group or a read skipped, or returns nil.
func (dg *diagnoser) explainSkip(a *checker.Anomaly) *Explanation {
	s := dg.SendOf(a)
	if s == nil || !dg.Run.InFinalLog(dg.Run.SendOf(s.Value)) {
		return nil
	}
	if a.Class == checker.PollSkip {
		op := dg.LastResponse(a, histories.Poll, histories.Final)
		if op == nil || dg.Run.Moved(dg.Run.SendOf(s.Value)) && s.Offset != histories.Unset {
			return nil
		}
		if slices.ContainsFunc(op.Msgs, func(m histories.Message) bool { return m.Value == s.Value }) {
			return nil // a different witness skipped the message
		}
		if !dg.wasInLogWhenSkipped(a, s) {
			return nil
		}
		return explained(SkippedByReader, fact.Fact{Kind: fact.Omitted, Nodes: fact.On(op.Node)}, op.Time)
	}
	op := dg.LastResponse(a, histories.Commit, histories.Committed)
	if op == nil || len(a.Values) > 1 { // the group had processed another message there
		return nil
	}
	if op.F == histories.Committed {
		return explained(SkippedByReader, fact.Fact{Kind: fact.GaveOffsetPast, Nodes: fact.On(op.Node)}, op.Time)
	}
	setting := dg.settings.firstInEffect(a.Part, op.Time, "commit=before")
	return explained(SkippedByReader, fact.Fact{Kind: fact.CommittedPast, Reason: fact.Because(setting)}, op.Time)
}

// wasInLogWhenSkipped reports whether a message had its offset when a read passed it. A log that loses its
// tail reuses the offsets, so the final log does not prove this.
func (dg *diagnoser) wasInLogWhenSkipped(a *checker.Anomaly, s *recorded.Send) bool {
	if len(a.Offsets) == 0 {
		return true
	}
	m := histories.Message{Offset: a.Offsets[0], Value: s.Value}
	read := search.First(dg.WitnessedOps(a), func(op *histories.Op) bool {
		isRead := op.F == histories.Poll || op.F == histories.Final
		return isRead && op.From <= m.Offset && records.NextOffset(op) > m.Offset && !slices.Contains(op.Msgs, m)
	})
	if read == nil {
		return true
	}
	if s.Call > read.Time {
		return false
	}
	seenAt := int64(histories.Never)
	if s.Offset == m.Offset {
		seenAt = s.Return
	}
	if seenAt <= read.Time {
		return true
	}
	if reads := dg.ReadsWith(s.Part, m); len(reads) > 0 {
		seenAt = min(seenAt, reads[0].Return)
	}
	mayHaveRolledBack := seenAt > read.Time && dg.Run.Timeline.Any(timeline.Between(read.Time, seenAt), records.MayDepose)
	return !mayHaveRolledBack || !dg.MayUseProof() // released group IDs have the cause, which may be right
}

// explainDuplicate explains a message that is in the log twice, or that a queue delivered twice, or returns nil.
func (dg *diagnoser) explainDuplicate(a *checker.Anomaly) *Explanation {
	s := dg.SendOf(a)
	if s == nil {
		return dg.explainRedelivery(a)
	}
	if len(a.Values) > 1 { // the workload itself retried the send, with a new value
		return explained(SentAgain, fact.Fact{Kind: fact.SentTwice}, s.Call)
	}
	if dg.Trace == nil {
		return nil
	}
	var attempts []*replay.Entry
	for _, offset := range a.Offsets {
		for _, x := range dg.Trace.Batches(s.Part, offset) {
			if x.Time >= s.Call && dg.writerIsKnown(x) && dg.firstTermWithout(x) == nil && !slices.Contains(attempts, x) {
				attempts = append(attempts, x)
			}
		}
	}
	if len(attempts) < 2 {
		return nil
	}
	slices.SortFunc(attempts, func(x, y *replay.Entry) int { return int(x.Offset - y.Offset) })
	x, y := attempts[0], attempts[1]
	retry := fact.Fact{Nodes: fact.On(y.Writer.Node)}
	switch {
	case x.Producer <= 0 && y.Producer <= 0:
		retry.Kind, retry.Reason = fact.StoredRetry, fact.Because(dg.settings.firstInEffect(s.Part, s.Call, "idempotence=false"))
	case x.Producer == y.Producer && x.Generation == y.Generation && x.Sequence == y.Sequence:
		retry.Kind = fact.IgnoredSequence
	default:
		return nil
	}
	ex := explained(SentAgain, fact.Fact{Kind: fact.Stored, Nodes: fact.On(x.Writer.Node)}, x.Time)
	ex.Outcome, ex.Until = []fact.Fact{retry}, y.Time
	ex.AddNodes(y.Writer.Node)
	return ex
}

// explainStaleResponse explains a response from a deposed leader, or returns nil.
func (dg *diagnoser) explainStaleResponse(a *checker.Anomaly) *Explanation {
	op := dg.LastResponse(a, histories.Poll, histories.List)
	if op == nil || dg.Trace == nil {
		return nil
	}
	r, requestedAt := dg.respondingReplica(op), dg.Run.Invocation(op.Index).Time
	if r == nil {
		return nil
	}
	ownTerm, successor := termAndSuccessor(r, requestedAt, op.Time)
	if successor == nil || !dg.Trace.Recorded(r, ownTerm.From, op.Time) || dg.fetchedLaterEpoch(ownTerm, requestedAt) {
		return nil
	}
	setting := dg.settings.firstInEffect(a.Part, op.Time, "read=local", "read=lease")
	ex := explained(FormerLeader, fact.Fact{Kind: fact.ServedWhenDeposed, Nodes: fact.On(op.Node), Reason: fact.Because(setting)}, op.Time)
	ex.AddNodes(successor.Leader.Node)
	ex.Origin.Term = successor
	ex.Outcome = []fact.Fact{{Kind: fact.TakenOver, At: successor.From, Nodes: fact.On(successor.Leader.Node)}}
	notOperator := timeline.Not(timeline.Harming(histories.HarmLeadership))
	if fault := dg.Run.Timeline.Last(timeline.At(successor.From), timeline.On(op.Node), notOperator); fault != nil {
		deposedBy := ex.Cite(dg.Run, fact.DeposedBy, fault)
		deposedBy.Nodes = fact.On(op.Node)
		ex.Outcome = append(ex.Outcome, deposedBy)
	}
	return ex
}

// respondingReplica returns the replica that a response came from, or nil if that is unknown.
func (dg *diagnoser) respondingReplica(op *histories.Op) *replay.Replica {
	var id replay.LogID // from the latest incarnation of the topic for which the node had messages
	for _, x := range dg.Trace.Batches(op.Part, 0) {
		if dg.Trace.CopyOn(op.Node, x, op.Time) != nil {
			id = x.Partition()
		}
	}
	return dg.Trace.ReplicaFor(op.Node, id)
}
