package main

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/testing/trials"
)

// TestPlansCatchTheirMutants runs each isr-mode plan in nemesis/plans against the mutants that use
// it for their targeted run. TestClassicsExactly in package cli checks that the unmodified broker
// passes these plans. This test also runs the examples of examples.md and of the causes, and some
// mutants in Docker, to reuse the shared binary.
func TestPlansCatchTheirMutants(t *testing.T) {
	trials.Integration(t, "builds mutants")
	root, err := filepath.Abs(filepath.Join("..", ".."))
	require.NoError(t, err)
	all, err := loadMutants(".")
	require.NoError(t, err)
	t.Chdir(root) // plan paths are relative to the module root
	dir := t.TempDir()
	shared, err := buildShared(t.Context(), root, dir, all)
	require.NoError(t, err)
	t.Run("anomaly-examples", func(t *testing.T) { testAnomalyExamples(t, root, dir, shared) })
	t.Run("cause-examples", func(t *testing.T) { testCauseExamples(t, root, shared) })
	t.Run("hunt", func(t *testing.T) { testHuntReportsEachMutant(t, shared) })
	t.Run("docker", func(t *testing.T) { testEarlyAcksInDocker(t, shared) })
	testEarlyAcksWithoutEventLogs(t, shared)
	t.Run("decisive", func(t *testing.T) { testDecisiveEpisodes(t, shared) })
	caught := make(map[string]bool)
	for _, m := range all {
		i := slices.Index(m.Run, "--plan")
		if m.Mode != "isr" || i < 0 {
			continue
		}
		plan := filepath.Base(m.Run[i+1])
		caught[plan] = true
		t.Run(strings.TrimSuffix(plan, ".yaml")+"/"+m.ID, func(t *testing.T) {
			b := shared.getOrBuild(t.Context(), root, dir, m)
			require.NoError(t, b.err)
			set, err := m.targetedSeedSet(significanceAmong(all).targetedSeeds())
			require.NoError(t, err)
			catches := func(seed uint64) bool { return b.runSeed(t.Context(), set.flags, seed).Exit == judge.ExitInvalid }
			require.True(t, slices.ContainsFunc(set.seeds, catches), "no seed is INVALID with %v", set.flags)
		})
	}
	for _, plan := range []string{
		"fetches-of-an-old-epoch", "last-fetch-before-a-shrink", "last-in-sync", "last-replica-standing", "lost-alter-partition", "same-node-empty-disk",
		"shrink-under-way", "truncation-by-high-watermark", "two-fast-failovers", "unclean-election", "wiped-eligible-replica", "zombie-controller", "zombie-leader-isr",
	} {
		require.True(t, caught[plan+".yaml"], "no mutant names the plan %s", plan)
	}
}
