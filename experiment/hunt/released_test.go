package hunt

import (
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/internal/trends/memory"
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
			strict := json.NewDecoder(strings.NewReader(readFile(t, dir, ResultFile)))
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

// A failure history may have a loss under its former ID, which lacks the fate.
func TestLossWithAFormerIDStaysInTheHistory(t *testing.T) {
	const current = "lost-write-e7c09787"
	testdata, dir := filepath.Join("..", "..", "ci", "released", "testdata"), t.TempDir()
	archive := filepath.Join(testdata, "runs", "3f75ddff-hunt-loss.tar.gz")
	out, err := exec.CommandContext(t.Context(), "tar", "-xzf", archive, "-C", dir, current).CombinedOutput()
	require.NoError(t, err, "%s", out)
	run := filepath.Join(dir, current, "run")
	res, err := systems.Catalog().Judge(t.Context(), run, experiment.JudgeOptions{})
	require.NoError(t, err)
	loss := findValue(allFailures(res), func(f *failure) bool { return f.id() == current })
	require.NotNil(t, loss)
	withoutFate := loss.Symptom
	withoutFate.Fate = ""
	former := withoutFate.id()
	require.NotEqual(t, current, former)

	stored := strings.ReplaceAll(readFile(t, testdata, filepath.Join("pasts", "3f75ddff.json")), current, former)
	file := filepath.Join(dir, "past.json")
	require.NoError(t, os.WriteFile(file, []byte(stored), 0o644))
	history, warning := memory.Load(file)
	require.Empty(t, warning)
	loaded, err := json.Marshal(history)
	require.NoError(t, err)
	require.JSONEq(t, strings.Replace(stored, `"past_format": 2`, `"past_format": 3`, 1), string(loaded))
	i := slices.IndexFunc(history.Problems, func(p *memory.Problem) bool { return p.ID == former })
	require.GreaterOrEqual(t, i, 0)
	problem, problems := history.Problems[i], len(history.Problems)

	// Each rerun of its plan has the same loss, now with a fate.
	reruns := newRetest(problem)
	for _, isNeeded := reruns.nextSeed(); isNeeded; _, isNeeded = reruns.nextSeed() {
		reruns.add(outcomeOf(res, problem.Plan.Symptom))
	}
	require.Zero(t, reruns.Passed)
	sightings, err := Sightings(t.Context(), systems.Catalog(), run)
	require.NoError(t, err)
	tonight := history.Nights[len(history.Nights)-1].StartTime.Add(24 * time.Hour)
	history.Add(memory.Night{StartTime: tonight}, memory.Observation{
		ID: "1/1", Build: memory.Build{System: problem.Symptom.Target}, Sightings: sightings, Reruns: []memory.Rerun{reruns.Rerun},
	})
	require.Len(t, history.Problems, problems)
	report := history.Report(tonight)
	require.Empty(t, report.New)
	require.Len(t, report.Ongoing, 1)
	entry := report.Ongoing[0]
	require.Equal(t, former, entry.ID)
	require.Equal(t, []string{current}, entry.Groups)
	require.Zero(t, entry.CleanReruns)
	require.Zero(t, entry.Fixed)
}

// replacedIDs has the current ID of each failure that a saved hunt reported without its fate.
var replacedIDs = map[string]string{"lost-write-0b9e3069": "lost-write-818c21f2"}

// newViolations has the invariant that a group's first run violates, and that its release did not check.
var newViolations = map[string]string{"lost-write-e7c09787": "leader-term-monotonic"}

// requireSameGroup checks the first run of a released group again. The run must open the same
// group, and the IDs in the hunt's reports must accept all its failures, except for replacedIDs and newViolations.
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
		isNewlyChecked := g.Symptom.Detail != "" && g.Symptom.Detail == newViolations[released.ID]
		require.Equal(t, !isNewlyChecked, g.Accepted, "a run of %s has the new symptom %+v", released.ID, g.Symptom)
	}
}
