package experiment

import (
	"testing"

	"github.com/stretchr/testify/require"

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
