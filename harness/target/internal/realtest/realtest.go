// Package realtest has helpers for tests that start a real system in the linux environment. Only
// tests may import it.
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
	"github.com/assay-project/assay/harness/env/linux"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/internal/trends/stats"
)

// System is a real system that can run on this machine.
type System struct {
	t       *testing.T
	target  *target.Target
	catalog experiment.Catalog
	// Spec configures each run. Initially, it has the defaults and no faults.
	Spec experiment.Spec
}

// Require downloads a system if necessary. If the system cannot run on this machine, the test is
// skipped, except in CI, where it fails.
func Require(t *testing.T, system *target.Target) *System {
	t.Helper()
	return newSystem(t, system, os.Getenv("CI") == "true")
}

// Optional is like Require, but skips the test in CI too, unless ASSAY_ALL_SYSTEMS=1. The nightly
// workflow sets that where it installs every system.
func Optional(t *testing.T, system *target.Target) *System {
	t.Helper()
	return newSystem(t, system, os.Getenv("ASSAY_ALL_SYSTEMS") == "1")
}

func newSystem(t *testing.T, system *target.Target, required bool) *System {
	t.Helper()
	trials.Integration(t, "starts a real "+system.Name)
	err := linux.Available(t.Context())
	if err == nil {
		_, err = system.Server.Fetch(t.Context(), target.Wanted{}, t.Output())
	}
	if err != nil && !required {
		t.Skipf("SKIPPED, NO REAL %s WAS TESTED: %v", strings.ToUpper(system.Name), err)
	}
	require.NoError(t, err)
	s := &System{t: t, target: system, catalog: experiment.Standard(), Spec: experiment.Default()}
	s.catalog.Targets = append(s.catalog.Targets, system)
	s.catalog.Workloads = append(s.catalog.Workloads, experiment.QueueWorkload())
	s.Spec.Env, s.Spec.Target, s.Spec.Nemesis = experiment.EnvLinux, system.Name, []string{"none"}
	return s
}

// LoadPlan sets the fault plan for later runs, given its name or file path.
func (s *System) LoadPlan(name string) {
	s.t.Helper()
	var err error
	s.Spec.Plan, err = s.catalog.ReadPlan(name)
	require.NoError(s.t, err)
}

// Run performs one run with the given options. The test fails unless the verdict is valid or
// permitted.
func (s *System) Run(options map[string]string) judge.Summary {
	s.t.Helper()
	spec := s.Spec
	spec.Options = maps.Clone(options)
	return assaytest.Run(s.t, spec, assaytest.With(s.catalog), assaytest.AllowPermitted()).Summary
}

// RequireViolation runs the spec, which must be INVALID, and returns the cause of its first incident.
func (s *System) RequireViolation() string {
	s.t.Helper()
	return assaytest.Run(s.t, s.Spec, assaytest.With(s.catalog), assaytest.ExpectInvalid()).Summary.Incidents[0].Cause.Text
}

// RequireAllowedAnomaly requires that a run shows an anomaly of the given class that the guarantee
// allows. It makes several attempts, because a simulated power loss keeps a random amount of data,
// which may be all of it.
func (s *System) RequireAllowedAnomaly(class checker.Class, options map[string]string) {
	s.t.Helper()
	got := s.Run(options)
	for attempt := 1; attempt < stats.SeedLimit(1) && got.Exit == judge.ExitValid; attempt++ {
		got = s.Run(options)
	}
	require.Equal(s.t, judge.ExitPermitted, got.Exit)
	require.True(s.t, slices.ContainsFunc(got.Anomalies, func(a judge.AnomalySummary) bool { return a.Class == class }))
}
