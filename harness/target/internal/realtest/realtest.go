// Package realtest helps the tests that start a real system, in the environment linux. Only tests
// may import it.
package realtest

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/cluster/linux"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/trials"
)

// System is a real system that can run on this machine.
type System struct {
	t       *testing.T
	catalog experiment.Catalog
	// Spec is that of each run. It begins with the defaults, and without faults.
	Spec experiment.Spec
}

// Need fetches a system. It skips the test if the system cannot run here, but fails it in CI.
func Need(t *testing.T, system *target.Target) *System {
	t.Helper()
	return open(t, system, os.Getenv("CI") == "true")
}

// Want is Need for a system that CI may lack.
func Want(t *testing.T, system *target.Target) *System {
	t.Helper()
	return open(t, system, false)
}

func open(t *testing.T, system *target.Target, needed bool) *System {
	t.Helper()
	trials.Integration(t, "starts a real "+system.Name)
	err := linux.Available(t.Context())
	if err == nil {
		_, err = system.Server.Fetch(t.Context(), target.Wanted{}, t.Output())
	}
	if err != nil && !needed {
		t.Skipf("SKIPPED, NO REAL %s WAS TESTED: %v", strings.ToUpper(system.Name), err)
	}
	require.NoError(t, err)
	s := &System{t: t, catalog: experiment.Standard(), Spec: experiment.Default()}
	s.catalog.Targets = append(s.catalog.Targets, system)
	s.catalog.Workloads = append(s.catalog.Workloads, experiment.QueueWorkload())
	s.Spec.Env, s.Spec.Target, s.Spec.Nemesis = experiment.EnvLinux, system.Name, nil
	return s
}

// Plan gives the runs a plan, by its name or its file.
func (s *System) Plan(name string) {
	s.t.Helper()
	var err error
	s.Spec.Plan, err = s.catalog.ReadPlan(name)
	require.NoError(s.t, err)
}

// Run makes a run with some options. The test fails unless it is valid or permitted.
func (s *System) Run(options map[string]string) judge.Summary {
	s.t.Helper()
	spec := s.Spec
	spec.Options = maps.Clone(options)
	return assaytest.Run(s.t, spec, assaytest.With(s.catalog), assaytest.AllowPermitted()).Summary
}

// Loses requires that a run shows a permitted anomaly of a class. It tries some times, because a
// power loss draws how much survives, and that may be everything.
func (s *System) Loses(class checker.Class, tries int, options map[string]string) {
	s.t.Helper()
	got := s.Run(options)
	for try := 1; try < tries && got.Exit == judge.ExitValid; try++ {
		got = s.Run(options)
	}
	require.Equal(s.t, judge.ExitPermitted, got.Exit)
	require.True(s.t, slices.ContainsFunc(got.Anomalies, func(a judge.AnomalySummary) bool { return a.Class == class }))
}
