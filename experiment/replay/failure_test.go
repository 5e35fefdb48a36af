package replay

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/report"
)

// A shrunk run may reproduce the same failure on a different node and at a different time.
func TestFailureIdentityIgnoresNodeAndTime(t *testing.T) {
	failureWithReason := func(reason string) Failure {
		stored := report.Document{Findings: []report.Finding{{Permitted: true, Why: reason}}}
		stored.Upgrade()
		return failureOf(&stored.Findings[0])
	}
	require.Equal(t, failureWithReason("no disk has it [wipe n1 at 14.6s]"), failureWithReason("no disk has it [wipe n2 at 1.2s]"))
	require.NotEqual(t, failureWithReason("no disk has it [wipe n1 at 14.6s]"), failureWithReason("an operator forced a promote [n1 at 14.6s]"))
}

func TestOnlyANonlinearizableRunReproducesThatGateFailure(t *testing.T) {
	gated := func(result string) *report.Document {
		condition := judge.GateCondition{Name: experiment.LinearizabilityCondition, Status: judge.GatePassed}
		if result == checker.NotLinearizable {
			condition.Status = judge.GateFailed
		}
		return &report.Document{Summary: judge.Summary{
			Linearizability: checker.Linearizability{Result: result},
			Gate:            &judge.GateResult{Conditions: []judge.GateCondition{condition}},
		}}
	}
	failed := gated(checker.NotLinearizable)
	failure, ok := WorstFailure(failed)
	require.True(t, ok)
	require.Equal(t, checker.Nonlinearizable, failure.Class)
	require.True(t, reproducesFailure(failed, gated(checker.NotLinearizable)))
	require.False(t, reproducesFailure(failed, gated(checker.Linearizable)))

	failed.Summary.Anomalies = []judge.AnomalySummary{{Class: checker.LostWrite}}
	failure, _ = WorstFailure(failed)
	require.Equal(t, checker.LostWrite, failure.Class, "a violated guarantee is more serious")
}
