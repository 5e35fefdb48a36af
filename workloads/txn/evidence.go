package txn

import (
	"context"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// groupEvidence is a checker that makes a run inconclusive if it has consumer group members, but
// none of them committed a transaction that processed input records. judge.Evidence, which lists
// the ops that must succeed, cannot express that, because the members are optional.
type groupEvidence struct{}

// Name implements checker.Checker.
func (groupEvidence) Name() string { return "exactly-once" }

// Check implements checker.Checker.
func (groupEvidence) Check(_ context.Context, h histories.Reader) checker.Result {
	members, lastError, hasInput := false, "", make(map[int64]bool)
	for op := range recorded.Of(h).WalkOps() {
		switch {
		case op.F == histories.Process:
			hasInput[op.Txn] = true
		case op.F == histories.CommitTxn && op.Type == histories.OK && hasInput[op.Txn]:
			return checker.Result{Verdict: checker.Valid}
		case op.Member == nil && !hasInput[op.Txn], op.Transactor != nil && op.Transactor.ID == probeID:
			continue
		case op.Err != "":
			lastError = "; last error: " + op.Err
		}
		members = true
	}
	if !members {
		return checker.Result{Verdict: checker.Valid}
	}
	return checker.Result{
		Verdict: checker.Unknown,
		Reason:  "no group member committed a transaction (--set " + optMembers + "=0 runs without the group)" + lastError,
	}
}
