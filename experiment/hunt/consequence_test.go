package hunt

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/report"
)

func TestOnlyDamageAfterAnUnsafeStepJoinsItsGroup(t *testing.T) {
	loss := newFinding(checker.LostWrite, 10, 1)
	for name, c := range map[string]struct {
		step, later report.Finding
		cause       string
		want        int
	}{
		"a loss":                  {step: violationAt("commit-quorum", 1e9), later: loss, want: 1},
		"an incomplete leader":    {step: violationAt("commit-quorum", 1e9), later: violationAt("leader-completeness", 2e9), want: 1},
		"degraded mode ends":      {step: violationAt("commit-quorum", 1e9), later: violationAt("degraded-mode-ends", 2e9), want: 1},
		"a loss before the step":  {step: violationAt("commit-quorum", 3e9), later: loss, want: 2},
		"a loss by retention":     {step: violationAt("commit-quorum", 1e9), later: loss, cause: "removed-by-retention", want: 2},
		"a loss after dirty read": {step: violationAt("no-dirty-reads", 1e9), later: loss, want: 2},
		"another unsafe step":     {step: violationAt("commit-quorum", 1e9), later: violationAt("log-recovery", 2e9), want: 2},
	} {
		res := new(experiment.Result)
		addIncident(res, c.step)
		later := addIncident(res, c.later)
		later.ToMS, later.Cause.Name = 2000, c.cause
		require.Len(t, groupsWithEventLog(t, res), c.want, name)
	}
}

// A cycle of origins would keep grouping from ending.
func TestConsequenceIsNeverTheOriginOfItsCause(t *testing.T) {
	res := new(experiment.Result)
	addIncident(res, violation("commit-quorum"))
	addIncident(res, violation("maximal-isr"))
	all := allFailures(res)
	first, second := chain{&all[0]}, chain{&all[1]}
	gr, chains := &grouping{hasEventLog: true, placed: first}, []chain{first, second}
	require.Same(t, first[0], gr.originOf(second, chains, origins{}))
	require.Nil(t, gr.originOf(second, chains, origins{first[0]: second[0]}))
}
