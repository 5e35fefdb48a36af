package isr

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/internal/vfs"
)

type text struct{ *strings.Reader }

// A log is read as a whole where the state beside its checkpoint cannot be used.
func TestCheckpointOfAnotherVersion(t *testing.T) {
	fsys, err := vfs.OS(t.TempDir())
	require.NoError(t, err)
	b := &Broker{opts: Options{CheckpointBytes: 1}, logger: slog.New(slog.DiscardHandler), shared: commitlog.NewShared(8)}
	b.cfg.FS = fsys
	k := key{uuid.New(), 0}
	r, err := b.open(k, nil, false)
	require.NoError(t, err)
	require.NoError(t, r.name("t"))
	require.NoError(t, r.log.Checkpoint(r.log.Tail(), text{strings.NewReader("\x03")}))
	require.NoError(t, r.log.Close())
	names, err := fsys.List()
	require.NoError(t, err)
	r, err = b.open(k, names, true)
	require.NoError(t, err)
	require.Equal(t, "t", r.part.Name)
	require.NoError(t, r.log.Close())
}
