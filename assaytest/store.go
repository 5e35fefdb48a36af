package assaytest

import (
	"cmp"
	"flag"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/assay-project/assay/internal/files/privatedir"
)

// storeDir returns the directory in which runs are recorded. It outlives the test.
func storeDir(t *testing.T) string {
	t.Helper()
	if dir := os.Getenv(StoreEnv); dir != "" {
		return dir
	}
	if keepsArtifacts() {
		return t.ArtifactDir()
	}
	dir := filepath.Join(os.TempDir(), "assay-runs")
	if uid := os.Getuid(); uid >= 0 { // -1 on Windows, where the temporary directory is already per user
		dir += "-" + strconv.Itoa(uid)
	}
	err := privatedir.Make(dir)
	if err != nil { // another user may have taken the name
		dir, err = os.MkdirTemp("", filepath.Base(dir)+"-")
	}
	if err != nil {
		t.Fatalf("assay: creating the run directory (set %s to use another): %v", StoreEnv, err)
	}
	return dir
}

// keepsArtifacts reports whether `go test -artifacts` was given. Otherwise, the artifact directory
// is removed when the test ends.
func keepsArtifacts() bool {
	f := flag.Lookup("test.artifacts")
	return f != nil && f.Value.String() == "true"
}

// copyToArtifacts copies a run to the test's artifact directory, if that is kept and lacks the run.
func copyToArtifacts(t *testing.T, run string) error {
	if !keepsArtifacts() {
		return nil
	}
	artifact := filepath.Join(t.ArtifactDir(), filepath.Base(run))
	if _, err := os.Stat(artifact); err == nil {
		return nil
	}
	return cmp.Or(os.Mkdir(artifact, 0o700), os.CopyFS(artifact, os.DirFS(run)), privatedir.Restrict(artifact))
}
