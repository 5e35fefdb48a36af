package judge

import (
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/copies"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/disktrace"
)

// copiesChecker returns the checker that compares each acknowledgement with the guarantee.
func (in *Input) copiesChecker(run *recorded.Run, facts *contract.Facts) checker.Checker {
	replicas, acked := in.Promise.WhenAcked(firstGroup(run))
	visible := in.Promise.Visible
	c := copies.Checker{
		Acked:            copies.Requirement{Copies: replicas, Written: acked.Written, Synced: acked.Synced},
		Visible:          copies.Requirement{Copies: visible.Written, Written: visible.Written, Synced: visible.Synced},
		Auxiliary:        acked.Auxiliary,
		NoAcks:           in.Promise.NoAcks,
		UnverifiedFaults: in.UnverifiedFaults,
	}
	for i := range facts.Damages {
		if d := &facts.Damages[i]; d.Harm == histories.HarmMembers {
			c.Removals = append(c.Removals, copies.Removal{Node: d.Node, From: d.From, Until: d.Until})
		}
	}
	return c
}

// firstGroup returns the members of a replication group. A system that names none has only one.
func firstGroup(run *recorded.Run) []string {
	members := run.Events.Groups()[0]
	if members == nil {
		for _, d := range disktrace.Of(run.Whole()).Disks {
			members = append(members, d.Node)
		}
	}
	return members
}

// measuredCopies returns the measurement of the checker above.
func (j *Judgement) measuredCopies() checker.Acknowledgements {
	for i := range j.Report.Results {
		if a := j.Report.Results[i].Result.Acknowledgements; a != (checker.Acknowledgements{}) {
			return a
		}
	}
	return checker.Acknowledgements{Reason: "the history was not checked"}
}
