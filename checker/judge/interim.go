package judge

// This file decides about divergences for which there is evidence besides the final scans.

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/histories"
)

// interimDivergence decides about damage that a scan showed during the load. Only faults and losses
// before the end of that scan can explain it.
func (a anomaly) interimDivergence() ruling {
	atOffsets := a.atOffsets()
	lost := a.lostWhere(func(l *losses.Loss) bool { return l.At <= a.seen && atOffsets(l) })
	// The final log may no longer show a loss: retention or another loss may have removed its place.
	c := contract.Case{Group: a.losses.Group(a.Part), Began: a.began, Seen: a.seen, Ack: contract.AckFull}
	mayLose := a.losses.Messages.Decide(checker.LostWrite, c, reaches(a.Part))
	if a.witnessesSurvived() {
		mayLose = mayLose.Unproven()
	}
	return losses.Any(a.losses.Messages.Decide(a.Class, c, reaches(a.Part)), lost, mayLose)
}

// witnessesSurvived reports whether the final log has the acknowledged writes among the witnesses.
func (a anomaly) witnessesSurvived() bool {
	return !slices.ContainsFunc(a.Witnesses, func(w int64) bool {
		op := a.run.Op(w)
		if op == nil || op.Type != histories.OK || op.F == histories.Scan {
			return false
		}
		if n := len(op.Msgs); n > 0 {
			return !a.kept(a.Part, op.Msgs[n-1].Offset, op.Msgs[n-1].Value)
		}
		return !a.kept(a.Part, op.Offset, op.Value)
	})
}

type partitionOffset struct {
	part   int32
	offset int64
}

// forbiddenDamage returns the offsets of the interim divergences that are violations.
func (f *facts) forbiddenDamage(report *checker.Report) map[partitionOffset]bool {
	damaged := make(map[partitionOffset]bool)
	for a := range report.All() {
		if a.Kind == checker.Interim && f.rule(a).Status == losses.Forbidden {
			for _, offset := range a.Offsets {
				damaged[partitionOffset{a.Part, offset}] = true
			}
		}
	}
	return damaged
}

// repeatsViolation reports whether the final scans differ where an interim scan has already shown a
// violation, or on a message whose loss is one.
func (a anomaly) repeatsViolation() bool {
	for i, offset := range a.Offsets[:min(len(a.Offsets), len(a.Values))] {
		l := a.losses.Record(a.Part, offset, a.Values[i])
		if a.damaged[partitionOffset{a.Part, offset}] || l != nil && l.Ruling.Status == losses.Forbidden {
			return true
		}
	}
	return false
}
