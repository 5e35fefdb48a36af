package world

import (
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/vfs"
)

// Backups tests that a cluster goes on from copies of all its disks. Copies of one moment just
// work. If the nodes were copied in turn, later copies know later runs of the earlier nodes. An
// operator must then confirm that nothing is newer: forget removes the file in which a node
// remembers the others.
func Backups(w *World, forget func(d *vfs.Disk) error) {
	w.Up()
	sent := w.Fill(10)
	w.Well()
	at := make(map[int32]*vfs.Disk)
	for _, id := range w.All() {
		at[id], _ = w.Disk(id).Image(vfs.KeepCache)
	}
	restore := func(copies map[int32]*vfs.Disk) {
		w.Stop(w.All()...)
		time.Sleep(time.Hour)
		w.rules.anew()
		for id, d := range copies {
			d, _ = d.Image(vfs.KeepCache)
			w.SetDisk(id, d)
		}
	}
	well := func() {
		w.T.Helper()
		w.Start(w.All()...)
		w.Well()
		for _, id := range w.All() {
			require.Equal(w.T, sent, w.Messages(id)[:len(sent)])
		}
	}
	for range 3 {
		for _, id := range w.All() {
			w.Stop(id)
			w.Start(id)
			w.Well()
		}
	}
	restore(at)
	well()

	for _, id := range w.All() {
		w.Stop(id)
		at[id], _ = w.Disk(id).Image(vfs.KeepCache)
		w.Start(id)
		w.Well()
	}
	restore(at)
	for _, id := range w.All() {
		require.NoError(w.T, forget(at[id]))
		w.SetDisk(id, at[id])
	}
	well()
}
