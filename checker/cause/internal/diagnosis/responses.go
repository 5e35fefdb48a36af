// This file explains the wrong responses whose proof a checker has recorded as the anomaly's kind.

package diagnosis

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/earlyack"
)

// explainEarlyAck also sets d.Early. It cites a fault only if the proof depends on it.
func (dg *diagnoser) explainEarlyAck(d *Diagnosis) *Explanation {
	ex := explained(EarlyAck, acknowledgedBy(d.Node), d.At)
	ex.Opening.Early = d.Kind
	d.Early.Form = earlyack.TooFewCopies
	if d.Kind == checker.NotSynced {
		d.Early.Form = earlyack.Unsynced
	}
	if fault := dg.Run.Timeline.Last(timeline.Until(d.At)); fault != nil {
		d.Early.AfterFault = fault.From
	}
	if response := dg.Run.Op(slices.Max(d.Witnesses)); response != nil {
		ex.Register = response.F == histories.Put || response.F == histories.CAS || response.F == histories.Get
		if response.F == histories.Poll || response.F == histories.Get || response.F == histories.Dequeue {
			ex.Opening.Kind, d.Early.Form = fact.Served, earlyack.Read
		}
	}
	if dg.IsEarlyRemoval(d.Anomaly) {
		ex.Opening.Kind, d.Early.Form = fact.Removed, earlyack.Removal
	}
	if d.Kind == checker.NotReplicated {
		ex.addContext(dg.Run, dg.isolatingFaults(d.Anomaly)...)
	}
	return ex
}

// isolatingFaults returns the faults that separated the responding node from a replica, from the
// request until the response.
func (dg *diagnoser) isolatingFaults(a *checker.Anomaly) []*histories.Strike {
	sent, members := dg.WitnessSpan(a).From, dg.MembersOf(a.Part)
	isolates := func(fault *histories.Strike) bool {
		return slices.ContainsFunc(members, func(node string) bool { return node != a.Node && fault.Parts(a.Node, node, sent, a.At) })
	}
	return slices.Collect(dg.Run.Timeline.All(timeline.Between(sent, a.At), isolates))
}

// explainComparison explains a compare-and-set that compares wrongly. It returns nil for any other anomaly.
func (dg *diagnoser) explainComparison(a *checker.Anomaly) *Explanation {
	opening, isWrong := map[checker.Kind]fact.Kind{checker.FalseMismatch: fact.DeniedValue, checker.FalseMatch: fact.IgnoredValue}[a.Kind]
	if !isWrong {
		return nil
	}
	response := dg.Run.Op(a.Response)
	if response == nil || !dg.MayUseProof() {
		return nil
	}
	ex := explained(WrongComparison, fact.Fact{Kind: opening, Nodes: fact.On(response.Node)}, response.Time)
	ex.Register = true
	return ex
}
