package judge

import (
	"fmt"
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
	Nodes      int           // brokers
	Partitions int           // that the load could use; 0: not known
	Time       time.Duration // of the load
}

const (
	// minLoad is the least share of the planned load that a history must have.
	minLoad = 0.75
	// minStrong is the least share of acknowledgements that must be strong.
	minStrong = 0.05
	// manyAcks is the number of expected acknowledgements from which getting none is no bad luck.
	manyAcks = 12
	// busyTime is how long every client can be busy, so that nothing is invoked.
	busyTime = 7 * time.Second
)

// lacking returns what the run should have had and its history lacks.
func (ev *evidence) lacking(in *Input) []string {
	var reasons []string
	if why := ev.short(in.Expected.Time); why != "" {
		reasons = append(reasons, why)
	}
	for _, f := range ev.want.Acknowledged {
		c := ev.by[f]
		if strong := c.OK + c.Weak; c.Weak > 0 && c.OK > 0 && (c.OK == 1 || float64(c.OK) < minStrong*float64(strong)) {
			reasons = append(reasons, fmt.Sprintf("only %d of %d %ss were acknowledged with the configured guarantee, the others weakly", c.OK, strong, f))
		}
	}
	if !ev.sends {
		return ev.coded(ReasonTooLittleLoad, reasons...) // a workload without sends needs neither partitions nor replicas
	}
	if ids, should := ev.unused(in.Expected); len(ids) > 0 && should {
		reasons = append(reasons, fmt.Sprintf("nothing was sent to partition %s", list(ids)))
	}
	reasons = append(reasons, ev.weakly()...)
	if polls := ev.by[histories.Poll]; polls != nil && polls.OK > 0 && !ev.found {
		reasons = append(reasons, fmt.Sprintf("none of %d polls returned a message", polls.OK))
	}
	missing := ev.unread(in.Expected)
	if !in.NoScans {
		missing = append(missing, ev.unknownReplicas(in)...)
	}
	return append(ev.coded(ReasonTooLittleLoad, reasons...), ev.coded(ReasonMissingEvidence, missing...)...)
}

// unread names the partitions without an acknowledged message whose end is not known: messages in
// doubt may be there. For the other partitions, see missing.
func (ev *evidence) unread(e *Expected) []string {
	return ev.partitions("no client read partition %s to its end", func(p *recorded.Part) bool {
		return int(p.ID) < e.Partitions && ev.parts[p.ID] != nil && ev.acked[p.ID] == 0 && !p.Truth.Known && !p.Over.Is()
	})
}

// weakly names the partitions that acknowledged no send as promised, though many would be expected
// at the rate of the others.
func (ev *evidence) weakly() []string {
	var all histories.OpCounts
	for _, c := range ev.parts {
		all.Add(*c)
	}
	return ev.partitions("no send to partition %s was acknowledged with the configured guarantee", func(p *recorded.Part) bool {
		c := ev.parts[p.ID]
		if c == nil || p.Brief {
			return false
		}
		others := all.Total() - c.Total()
		return c.OK == 0 && others > 0 && c.Total()*all.OK >= manyAcks*others
	})
}

// short returns a reason if the load was much shorter than planned. A workload may end early, and
// notes that.
func (ev *evidence) short(want time.Duration) string {
	n, end := ev.run.Events.Load(), ev.last
	switch {
	case n != nil && n.Load.Done:
		return ""
	case n != nil:
		end = n.Time
	case ev.run.Events.Recovery() != nil:
		end = ev.run.Events.Recovery().Time
	}
	if lasted := time.Duration(end - ev.first); float64(lasted) < minLoad*float64(want) {
		return fmt.Sprintf("the workload ran for %s of the planned %s", histories.Seconds(int64(max(0, lasted))), histories.Seconds(int64(want)))
	}
	if n != nil && float64(ev.invoked) < minLoad*float64(n.Load.Invoked) {
		return fmt.Sprintf("the history has only %d of %d workload operations", ev.invoked, n.Load.Invoked)
	}
	counted := n != nil && n.Load.Invoked > 0
	if quiet := want - time.Duration(ev.last-ev.first); !counted && quiet > max(want/2, busyTime) {
		return fmt.Sprintf("no operation was attempted in the last %s of the workload", histories.Seconds(int64(quiet)))
	}
	return ""
}

// unused returns the partitions to which nothing was sent, and whether there were enough sends for
// all.
func (ev *evidence) unused(e *Expected) (ids []int32, should bool) {
	if !ev.want.Spread {
		return nil, false
	}
	sends := int64(0)
	for p := range int32(e.Partitions) {
		if c := ev.parts[p]; c != nil {
			sends += c.Total()
		} else {
			ids = append(ids, p)
		}
	}
	return ids, sends >= int64(e.Partitions)
}

// unknownReplicas names the nodes or leaders whose content is unknown.
func (ev *evidence) unknownReplicas(in *Input) []string {
	var members []string
	for _, nodes := range ev.run.Events.Groups() {
		members = append(members, nodes...)
	}
	n, want := len(slices.Compact(slices.Sorted(slices.Values(members)))), in.Expected.Nodes
	if n > 0 && n < want {
		return []string{fmt.Sprintf("only %d of %d nodes are recorded as members of a replication group", n, want)}
	}
	return ev.partitions(fmt.Sprintf("not all %d nodes were scanned for partition %%s", want), func(p *recorded.Part) bool {
		return n == 0 && in.Promise.Groups == 0 && ev.acked[p.ID] > 0 && !p.Over.Is() && p.CompleteScans() < want
	})
}

// unnoted names the missing notes about the end. Without them, a forbidden loss may go unseen.
func (ev *evidence) unnoted(in *Input) []string {
	n := ev.run.Events.Recovery()
	if n == nil {
		return []string{"the history does not record whether the cluster recovered after the faults"}
	}
	return ev.partitions("the history does not record the final leader of partition %s", func(p *recorded.Part) bool {
		return ev.sends && !in.NoScans && in.Promise.Groups > 0 && n.Err == "" && p.Leader == "" && !p.Over.Is()
	})
}

// beside returns what could not be judged, whatever the verdict.
func (ev *evidence) beside(in *Input, checkers []checker.Checker) []string {
	var classes []string
	reasons := untestedFailover(ev.faults)
	for _, c := range checkers {
		if s, ok := c.(checker.Scanner); ok && in.NoScans && ev.sends {
			for _, class := range s.NeedsScans() {
				classes = append(classes, string(class))
			}
		}
	}
	if len(classes) > 0 {
		reasons = append(reasons, fmt.Sprintf("not checked: %s, because this system does not support reading individual replicas", strings.Join(classes, ", ")))
	}
	if in.Expected != nil && ev.sends {
		if ids, should := ev.unused(in.Expected); len(ids) > 0 && !should {
			reasons = append(reasons, fmt.Sprintf("there were fewer sends than partitions: %d of %d partitions got none", len(ids), in.Expected.Partitions))
		}
	}
	return reasons
}
