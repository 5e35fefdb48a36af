//go:build linux

package experiment_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/findings"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/nemesis/planfile"
	"github.com/assay-project/assay/systems"
)

// A list of known reproducers would say nothing about unknown bugs.
func TestNoDecisiveEpisodeCopiesAFinding(t *testing.T) {
	all, err := findings.All()
	require.NoError(t, err)
	known := make(map[string]string)
	for _, f := range all {
		for _, node := range []yaml.Node{f.Plan, f.Bad.Plan} {
			var plan struct{ Strikes []struct{ Fault string } }
			if node.Kind != yaml.MappingNode {
				continue
			}
			require.NoError(t, node.Decode(&plan), f.Name)
			faults := f.System()
			for _, s := range plan.Strikes {
				faults += " " + s.Fault
			}
			known[faults] = f.Name
		}
	}
	require.NotEmpty(t, known)
	for _, spec := range []experiment.Spec{
		{Target: "kafka"}, {Target: "nats"}, {Target: "etcd"},
		{Target: "rocketmq", Mode: "master-slave"}, {Target: "rocketmq", Mode: "dledger"}, {Target: "rocketmq", Mode: "controller"},
	} {
		spec.Env, spec.Seed, spec.Nemesis = "linux", 1, []string{nemesis.SwarmDecisive}
		plan, _, err := systems.Catalog().Forecast(spec)
		require.NoError(t, err)
		episodes := make(map[string]string)
		for _, s := range plan.Strikes {
			episodes[s.Scenario] += " " + s.Fault
		}
		require.NotEmpty(t, episodes)
		for name, faults := range episodes {
			require.Empty(t, known[spec.Target+faults], "%s in %s mode", name, spec.Mode)
		}
	}
}

func TestSavedDecisivePlanStillScansASimulation(t *testing.T) {
	catalog := systems.Catalog()
	plan, _, err := catalog.Forecast(experiment.Spec{Mode: "dledger", Seed: 1, Nemesis: []string{nemesis.SwarmDecisive}})
	require.NoError(t, err)
	require.True(t, plan.Scans)
	faults, err := nemesis.NewSet(nemesis.Builtin()...)
	require.NoError(t, err)
	saved, err := faults.ReadPlan(bytes.NewReader(planfile.Marshal(plan)), time.Minute)
	require.NoError(t, err)
	require.Equal(t, plan, saved)
}
