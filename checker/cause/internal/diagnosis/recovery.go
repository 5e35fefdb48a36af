// This file explains the loss of a copy that outlasted a crash: the node restarted with the write on its disk, and
// then removed or ignored it. That is the same for a log, a queue and a register.

package diagnosis

import (
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/fates"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// explainLossInRecovery returns nil if the evidence does not prove that cause.
func (dg *diagnoser) explainLossInRecovery(a *checker.Anomaly) *Explanation {
	w := dg.WriteOf(a)
	if w == nil || dg.settings.Remedies.InMemory || len(disktrace.Of(dg.Run.Whole()).Copies(w.Value, w.Call)) == 0 || !dg.MayUseProof() {
		return nil
	}
	if l := dg.failovers.QueueLossOf(a); l != nil {
		if t := dg.failovers.RecoveryWithout(l); t != nil {
			return dg.explainRecovery(l.Write, t.Leader, &t.LogEnd)
		}
		return nil
	}
	switch event, members := dg.rollbackEvent(a), dg.MembersOf(w.Part); {
	case event.InDoubt:
	case event.Rollback != nil:
		return dg.explainRecovery(dg.failovers.ViewOf(w.Part).WithAckingNode(w), event.Rollback.Leader, event.Rollback)
	case len(members) == 1:
		return dg.explainRecovery(w, members[0], nil)
	}
	return nil
}

// wasRemovedEverywhere reports whether no disk still had a lost write at its rollback, which may be nil.
func (dg *diagnoser) wasRemovedEverywhere(a *checker.Anomaly, rollback *evidence.LogEnd) bool {
	w := dg.WriteOf(a)
	if w == nil || rollback == nil {
		return false
	}
	copies := slices.Collect(maps.Values(fates.Of(dg.Run, w, rollback.To)))
	return !slices.ContainsFunc(copies, func(c fates.Copy) bool { return c.Fate == fates.Intact })
}

// explainRecovery explains a write that a node went on without. If no rollback shows when it did, the proof is
// that it removed the end of its log.
func (dg *diagnoser) explainRecovery(w *recorded.Send, node string, rollback *evidence.LogEnd) *Explanation {
	until := int64(histories.Never)
	if rollback != nil {
		until = rollback.To
	}
	c, stops := fates.AtRestart(dg.Run, w, node, until)
	if len(stops) == 0 {
		return nil
	}
	last := stops[len(stops)-1]
	removal, wasRemoved := removalOf(node, c)
	if rollback == nil && (!wasRemoved || dg.LaterWriteSurvived(w, last.From)) || dg.outlastedRecovery(w, node, c, last, rollback) {
		return nil
	}
	ex := LossOf(LostInRecovery, acknowledgedBy(w.Node), w.Return)
	ex.Register = w.Offset == records.UnknownPosition && !dg.Run.IsQueue()
	ex.AddNodes(node)
	disk := dg.diskOf(node)
	stored, _ := disk.Copy(w.Value, 0)
	ex.addContext(dg.Run, dg.earlierDamage(disk, stored, w.Part, stops[0]))
	for _, stop := range stops {
		f := ex.Cite(dg.Run, fact.Injected, stop)
		switch f.Nodes = fact.On(node); {
		case stop != last:
		case stored.Synced <= max(stop.From, w.Return): // a fault is recorded before it takes effect
			f.Kind, f.File = fact.StoppedWithSynced, droppedFile(stop, node, w.Part, c.Path)
		default:
			f.Kind = fact.StoppedWithWritten
		}
		ex.Events = append(ex.Events, f)
	}
	ex.Origin, ex.LogSpan = Origin{fault: last}, logSpan{Node: node, Part: w.Part, From: last.From, To: c.At, Recovered: true}
	if wasRemoved {
		ex.Events = append(ex.Events, removal)
	}
	if rollback != nil {
		outcome := fact.Fact{Kind: fact.RestartedWithout, Nodes: fact.On(node), At: rollback.To, Sampled: true}
		if node != w.Node {
			outcome.Kind = fact.LedWithout
		}
		ex.Events, ex.Origin, ex.LogSpan.To = append(ex.Events, outcome), Origin{Rollback: rollback}, rollback.To
	}
	return ex
}

// outlastedRecovery reports whether a node's copy may have been in use after its restart from a fault. rollback may be nil.
func (dg *diagnoser) outlastedRecovery(w *recorded.Send, node string, c fates.Copy, fault *histories.Strike, rollback *evidence.LogEnd) bool {
	hasIt := func(o histories.Observation) bool {
		return o.Asked > fault.To && o.Log(node) != nil && o.Log(node).End > w.Offset
	}
	keptUntil := c.At
	if rollback != nil {
		keptUntil = min(keptUntil, rollback.From)
	}
	wasSampled := w.Offset != histories.Unset && slices.ContainsFunc(dg.failovers.ViewOf(w.Part).SamplesBefore(keptUntil), hasIt)
	mayBeNewTerm := node == w.Node && c.Fate == fates.Intact // its acknowledgements may precede the sample of its rollback
	wasInService := !mayBeNewTerm && dg.AcknowledgedWithin(w.Part, w.Node, fault.To, keptUntil)
	return wasSampled || wasInService || dg.LastServed()[w.Value] > fault.To
}

func (dg *diagnoser) diskOf(node string) *disktrace.Disk {
	disks := disktrace.Of(dg.Run.Whole()).Disks
	return disks[slices.IndexFunc(disks, func(d *disktrace.Disk) bool { return d.Node == node })]
}

// earlierDamage returns the fault that can have left a hole in a copy's file: a failed sync, or the torn write
// before the start of the process that stored the copy. It returns nil if there is none. The page cache keeps the
// pages of a failed sync, so they outlast a restart if the stop that follows the copy drops unsynced data.
func (dg *diagnoser) earlierDamage(disk *disktrace.Disk, c disktrace.Copy, part int32, stop *histories.Strike) *histories.Strike {
	mayBeLost := func(w disktrace.Write) bool { return w.MaybeLost && disk.Files[w.File].PathAt(c.Written) == c.Path }
	failedSync := func(fault *histories.Strike) bool {
		return fault.FailsWrites() && slices.ContainsFunc(disk.WritesBetween(fault.From, min(fault.To, c.Written)), mayBeLost)
	}
	droppedUnsynced := droppedFile(stop, disk.Node, part, c.Path) == c.Path
	fault := dg.Run.Timeline.Last(timeline.Until(c.Written), timeline.On(disk.Node), func(fault *histories.Strike) bool {
		keepsFailedPages := fault.Harm == histories.HarmNone && droppedUnsynced
		return fault != stop && (records.StopsProcess(fault) && !keepsFailedPages || failedSync(fault))
	})
	if fault == nil || failedSync(fault) || tore(fault, c.Path) {
		return fault
	}
	return nil
}

// tore reports whether a crash followed a torn write to a file.
func tore(crash *histories.Strike, path string) bool {
	if crash.DiskStop == nil {
		return false
	}
	op, file, _ := strings.Cut(crash.DiskStop.After, "=")
	return disktrace.Op(op).IsTear() && (file == path || file == disktrace.KindOfName(path))
}

// droppedFile returns a file that a fault changed on a node, preferably a given one, or "".
func droppedFile(fault *histories.Strike, node string, part int32, preferred string) string {
	files, _ := fault.Dropped.Of(node, part)
	if len(files) == 0 {
		return ""
	}
	return files[max(0, slices.IndexFunc(files, func(f histories.DroppedFile) bool { return f.Path == preferred }))].Path
}
