package hunt

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
)

func TestHuntUsesOrRejectsItsSpec(t *testing.T) {
	prepare := func(s experiment.Spec, modes ...string) (*hunter, error) {
		h := &hunter{setup: setup{Options: testOptions(t), catalog: experiment.Standard()}}
		h.Spec, h.Modes = s, modes
		return h, h.prepare(t.Context())
	}
	h, err := prepare(experiment.Spec{Mode: "isr", Workload: "log"})
	require.NoError(t, err)
	require.Len(t, h.result.Configurations, 1)
	require.Equal(t, "isr", h.result.Configurations[0].Mode)

	for want, s := range map[string]experiment.Spec{
		"Nemesis":  {Nemesis: []string{"kill"}},
		"Plan":     {Plan: experiment.PlanFile{File: "leader-down"}},
		"Gate":     {Gate: experiment.Gate{MaxUnavailable: 1}},
		"fail-on":  {Gate: experiment.Gate{FailOn: []string{"loss"}}},
		"mode isr": {Mode: "isr"},
	} {
		_, err := prepare(s, "dledger")
		require.ErrorContains(t, err, want)
	}
}

func TestWorkloadFlagReplacesTheDefaultWorkload(t *testing.T) {
	h := &hunter{setup: setup{Options: testOptions(t), catalog: experiment.Standard()}}
	h.Spec, h.Workloads = experiment.Default(), []string{"txn"}
	h.Spec.Pinned = []string{"workload"} // as by --target with --workload
	require.NoError(t, h.prepare(t.Context()))
	require.Len(t, h.result.Configurations, 1)
	require.Equal(t, "txn", h.result.Configurations[0].Workload)
}
