package realtest

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/target"
)

// RunForEvents requires a valid run with the given options, and returns the names of the server
// events that it reached. The options must include those on which Target.Events depends.
func (s *System) RunForEvents(options map[string]string) (reached []string) {
	s.t.Helper()
	spec := s.Spec
	spec.Options = options
	spec.Store = s.t.TempDir()
	spec.Keep = experiment.KeepAlways
	res, err := s.catalog.Run(s.t.Context(), spec, experiment.Hooks{})
	require.NoError(s.t, err)
	got := &res.Summary
	require.Equal(s.t, judge.ExitValid, got.Exit, "%+v", got)

	logs, err := filepath.Glob(filepath.Join(got.Run, "nodes", "*.*"))
	require.NoError(s.t, err)
	var lines []string
	for _, name := range logs {
		text, err := os.ReadFile(name)
		require.NoError(s.t, err)
		lines = append(lines, strings.Split(string(text), "\n")...)
	}
	for _, e := range s.target.Events(target.Config{Mode: got.Mode, Nodes: spec.Nodes, Options: options}) {
		if slices.ContainsFunc(lines, e.Matches) {
			reached = append(reached, e.Name)
		}
	}
	return reached
}
