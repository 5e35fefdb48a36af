package events_test

import (
	"strings"
	"sync"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/events"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/internal/vfs"
)

// watched is a log on a disk that is watched.
type watched struct {
	disk *vfs.Disk
	log  *commitlog.Log
	told []events.Event
}

func open(t *testing.T, disk *vfs.Disk) *watched {
	t.Helper()
	w := &watched{disk: disk}
	var mu sync.Mutex // a segment may be synced in the background, until the next flush
	d := events.Watch(disk, func(e events.Event) {
		mu.Lock()
		defer mu.Unlock()
		w.told = append(w.told, e)
	}, events.Role{File: "meta", Draft: "meta.tmp", Decode: decode})
	var err error
	w.log, err = commitlog.Open(d, commitlog.Options{SegmentBytes: 200}, func(f commitlog.Frame) error {
		d.Recovered(f)
		return nil
	})
	require.NoError(t, err)
	d.Opened(events.Event{Epoch: 1}, w.log.Tail())
	return w
}

func decode(content []byte) (events.Event, bool) {
	return events.Event{Epoch: int32(content[0])}, true
}

// since returns the kinds and ends of what was told since the last call.
func (w *watched) since() (kinds []events.Kind, ends []int64) {
	for _, e := range w.told {
		kinds, ends = append(kinds, e.Kind), append(ends, e.End)
	}
	w.told = nil
	return kinds, ends
}

func (w *watched) append(t *testing.T) int64 {
	t.Helper()
	f, err := w.log.Append(1, commitlog.Kind(partitions.KindEpoch), partitions.AppendEpochPayload(nil, 2))
	require.NoError(t, err)
	return f.End
}

func TestDiskTellsWhatTheLogHas(t *testing.T) {
	disk := vfs.NewDisk(1, vfs.DiskOptions{SyncLatency: -1})
	w := open(t, disk)
	w.since()

	one := w.append(t)
	require.Equal(t, int32(2), w.told[0].Leader)
	require.Equal(t, w.log.Chain(), w.told[0].Chain)
	kinds, ends := w.since()
	require.Equal(t, []events.Kind{events.Appended}, kinds)
	require.Equal(t, []int64{one}, ends)

	_, err := w.log.Flush()
	require.NoError(t, err)
	kinds, ends = w.since()
	require.Equal(t, []events.Kind{events.Flushed}, kinds)
	require.Equal(t, []int64{one}, ends)

	last := int64(0)
	for range 5 { // over more than one segment
		last = w.append(t)
	}
	_, err = w.log.Flush()
	require.NoError(t, err)
	w.since()
	require.NoError(t, w.log.Truncate(one))
	kinds, ends = w.since()
	require.Equal(t, events.Cut, kinds[len(kinds)-1])
	require.Equal(t, one, ends[len(ends)-1])
	require.Greater(t, last, one)

	two := w.append(t)
	image, _ := disk.Image(vfs.KeepCache)
	w = open(t, image)
	kinds, ends = w.since()
	require.Equal(t, []events.Kind{events.Found, events.Opened, events.Flushed}, kinds, "nothing shows that the last entry was durable before")
	require.Equal(t, []int64{two, two, two}, ends)
}

func TestDiskTellsOfTopics(t *testing.T) {
	w := open(t, vfs.NewDisk(1, vfs.DiskOptions{SyncLatency: -1}))
	w.since()
	id := uuid.UUID{7: 5, 8: 1}
	for _, deletes := range []bool{false, true} {
		topic := partitions.TopicPayload{Delete: deletes, ID: id, Partitions: 1, Name: "t"}
		_, err := w.log.Append(1, commitlog.Kind(partitions.KindTopic), partitions.AppendTopicPayload(nil, topic))
		require.NoError(t, err)
	}
	require.Equal(t, events.Change{Makes: 5, Name: "t"}, w.told[0].Change)
	require.Equal(t, events.Change{Deletes: 5, Name: "t"}, w.told[1].Change)
}

// A power loss may bring back a segment whose removal is not durable, and then the log does not
// continue with what was written since.
func TestNothingIsFlushedBeforeARemovalIsDurable(t *testing.T) {
	disk := vfs.NewDisk(1, vfs.DiskOptions{SyncLatency: -1})
	var told []events.Event
	d := events.Watch(disk, func(e events.Event) { told = append(told, e) }, events.Role{})
	d.Opened(events.Event{}, commitlog.Boundary{})
	told = nil
	segment := func(name string) vfs.File {
		f, err := d.Open(name, true)
		require.NoError(t, err)
		_, err = f.WriteAt(make([]byte, 100), 0)
		require.NoError(t, err)
		return f
	}
	first := segment("00000000000000000000.seg")
	segment("00000000000000000060.seg")
	require.NoError(t, d.SyncDir())
	require.NoError(t, d.Remove("00000000000000000060.seg"))
	require.NoError(t, first.Sync())
	require.Equal(t, []events.Event{{Kind: events.Cut, End: 60}}, told)
	require.NoError(t, d.SyncDir())
	require.Equal(t, []events.Event{{Kind: events.Cut, End: 60}, {Kind: events.Flushed, End: 60}}, told)
}

func TestDiskTellsOfFailures(t *testing.T) {
	disk := vfs.NewDisk(1, vfs.DiskOptions{SyncLatency: -1})
	w := open(t, disk)
	w.append(t)
	w.since()
	disk.FailSync(true)
	_, err := w.log.Flush()
	require.Error(t, err)
	kinds, _ := w.since()
	require.Equal(t, []events.Kind{events.Failed}, kinds)
}

func TestRoleIsToldWhenItIsDurable(t *testing.T) {
	disk := vfs.NewDisk(1, vfs.DiskOptions{SyncLatency: -1})
	var told []events.Event
	d := events.Watch(disk, func(e events.Event) { told = append(told, e) }, events.Role{File: "meta", Draft: "meta.tmp", Decode: decode})
	write := func(epoch byte, sync bool) {
		f, err := d.Open("meta.tmp", true)
		require.NoError(t, err)
		_, err = f.WriteAt([]byte{epoch}, 0)
		require.NoError(t, err)
		if sync {
			require.NoError(t, f.Sync())
		}
		require.NoError(t, f.Close())
		require.NoError(t, d.Rename("meta.tmp", "meta"))
	}
	write(4, true)
	require.Empty(t, told, "the new name is not durable yet")
	require.NoError(t, d.SyncDir())
	require.Equal(t, []events.Event{{Kind: events.Recorded, Epoch: 4}}, told)
	write(5, false)
	require.NoError(t, d.SyncDir())
	require.Len(t, told, 1, "the content was not synced")
}

// If a new start went untold, the removal of segments would pass for a cut of the log.
func TestStartIsToldWithoutReads(t *testing.T) {
	disk := vfs.NewDisk(1, vfs.DiskOptions{SyncLatency: -1})
	w := open(t, disk)
	w.append(t)
	require.NoError(t, w.log.Roll())
	_, err := w.log.Flush()
	require.NoError(t, err)
	w.since()
	disk.FailReads(1)
	end := w.log.Tail()
	require.NoError(t, w.log.TrimHead(end, strings.NewReader("state")))
	disk.FailReads(0) // the log itself reads in a reset
	require.NoError(t, w.log.Reset(commitlog.Boundary{Position: 9000, Chain: 7}, strings.NewReader("state")))
	require.Equal(t, []events.Event{{Kind: events.Removed, End: end.Position, Chain: end.Chain}, {Kind: events.Begun, End: 9000, Chain: 7}}, w.told)
}
