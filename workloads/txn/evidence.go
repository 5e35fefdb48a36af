package txn

import (
	"context"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

// groupEvidence makes a run inconclusive if it has group members, but none of them could add an
// offset to a transaction. judge.Evidence cannot express that, because the members are optional.
type groupEvidence struct{}

// Name implements checker.Checker.
func (groupEvidence) Name() string { return "exactly-once" }

// Check implements checker.Checker.
func (groupEvidence) Check(_ context.Context, h histories.Reader) checker.Result {
	members, lastError := false, ""
	for op := range h.Ops() {
		switch {
		case op.Member == nil, op.Transactor != nil && op.Transactor.ID == probeID:
			continue
		case op.F == histories.Commit && op.Type == histories.OK:
			return checker.Result{Verdict: checker.Valid}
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
		Reason:  "no group member added an offset to a transaction (--set " + optMembers + "=0 runs without the group)" + lastError,
	}
}
