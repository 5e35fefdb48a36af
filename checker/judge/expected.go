package judge

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Expected describes the run that the manifest planned. If the history falls short of it, the
// verdict may be unknown.
type Expected struct {
	Nodes      int           // the number of brokers
	Partitions int           // the number available to the workload; 0 if unknown
	Time       time.Duration // the duration of the workload
}

const (
	// minLoadFraction is the minimum fraction of the planned workload that a history must contain.
	minLoadFraction = 0.75
	// minStrongAckFraction is the minimum fraction of acknowledgements that must carry the
	// configured guarantee, rather than be weak (stored, but under-replicated or not flushed).
	minStrongAckFraction = 0.05
	// significantAcks is the expected number of acknowledgements at which receiving none cannot be
	// attributed to chance.
	significantAcks = 12
	// maxBusyTime is how long all clients may be blocked, so that no operation is invoked.
	maxBusyTime = 7 * time.Second
)

// checkAgainstPlan reports the ways in which the history falls short of the planned run.
func (ev *evidence) checkAgainstPlan(in *Input) []string {
	reasons := ev.checkWorkloadLength(in.Expected.Time)
	for _, f := range ev.required.Acknowledged {
		c := ev.opsByFunc[f]
		if acked := c.OK + c.Weak; c.Weak > 0 && c.OK > 0 && (c.OK == 1 || float64(c.OK) < minStrongAckFraction*float64(acked)) {
			reasons = append(reasons, fmt.Sprintf("only %d of %d %ss were acknowledged with the configured guarantee, the others weakly", c.OK, acked, f))
		}
	}
	if !ev.needsFinalLogs {
		return ev.withCode(ReasonTooLittleLoad, reasons...) // a workload without sends needs neither partitions nor replicas
	}
	if ids, enoughSends := ev.unusedPartitions(in.Expected); len(ids) > 0 && enoughSends {
		reasons = append(reasons, fmt.Sprintf("nothing was sent to partition %s", joinIDs(ids)))
	}
	reasons = append(reasons, ev.checkStrongAcks()...)
	if polls := ev.opsByFunc[histories.Poll]; polls != nil && polls.OK > 0 && !ev.polledMessages {
		reasons = append(reasons, fmt.Sprintf("none of %d polls returned a message", polls.OK))
	}
	missing := ev.checkUnackedPartitionsRead(in.Expected)
	if !in.NoScans {
		missing = append(missing, ev.checkReplicaCount(in)...)
	}
	return append(ev.withCode(ReasonTooLittleLoad, reasons...), ev.withCode(ReasonMissingEvidence, missing...)...)
}

// checkUnackedPartitionsRead reports the partitions that have no acknowledged message and were not
// read to the end. They may hold the messages of indeterminate sends. checkFinalReads covers the
// other partitions.
func (ev *evidence) checkUnackedPartitionsRead(e *Expected) []string {
	return ev.reasonForPartitions("no client read partition %s to its end", func(p *recorded.Part) bool {
		return int(p.ID) < e.Partitions && ev.sendsByPart[p.ID] != nil && ev.ackedByPart[p.ID] == 0 &&
			!p.FinalLog.Known && !p.Over.Is()
	})
}

// checkStrongAcks reports the partitions that acknowledged no send with the configured guarantee,
// although the other partitions' rate predicts many.
func (ev *evidence) checkStrongAcks() []string {
	var all histories.OpCounts
	for _, c := range ev.sendsByPart {
		all.Add(*c)
	}
	return ev.reasonForPartitions("no send to partition %s was acknowledged with the configured guarantee", func(p *recorded.Part) bool {
		c := ev.sendsByPart[p.ID]
		if c == nil || p.Brief {
			return false
		}
		others := all.Total() - c.Total()
		return c.OK == 0 && others > 0 && c.Total()*all.OK >= significantAcks*others
	})
}

