package diagnosis

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/fates"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// explainReadAfterRestart explains an unacknowledged message that a node served only after it had restarted, and
// that its successor lacked. It returns nil for any other anomaly.
func (dg *diagnoser) explainReadAfterRestart(a *checker.Anomaly) *Explanation {
	s := dg.SendOf(a)
	if s == nil || s.Type != histories.Info || len(a.Offsets) == 0 {
		return nil
	}
	reads := dg.ReadsWith(s.Part, histories.Message{Offset: a.Offsets[0], Value: s.Value})
	if len(reads) == 0 || slices.ContainsFunc(reads, func(r *recorded.Read) bool { return r.Node != s.Node }) {
		return nil
	}
	first, last := reads[0], reads[len(reads)-1]
	restart := dg.Run.Timeline.First(timeline.Between(s.Call, first.Return), timeline.On(s.Node), records.StopsProcess, records.StartedSince(s))
	takeover, ok := dg.takeoverFrom(s, last.Call)
	if restart == nil || !ok {
		return nil
	}
	successor := takeover.Nodes.Names()[0]
	mayBeDestroyed := dg.costlyFaults.Any(timeline.Between(last.Return, takeover.At), timeline.On(s.Node))
	if mayBeDestroyed || fates.Of(dg.Run, s, takeover.At)[successor].Fate.WasWritten() {
		return nil
	}
	ex := LossOf(CutOff, fact.Fact{Kind: fact.ServedAfterRestart, Nodes: fact.On(s.Node)}, first.Return)
	ex.addContext(dg.Run, restart)
	ex.AddNodes(successor)
	ex.Events, ex.Until = []fact.Fact{takeover}, takeover.At
	return ex
}

// takeoverFrom returns the first promotion or election of another node than a message's writer after a time.
func (dg *diagnoser) takeoverFrom(s *recorded.Send, after int64) (_ fact.Fact, ok bool) {
	for _, n := range dg.promotions.between(after, histories.Never) {
		if n.Node() == s.Node {
			continue
		}
		f := fact.Fact{Kind: fact.LedWithout, Nodes: fact.On(n.Node()), At: n.Time, Election: fact.Promoted}
		if n.Promote.Forced {
			f.Election = fact.Forced
		}
		return f, true
	}
	for _, t := range dg.failovers.ViewOf(s.Part).Terms {
		if t.FirstSeen >= after && t.Leader != s.Node {
			return fact.Fact{Kind: fact.LedWithout, Nodes: fact.On(t.Leader), At: t.FirstSeen, Sampled: true}, true
		}
	}
	return fact.Fact{}, false
}
