// This file explains the losses and duplicates of a split brain, in a log or a queue without terms.

package diagnosis

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/fates"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// explainSplitBrainLoss explains a message that was among the last of one leader in a split brain. It returns
// nil for other messages.
func (dg *diagnoser) explainSplitBrainLoss(a *checker.Anomaly) *Explanation {
	s := dg.WriteOf(a)
	if s == nil || a.Response > 0 {
		return nil
	}
	split, own := dg.SplitBrainOf(s)
	if split == nil || dg.lastSurvivorOf(split, own) > s.Return || !dg.MayUseProof() {
		return nil
	}
	ex := LossOf(SplitBrain, acknowledgedBy(s.Node), s.Return)
	rivals := dg.addSplitBrain(ex, split, s.Node)
	if removal, ok := removalOf(s.Node, fates.Of(dg.Run, s, histories.Never)[s.Node]); ok {
		ex.Events = append(ex.Events, removal)
	} else if dg.Run.IsQueue() && !dg.wasDrained(s.Node) {
		ex.Outcome = []fact.Fact{{Kind: fact.Stranded, Nodes: fact.On(s.Node)}}
		return ex
	}
	ex.Outcome = []fact.Fact{{Kind: fact.RivalLacked, Nodes: rivals}}
	return ex
}

// addSplitBrain adds the fault and the other leaders of a split brain to the account of one node. It returns
// those leaders.
func (dg *diagnoser) addSplitBrain(ex *Explanation, split *recorded.SplitBrain, node string) fact.Nodes {
	rivals := fact.On(slices.DeleteFunc(split.Nodes(), func(n string) bool { return n == node })...)
	ex.addContext(dg.Run, split.Fault)
	ex.AddNodes(split.Nodes()...)
	ex.Events, ex.Origin = []fact.Fact{{Kind: fact.AlsoLed, Nodes: rivals, At: split.From}}, Origin{splitBrain: split}
	return rivals
}

// lastSurvivorOf returns when the last message was sent that a leader of a split brain acknowledged, and that
// survived. The messages of a queue count only beyond the time for which they may overtake others.
func (dg *diagnoser) lastSurvivorOf(split *recorded.SplitBrain, l *recorded.Leadership) int64 {
	sentAt, known := dg.lastSurvivors[l]
	if known {
		return sentAt
	}
	for _, s := range slices.Backward(dg.AcksBy(split.Part, l.Node, l.To)) {
		if dg.Run.Queue().FirstDelivery(s.Value) != nil {
			sentAt = s.Call - dg.OvertakingTolerance()
			break
		}
		if i := dg.Run.SendOf(s.Value); i >= 0 && dg.Run.InFinalLog(i) {
			sentAt = s.Call
			break
		}
	}
	dg.lastSurvivors[l] = sentAt
	return sentAt
}

// wasDrained reports whether a node served a dequeue after the faults.
func (dg *diagnoser) wasDrained(node string) bool {
	drained, known := dg.drained[node]
	if !known {
		drained = slices.ContainsFunc(dg.Run.Queue().Dequeues, func(d recorded.Dequeue) bool {
			return d.Invoke > dg.Run.FinalPhase && d.Node == node && d.Succeeded()
		})
		dg.drained[node] = drained
	}
	return drained
}

// explainDeliveryByRival explains a message that two leaders of a split brain have each delivered, or returns nil.
func (dg *diagnoser) explainDeliveryByRival(a *checker.Anomaly) *Explanation {
	if len(a.Values) == 0 {
		return nil
	}
	deliveries := slices.Collect(dg.Run.Queue().Deliveries(a.Values[0]))
	for _, split := range dg.SplitBrains() {
		began := split.From
		if split.Fault != nil {
			began = split.Fault.From
		}
		for i, first := range deliveries {
			isOver := first.Call > split.To+records.SettleTime && !split.IsUnresolved
			isInSplit := began <= first.Return && !isOver && slices.Contains(split.Nodes(), first.Node)
			isByRival := func(d *recorded.Dequeue) bool { return d.Node != first.Node && slices.Contains(split.Nodes(), d.Node) }
			if n := slices.IndexFunc(deliveries[i:], isByRival); isInSplit && !first.Abandoned && n >= 0 {
				ex := explained(SplitBrain, fact.Fact{Kind: fact.Served, Nodes: fact.On(first.Node)}, first.Return)
				dg.addSplitBrain(ex, split, first.Node)
				ex.Outcome = []fact.Fact{{Kind: fact.DeliveredToo, Nodes: fact.On(deliveries[i+n].Node)}}
				return ex
			}
		}
	}
	return nil
}
