// With complete event logs, a response that contradicts its node's log is a violation, however close
// it is to an allowed loss.

package forge

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	judging "github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
)

// wrongResponse changes a successful completion, or returns false. It must not modify what the op
// points to.
type wrongResponse struct {
	name, f string
	apply   func(run *recorded.Run, op *histories.Op) bool
}

func wrongResponses() []wrongResponse {
	raiseEpoch := func(_ *recorded.Run, op *histories.Op) bool {
		op.Transactor = op.Transactor.Clone()
		op.Transactor.Epoch += 100
		return true
	}
	return []wrongResponse{
		{"foreign-record", histories.Poll, returnForeignRecord},
		{"skipped-record", histories.Poll, func(_ *recorded.Run, op *histories.Op) bool {
			op.Msgs = op.Msgs[min(1, len(op.Msgs)):]
			return len(op.Msgs) > 0
		}},
		{"misplaced-ack", histories.Send, func(_ *recorded.Run, op *histories.Op) bool {
			op.Offset--
			return op.Offset >= 0 && op.Txn == 0
		}},
		{"forgotten-commits", histories.Committed, forgetCommits},
		{"reused-generation", histories.Join, func(_ *recorded.Run, op *histories.Op) bool {
			op.Member = op.Member.Clone()
			op.Member.Generation -= 2
			return op.Member.Generation > 0
		}},
		{"unstored-epoch", histories.InitTxn, raiseEpoch},
		{"unstored-decision", histories.CommitTxn, raiseEpoch},
	}
}

// returnForeignRecord mixes in a message that another branch of the log has at the same offset.
func returnForeignRecord(run *recorded.Run, op *histories.Op) bool {
	for i, m := range op.Msgs {
		for _, s := range run.Sends {
			if s.Part == op.Part && s.Offset == m.Offset && s.Value != m.Value && s.Return < op.Time {
				op.Msgs = slices.Clone(op.Msgs)
				op.Msgs[i].Value = s.Value
				return true
			}
		}
	}
	return false
}

// forgetCommits returns the group's first offset, after an earlier fetch has returned the current one.
func forgetCommits(run *recorded.Run, op *histories.Op) bool {
	first, current, call := int64(0), op.Offset, run.Invocation(op.Index).Time
	for _, o := range run.GroupOffsets {
		if o.Part != op.Part || o.Type != histories.OK || o.Return >= call {
			continue
		}
		if first = cmp.Or(first, max(o.Offset, 0)); o.Offset == current && first < current {
			op.Offset = first
		}
	}
	return op.Offset != current
}

func TestAllowedLossHidesNoWrongResponse(t *testing.T) {
	plans := slices.DeleteFunc(windowPlans(), func(p windowPlan) bool { return !p.losesMessages })
	forged := make(map[string]int)
	for i, workload := range []string{"keyed", "log", "group", "txn"} {
		for _, plan := range trials.Size([]windowPlan{plans[min(i, len(plans)-1)]}, plans) {
			s := simulateLoss(t, plan, workload)
			for _, w := range wrongResponses() {
				for _, op := range s.wrongOps(w, trials.Size(2, 8)) {
					h := slices.Clone(s.h)
					h[op.Index] = op
					j := s.checkWithLogs(t, recorded.Of(h).WithNodes(s.nodeEvents))
					where := fmt.Sprintf("%s at op %d of %s", w.name, op.Index, s.manifest.Reproduce)
					assert.Equal(t, judging.ExitInvalid, j.Exit, where)
					assert.True(t, slices.ContainsFunc(j.Report.Anomalies(), func(a checker.Anomaly) bool {
						return a.Class == checker.Invariant && slices.Contains(a.Witnesses, op.Index)
					}), "no rule names the response: %s", where)
					forged[w.name]++
				}
			}
		}
	}
	assert.Len(t, forged, len(wrongResponses()), "some wrong response fits no run")
}

// simulateLoss tries several seeds, because a power loss sometimes keeps all unflushed data.
func simulateLoss(t *testing.T, plan windowPlan, workload string) *simulation {
	for seed := range uint64(8) {
		if s := simulate(t, plan.spec(t, workload, *firstSeed+seed)); s.withLogs.Report.Count(checker.LostWrite) > 0 {
			return s
		}
	}
	require.FailNow(t, "the plan loses no message", "%s, %s", plan.name, workload)
	return nil
}

// wrongOps returns up to n changed completions near a loss, and as many elsewhere.
func (s *simulation) wrongOps(w wrongResponse, n int) (ops []histories.Op) {
	count := make(map[bool]int)
	for _, i := range rand.New(rand.NewPCG(s.manifest.Seed, 0)).Perm(len(s.h)) {
		op := s.h[i]
		isNear := s.placementOf(&op) == nearLoss
		if op.F == w.f && op.Type == histories.OK && count[isNear] < n && w.apply(s.indexed, &op) {
			ops = append(ops, op)
			count[isNear]++
		}
	}
	return ops
}
