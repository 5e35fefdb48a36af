package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/internal/files/atomicfile"
	"github.com/assay-project/assay/internal/trends/memory"
)

func TestViolationOfAnotherJobIsRemembered(t *testing.T) {
	t.Setenv("GITHUB_SERVER_URL", "")
	for name, c := range map[string]struct {
		archive, group string
		isRerun        bool
	}{
		"the reference broker": {"5185948e-hunt-sim.tar.gz", "invariant-178d3384", true},
		"a real system":        {"5185948e-hunt-log.tar.gz", "lost-write-ae464a2d", false},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			require.NoError(t, exec.CommandContext(t.Context(), "tar", "-xzf", "../released/testdata/runs/"+c.archive, "-C", dir).Run())
			t.Chdir(dir)
			require.NoError(t, atomicfile.Write(c.group+"/run/report.html", nil))
			require.NoError(t, atomicfile.Write(workflowFile, []byte("jobs: {shard: {}, findings: {}}")))
			require.NoError(t, atomicfile.Write("jobs.json", []byte(allJobsPassed)))
			require.NoError(t, store("shard").writeResult(new(swarmResult("isr", series.Pass))))

			for night, heading := range []string{"New", "Ongoing", "No longer seen"} {
				out, wantExit := t.TempDir(), 0
				if night < 2 {
					require.NoError(t, os.CopyFS(filepath.Join(out, jobRunsDir, "run"), os.DirFS(c.group+"/run")))
					wantExit = 3
				}
				require.NoError(t, series.WriteJSON("shard/plan.json", planForDay(night, memory.History{})))
				var printed strings.Builder
				exit, err := runCommand(t.Context(), append(strings.Fields("--merge shard --jobs-file jobs.json --past past.json --out"), out), &printed)
				require.NoError(t, err)
				require.Equal(t, wantExit, exit)
				require.Contains(t, printed.String(), "## "+heading+": 1\n")
				require.Contains(t, printed.String(), "jobs/run/report.html)")
			}

			history, _ := memory.Load("past.json")
			require.Len(t, history.Problems, 1)
			require.Equal(t, c.isRerun, history.Problems[0].Plan != nil)
		})
	}
}