// checkWorkloadLength returns a reason if the workload was much shorter than planned, unless it
// recorded that it had finished early.
func (ev *evidence) checkWorkloadLength(want time.Duration) []string {
	n, end := ev.run.Events.Load(), ev.lastInvokeTime
	switch {
	case n != nil && n.Load.Done:
		return nil
	case n != nil:
		end = n.Time
	case ev.run.Events.Recovery() != nil:
		end = ev.run.Events.Recovery().Time
	}
	if elapsed := time.Duration(end - ev.firstOpTime); float64(elapsed) < minLoadFraction*float64(want) {
		return []string{fmt.Sprintf("the workload ran for %s of the planned %s",
			histories.Seconds(int64(max(0, elapsed))), histories.Seconds(int64(want)))}
	}
	if n != nil && float64(ev.allInvoked) < minLoadFraction*float64(n.Load.Invoked) {
		return []string{fmt.Sprintf("the history has only %d of %d workload operations", ev.allInvoked, n.Load.Invoked)}
	}
	counted := n != nil && n.Load.Invoked > 0
	if idle := want - time.Duration(ev.lastInvokeTime-ev.firstOpTime); !counted && idle > max(want/2, maxBusyTime) {
		return []string{fmt.Sprintf("no operation was attempted in the last %s of the workload", histories.Seconds(int64(idle)))}
	}
	return nil
}

// unusedPartitions returns the partitions that received no send, and whether there were enough
// sends to reach every partition.
func (ev *evidence) unusedPartitions(e *Expected) (ids []int32, enoughSends bool) {
	if !ev.required.Spread {
		return nil, false
	}
	sends := int64(0)
	for p := range int32(e.Partitions) {
		if c := ev.sendsByPart[p]; c != nil {
			sends += c.Total()
		} else {
			ids = append(ids, p)
		}
	}
	return ids, sends >= int64(e.Partitions)
}

// checkReplicaCount returns a reason if fewer nodes than planned were recorded as group members, or
// were scanned.
func (ev *evidence) checkReplicaCount(in *Input) []string {
	members := slices.Concat(slices.Collect(maps.Values(ev.run.Events.Groups()))...)
	n, want := len(slices.Compact(slices.Sorted(slices.Values(members)))), in.Expected.Nodes
	if n > 0 && n < want {
		return []string{fmt.Sprintf("only %d of %d nodes are recorded as members of a replication group", n, want)}
	}
	return ev.reasonForPartitions(fmt.Sprintf("not all %d nodes were scanned for partition %%s", want),
		func(p *recorded.Part) bool {
			return n == 0 && in.Promise.Groups == 0 && ev.ackedByPart[p.ID] > 0 && !p.Over.Is() && p.CompleteScans() < want
		})
}

// checkFinalNotes reports a history that does not record the cluster's recovery or the final
// leaders. Without them, a forbidden loss may go undetected.
func (ev *evidence) checkFinalNotes(in *Input) []string {
	n := ev.run.Events.Recovery()
	if n == nil {
		return []string{"the history does not record whether the cluster recovered after the faults"}
	}
	return ev.reasonForPartitions("the history does not record the final leader of partition %s", func(p *recorded.Part) bool {
		return ev.needsFinalLogs && !in.NoScans && in.Promise.Groups > 0 && n.Err == "" && p.Leader == "" && !p.Over.Is()
	})
}

// caveats lists the checks that do not apply to this system, workload or choice of faults. They do
// not affect the verdict.
func (ev *evidence) caveats(in *Input, checkers []checker.Checker) []string {
	var classes []string
	reasons := untestedFailover(ev.faults)
	for _, c := range checkers {
		if s, ok := c.(checker.Scanner); ok && in.NoScans && ev.needsFinalLogs {
			for _, class := range s.NeedsScans() {
				classes = append(classes, string(class))
			}
		}
	}
	if len(classes) > 0 {
		reasons = append(reasons, fmt.Sprintf("not checked: %s, because this system does not support reading individual replicas",
			strings.Join(classes, ", ")))
	}
	if in.Expected != nil && ev.needsFinalLogs {
		if ids, enoughSends := ev.unusedPartitions(in.Expected); len(ids) > 0 && !enoughSends {
			reasons = append(reasons, fmt.Sprintf("there were fewer sends than partitions: %d of %d partitions got none",
				len(ids), in.Expected.Partitions))
		}
	}
	return reasons
}
