package world

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// FailsInTheBackground lets a sync fail while a follower installs a checkpoint, or the new start of
// its log. The node has to say so without another write. Otherwise it passes for sound, and ends
// only when the operator has gone (swarm seed 522633).
func FailsInTheBackground(t *testing.T, m Mode) {
	for draft, options := range map[string]map[string]string{
		"trim.tmp":       {"segment.bytes": "4096", "retention.bytes": "8192", "flush": "sync", "checkpoint.bytes": "1000000"},
		"checkpoint.tmp": {"checkpoint.bytes": "4096", "flush": "async", "flush.interval.ms": "60000"},
	} {
		t.Run(draft, func(t *testing.T) {
			for seed := range uint64(8) { // in some runs, something else notices the failure in time
				m.Run(t, Case{Nodes: 3, Options: options}, seed, func(w *World) { failsAt(w, draft) })
			}
		})
	}
}

// failsAt lets the syncs of a follower fail from the renaming of a draft on.
func failsAt(w *World, draft string) {
	w.Up()
	w.Fill(1)
	leader, _ := w.Leader()
	follower := leader%3 + 1
	disk, struck := w.Disk(follower), new(atomic.Bool)
	disk.Watch(func(verb, name string) {
		if verb == "renames" && name == draft && !struck.Swap(true) {
			go disk.FailSync(true) // the disk is locked until the sync waits
		}
	})
	for i := 0; !struck.Load(); i++ {
		require.Less(w.T, i, 50, "%s is never written", draft)
		_, err := w.Send(leader, Batch(string(make([]byte, 2000)), -1, -1, -1))
		require.NoError(w.T, err)
		for range 200 {
			if !struck.Load() {
				time.Sleep(10 * time.Millisecond)
			}
		}
	}
	time.Sleep(50 * time.Millisecond) // a later flush might notice it, too
	require.NotEmpty(w.T, w.Broker(follower).State().Failed)
	disk.FailSync(false)
}
