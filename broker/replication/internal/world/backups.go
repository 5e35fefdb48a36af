package world

import (
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/vfs"
)

// Backups tests that a cluster that has lost every disk goes on with copies of them. If these are
// of one moment, that is all. If each node was stopped and copied in its turn, later copies know of
// later runs of the nodes before. Then an operator has to say that there is nothing newer: forget
// removes the file that says what a node knows of the others.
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
