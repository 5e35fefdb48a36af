package table_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/cli/internal/table"
	"github.com/assay-project/assay/experiment/findings"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/report"
)

func TestNightlyJobsTellViolationsFromOtherFailures(t *testing.T) {
	trials.Integration(t, "needs jq")
	run := filepath.Join(t.TempDir(), "a run")
	require.NoError(t, os.Mkdir(run, 0o755))
	row := func(violations ...string) any {
		return report.Matrix{Rows: []report.MatrixRow{{Violations: violations}}}
	}
	finding := func(violations ...findings.Violation) any {
		return map[string][]findings.Result{"findings": {{Exit: judge.ExitInvalid, Violations: violations}}}
	}
	cell := func(exit int) any {
		known := table.Cell{Verdict: judge.VerdictName(judge.ExitInvalid), Resembles: []string{"nats-6888"}}
		cells := []table.Cell{known, {Verdict: judge.VerdictName(exit), Run: run}}
		return table.Table{Rows: []table.Row{{Status: table.Differ, Cells: cells}}}
	}
	truncated, file := filepath.Join(t.TempDir(), "truncated.json"), filepath.Join(t.TempDir(), "result.json")
	require.NoError(t, os.WriteFile(truncated, []byte(`{"rows":[`), 0o644))
	for exit, results := range map[int][]any{
		judge.ExitValid:   {row(), finding(), cell(judge.ExitPermitted)},
		judge.ExitInvalid: {row(run), finding(findings.Violation{Run: run}), cell(judge.ExitInvalid)},
	} {
		for _, result := range results {
			data, err := json.Marshal(result)
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(file, data, 0o644))
			cmd := exec.CommandContext(t.Context(), "../../../ci/violations.sh", "missing.json", truncated, file)
			kept := filepath.Join(t.TempDir(), "kept")
			cmd.Env = append(os.Environ(), "VIOLATIONS="+kept)
			out, _ := cmd.CombinedOutput()
			require.Equal(t, exit, cmd.ProcessState.ExitCode(), "%s\n%s", data, out)
			_, err = os.Stat(filepath.Join(kept, "a run"))
			require.Equal(t, exit == judge.ExitInvalid, err == nil, "%s\n%s", data, out)
		}
	}
}
