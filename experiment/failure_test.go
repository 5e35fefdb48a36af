package experiment

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/report"
)

// A smaller run has the same failure at another node and time.
func TestFailureLeavesDetailsOut(t *testing.T) {
	of := func(why string) Failure { return failureOf(&report.Finding{Permitted: true, Why: why}) }
	require.Equal(t, of("no disk has it [wipe n1 at 14.6s]"), of("no disk has it [wipe n2 at 1.2s]"))
	require.NotEqual(t, of("no disk has it [wipe n1 at 14.6s]"), of("an operator forced a promote [n1 at 14.6s]"))
}
