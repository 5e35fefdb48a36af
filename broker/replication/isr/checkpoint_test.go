package isr

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/commitlog"
	worlds "github.com/assay-project/assay/broker/replication/internal/world"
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

// A node gives up its disk as soon as the flush of a checkpoint fails, not at its next write.
func TestFailedFlushOfACheckpoint(t *testing.T) {
	three(t, worlds.With(mode().Options, "checkpoint.bytes", "4096", "flush.messages", "9223372036854775807"), func(w *worlds.World) {
		w.Fill(100)
		b := w.Broker(3).(*Broker)
		r := b.all()[0]
		require.True(t, r.log.CheckpointDue(false))
		w.Disk(3).FailSync(true)
		r.checkpoint(false)
		require.ErrorIs(t, b.Err(), commitlog.ErrFailed)
		w.Crash(vfs.KeepCache, 3)
	})
}
