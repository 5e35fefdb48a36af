package peer

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/vfs"
)

func TestRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := func(d *vfs.Disk) *Runs {
			t.Helper()
			time.Sleep(time.Second)
			r, err := OpenRuns(d, 3, time.Now(), slog.New(slog.DiscardHandler))
			require.NoError(t, err)
			return r
		}
		dials := func(r *Runs) Hello {
			h := Hello{From: 3, FromDisk: "x", To: 1, ToDisk: "y"}
			r.greet(&h)
			return h
		}
		other, disk := start(vfs.NewDisk(1, vfs.DiskOptions{})), vfs.NewDisk(2, vfs.DiskOptions{})
		accepted := func(r *Runs) bool {
			why, news := other.refuses(dials(r))
			if news {
				require.NoError(t, other.save())
			}
			return why == ""
		}
		require.True(t, accepted(start(disk)))
		older, _ := disk.Image(vfs.PowerLoss)
		require.True(t, accepted(start(disk)))
		require.True(t, accepted(start(disk)), "also if the run before has reached nobody")
		latest := start(disk)
		require.True(t, accepted(latest))
		for range 2 * mostRuns / 3 {
			require.False(t, accepted(start(older)), "however often it is started")
		}
		other = start(other.fsys.(*vfs.Disk))
		require.False(t, accepted(start(older)), "nor after a restart of who knows")

		// The older copy is told, too, when it is asked.
		h := Hello{From: 1, FromDisk: "y", To: 3, ToDisk: "x"}
		other.greet(&h)
		told := start(older)
		why, news := told.refuses(h)
		require.Contains(t, why, "node 3 has an older copy of its disk")
		require.True(t, news)
		require.NoError(t, told.save())
		_, err := OpenRuns(older, 3, time.Now(), slog.New(slog.DiscardHandler))
		require.ErrorIs(t, err, ErrOlder)
		why, _ = latest.refuses(h)
		require.Empty(t, why)

		// Nobody takes a node for an older copy because somebody knows a run that it has forgotten.
		for range mostRuns {
			latest = start(disk)
		}
		require.True(t, accepted(latest))
		require.NoError(t, disk.Remove(runsFile.Name))
		require.True(t, accepted(start(disk)))
		require.True(t, accepted(nil), "of a version without runs")

		// A run that could not be written is not told.
		disk.SetFull(true)
		full := start(disk)
		disk.SetFull(false)
		require.True(t, accepted(full))
		require.True(t, accepted(start(disk)))
	})
}

// The clock of a node was wrong, and is right again. The node is not refused for ever when it loses
// the file, too.
func TestRunsOfAWrongClock(t *testing.T) {
	ahead := time.Now().Add(24 * time.Hour).UnixNano()
	disk := vfs.NewDisk(1, vfs.DiskOptions{})
	open := func(d *vfs.Disk, node int32) *Runs {
		r, err := OpenRuns(d, node, time.Now(), slog.New(slog.DiscardHandler))
		require.NoError(t, err)
		return r
	}
	hello := Hello{From: 3, FromDisk: "x", To: 1, ToDisk: "y", Runs: []int64{ahead}}
	other := open(vfs.NewDisk(2, vfs.DiskOptions{}), 1)
	why, _ := other.refuses(hello)
	require.Empty(t, why)
	for range 3 {
		mine := open(disk, 3)
		mine.greet(&hello)
		why, _ = other.refuses(hello)
		require.Empty(t, why)
		asked := Hello{From: 1, FromDisk: "y", To: 3, ToDisk: "x"}
		other.greet(&asked)
		why, _ = mine.refuses(asked)
		require.Empty(t, why)
	}
}

// Node 2 was away while node 3 had its later runs, so it takes the older copy for the latest. As
// soon as node 1 has told node 3, that talks to node 2 no more: together they would be a majority
// that lacks what node 1 has.
func TestOlderCopyTalksToNobody(t *testing.T) {
	inTown(t, func(w *town) {
		t := w.t
		nodes := list("a:1", "b:1", "c:1")
		port := func(id int32, disk *vfs.Disk) *Port {
			t.Helper()
			time.Sleep(time.Second)
			runs, err := OpenRuns(disk, id, time.Now(), slog.New(slog.DiscardHandler))
			require.NoError(t, err)
			host := w.net.Host(nodes[id].Peer[:1])
			l, err := host.Listen("tcp", nodes[id].Peer)
			require.NoError(t, err)
			p := New(Config{Cluster: "c", Node: id, Disk: "d", Most: 10, Dial: host.Dial, Nodes: nodes, Runs: runs, Logger: slog.New(slog.DiscardHandler), Serve: echo})
			p.Listen(l)
			t.Cleanup(p.Close)
			return p
		}
		ask := func(p *Port, node int32) error {
			return p.Call(context.Background(), node, "", question{"?"}, &question{})
		}
		one, disk := port(1, vfs.NewDisk(1, vfs.DiskOptions{})), vfs.NewDisk(3, vfs.DiskOptions{})
		port(3, disk).Close()
		older, _ := disk.Image(vfs.PowerLoss)
		three := port(3, disk)
		require.NoError(t, ask(three, 1))
		three.Close()
		one.Close()

		two := port(2, vfs.NewDisk(2, vfs.DiskOptions{}))
		three = port(3, older)
		require.NoError(t, ask(three, 2))
		kept, err := three.Dial(context.Background(), 2, "")
		require.NoError(t, err)
		require.NoError(t, kept.Call(context.Background(), question{"?"}, &question{}))

		one = port(1, one.cfg.Runs.fsys.(*vfs.Disk))
		told, err := one.DialDisk(context.Background(), 3, "d", "")
		require.NoError(t, err)
		require.ErrorContains(t, told.Call(context.Background(), question{"?"}, &question{}), "older copy")
		require.Error(t, kept.Call(context.Background(), question{"?"}, &question{}))
		require.ErrorIs(t, ask(three, 2), ErrOlder)
		require.ErrorContains(t, ask(two, 3), "older copy")
		require.NoError(t, ask(one, 2))
	})
}
