package events_test

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/events"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// watchedLog is a commit log on an events.Disk, together with the events emitted so far.
type watchedLog struct {
	disk    *vfs.Disk
	log     *commitlog.Log
	emitted []events.Event
}

func openWatchedLog(t *testing.T, disk *vfs.Disk) *watchedLog {
	t.Helper()
	w := &watchedLog{disk: disk}
	var mu sync.Mutex // a segment may be synced in the background, until the next flush
	d := events.Watch(disk, func(e events.Event) {
		mu.Lock()
		defer mu.Unlock()
		w.emitted = append(w.emitted, e)
	}, events.Role{File: "meta", Draft: "meta.tmp", Decode: decodeRole})
	var err error
	w.log, err = commitlog.Open(d, commitlog.Options{SegmentBytes: 200}, func(f commitlog.Frame) error {
		d.Recovered(f)
		return nil
	})
	require.NoError(t, err)
	d.Opened(events.Event{Epoch: 1}, w.log.Tail())
	return w
}

func decodeRole(content []byte) (events.Event, bool) {
	return events.Event{Epoch: int32(content[0])}, true
}

// drainEvents returns the kinds and end positions of the events emitted since the last call.
func (w *watchedLog) drainEvents() (kinds []events.Kind, ends []int64) {
	for _, e := range w.emitted {
		kinds, ends = append(kinds, e.Kind), append(ends, e.End)
	}
	w.emitted = nil
	return kinds, ends
}

func (w *watchedLog) append(t *testing.T) int64 {
	t.Helper()
	f, err := w.log.Append(1, commitlog.Kind(partitions.KindEpoch), partitions.AppendEpochPayload(nil, 2))
	require.NoError(t, err)
	return f.End
}

func TestDiskEmitsLogEvents(t *testing.T) {
	disk := vfs.NewDisk(1, vfs.DiskOptions{SyncLatency: -1})
	w := openWatchedLog(t, disk)
	w.drainEvents()

	firstEnd := w.append(t)
	require.Equal(t, int32(2), w.emitted[0].Leader)
	require.Equal(t, w.log.Tail().Chain, w.emitted[0].Chain)
	kinds, ends := w.drainEvents()
	require.Equal(t, []events.Kind{events.Appended}, kinds)
	require.Equal(t, []int64{firstEnd}, ends)

	_, err := w.log.Flush()
	require.NoError(t, err)
	kinds, ends = w.drainEvents()
	require.Equal(t, []events.Kind{events.Flushed}, kinds)
	require.Equal(t, []int64{firstEnd}, ends)

	last := int64(0)
	for range 5 { // enough to roll a segment
		last = w.append(t)
	}
	_, err = w.log.Flush()
	require.NoError(t, err)
	w.drainEvents()
	require.NoError(t, w.log.Truncate(firstEnd))
	kinds, ends = w.drainEvents()
	require.Equal(t, events.Cut, kinds[len(kinds)-1])
	require.Equal(t, firstEnd, ends[len(ends)-1])
	require.Greater(t, last, firstEnd)

	secondEnd := w.append(t)
	image, _ := disk.Image(vfs.KeepCache)
	w = openWatchedLog(t, image)
	kinds, ends = w.drainEvents()
	require.Equal(t, []events.Kind{events.Found, events.Opened, events.Flushed}, kinds, "the last entry is not known to have been flushed before the restart")
	require.Equal(t, []int64{secondEnd, secondEnd, secondEnd}, ends)
}

func TestDiskEmitsTopicChanges(t *testing.T) {
	w := openWatchedLog(t, vfs.NewDisk(1, vfs.DiskOptions{SyncLatency: -1}))
	w.drainEvents()
	id := uuid.UUID{7: 5, 8: 1}
	for _, deletes := range []bool{false, true} {
		topic := partitions.TopicPayload{Delete: deletes, ID: id, Partitions: 1, Name: "t"}
		_, err := w.log.Append(1, commitlog.Kind(partitions.KindTopic), partitions.AppendTopicPayload(nil, topic))
		require.NoError(t, err)
	}
	require.Equal(t, events.Change{Makes: 5, Name: "t"}, w.emitted[0].Change)
	require.Equal(t, events.Change{Deletes: 5, Name: "t"}, w.emitted[1].Change)
}

