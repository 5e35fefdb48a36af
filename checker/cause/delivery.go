package cause

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/text"
)

// This file explains delivery anomalies that replication did not cause by losing an entry:
// premature retention, skipped messages, duplicates and stale responses.

// lastResponse returns the last successful operation of one of the given kinds among an anomaly's
// witnesses (the operations that prove it), or nil.
func (an *analyzer) lastResponse(a *checker.Anomaly, opKinds ...string) (last *histories.Op) {
	for _, w := range a.Witnesses {
		if op := an.run.Op(w); op != nil && op.Type == histories.OK && slices.Contains(opKinds, op.F) &&
			(last == nil || op.Index > last.Index) {
			last = op
		}
	}
	return last
}

// sendOf returns the send of an anomaly's first message, or nil.
func (an *analyzer) sendOf(a *checker.Anomaly) *recorded.Send {
	if len(a.Values) == 0 || an.run.SendOf(a.Values[0]) < 0 {
		return nil
	}
	return &an.run.Sends[an.run.SendOf(a.Values[0])]
}

// explainRetention explains a message below the log start offset that a node reported, or returns
// nil.
func (an *analyzer) explainRetention(a *checker.Anomaly) *explanation {
	s, op := an.sendOf(a), an.lastResponse(a, histories.Final, histories.Poll, histories.Scan, histories.List, histories.Trim)
	if s == nil || op == nil {
		return nil
	}
	if an.hasCompleteTrace() && an.trace.EntryOf(replay.AckOf(s)) == nil {
		return nil // there is no evidence that the message was ever stored
	}
	ex := explained(RemovedByRetention, acknowledgedBy(s.Node), s.Return)
	ex.addNodes(s.Node, op.Node)
	var limits []string
	for _, name := range []string{"retention.ms", "retention.bytes"} {
		if value := an.options[name]; value != "" && value != "-1" {
			limits = append(limits, name+"="+value)
		}
	}
	ex.Events = []fact.Fact{{Kind: fact.MovedLogStart, At: op.Time, Sampled: true, Nodes: fact.On(op.Node), Reason: fact.Because(text.And(limits))}}
	return ex
}

// explainSkip explains a message that a consumer group or a read skipped, or returns nil.
func (an *analyzer) explainSkip(a *checker.Anomaly) *explanation {
	s := an.sendOf(a)
	if s == nil || !an.run.InTruth(an.run.SendOf(s.Value)) {
		return nil
	}
	if a.Class == checker.PollSkip {
		op := an.lastResponse(a, histories.Poll, histories.Final)
		if op == nil || an.run.Moved(an.run.SendOf(s.Value)) && s.Offset != histories.Unset {
			return nil
		}
		if slices.ContainsFunc(op.Msgs, func(m histories.Message) bool { return m.Value == s.Value }) {
			return nil // a different witness skipped the message
		}
		if !an.wasInLogWhenSkipped(a, s) {
			return nil
		}
		ex := explained(SkippedByReader, fact.Fact{Kind: fact.Omitted, Nodes: fact.On(op.Node)}, op.Time)
		ex.addNodes(op.Node)
		return ex
	}
	op := an.lastResponse(a, histories.Commit, histories.Committed)
	if op == nil || len(a.Values) > 1 { // the group had processed another message there
		return nil
	}
	ex := explained(SkippedByReader, fact.Fact{Kind: fact.CommittedPast, Reason: fact.Because(an.firstInEffect(a.Part, op.Time, "commit=before"))}, op.Time)
	if op.F == histories.Committed {
		ex.Opening = fact.Fact{Kind: fact.GaveOffsetPast, Nodes: fact.On(op.Node)}
		ex.addNodes(op.Node)
	}
	return ex
}

// wasInLogWhenSkipped reports whether a message had its offset when a read passed it. A log that loses its
// tail reuses the offsets, so the final log does not prove this.
func (an *analyzer) wasInLogWhenSkipped(a *checker.Anomaly, s *recorded.Send) bool {
	if len(a.Offsets) == 0 {
		return true
	}
	m := histories.Message{Offset: a.Offsets[0], Value: s.Value}
	ops := an.witnessedOps(a)
	i := slices.IndexFunc(ops, func(op *histories.Op) bool {
		isRead := op.F == histories.Poll || op.F == histories.Final
		return isRead && op.From <= m.Offset && nextOffset(op) > m.Offset && !slices.Contains(op.Msgs, m)
	})
	if i < 0 {
		return true
	}
	read := ops[i]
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
	reads := an.readsOf(s.Part)
	if i := slices.IndexFunc(reads, func(r *recorded.Read) bool { return hasMessage(r, m) }); i >= 0 {
		seenAt = min(seenAt, reads[i].Return)
	}
	mayHaveRolledBack := seenAt > read.Time && an.run.Timeline.Any(timeline.Between(read.Time, seenAt), mayDepose)
	return !mayHaveRolledBack || !an.mayUseProof() // released group IDs have the cause, which may be right
}

