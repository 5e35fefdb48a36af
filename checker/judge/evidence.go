package judge

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// minAckedFraction is the minimum fraction of operations that must be acknowledged for a run to be
// conclusive. Weak acknowledgements (stored, but under-replicated or not flushed) count too.
const minAckedFraction = 0.01

// evidence holds the statistics that show whether a history is conclusive. Its check methods return
// human-readable reasons why it is not, or nothing if the check passes.
//
// Besides enough operations and effective faults, a history needs the final contents of the logs.
// They come from final reads, in which a client consumes a whole partition after the faults, and
// from scans, which read one replica's log directly.
type evidence struct {
	run            *recorded.Run
	ops            histories.OpCounts // all workload operations
	sendsWithAcks  histories.OpCounts // workload sends, except those with acks=0
	allInvoked     int64              // like ops.Total, with auxiliary operations such as offset lookups, which the harness counts too
	required       Evidence
	opsByFunc      map[string]*histories.OpCounts // workload operations by Op.F
	sendsByPart    map[int32]*histories.OpCounts  // workload sends by partition
	polledMessages bool                           // a workload poll returned messages
	firstOpTime    int64                          // ns
	lastInvokeTime int64                          // ns, of the last workload invocation
	ackedByPart    map[int32]int64                // acknowledged sends; empty with Evidence.NoEnds
	needsFinalLogs bool                           // the history has sends, and Evidence.NoEnds is false
	faults         []FaultRecord
	reasons        []Reason // collected by withCode
}

func collectEvidence(run *recorded.Run, required Evidence) evidence {
	ev := evidence{
		run: run, required: required, opsByFunc: make(map[string]*histories.OpCounts), ackedByPart: make(map[int32]int64),
		sendsByPart: make(map[int32]*histories.OpCounts), firstOpTime: histories.Never,
	}
	for _, f := range slices.Concat(required.Acknowledged, required.Answered) {
		ev.opsByFunc[f] = &histories.OpCounts{}
	}
	if notes := run.Events.Notes; len(notes) > 0 {
		ev.firstOpTime = notes[0].Time
	}
	isWorkloadOp := func(f string) bool { return slices.Contains(required.Load, f) }
	if required.Load == nil {
		isWorkloadOp = func(f string) bool { return f != histories.Final && f != histories.Scan && f != histories.Retry }
	}
	workloadEnd := run.Events.LoadOver()
	workload := &workloadOps{end: workloadEnd, invoked: make([]int64, 0, run.Len()/2), acked: make([]completion, 0, run.Len()/2)}
	for inv, done := range run.Walk() {
		t := histories.Info
		if done != nil {
			t = done.Type
		}
		if t == histories.Weak && done.Code == histories.CodeUnconfirmed { // no protocol error, and no better outcome
			t = histories.OK
		}
		if inv.F == histories.Send && !required.NoEnds {
			ev.needsFinalLogs = true
			if t == histories.OK || t == histories.Weak {
				ev.ackedByPart[inv.Part]++
			}
		}
		if inv.Index >= workloadEnd { // probes are not part of the workload
			continue
		}
		ev.allInvoked++
		if c := ev.opsByFunc[inv.F]; c != nil {
			c.Count(t)
		}
		if isWorkloadOp(inv.F) {
			ev.ops.Count(t)
			ev.firstOpTime, ev.lastInvokeTime = min(ev.firstOpTime, inv.Time), max(ev.lastInvokeTime, inv.Time)
			if inv.F == histories.Send {
				if ev.sendsByPart[inv.Part] == nil {
					ev.sendsByPart[inv.Part] = &histories.OpCounts{}
				}
				ev.sendsByPart[inv.Part].Count(t)
				if inv.Acks != histories.AcksNone {
					ev.sendsWithAcks.Count(t)
				}
			}
			ev.polledMessages = ev.polledMessages || inv.F == histories.Poll && done != nil && len(done.Msgs) > 0
			workload.invoked = append(workload.invoked, inv.Index)
			if t == histories.OK {
				workload.acked = append(workload.acked, completion{inv.Index, done.Index})
			}
		}
	}
	if n := run.Events.Load(); n != nil {
		ev.ops.Starved = n.Load.Starved
	}
	slices.Sort(workload.invoked)
	ev.faults = faultRecords(run, workload)
	return ev
}

// recoveryError returns why the cluster did not recover. It is empty if the cluster recovered, or
// if the history does not say.
func (ev *evidence) recoveryError() string {
	if n := ev.run.Events.Recovery(); n != nil {
		return n.Err
	}
	return ""
}

