package world

import (
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/vfs"
)

// Outage tests that a cluster goes on after all nodes have lost power at once, again and again.
// With options that flush nothing, messages may be lost, but only the latest.
func Outage(w *World) {
	w.Up()
	w.Fill(10)
	time.Sleep(time.Minute) // by now it is on the disks
	w.Well()
	sent := w.Messages(1)
	for range 3 {
		w.Fill(10)
		w.Crash(vfs.PowerLoss, w.All()...)
		time.Sleep(10 * time.Second)
		w.Start(w.All()...)
		w.Well()
		for _, id := range w.All() {
			require.GreaterOrEqual(w.T, len(w.Messages(id)), len(sent))
			require.Equal(w.T, sent, w.Messages(id)[:len(sent)])
		}
	}
	leader, _ := w.Leader()
	away := leader%int32(len(w.All())) + 1
	w.Crash(vfs.PowerLoss, away)
	time.Sleep(3 * time.Minute)
	w.Fill(10)
	w.Start(away)
	w.Well()
	w.reboot(vfs.PowerLoss)
}
