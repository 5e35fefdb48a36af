package dledger

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	worlds "github.com/assay-project/assay/broker/replication/internal/world"
)

// A full disk, or a process without file descriptors, is no failed disk, also while a log is cut.
func TestShortages(t *testing.T) {
	m := mode()
	m.Run(t, worlds.Case{Nodes: 3, Options: m.Options}, 1, func(w *worlds.World) { worlds.Shortages(w, nil) })
	few := worlds.Case{Nodes: 3, Options: map[string]string{"segment.bytes": "4096", "retention.bytes": "8192"}}
	m.Run(t, few, 1, worlds.ShortAtTheStart)
	m.Run(t, few, 1, worlds.FullFollower)
}

// A leader applies a batch to its state before it writes it. If it is stopped while the write waits
// for room, no checkpoint may have that batch (swarm seed 51538).
func TestStopWhileAWriteWaits(t *testing.T) {
	m := mode()
	for n := 50; n < 54; n++ { // with some of them, no checkpoint is due at the stop
		m.Run(t, worlds.Case{Nodes: 1, Options: map[string]string{"checkpoint.bytes": "1"}}, 1, func(w *worlds.World) {
			w.Up()
			sent := w.Fill(n)
			r, err := w.Replica(1)
			require.NoError(t, err)
			w.Disk(1).SetFull(true)
			_, err = r.Append(t.Context(), worlds.Batch("never written", -1, -1, -1), true)
			require.NoError(t, err)
			synctest.Wait()
			w.Disk(1).SetFull(false)
			w.Stop(1)
			w.Start(1)
			w.Well()
			offset, err := w.Send(1, worlds.Batch("next", -1, -1, -1))
			require.NoError(t, err)
			require.EqualValues(t, len(sent), offset)
			require.Equal(t, append(sent, "next"), w.Messages(1))
		})
	}
}
