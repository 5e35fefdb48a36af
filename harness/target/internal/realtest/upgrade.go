package realtest

import (
	"maps"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness/target"
)

// Upgrades requires a valid run in which every node reports the version to, and then from again.
func (s *System) Upgrades(from, to string, options map[string]string) {
	s.t.Helper()
	options = maps.Collect(maps.All(options))
	options[target.OptVersion], s.Spec.UpgradeTo = from, to
	got := s.Run(options)
	require.Equal(s.t, judge.ExitValid, got.Exit)
	require.Contains(s.t, got.Reproduce, "--upgrade-to "+to)
	reported := make(map[string][]string)
	for _, v := range got.Versions {
		reported[v.Node] = append(reported[v.Node], v.Reported)
	}
	for _, n := range target.NodeNames(s.Spec.Nodes) {
		require.Equal(s.t, []string{to, from}, reported[string(n)], n)
	}
}