// nextOffset returns the offset up to which a read advanced.
func nextOffset(read *histories.Op) int64 {
	if n := len(read.Msgs); n > 0 {
		return max(read.Next, read.Msgs[n-1].Offset+1)
	}
	return read.Next
}

// explainDuplicate explains a message that is in the log twice, or returns nil.
func (an *analyzer) explainDuplicate(a *checker.Anomaly) *explanation {
	s := an.sendOf(a)
	if s == nil {
		return nil
	}
	if len(a.Values) > 1 { // the workload itself retried the send, with a new value
		return explained(SentAgain, fact.Fact{Kind: fact.SentTwice}, s.Call)
	}
	if an.trace == nil {
		return nil
	}
	var attempts []*replay.Entry
	for _, offset := range a.Offsets {
		for _, x := range an.trace.Batches(s.Part, offset) {
			if x.Time >= s.Call && an.writerIsKnown(x) && an.firstTermWithout(x) == nil && !slices.Contains(attempts, x) {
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
		retry.Kind, retry.Reason = fact.StoredRetry, fact.Because(an.firstInEffect(s.Part, s.Call, "idempotence=false"))
	case x.Producer == y.Producer && x.Generation == y.Generation && x.Sequence == y.Sequence:
		retry.Kind = fact.IgnoredSequence
	default:
		return nil
	}
	ex := explained(SentAgain, fact.Fact{Kind: fact.Stored, Nodes: fact.On(x.Writer.Node)}, x.Time)
	ex.Outcome, ex.until = []fact.Fact{retry}, y.Time
	ex.addNodes(x.Writer.Node, y.Writer.Node)
	return ex
}

// explainStaleResponse explains a response from a deposed leader, or returns nil.
func (an *analyzer) explainStaleResponse(a *checker.Anomaly) *explanation {
	op := an.lastResponse(a, histories.Poll, histories.List)
	if op == nil || an.trace == nil {
		return nil
	}
	r, requestedAt := an.respondingReplica(op), an.run.Invocation(op.Index).Time
	if r == nil {
		return nil
	}
	ownTerm, successor := termAndSuccessor(r, requestedAt, op.Time)
	if successor == nil || !an.trace.Recorded(r, ownTerm.From, op.Time) || an.fetchedLaterEpoch(ownTerm, requestedAt) {
		return nil
	}
	setting := an.firstInEffect(a.Part, op.Time, "read=local", "read=lease")
	ex := explained(FormerLeader, fact.Fact{Kind: fact.ServedWhenDeposed, Nodes: fact.On(op.Node), Reason: fact.Because(setting)}, op.Time)
	ex.addNodes(op.Node, successor.Leader.Node)
	ex.event.term = successor
	ex.Outcome = []fact.Fact{{Kind: fact.TakenOver, At: successor.From, Nodes: fact.On(successor.Leader.Node)}}
	notOperator := timeline.Not(timeline.Harming(histories.HarmLeadership))
	if fault := an.run.Timeline.Last(timeline.At(successor.From), timeline.On(op.Node), notOperator); fault != nil {
		deposedBy := an.cite(ex, fact.DeposedBy, fault)
		deposedBy.Nodes = fact.On(op.Node)
		ex.Outcome = append(ex.Outcome, deposedBy)
	}
	return ex
}

// respondingReplica returns the replica that a response came from, or nil if that is unknown.
func (an *analyzer) respondingReplica(op *histories.Op) *replay.Replica {
	var id replay.LogID // from the latest incarnation of the topic for which the node had messages
	for _, x := range an.trace.Batches(op.Part, 0) {
		if an.trace.CopyOn(op.Node, x, op.Time) != nil {
			id = x.Partition()
		}
	}
	return an.trace.ReplicaFor(op.Node, id)
}