// waitingFor returns the event that an interrupted run was waiting for, or "" if there is none.
func waitingFor(events *histories.Events) string {
	for i := range events.Notes {
		if n := &events.Notes[i]; n.Note == histories.NoteInterrupted {
			return n.Err
		}
	}
	return ""
}

// reasonForPartitions returns a reason that lists the matching partitions, if any. The format has a
// %s for their numbers.
func (ev *evidence) reasonForPartitions(format string, match func(p *recorded.Part) bool) []string {
	var ids []int32
	for _, p := range ev.run.Parts {
		if match(p) {
			ids = append(ids, p.ID)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	return []string{fmt.Sprintf(format, joinIDs(ids))}
}

// checkFinalReads reports the partitions that have acknowledged messages, but whose log end neither
// a final read nor a scan of the leader reached. An interrupted run has no final reads by design.
func (ev *evidence) checkFinalReads(interrupted bool) []string {
	return ev.reasonForPartitions("no final read of partition %s", func(p *recorded.Part) bool {
		return !interrupted && ev.ackedByPart[p.ID] > 0 && !p.FinalLog.Known && !p.Over.Is() && !ev.run.Elsewhere(p)
	})
}

// checkCoverage returns the reasons why the run tested too little for an absence of anomalies to be
// conclusive.
func (ev *evidence) checkCoverage(in *Input, interrupted bool) []string {
	unread := ev.reasonForPartitions("no final read by a client of partition %s, only the scan of its leader", func(p *recorded.Part) bool {
		return ev.ackedByPart[p.ID] > 0 && p.FinalLog.Known && !p.FinalLog.Client
	})
	reasons := append(ev.withCode(ReasonTooLittleLoad, ev.checkActivity()...), ev.withCode(ReasonMissingEvidence, unread...)...)
	if !interrupted && in.Expected != nil {
		reasons = append(reasons, ev.checkAgainstPlan(in)...)
	}
	ineffective := checkSwarmEffects(ev.run.Events)
	if !in.Swarm {
		ineffective = checkFaultEffects(ev.plannedFaults(), in.Faults)
	}
	return append(reasons, ev.withCode(ReasonNoFaultEffect, ineffective...)...)
}

// checkActivity reports a workload in which almost no operations were attempted or acknowledged.
func (ev *evidence) checkActivity() []string {
	invoked := ev.ops.Total()
	if invoked == 0 {
		return []string{"idle: no operation was invoked"}
	}
	var reasons []string
	if scheduled := invoked + ev.ops.Starved; float64(invoked) < minAckedFraction*float64(scheduled) {
		reasons = append(reasons, fmt.Sprintf("only %d of %d operations were attempted: every client was busy when the others were due",
			invoked, scheduled))
	}
	if ev.required.Acknowledged == nil {
		return append(reasons, checkAckRate("operation", &ev.ops)...)
	}
	for _, f := range slices.Concat(ev.required.Acknowledged, ev.required.Answered) {
		if ev.opsByFunc[f].Total() > 0 || slices.Contains(ev.required.Acknowledged, f) {
			reasons = append(reasons, ev.checkAckRateOf(f)...)
		}
	}
	return reasons
}

// checkAckRateOf applies checkAckRate to one operation type, and adds its most common error.
func (ev *evidence) checkAckRateOf(f string) []string {
	reasons := checkAckRate(f, ev.opsByFunc[f])
	if reasons == nil {
		return nil
	}
	counts, mostCommon, succeededLater := make(map[string]int), "", false
	for inv, done := range ev.run.Walk() {
		succeededLater = succeededLater || inv.F == f && inv.Index >= ev.run.LoadOver && done != nil && done.Type == histories.OK
		if inv.F == f && done != nil && done.Err != "" {
			if counts[done.Err]++; counts[done.Err] > counts[mostCommon] {
				mostCommon = done.Err
			}
		}
	}
	if succeededLater {
		reasons[0] += " during the load"
	}
	if mostCommon != "" {
		reasons[0] += fmt.Sprintf(" (most common error: %.200q)", mostCommon)
	}
	return reasons
}

// checkAckRate returns a reason if too few operations of a kind were acknowledged.
func checkAckRate(kind string, c *histories.OpCounts) []string {
	switch {
	case c.OK == 0:
		return []string{fmt.Sprintf("no %s was acknowledged", kind)}
	case float64(c.OK+c.Weak) < minAckedFraction*float64(c.Total()):
		return []string{fmt.Sprintf("only %d of %d %ss were acknowledged", c.OK+c.Weak, c.Total(), kind)}
	}
	return nil
}

// checkScans reports the replicas with acknowledged messages that were not scanned to the log end,
// unless their node stays down. If a group's members were not recorded, it reports that instead.
func (ev *evidence) checkScans(groups int) []string {
	if !ev.needsFinalLogs {
		return nil // a workload without sends needs no scans
	}
	members := ev.run.Events.Groups()
	var reasons []string
	for g := range groups {
		if len(members[g]) == 0 {
			reasons = append(reasons, fmt.Sprintf("the members of replication group %d were not recorded, so scans may be missing", g))
		}
	}
	if len(reasons) > 0 {
		return reasons
	}
	return ev.unscanned(func(node string) bool { return !ev.staysDown(node) })
}

// staysDown reports whether the harness recorded that a node did not respond when the recovery failed.
func (ev *evidence) staysDown(node string) bool {
	isAway := func(n histories.Noted) bool { return n.Note == histories.NoteAway && n.Node() == node }
	return ev.recoveryError() != "" && slices.ContainsFunc(ev.run.Events.Notes, isAway)
}

// unscanned reports the incomplete scans of the nodes that match.
func (ev *evidence) unscanned(match func(node string) bool) (reasons []string) {
	members := ev.run.Events.Groups()
	missing := make(map[string][]int32)
	for _, p := range ev.run.Parts {
		if ev.ackedByPart[p.ID] == 0 || p.Over.Is() {
			continue
		}
		for _, n := range members[histories.GroupOf(p.ID, len(members))] {
			if c, ok := p.ScanOf(n); (!ok || !c.Complete) && match(n) && !ev.run.Flipped(n) { // a corrupt replica may reject scans
				missing[n] = append(missing[n], p.ID)
			}
		}
	}
	for _, n := range slices.Sorted(maps.Keys(missing)) {
		reasons = append(reasons, fmt.Sprintf("no complete scan of partition %s on %s", joinIDs(missing[n]), n))
	}
	return reasons
}

// checkLoadDuringFaults returns a reason if faults were injected, but no operation was attempted
// during any of them. An observed fault needs no load: it may be an instant, or precede the sends of a
// canary's window. A crash at a disk step has interrupted the node's work, however soon the node returned.
func (ev *evidence) checkLoadDuringFaults() []string {
	injected := false
	for i := range ev.faults {
		fault := &ev.run.Events.Strikes[i]
		if fault.IsObserved() {
			continue
		}
		if ev.faults[i].Tried > 0 || fault.DiskStop != nil {
			return nil
		}
		injected = injected || !fault.Missed
	}
	if !injected {
		return nil
	}
	return []string{"no operation was attempted while a fault was active"}
}

// plannedFaults omits the closing crash, which says nothing about the faults that the user asked for.
func (ev *evidence) plannedFaults() []histories.Strike {
	return slices.DeleteFunc(slices.Clone(ev.run.Events.Strikes), func(s histories.Strike) bool { return ev.run.IsClosing(&s) })
}

// checkFaultEffects reports the faults that never had an effect.
func checkFaultEffects(injections []histories.Strike, planned []string) []string {
	names := slices.Clone(planned)
	hadEffect, details := make(map[string]bool), make(map[string]string)
	for i := range injections {
		spec := injections[i].Fault
		if planned == nil && !slices.Contains(names, spec) {
			names = append(names, spec)
		}
		hadEffect[spec] = hadEffect[spec] || injections[i].Felt()
		if text := cmp.Or(injections[i].Err, injections[i].Effect); text != "" {
			details[spec] = text
		}
	}
	var reasons []string
	for _, n := range names {
		if hadEffect[n] {
			continue
		}
		reason := "the " + n + " fault had no effect"
		if details[n] != "" {
			reason += ": " + details[n]
		}
		reasons = append(reasons, reason)
	}
	return reasons
}

// checkSwarmEffects checks a run with randomly chosen faults (--nemesis swarm). It returns a reason
// if no fault had an effect, or if fewer than a quarter of the planned faults were injected.
func checkSwarmEffects(e *histories.Events) []string {
	if injected := len(e.Struck()); injected > 0 && 4*injected < len(e.Strikes) {
		return []string{fmt.Sprintf("only %d of %d planned faults were injected", injected, len(e.Strikes))}
	}
	if slices.ContainsFunc(e.Strikes, func(s histories.Strike) bool { return s.Felt() }) {
		return nil
	}
	return []string{"no fault had an effect"}
}

func joinIDs(ids []int32) string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = fmt.Sprint(id)
	}
	return strings.Join(texts, ", ")
}
