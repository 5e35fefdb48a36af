package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/nemesis/plans"
)

// TestClassicsExactly runs the classic failure scenarios in nemesis/plans under deterministic
// simulation, using the commands in each plan's header comment. Each command must exit with the
// code stated there, or 0, and every planned fault must take effect.
func TestClassicsExactly(t *testing.T) {
	trials.Integration(t, "runs every built-in plan")
	trials.ExactReplay(t, sim.Repeatable().Why)
	files, err := filepath.Glob("../nemesis/plans/*.yaml")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	command := regexp.MustCompile(`(?m)^# assay (run .*?)(?: \(exit (\d)\))?$`)
	for _, file := range files {
		b, err := os.ReadFile(file)
		require.NoError(t, err)
		headers := command.FindAllStringSubmatch(string(b), -1)
		require.NotEmpty(t, headers, "%s has no line that says how to run it", file)
		for _, header := range headers {
			if strings.Contains(header[1], "--target ") { // plans for real systems are run by their target's tests
				continue
			}
			t.Run(strings.TrimSuffix(filepath.Base(file), ".yaml"), func(t *testing.T) {
				t.Parallel()
				args := strings.Fields(strings.ReplaceAll(header[1], "nemesis/plans", "../nemesis/plans"))
				require.Contains(t, args, file)
				want := 0
				if header[2] != "" {
					want = int(header[2][0] - '0')
				}
				// A broker change alters a seed's timing, so the seed may miss a trigger. Try
				// several seeds.
				var missed []string
				for range 5 {
					injections, code := runAndReadInjections(t, args)
					require.NotEmpty(t, injections)
					missed = missed[:0]
					for _, s := range injections {
						if s.Missed || !s.Felt() {
							missed = append(missed, fmt.Sprintf("%s of %v: %s %s", s.Fault, s.Nodes, s.Effect, s.Err))
						}
					}
					if len(missed) == 0 {
						require.Equal(t, want, code)
						return
					}
					require.Contains(t, []int{0, 2, 4}, code)
					args = withNextSeed(t, args)
				}
				require.Empty(t, missed, "some faults had no effect with each of five seeds")
			})
		}
	}
}

// withNextSeed returns a copy of args with the value of --seed incremented.
func withNextSeed(t *testing.T, args []string) []string {
	t.Helper()
	i := slices.Index(args, "--seed") + 1
	require.Positive(t, i, "%v has no --seed", args)
	seed, err := strconv.Atoi(args[i])
	require.NoError(t, err)
	args = slices.Clone(args)
	args[i] = strconv.Itoa(seed + 1)
	return args
}

// runAndReadInjections runs an experiment, and returns its fault injections and its exit code.
func runAndReadInjections(t *testing.T, args []string) ([]histories.Strike, int) {
	t.Helper()
	r := runCLI(t, append(args, "--json", "--keep", "always", "--store", t.TempDir())...)
	var out struct {
		Run string `json:"run"`
	}
	require.NoError(t, json.Unmarshal([]byte(r.stdout), &out), r.stderr)
	run, err := histories.OpenRun(out.Run)
	require.NoError(t, err)
	h, _, err := histories.ReadFile(run.Path(histories.HistoryFile))
	require.NoError(t, err)
	return histories.EventsOf(h).Strikes, r.code
}

func TestPlanByNameOrPath(t *testing.T) {
	t.Chdir(t.TempDir())
	want, err := experiment.Standard().ReadPlan("figure-8")
	require.NoError(t, err)
	for _, path := range []string{"figure-8.yaml", "nemesis/plans/figure-8.yaml", "./nemesis/plans/figure-8"} {
		got, err := experiment.Standard().ReadPlan(path)
		require.NoError(t, err)
		require.Equal(t, want.Plan, got.Plan)
	}
	other, err := plans.Read("leader-down")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile("figure-8.yaml", other, 0o644))
	got, err := experiment.Standard().ReadPlan("figure-8.yaml")
	require.NoError(t, err)
	require.NotEqual(t, want.Plan, got.Plan, "a user's file must take precedence over a built-in plan")
}
