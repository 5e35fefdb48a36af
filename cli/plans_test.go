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

	"github.com/assay-project/assay/harness/cluster/sim"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/trials"
)

// TestClassicsExactly runs each of the plans in nemesis/plans by the commands in its head. They end
// with the exit code that is written there, or 0, and everything that the plan says has happened.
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
		heads := command.FindAllStringSubmatch(string(b), -1)
		require.NotEmpty(t, heads, "%s has no line that says how to run it", file)
		for _, head := range heads {
			if strings.Contains(head[1], "--target ") { // a real system: the tests of its target run it
				continue
			}
			t.Run(strings.TrimSuffix(filepath.Base(file), ".yaml"), func(t *testing.T) {
				t.Parallel()
				args := strings.Fields(strings.ReplaceAll(head[1], "nemesis/plans", "../nemesis/plans"))
				require.Contains(t, args, file)
				want := 0
				if head[2] != "" {
					want = int(head[2][0] - '0')
				}
				// A seed draws other times after a change of the broker, and may miss a moment then.
				var missed []string
				for range 5 {
					strikes, code := carriedOut(t, args)
					require.NotEmpty(t, strikes)
					missed = missed[:0]
					for _, s := range strikes {
						if s.Missed || !s.Felt() {
							missed = append(missed, fmt.Sprintf("%s of %v: %s %s", s.Fault, s.Nodes, s.Effect, s.Err))
						}
					}
					if len(missed) == 0 {
						require.Equal(t, want, code)
						return
					}
					require.Contains(t, []int{0, 2, 4}, code)
					args = nextSeed(t, args)
				}
				require.Empty(t, missed, "nor did it happen with the four seeds before")
			})
		}
	}
}

// nextSeed returns the arguments of a run with the seed after theirs.
func nextSeed(t *testing.T, args []string) []string {
	t.Helper()
	i := slices.Index(args, "--seed") + 1
	require.Positive(t, i, "%v name no seed", args)
	seed, err := strconv.Atoi(args[i])
	require.NoError(t, err)
	args = slices.Clone(args)
	args[i] = strconv.Itoa(seed + 1)
	return args
}

// carriedOut runs an experiment, and returns its strikes and its exit code.
func carriedOut(t *testing.T, args []string) ([]histories.Strike, int) {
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
