// This file explains a stale read of a log or a register without event logs. It compares the node that
// served the read with the one that acknowledged the missed write, using the sampled terms and the faults.

package diagnosis

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/cause/internal/failover"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/internal/epochs"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// staleAnalysis relates a stale read to the terms of its partition.
type staleAnalysis struct {
	*records.StaleRead
	failovers *failover.Finder
}

// explainStaleRead returns nil if the evidence proves no cause, or if the read only shows a loss.
func (dg *diagnoser) explainStaleRead(d *Diagnosis) *Explanation {
	if d.LinkedLoss != nil {
		return nil
	}
	r := staleAnalysis{dg.StaleReadOf(d.Anomaly), dg.failovers}
	if r.StaleRead == nil || r.Response.Node == "" || r.Missed.Node == "" {
		return nil
	}
	ex := r.explainByFormerLeader()
	if ex == nil {
		ex = r.explainByLag()
	}
	if ex != nil {
		ex.Register = d.Response > 0
		ex.Missed = &wording.MissedWrite{
			Value: r.Missed.Value, Node: r.Missed.Node, WasOnlyRead: r.WasOnlyRead, VisibleAt: r.Missed.Return, ReadAt: r.Response.Time,
		}
		ex.AddNodes(r.Missed.Node)
	}
	return ex
}

// termsUntilResponse returns the terms that may have begun before the response.
func (r staleAnalysis) termsUntilResponse() []*epochs.Term {
	terms := r.failovers.ViewOf(r.Response.Part).Terms
	return terms[:sort.Search(len(terms), func(i int) bool { return terms[i].NotBefore > r.Response.Time })]
}

// readersTerm returns the position of the last of those terms that the responding node led, or -1.
func (r staleAnalysis) readersTerm() int {
	for i, t := range slices.Backward(r.termsUntilResponse()) {
		if t.Leader == r.Response.Node {
			return i
		}
	}
	return -1
}

// explainByFormerLeader needs a fault that deposed the node without stopping it, and that lasted until
// the leader of a later term wrote what the read missed.
func (r staleAnalysis) explainByFormerLeader() *Explanation {
	node, terms, own := r.Response.Node, r.termsUntilResponse(), r.readersTerm()
	if own < 0 || own+1 == len(terms) {
		return nil
	}
	wasSuperseded := !r.WasOnlyRead && r.failovers.TermOfAck(r.Missed) > own
	if terms[own].Epoch == nil { // any node may have forwarded the write to the successor
		wasSuperseded = r.Missed.Node != node && terms[own+1].NotBefore <= r.Missed.Return
	}
	if !wasSuperseded || failover.LeaderCrashedBy(terms[own], r.Response.Time, r.Run.Timeline) {
		return nil
	}
	successor := terms[own+1]
	fault := r.Run.Timeline.First(timeline.Between(r.Missed.Call, r.Missed.Return), func(fault *histories.Strike) bool {
		return r.keptWriteAway(fault) && fault.From < successor.FirstSeen
	})
	if fault == nil {
		return nil
	}
	ex := explained(FormerLeader, fact.Fact{Kind: fact.ServedWhenDeposed, Nodes: fact.On(node)}, r.Response.Time)
	ex.AddNodes(successor.Leader)
	ex.Origin.takeover = successor
	tookOverBy := r.failovers.TakeoverIn(r.Response.Part, own+1).To
	ex.Outcome = []fact.Fact{
		{Kind: fact.TakenOver, At: tookOverBy, Sampled: true, Nodes: fact.On(successor.Leader)}, ex.Cite(r.Run, fact.DeposedBy, fault),
	}
	return ex
}

// keptWriteAway reports whether a fault paused the responding node, or cut its network, while the missed
// write was made.
func (r staleAnalysis) keptWriteAway(fault *histories.Strike) bool {
	isOnReader := slices.Contains(fault.Nodes, r.Response.Node) && fault.Has(histories.Freezes|histories.CutsNetwork)
	return isOnReader || fault.Parts(r.Response.Node, r.Missed.Node, r.Missed.Call, r.Missed.Return)
}

// explainByLag needs a reason why the node had to catch up: it restarted, or another node was the leader
// that acknowledged the write. If the write was only read, the node must be a follower, because a leader
// may withhold a write that is not committed. Nothing may show that it had caught up before the read.
func (r staleAnalysis) explainByLag() *Explanation {
	node := r.Response.Node
	restart := r.Run.Timeline.Last(timeline.Between(r.Missed.Call, r.Response.Time), timeline.On(node), records.EndsProcess)
	isolation := r.Run.Timeline.Last(timeline.Between(r.Missed.Call, r.Missed.Return), r.keptWriteAway)
	writersTerm := r.failovers.TermOfAck(r.Missed)
	leader := r.failovers.SteadyLeader(r.Response.Part, r.Call, r.Response.Time)
	isFollower := leader != "" && leader != node
	wasWrittenElsewhere := r.Missed.Node != node && (writersTerm >= 0 || isolation != nil || r.Missed.Node == leader)
	hadToCatchUp := restart != nil || wasWrittenElsewhere
	if r.WasOnlyRead {
		hadToCatchUp = isFollower && (restart != nil || r.Missed.Node != node)
	}
	behindSince := r.Missed.Return
	if restart != nil {
		behindSince = max(behindSince, restart.From)
	}
	if !hadToCatchUp || r.hadCaughtUp(behindSince) {
		return nil
	}
	ex := explained(LaggingReplica, fact.Fact{Kind: fact.ServedWhenBehind, Nodes: fact.On(node)}, r.Response.Time)
	terms := r.termsUntilResponse()
	last := len(terms) - 1
	if isFollower {
		ex.Opening.Kind = fact.ServedAsFollower
	} else if last > max(writersTerm, 0) && terms[last].Leader == node {
		ex.Outcome = []fact.Fact{{Kind: fact.ElectedBy, At: terms[last].FirstSeen}}
	}
	ex.addContext(r.Run, isolation, restart)
	return ex
}

// hadCaughtUp reports whether the node acknowledged a write, or served the missed one, between a time and
// the start of the read.
func (r staleAnalysis) hadCaughtUp(since int64) bool {
	node := r.Response.Node
	if r.AcknowledgedWithin(r.Response.Part, node, since, r.Call) {
		return true
	}
	if r.Response.F != histories.Poll {
		return slices.ContainsFunc(r.RegisterReadsOf(r.Missed.Value), func(earlier records.RegisterRead) bool {
			return earlier.Node == node && earlier.Call > since && earlier.Answer < r.Call
		})
	}
	reads := r.ReadsOf(r.Response.Part)
	for i := sort.Search(len(reads), func(i int) bool { return reads[i].Return >= r.Call }) - 1; i >= 0 && reads[i].Return > since; i-- {
		reachedIt := r.Missed.Offset != histories.Unset && reads[i].HW > r.Missed.Offset
		if reads[i].Node == node && reads[i].Call > since && reachedIt {
			return true
		}
	}
	return false
}
