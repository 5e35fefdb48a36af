// Package replicas compares the replicas with each other after the faults, and with the clients'
// earlier reads. It finds rolled-back-read, replica-divergence and weak-ack-lie (a message is on
// fewer replicas than its acknowledgement guaranteed). It needs scans, in which the harness reads
// each replica's log directly. Interim scans, which are made during the workload, are compared with
// the acknowledgements.
//
// The definitions are in cli/explain.yaml.
package replicas

import (
	"context"
	"fmt"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Config describes the guarantees of the tested configuration.
type Config struct {
	// Copies is the number of replicas, including the leader, that must have a message when it is
	// acknowledged. With 0 or 1 only the leader must have it, so weak-ack-lie is not checked.
	Copies int
	// CommittedScans means that scans return committed entries only.
	CommittedScans bool
	// LaggingScans means that a scan may trail the replica's log for any time, because it shows a
	// state machine. A replica that lacks only the newest messages is then inconclusive, and the
	// scans prove nothing about Copies.
	LaggingScans bool
	// Compacted reports whether compaction may have removed a message before an interim scan. It may
	// be nil.
	Compacted func(value int64) bool
}

// Checker checks replicas. Its running time is linear in the number of messages sent, read and
// stored.
//
// Result.Figures has the number of anomalies of each class, and:
//
//   - replicas_behind: replicas with a shorter log than the leader
//   - replicas_scanned: replicas with a complete scan
//   - under_copied: acknowledged messages that are on fewer than Copies replicas, but are exempt
//     because a fault destroyed data
type Checker struct{ cfg Config }

var (
	_ checker.Checker  = (*Checker)(nil)
	_ checker.Follower = (*Checker)(nil)
	_ checker.Scanner  = (*Checker)(nil)
)

// New returns the checker.
func New(cfg Config) *Checker { return &Checker{cfg: cfg} }

// Name implements checker.Checker.
func (*Checker) Name() string { return "replicas" }

// FollowsLoss returns the classes that can be side effects of a loss: the lost message may have
// been read before, or may remain on a follower.
func (*Checker) FollowsLoss() []checker.Class {
	return []checker.Class{checker.RolledBackRead, checker.ReplicaDivergence}
}

// NeedsScans returns the classes that cannot be checked without scans.
func (*Checker) NeedsScans() []checker.Class {
	return []checker.Class{checker.ReplicaDivergence, checker.WeakAckLie}
}

// Check implements checker.Checker. The verdict is Unknown without an acknowledged message, or if a
// partition with messages has no complete final read, and fewer than two complete scans.
func (c *Checker) Check(ctx context.Context, h histories.Reader) checker.Result {
	run, err := recorded.Validated(ctx, h)
	if err != nil {
		return finding.Unknown(err.Error())
	}
	cs := &checkState{run: run, cfg: c.cfg, findings: finding.NewMessageSet(run)}
	for p := range finding.UntilCanceled(ctx, &cs.findings, run.Parts) {
		cs.checkPartition(p)
	}
	cs.findings.SetMetric("replicas_behind", float64(cs.behind))
	cs.findings.SetMetric("replicas_scanned", float64(cs.scanned))
	cs.findings.SetMetric("under_copied", float64(cs.underReplicated))
	return cs.findings.Result()
}

// checkState is the state of one call of Check.
type checkState struct {
	run      *recorded.Run
	cfg      Config
	findings finding.Set

	behind, scanned, underReplicated int
}

func (cs *checkState) checkPartition(p *recorded.Part) {
	complete := p.CompleteScans()
	cs.scanned += complete
	if !p.FinalLog.Known && !p.Over.Is() && complete < 2 && len(p.Sends) > 0 && !cs.run.Elsewhere(p) {
		cs.findings.AddInconclusive(fmt.Sprintf("partition %d has unknown final log contents and fewer than two complete scans", p.ID))
	}
	cs.checkRolledBackReads(p)
	cs.checkInterimScans(p)
	cs.checkDivergence(p)
	cs.checkReplicaCounts(p)
	cs.checkLossWithCorruptLeader(p)
}

// checkRolledBackReads reports messages that a client read, but that are missing from the final
// log. Values that were never sent are phantoms, which package delivery reports.
func (cs *checkState) checkRolledBackReads(p *recorded.Part) {
	if !p.FinalLog.Known {
		return
	}
	reported := make(map[int32]bool)
	for _, i := range p.Reads {
		r := &cs.run.Reads[i]
		for _, m := range r.Msgs {
			s := cs.run.SendOf(m.Value)
			isMissing := s >= 0 && cs.run.Sends[s].Part == p.ID && !cs.run.InFinalLog(s)
			precedesFinalRead := r.Done <= p.FinalLog.Began
			if !isMissing || !precedesFinalRead || reported[s] || cs.run.HeldUntilRemoved(p, m) {
				continue
			}
			reported[s] = true
			send := &cs.run.Sends[s]
			cs.findings.Add(checker.Anomaly{
				Class: checker.RolledBackRead, Part: p.ID, Values: []int64{m.Value}, Offsets: []int64{m.Offset},
				Witnesses: []int64{send.Invoke, send.Done, r.Invoke, r.Done, p.FinalLog.Done},
				Explanation: fmt.Sprintf("message %d (%s) was read by process %d from %s at offset %d of partition %d at %s, but %s",
					m.Value, describeOutcome(send), r.Proc, recorded.OrSystem(r.Node),
					m.Offset, p.ID, histories.Seconds(r.Return), finding.DescribeLoss(p, cs.run.Replacement(p, m))),
			})
		}
	}
}

// describeOutcome describes the response to a send.
func describeOutcome(s *recorded.Send) string {
	switch s.Type {
	case histories.OK:
		return "acknowledged"
	case histories.Weak:
		return "weakly acknowledged"
	case histories.Fail:
		return "rejected"
	}
	return "its send is indeterminate"
}
