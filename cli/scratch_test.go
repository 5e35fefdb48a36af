package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// A container built FROM scratch has no /tmp. A run must succeed even if the temporary directory
// cannot be created.
func TestRunsWithoutTemporaryFiles(t *testing.T) {
	store := filepath.Join(t.TempDir(), "runs")
	t.Setenv("TMPDIR", filepath.Join(os.DevNull, "tmp"))
	r := runCLI(t, "run", "--nemesis", "none", "--time", "2s", "--seed", "1", "--store", store)
	require.Zero(t, r.code, r.stdout+r.stderr)
}
