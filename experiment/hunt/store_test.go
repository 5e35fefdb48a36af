package hunt

import (
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestKeptRunOmitsLeftoverDisks(t *testing.T) {
	from, to := t.TempDir(), filepath.Join(t.TempDir(), "copy")
	require.NoError(t, os.CopyFS(from, fstest.MapFS{"disks/n1/data": {}, "nodes/n1.log": {Data: []byte("started")}}))
	require.NoError(t, copyEvidence(to, from))
	require.Equal(t, "started", readFile(t, to, "nodes", "n1.log"))
	require.NoDirExists(t, filepath.Join(to, "disks"))
}

func TestKeptRunNeedsNoSpace(t *testing.T) {
	from, to := t.TempDir(), filepath.Join(t.TempDir(), "copy")
	require.NoError(t, os.WriteFile(filepath.Join(from, "history"), nil, 0o600))
	require.NoError(t, copyEvidence(to, from))
	original, err := os.Stat(filepath.Join(from, "history"))
	require.NoError(t, err)
	kept, err := os.Stat(filepath.Join(to, "history"))
	require.NoError(t, err)
	require.True(t, os.SameFile(original, kept))
}
