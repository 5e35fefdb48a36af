package world

import (
	"context"
	"fmt"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/vfs"
)

// shortages of what a node needs for its log, by name.
var shortages = map[string]func(d *vfs.Disk, on bool){"full": (*vfs.Disk).SetFull, "starved": (*vfs.Disk).SetStarved}

// Shortages tests a node that has to replace the end of its log while its disk is full, or while
// its process has no file descriptor left. It waits, and goes on when there is room: its disk has
// not failed. promote has another node lead than one that is cut off; nil: that happens by itself.
func Shortages(w *World, promote func(old int32)) {
	w.Up()
	sent := w.Fill(3)
	for name, begin := range shortages {
		w.Well()
		old, lead := w.Leader()
		heal := w.Cut(old)
		r := w.replica(old)
		for i := range 5 {
			_, err := r.Append(context.Background(), plain(fmt.Sprint("nobody else has ", i)), true)
			require.NoError(w.T, err)
		}
		if promote != nil {
			promote(old)
		}
		w.Until("another node leads", func() bool {
			now, next := w.Leader()
			return now != old && now != 0 && next.Epoch > lead.Epoch
		})
		sent = append(sent, w.Fill(3)...)
		begin(w.Disk(old), true)
		heal()
		time.Sleep(time.Minute)
		require.Empty(w.T, w.Broker(old).State().Failed, name)
		begin(w.Disk(old), false)
		w.everywhere(sent, name)
	}
}

// ShortAtTheStart tests a node that was away until the others had removed the next part of its log.
// It has to reset its log, during a shortage. The options must have short segments, and keep few.
func ShortAtTheStart(w *World) {
	w.Up()
	for name, begin := range shortages {
		w.Fill(10)
		w.Well()
		leader, _ := w.Leader()
		away := leader%int32(len(w.All())) + 1
		w.Stop(away)
		time.Sleep(5 * time.Second)
		sent := w.Fill(300)
		time.Sleep(time.Minute)
		w.Start(away)
		begin(w.Disk(away), true)
		time.Sleep(time.Minute)
		require.Empty(w.T, w.Broker(away).State().Failed, name)
		begin(w.Disk(away), false)
		w.Well()
		require.Subset(w.T, w.Messages(away), sent[290:], name)
		require.NotContains(w.T, w.Messages(away), sent[0], name)
	}
}

// FullFollower tests that the other nodes go on removing old messages while the disk of one is
// full. Otherwise their disks fill up as well. The options must have short segments, and keep few.
func FullFollower(w *World) {
	w.Up()
	sent := w.Fill(10)
	w.Well()
	leader, _ := w.Leader()
	short := leader%int32(len(w.All())) + 1
	w.Disk(short).SetFull(true)
	sent = append(sent, w.Fill(300)...)
	time.Sleep(2 * time.Minute)
	for _, id := range w.All() {
		if id != short {
			require.NotContains(w.T, w.Messages(id), sent[0])
		}
	}
	require.Empty(w.T, w.Broker(short).State().Failed)
	w.Disk(short).SetFull(false)
	w.Well()
	require.Subset(w.T, w.Messages(short), sent[300:])
}
