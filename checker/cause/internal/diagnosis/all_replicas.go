// This file explains losses in which a single fault damaged every replica. The analysis needs
// neither offsets nor a new leader, so it also works for a queue, and for a partition that never
// recovered.

package diagnosis

import (
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/fates"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// explainLossOnAllReplicas explains a message that a single fault destroyed on every replica before
// deadline (ns). It returns nil if the evidence does not prove that.
func (dg *diagnoser) explainLossOnAllReplicas(a *checker.Anomaly, deadline int64) *Explanation {
	m := dg.WriteOf(a)
	if m == nil {
		return nil
	}
	fault := dg.Run.Timeline.First(timeline.Between(m.Return, deadline), records.MayCostCopy, records.StartedSince(&recorded.Send{Call: m.Call}))
	if fault == nil || records.HasUnknownEffects(fault) {
		return nil
	}
	members := dg.MembersOf(m.Part)
	copies := fates.Of(dg.Run, m, fault.To)
	spared := func(node string) bool {
		files, _ := fault.Dropped.Of(node, m.Part)
		lostNothing := fault.Harm != histories.HarmDisk && len(files) == 0
		hadDurableCopy := copies[node].Fate == fates.Intact
		return !slices.Contains(fault.Nodes, node) || lostNothing || hadDurableCopy && dg.MayUseProof()
	}
	if len(members) == 0 || slices.ContainsFunc(members, spared) {
		return nil
	}
	if dg.LaterWriteSurvived(m, fault.From) {
		return nil // a later message overtook it, or survived the fault
	}
	ex := LossOf(NotKnown, acknowledgedBy(m.Node), m.Return)
	damage := ex.Cite(dg.Run, fact.Injected, fault)
	switch setting := dg.settings.conflictingSetting(m.Part, m.Return, dg.settings.Remedies.Flush); {
	case fault.Harm != histories.HarmDisk && setting != "":
		ex.Cause, ex.Remedy = NeverFlushed, strings.Join(dg.settings.missingSettings(m.Part, m.Return, dg.settings.Remedies.Flush), " ")
		damage.Kind, damage.Reason = fact.LostUnflushed, fact.Because(setting)
	case fault.Harm == histories.HarmDisk && len(members) == 1:
		ex.Cause = NeverCopied
	case fault.Harm == histories.HarmDisk && dg.settings.Copies > 1:
		ex.Cause = AllCopiesDestroyed
	default:
		return nil
	}
	ex.Events, ex.Origin.fault = refineByFates(damage, copies), damage.Fault
	ex.LogSpan = logSpan{
		Node:      members[0],
		Part:      m.Part,
		From:      fault.From,
		To:        min(fault.To, dg.Run.End()) + records.NoteTolerance,
		Recovered: true,
	}
	return ex
}
