package experiment_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/systems"
)

func TestUntestedPromiseIsUnknownUnlessWaived(t *testing.T) {
	c := experiment.Standard()
	c.SimTest(t)
	hooks := experiment.Hooks{Child: []string{"-test.run=^" + t.Name() + "$"}}
	spec := experiment.Spec{Mode: "dledger", Nodes: 1, Clients: 1, Seed: 1, Store: t.TempDir()}
	res, err := c.Run(t.Context(), spec, hooks)
	require.NoError(t, err)
	require.Equal(t, []judge.Reason{judge.ReasonUntested}, res.Summary.Reasons)
	require.Contains(t, res.Summary.Unknown[0], "group-commit was not tested: with one client")
	checked, err := c.Judge(t.Context(), res.Summary.Run, experiment.JudgeOptions{})
	require.NoError(t, err)
	require.Equal(t, res.Summary.Unknown, checked.Summary.Unknown)

	spec.Waive = []string{"group-commit"}
	res, err = c.Run(t.Context(), spec, hooks)
	require.NoError(t, err)
	require.Equal(t, judge.ExitValid, res.Summary.Exit)
	require.Contains(t, res.Summary.Reproduce, "--waive group-commit")

	spec.Waive = []string{"group-comit"}
	require.ErrorContains(t, c.Validate(spec), `unknown promise "group-comit"`)
}

// At one operation a second, no write arrives during the sync of another.
func TestAttackIsRepeatedWithinABound(t *testing.T) {
	c := experiment.Standard()
	c.SimTest(t)
	spec := experiment.Spec{Mode: "dledger", Nodes: 1, Rate: 1, Seed: 1, Store: t.TempDir(), Keep: experiment.KeepAlways}
	res, err := c.Run(t.Context(), spec, experiment.Hooks{Child: []string{"-test.run=^" + t.Name() + "$"}})
	require.NoError(t, err)
	require.Contains(t, res.Summary.Reasons, judge.ReasonUntested)
	attacks := 0
	for _, e := range res.Summary.Episodes {
		if e.Scenario == "crash-all" {
			attacks++
		}
	}
	require.Equal(t, 3, attacks)
	runs, err := os.ReadDir(spec.Store)
	require.NoError(t, err)
	require.Len(t, runs, 3, "the replaced runs are kept too")
}

func TestOnlyClustersThatAssayStartsGetTheStandardTest(t *testing.T) {
	for want, spec := range map[string]experiment.Spec{
		"standard": {},
		"none":     {Env: experiment.EnvExternal},
	} {
		require.Equal(t, want, spec.NemesisText())
	}
	spec := experiment.Spec{Env: experiment.EnvExternal, Target: "kafka", Nemesis: []string{"standard"}}
	spec.Remote.Bootstrap = []string{"127.0.0.1:1"}
	require.ErrorContains(t, systems.Catalog().Validate(spec), "only on a cluster that assay starts")
}

func TestStandardTestUsesTheWorkloadsOfTheTarget(t *testing.T) {
	resolve := func(spec experiment.Spec) []experiment.Resolved {
		r, err := systems.Catalog().ResolveOffline(spec)
		require.NoError(t, err)
		all, skipped := r.StandardWorkloads()
		require.Empty(t, skipped)
		return all
	}
	spec := experiment.Spec{Target: "redis", Options: map[string]string{"partitions": "1", "appendfsync": "always"}}
	spec.Gate.FailOn = []string{"lost", "reordered", "nonlinearizable"}
	got := make(map[string][]string)
	for _, r := range resolve(spec) {
		got[r.Workload] = r.Gate.FailOn
		require.Equal(t, "always", r.Options["appendfsync"])
		require.Contains(t, r.Command(), "--workload "+r.Workload)
	}
	require.Equal(t, map[string][]string{"log": spec.Gate.FailOn, "register": {"lost", "nonlinearizable"}, "queue": {"lost", "reordered"}}, got)

	spec.Workload = "log"
	require.Len(t, resolve(spec), 1)
}
