// This file selects the restarts whose data directories are evidence of an incident.

package cause

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/grouping"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/fates"
	"github.com/assay-project/assay/checker/internal/exits"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// maxRestarts is the number of restarts that an incident lists.
const maxRestarts = 3

// restartsOf returns each node's first stop before it had recovered, and then the restarts without a lost write.
func (an *analyzer) restartsOf(inc *grouping.Incident, c *judge.Cause) (all []judge.Restart) {
	add := func(r judge.Restart) {
		if len(all) < maxRestarts && !slices.ContainsFunc(all, func(other judge.Restart) bool { return other.Node == r.Node }) {
			all = append(all, r)
		}
	}
	for _, s := range an.Stops {
		if s.Fault != nil && an.hasStop(inc, s) {
			r := an.restartAfter(s.Fault, s.Note.Node(), s.At)
			r.FailedStart = s.Kind == exits.FailedStart || s.Kind == exits.Silent
			r.Files, r.Named = s.Files, s.Named
			add(r)
		}
	}
	lost := inc.MembersWith(func(d *grouping.Member) bool { return d.Class == checker.LostWrite })
	if len(lost) == 0 || c.Name == CutOff || c.Name == SplitBrain { // those lose data in a failover
		return all
	}
	write := an.LostWriteOf(lost[0].Anomaly)
	for _, i := range slices.Backward(c.Faults) {
		fault := &an.Run.Events.Strikes[i]
		precedesWrite := write != nil && fault.To < write.Call
		if !records.StopsProcess(fault) || fault.Harm == histories.HarmDisk || precedesWrite {
			continue
		}
		for _, node := range fault.Nodes {
			if c.Fates[node] == fates.NeverWritten.String() {
				continue
			}
			until := an.Run.End()
			isLater := func(next *histories.Strike) bool { return next.From > fault.To }
			if next := an.Run.Timeline.First(timeline.Ever(), timeline.On(node), records.EndsProcess, isLater); next != nil {
				until = next.From
			}
			r := an.restartAfter(fault, node, until)
			r.Files, r.Named = exits.DamagedFiles(fault, node, exits.Output(an.Logs, node, fault.From, until))
			add(r)
		}
	}
	return all
}

// hasStop reports whether one of an incident's anomalies is a stop, or is a stall that it caused.
func (an *analyzer) hasStop(inc *grouping.Incident, s *exits.Stop) bool {
	if o := an.onsets.Of(inc.Namesake.Anomaly); o != nil && o.Stop == s {
		return true
	}
	return slices.ContainsFunc(inc.Members, func(d *grouping.Member) bool {
		return d.Class == checker.Invariant && slices.Contains(d.Witnesses, s.Note.Index)
	})
}

func (an *analyzer) restartAfter(fault *histories.Strike, node string, until int64) judge.Restart {
	return judge.Restart{Node: node, Fault: records.FaultIndex(an.Run, fault), FaultMS: fault.From / 1e6, From: fault.From, To: until}
}
