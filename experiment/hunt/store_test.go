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
