package postgres

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/experiment"
)

// A run saves the data directory on which a node cannot start. It fails in the same way without assay.
func TestSavedDirectoryRepeatsAFailedStart(t *testing.T) {
	if *env != "linux" {
		t.Skip("SKIPPED, NOT TESTED: this test needs -env linux")
	}
	t.Parallel()
	s := spec(map[string]string{})
	s.Nemesis = []string{"swarm/crash@restart@create=postmaster.pid"}
	s.Store, s.Keep = t.TempDir(), experiment.KeepAlways // Run removes an expected failure
	res := assaytest.Run(t, s, assaytest.With(Catalog), assaytest.ExpectInvalid())
	restarts := res.Summary.Incidents[0].Restarts
	require.NotEmpty(t, restarts)

	archive, err := os.Open(filepath.Join(res.Summary.Run, restarts[0].Archive))
	require.NoError(t, err)
	defer archive.Close()
	start := exec.CommandContext(t.Context(), "sh", "-c", "tar -xzf - && sh start.sh")
	start.Dir, start.Stdin = t.TempDir(), archive
	output, err := start.CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(output), `lock file "postmaster.pid" is empty`)
}
