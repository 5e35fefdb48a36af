package dledger

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	worlds "github.com/assay-project/assay/broker/replication/internal/world"
	"github.com/assay-project/assay/internal/trials"
	"github.com/assay-project/assay/internal/vfs"
)

// A full disk, or a process without file descriptors, is no failed disk, also while a log is cut.
func TestShortages(t *testing.T) {
	trials.Integration(t, "long sweep")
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

// The same state must not outlive a recovery: a retry would pass for a duplicate of that batch.
func TestRecoverWhileAWriteWaits(t *testing.T) {
	m := mode()
	m.Run(t, worlds.Case{Nodes: 3}, 1, func(w *worlds.World) {
		w.Up()
		sent := w.Fill(5)
		leader, _ := w.Leader()
		r, err := w.Replica(leader)
		require.NoError(t, err)
		w.Disk(leader).SetFull(true)
		batch := func() []byte { return worlds.Batch("sent twice", 9, 0, 0) }
		_, err = r.Append(t.Context(), batch(), true)
		require.NoError(t, err)
		server := w.Broker(leader).(*Broker).server
		w.Until("it has handed over", func() bool { l, _ := server.Leader(); return l.Node == 0 })
		w.Crash(vfs.Empty, leader%3+1, (leader+1)%3+1)
		w.Disk(leader).SetFull(false)
		require.NoError(t, server.Recover(w.Broker(leader).(*Broker).self.Peer))
		w.Until("it takes the retry", func() bool { _, err := w.Send(leader, batch()); return err == nil })
		require.Equal(t, append(sent, "sent twice"), w.Messages(leader))
	})
}

// A follower has given up its state for a snapshot. After a recovery it needs that of its log.
func TestRecoverWhileASnapshotWaits(t *testing.T) {
	m := mode()
	few := worlds.Case{Nodes: 3, Options: map[string]string{"segment.bytes": "4096", "retention.bytes": "8192"}}
	m.Run(t, few, 1, func(w *worlds.World) {
		w.Up()
		sent := w.Fill(10)
		w.Well()
		leader, _ := w.Leader()
		short := leader%3 + 1
		w.Stop(short)
		w.Fill(4500)
		<-time.After(2 * time.Minute) // retention no longer waits for the follower
		w.Start(short)
		w.Disk(short).SetFull(true)
		b := w.Broker(short).(*Broker)
		w.Until("the snapshot waits", func() bool { b.mu.Lock(); defer b.mu.Unlock(); return b.rebuilding })
		w.Crash(vfs.Empty, short%3+1, (short+1)%3+1)
		w.Disk(short).SetFull(false)
		require.NoError(t, b.server.Recover(b.self.Peer))
		w.Until("it serves", func() bool { return b.Status().Serves })
		require.Equal(t, sent, w.Messages(short))
	})
}

func TestFailsInTheBackground(t *testing.T) { worlds.FailsInTheBackground(t, mode()) }
