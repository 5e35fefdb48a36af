package hunt

import (
	"encoding/json"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/systems"
)

// Users store group IDs in --accept. An ID hashes the cause and the preceding faults, so a change to
// their analysis can change it too.
func TestReleasedHuntsKeepTheirGroupIDs(t *testing.T) {
	archives, err := filepath.Glob(filepath.Join("..", "..", "ci", "released", "testdata", "runs", "*-hunt-*.tar.gz"))
	require.NoError(t, err)
	require.NotEmpty(t, archives)
	for _, archive := range archives {
		t.Run(strings.TrimSuffix(filepath.Base(archive), ".tar.gz"), func(t *testing.T) {
			dir := t.TempDir()
			out, err := exec.CommandContext(t.Context(), "tar", "-xzf", archive, "-C", dir).CombinedOutput()
			require.NoError(t, err, "%s", out)
			var released Result
			strict := json.NewDecoder(strings.NewReader(readFile(t, dir, resultFile)))
			strict.DisallowUnknownFields()
			require.NoError(t, strict.Decode(&released))
			require.NotEmpty(t, released.Groups)
			var ids []string
			for _, g := range released.Groups {
				ids = slices.AppendSeq(append(ids, g.ID), maps.Keys(g.Also))
			}
			for _, g := range released.Groups {
				requireSameGroup(t, dir, g, ids)
			}
		})
	}
}

// replacedIDs has the current ID of each failure that a saved hunt reported without its fate.
var replacedIDs = map[string]string{"lost-write-0b9e3069": "lost-write-818c21f2"}

// requireSameGroup checks the first run of a released group again. The run must open the same
// group, and the IDs in the hunt's reports must accept all its failures, except for replacedIDs.
func requireSameGroup(t *testing.T, dir string, released *Group, ids []string) {
	t.Helper()
	res, err := systems.Catalog().Judge(t.Context(), filepath.Join(dir, released.ID, "run"), experiment.JudgeOptions{})
	require.NoError(t, err)
	failures := independentFailures(res)
	require.NotEmpty(t, failures, released.ID)
	classify := func(accept ...string) map[string]*Group {
		known, err := newKnownFailures(accept)
		require.NoError(t, err)
		groups := make(map[string]*Group)
		for _, a := range known.groupRun(res, failures, nil, kindSearch).assignments {
			groups[a.group.ID] = a.group
		}
		return groups
	}
	opened := classify()
	require.Contains(t, opened, released.ID)
	require.Equal(t, released.Symptom, opened[released.ID].Symptom)
	ids = slices.Clone(ids)
	for i, id := range ids {
		if current, ok := replacedIDs[id]; ok {
			groups := classify(ids...)
			require.Contains(t, groups, current)
			require.False(t, groups[current].Accepted, "%s hides a loss with a fate", id)
			ids[i] = current
		}
	}
	for _, g := range classify(ids...) {
		require.True(t, g.Accepted, "a run of %s has the new symptom %+v", released.ID, g.Symptom)
	}
}
