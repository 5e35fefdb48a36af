package matrix

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/report"
)

var update = flag.Bool("update", false, "regenerate results.txt")

// regenerateHint says how to bring results.txt up to date.
const regenerateHint = "run assay matrix --store ci/results, the same with --env docker and --env linux, and go test ./experiment/matrix -run StoredResults -update"

// results.txt must match matrix.yaml and the latest stored results.
func TestStoredResults(t *testing.T) {
	sim, docker, linux := loadStoredResults(t, "sim"), loadStoredResults(t, "docker"), loadStoredResults(t, "linux")
	rows, err := Rows("sim")
	require.NoError(t, err)
	var want strings.Builder
	for _, r := range rows {
		fmt.Fprintf(&want, "%s sim: %s; docker: %s; linux: %s\n", r.ID, outcomeText(sim[r.ID]), outcomeText(docker[r.ID]), outcomeText(linux[r.ID]))
	}
	if *update {
		require.NoError(t, os.WriteFile("results.txt", []byte(want.String()), 0o644))
		return
	}
	require.Equal(t, want.String(), storedResults, regenerateHint)
	require.Regexp(t, `^sim: [^\n]+$`, StoredResults("VMS-01"))
	require.Empty(t, StoredResults("VMS"))
}

// loadStoredResults returns the results of the latest matrix run in an environment, by row ID.
func loadStoredResults(t *testing.T, env string) map[string]*report.MatrixRow {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("../../ci/results", "matrix-"+env+"-1of1.json"))
	require.NoError(t, err, regenerateHint)
	var stored report.Matrix
	require.NoError(t, json.Unmarshal(b, &stored))
	rows, err := Rows(env)
	require.NoError(t, err)
	require.Equal(t, len(rows), len(stored.Rows), regenerateHint) //nolint:testifylint // Len prints them all
	all := make(map[string]*report.MatrixRow)
	for i := range stored.Rows {
		require.Equal(t, rows[i].ID+": "+rows[i].Expected(), stored.Rows[i].ID+": "+stored.Rows[i].Expected, regenerateHint)
		all[stored.Rows[i].ID] = &stored.Rows[i]
	}
	return all
}

func outcomeText(r *report.MatrixRow) string {
	switch {
	case r.Status == report.RowPass && r.FoundAfter > 0:
		return "found, seed " + fmt.Sprint(r.FoundAfter)
	case r.Status == report.RowPass:
		return "pass"
	case r.Status == report.RowUnknown && r.Seeds == 0:
		return "not run"
	case r.Status == report.RowTodo:
		return "todo: " + r.Reason
	}
	return string(r.Status)
}