// A power loss may restore a segment whose removal is not yet durable. Later writes would then not
// continue the recovered log, so they must not be reported as flushed.
func TestFlushedEventWaitsForDurableRemoval(t *testing.T) {
	disk := vfs.NewDisk(1, vfs.DiskOptions{SyncLatency: -1})
	var emitted []events.Event
	d := events.Watch(disk, func(e events.Event) { emitted = append(emitted, e) }, events.Role{})
	d.Opened(events.Event{}, commitlog.Boundary{})
	emitted = nil
	createSegment := func(name string) vfs.File {
		f, err := d.Open(name, true)
		require.NoError(t, err)
		_, err = f.WriteAt(make([]byte, 100), 0)
		require.NoError(t, err)
		return f
	}
	first := createSegment("00000000000000000000.seg")
	createSegment("00000000000000000060.seg")
	require.NoError(t, d.SyncDir())
	require.NoError(t, d.Remove("00000000000000000060.seg"))
	require.NoError(t, first.Sync())
	require.Equal(t, []events.Event{{Kind: events.Cut, End: 60}}, emitted)
	require.NoError(t, d.SyncDir())
	require.Equal(t, []events.Event{{Kind: events.Cut, End: 60}, {Kind: events.Flushed, End: 60}}, emitted)
}

func TestDiskEmitsFailedEvent(t *testing.T) {
	disk := vfs.NewDisk(1, vfs.DiskOptions{SyncLatency: -1})
	w := openWatchedLog(t, disk)
	w.append(t)
	w.drainEvents()
	disk.FailSync(true)
	_, err := w.log.Flush()
	require.Error(t, err)
	kinds, _ := w.drainEvents()
	require.Equal(t, []events.Kind{events.Failed}, kinds)
}

func TestRoleEventIsEmittedOnceDurable(t *testing.T) {
	disk := vfs.NewDisk(1, vfs.DiskOptions{SyncLatency: -1})
	var emitted []events.Event
	d := events.Watch(disk, func(e events.Event) { emitted = append(emitted, e) }, events.Role{File: "meta", Draft: "meta.tmp", Decode: decodeRole})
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
	require.Empty(t, emitted, "the rename is not durable yet")
	require.NoError(t, d.SyncDir())
	require.Equal(t, []events.Event{{Kind: events.Recorded, Epoch: 4}}, emitted)
	write(5, false)
	require.NoError(t, d.SyncDir())
	require.Len(t, emitted, 1, "the content was not synced")
}

// If a read error hid the new log start, the removal of old segments would be reported as a
// truncation.
func TestLogStartEventNeedsNoDiskRead(t *testing.T) {
	disk := vfs.NewDisk(1, vfs.DiskOptions{SyncLatency: -1})
	w := openWatchedLog(t, disk)
	w.append(t)
	require.NoError(t, w.log.Roll())
	_, err := w.log.Flush()
	require.NoError(t, err)
	w.drainEvents()
	disk.FailReads(1)
	end := w.log.Tail()
	require.NoError(t, w.log.TrimHead(end, strings.NewReader("state")))
	disk.FailReads(0) // Reset itself needs to read
	require.NoError(t, w.log.Reset(commitlog.Boundary{Position: 9000, Chain: 7}, strings.NewReader("state")))
	require.Equal(t, []events.Event{{Kind: events.Removed, End: end.Position, Chain: end.Chain}, {Kind: events.Begun, End: 9000, Chain: 7}}, w.emitted)
}

// stalledDirSync is a file system whose first directory sync waits for release.
type stalledDirSync struct {
	vfs.FS
	stalled          atomic.Bool
	entered, release chan struct{}
}

func (f *stalledDirSync) SyncDir() error {
	if f.stalled.CompareAndSwap(false, true) {
		close(f.entered)
		<-f.release
	}
	return f.FS.SyncDir()
}

// A caller may acknowledge as soon as its own sync returns, even if an earlier one is in progress.
func TestFlushedEventDoesNotWaitForAnotherDirectorySync(t *testing.T) {
	fsys := &stalledDirSync{FS: vfs.NewDisk(1, vfs.DiskOptions{SyncLatency: -1}), entered: make(chan struct{}), release: make(chan struct{})}
	var flushes atomic.Int32
	d := events.Watch(fsys, func(e events.Event) {
		if e.Kind == events.Flushed {
			flushes.Add(1)
		}
	}, events.Role{})
	d.Opened(events.Event{}, commitlog.Boundary{})
	f, err := d.Open("00000000000000000000.seg", true)
	require.NoError(t, err)
	_, err = f.WriteAt(make([]byte, 100), 0)
	require.NoError(t, err)
	require.NoError(t, f.Sync())

	first := make(chan error, 1)
	go func() { first <- d.SyncDir() }()
	<-fsys.entered
	require.NoError(t, d.SyncDir())
	require.Equal(t, int32(1), flushes.Load())
	close(fsys.release)
	require.NoError(t, <-first)
	require.Equal(t, int32(1), flushes.Load())
}
