// This file explains losses in which a single fault damaged every replica. The analysis needs
// neither offsets nor a new leader, so it also works for a queue, and for a partition that never
// recovered.

package cause

import (
	"cmp"
	"slices"
	"sort"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/internal/fates"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// ackedWrite is an acknowledged send, enqueue or register write.
type ackedWrite struct {
	node            string
	part            int32
	sentAt, ackedAt int64 // ns
}

// survivor is an acknowledged write that was dequeued, is in the final log, or is the final value of a
// register.
type survivor struct {
	sentAt      int64
	earliestAck int64 // of this survivor and all that were sent after it
}

// writeIndex indexes the acknowledged writes.
type writeIndex struct {
	enqueues  map[int64]ackedWrite // by value
	survivors map[int32][]survivor // by partition, in order of sentAt
}

func (an *analyzer) indexWrites() *writeIndex {
	if an.writes != nil {
		return an.writes
	}
	x := &writeIndex{make(map[int64]ackedWrite), make(map[int32][]survivor)}
	for i := range an.run.Sends {
		if s := &an.run.Sends[i]; s.Type == histories.OK && an.run.InTruth(int32(i)) {
			x.survivors[s.Part] = append(x.survivors[s.Part], survivor{s.Call, s.Return})
		}
	}
	if len(an.run.Sends) == 0 {
		x.addEnqueues(an.run)
		x.addFinalValues(an.indexRegisters(), an.run.LoadOver)
	}
	for _, list := range x.survivors {
		slices.SortFunc(list, func(a, b survivor) int { return cmp.Compare(a.sentAt, b.sentAt) })
		for i := len(list) - 2; i >= 0; i-- {
			list[i].earliestAck = min(list[i].earliestAck, list[i+1].earliestAck)
		}
	}
	an.writes = x
	return x
}

func (x *writeIndex) addEnqueues(run *recorded.Run) {
	for inv, done := range run.Walk() {
		if done == nil || done.Type != histories.OK {
			continue
		}
		if inv.F == histories.Enqueue {
			x.enqueues[inv.Value] = ackedWrite{done.Node, inv.Part, inv.Time, done.Time}
		} else if w, ok := x.enqueues[done.Value]; ok && inv.F == histories.Dequeue {
			x.survivors[w.part] = append(x.survivors[w.part], survivor{w.sentAt, w.ackedAt})
		}
	}
}

// addFinalValues adds the register writes that were read after the history index loadOver.
func (x *writeIndex) addFinalValues(registers *registerIndex, loadOver int64) {
	for value, w := range registers.writes {
		if seen := registers.reads[value]; len(seen) > 0 && seen[len(seen)-1].invoke > loadOver {
			x.survivors[w.Part] = append(x.survivors[w.Part], survivor{w.Call, w.Return})
		}
	}
}

// writeOf returns the acknowledged write of an anomaly's first value, if it has one.
func (an *analyzer) writeOf(a *checker.Anomaly) (w ackedWrite, ok bool) {
	if s := an.lostWriteOf(a); s != nil {
		return ackedWrite{s.Node, s.Part, s.Call, s.Return}, s.Type == histories.OK
	}
	if len(a.Values) > 0 {
		w, ok = an.indexWrites().enqueues[a.Values[0]]
	}
	return w, ok
}

// survivorsSentBy counts the survivors of a partition that were sent at or before a time.
func (an *analyzer) survivorsSentBy(part int32, at int64) int {
	list := an.indexWrites().survivors[part]
	return sort.Search(len(list), func(i int) bool { return list[i].sentAt > at })
}

// explainLossOnAllReplicas explains a message that a single fault destroyed on every replica before
// deadline (ns). It returns nil if the evidence does not prove that.
func (an *analyzer) explainLossOnAllReplicas(a *checker.Anomaly, deadline int64) *explanation {
	m, ok := an.writeOf(a)
	if !ok {
		return nil
	}
	fault := an.run.Timeline.First(timeline.Between(m.ackedAt, deadline),
		mayCostCopy, startedSince(&recorded.Send{Call: m.sentAt}))
	if fault == nil || hasUnknownEffects(fault) {
		return nil
	}
	members := an.groups[histories.GroupOf(m.part, len(an.groups))]
	copies := fates.Of(an.run, &recorded.Send{Value: a.Values[0], Part: m.part, Call: m.sentAt}, fault.To)
	spared := func(node string) bool {
		files, _ := fault.Dropped.Of(node, m.part)
		lostNothing := fault.Harm != histories.HarmDisk && len(files) == 0
		hadDurableCopy := copies[node].Fate == fates.Intact
		return !slices.Contains(fault.Nodes, node) || lostNothing || hadDurableCopy && an.mayUseProof()
	}
	if len(members) == 0 || slices.ContainsFunc(members, spared) {
		return nil
	}
	if later := an.indexWrites().survivors[m.part][an.survivorsSentBy(m.part, m.ackedAt):]; len(later) > 0 && later[0].earliestAck < fault.From {
		return nil // a later message overtook it, or survived the fault
	}
	ex := lossOf(NotKnown, acknowledgedBy(m.node), m.ackedAt)
	damage := an.cite(ex, fact.Injected, fault)
	switch setting := an.conflictingSetting(m.part, m.ackedAt, an.system.Remedies.Flush); {
	case fault.Harm != histories.HarmDisk && setting != "":
		ex.name, ex.remedy = NeverFlushed, strings.Join(an.missingSettings(m.part, m.ackedAt, an.system.Remedies.Flush), " ")
		damage.Kind, damage.Reason = fact.LostUnflushed, fact.Because(setting)
	case fault.Harm == histories.HarmDisk && len(members) == 1:
		ex.name = NeverCopied
	case fault.Harm == histories.HarmDisk && an.system.Copies > 1:
		ex.name = AllCopiesDestroyed
	default:
		return nil
	}
	ex.Events, ex.event.fault = refineByFates(damage, copies), damage.Fault
	ex.logSpan = LogSpan{
		Node:      members[0],
		Part:      m.part,
		From:      fault.From,
		To:        min(fault.To, an.run.End()) + noteTolerance,
		Recovered: true,
	}
	return ex
}
