package world

import (
	"time"

	"github.com/stretchr/testify/require"
)

// FlushesEvery tests nodes with flush=async and this flush.interval.ms. They leave acknowledged
// messages in the page cache until the interval is over, and no longer.
func FlushesEvery(w *World, interval time.Duration) {
	// send sends a message. Its result counts the nodes that have flushed it.
	send := func() func() int {
		w.Fill(1)
		leader, _ := w.Leader()
		end := w.Broker(leader).State().End
		return func() (nodes int) {
			for _, id := range w.All() {
				if w.Broker(id).State().Flushed >= end {
					nodes++
				}
			}
			return nodes
		}
	}
	w.Up()
	flushed := send()
	w.Until("an interval begins", func() bool { return flushed() == len(w.All()) })
	flushed = send()
	time.Sleep(interval / 2)
	require.Zero(w.T, flushed())
	time.Sleep(interval)
	require.Equal(w.T, len(w.All()), flushed())
}
