package commitlog

import (
	"bytes"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/vfs"
)

func TestFailedSyncStopsTheLog(t *testing.T) {
	var logged bytes.Buffer
	d := newDisk(1)
	l := mustOpen(t, d, Options{Logger: slog.New(slog.NewTextHandler(&logged, nil))})
	mustAppend(t, l, 1, "flushed")
	mustFlush(t, l)
	flushed := l.Flushed()
	mustAppend(t, l, 1, "in doubt")
	d.FailSync(true)
	got, err := l.Flush()
	require.ErrorIs(t, err, ErrFailed)
	require.ErrorIs(t, err, vfs.ErrSync)
	require.Equal(t, flushed, got)
	d.FailSync(false)

	_, appendErr := l.Append(1, 1, nil)
	_, rawErr := l.AppendRaw(nil, nil)
	_, flushErr := l.Flush()
	for _, err := range []error{appendErr, rawErr, flushErr, l.Err(), l.Truncate(0), l.Close()} {
		require.ErrorIs(t, err, ErrFailed, "for good, though the disk is well again")
	}
	require.Equal(t, flushed, l.Flushed())
	require.Contains(t, logged.String(), "writes are rejected")
}

// A second sync succeeds although the pages of the first are lost. An append that waited for the
// first must not take it for proof, nor be refused as if the log went on.
func TestAppendBehindAFailedSync(t *testing.T) {
	for name, c := range map[string]struct {
		disk vfs.DiskOptions
		log  Options
	}{
		"it begins a segment":       {log: tinySegments},
		"it cuts off a short write": {disk: vfs.DiskOptions{Capacity: 1000}},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := vfs.NewDisk(1, c.disk)
			l := mustOpen(t, d, c.log)
			mustAppend(t, l, 1, "in doubt")
			end := l.End()
			d.FailSync(true)
			go func() {
				_, err := l.Flush()
				assert.ErrorIs(t, err, ErrFailed)
				d.FailSync(false)
			}()
			synctest.Wait()
			_, err := l.Append(1, 1, make([]byte, 2000))
			require.ErrorIs(t, err, ErrFailed, name)
			require.Zero(t, l.Flushed(), name)
			require.Equal(t, end, l.End(), name)
		})
	}
}

func TestFailedLogStillReads(t *testing.T) {
	d := newDisk(1)
	l := mustOpen(t, d, Options{})
	f := mustAppend(t, l, 1, "flushed")[0]
	mustAppend(t, l, 1, "in doubt")
	d.FailSync(true)
	_, err := l.Flush()
	require.ErrorIs(t, err, ErrFailed)
	d.FailSync(false)
	_, err = l.Append(1, 1, []byte("x"))
	require.ErrorIs(t, err, ErrFailed)
	require.Equal(t, []string{"flushed", "in doubt"}, readAll(t, l))
	_, next, err := l.ReadRaw(0, f.End, 100)
	require.NoError(t, err)
	require.Equal(t, f.End, next)
}

// TestNoSpaceAtEveryByte fills the disk at each possible place, and restarts without room and with.
func TestNoSpaceAtEveryByte(t *testing.T) {
	for capacity := int64(100); capacity < 1200; capacity += 7 {
		d := vfs.NewDisk(uint64(capacity), vfs.DiskOptions{SyncLatency: -1, Capacity: capacity})
		l := mustOpen(t, d, tinySegments)
		var flushed []string
		for _, p := range payloads(0, 30) {
			if _, err := l.Append(1, 1, []byte(p)); err != nil {
				require.ErrorIs(t, err, ErrRefused)
				require.ErrorIs(t, err, vfs.ErrNoSpace)
				break
			}
			mustFlush(t, l)
			flushed = append(flushed, p)
		}
		require.NoError(t, l.Close())
		l, got := contents(t, d, tinySegments)
		require.Equal(t, flushed, got)
		require.NoError(t, l.Close())
		roomy := newDisk(1)
		for name, data := range dump(t, d) {
			writeFile(t, roomy, name, []byte(data))
		}
		_, got = contents(t, roomy, tinySegments)
		require.Equal(t, flushed, got)
	}
}

// TestSyncThatFailedInAnEarlierLife: after a failed fsync the kernel takes the pages for clean. A
// restarted node that trusts its next fsync acknowledges what is not on the disk.
func TestSyncThatFailedInAnEarlierLife(t *testing.T) {
	for seed := range uint64(200) {
		d := newDisk(seed)
		l := mustOpen(t, d, tinySegments)
		mustAppend(t, l, 1, payloads(0, 3)...)
		mustFlush(t, l)
		mustAppend(t, l, 1, payloads(3, 5)...)
		d.FailSync(true)
		_, err := l.Flush()
		require.ErrorIs(t, err, ErrFailed)
		d, _ = d.Image(vfs.KeepCache)
		d.FailSync(false)
		l, got := contents(t, d, tinySegments)
		require.Equal(t, payloads(0, 5), got)
		d, _ = d.Image(vfs.PowerLoss)
		_, got = contents(t, d, tinySegments)
		require.Equal(t, payloads(0, 5), got, "the second life said that all was flushed, %d", l.Flushed())
	}
}

func TestWaitingFlushesShareOneSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &crashFS{FS: vfs.NewDisk(1, vfs.DiskOptions{}), left: -1}
		l := mustOpen(t, c, Options{})
		mustAppend(t, l, 1, "a")
		before := c.syncs
		var wg sync.WaitGroup
		for range 10 {
			wg.Go(func() {
				_, err := l.Flush()
				assert.NoError(t, err)
			})
		}
		wg.Wait()
		require.Equal(t, before+1, c.syncs)

		// Appends go on during a sync, and the flushed position covers only what was there before
		// it.
		first := mustAppend(t, l, 1, "b")[0]
		wg.Go(func() {
			flushed, err := l.Flush()
			assert.NoError(t, err)
			assert.Equal(t, first.End, flushed)
		})
		synctest.Wait()
		mustAppend(t, l, 1, "c")
		wg.Wait()
		require.Equal(t, first.End, l.Flushed())
		require.NoError(t, l.Close())
		require.Equal(t, l.End(), l.Flushed(), "close flushes")
	})
}

// instant is what a log says of itself at one moment. A call of Flushed and a call of End are two
// moments: a truncation, or an append that flushes as it starts a segment, may come between them.
type instant struct {
	flushed, end int64
	cuts         uint64
}

func instantOf(l *Log) instant {
	l.mu.Lock()
	defer l.mu.Unlock()
	return instant{l.flushed, l.tail.Position, l.cuts}
}

func TestConcurrentAppendFlushRead(t *testing.T) {
	fsys, err := vfs.OS(t.TempDir())
	require.NoError(t, err)
	l := mustOpen(t, fsys, Options{SegmentBytes: 5000, IndexInterval: 200})
	stop := make(chan struct{})
	var wg sync.WaitGroup
	halt := sync.OnceFunc(func() { close(stop); wg.Wait() })
	defer halt() // nothing may assert after the test's end
	reader := func(read func(at int64) (next int64, err error)) {
		for at := int64(0); ; {
			select {
			case <-stop:
				return
			default:
			}
			now := instantOf(l)
			if !assert.LessOrEqual(t, now.flushed, now.end, "in the midst of a truncation, too") {
				return
			}
			if at >= now.end {
				at = 0
				continue
			}
			next, err := read(at)
			if err != nil {
				if !assert.ErrorIs(t, err, ErrPosition, "only a truncation may disturb a reader") {
					return
				}
				next = 0
			}
			at = next
		}
	}
	wg.Go(func() {
		reader(func(at int64) (int64, error) { f, err := readFrame(l, at); return f.End, err })
	})
	wg.Go(func() {
		reader(func(at int64) (int64, error) { _, next, err := l.ReadRaw(at, l.End(), 2000); return next, err })
	})
	wg.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
				before := instantOf(l)
				_, err := l.Flush()
				after := instantOf(l)
				if !assert.NoError(t, err) || !assert.LessOrEqual(t, after.flushed, after.end) {
					return
				}
				cut := after.cuts != before.cuts
				if !cut && !assert.GreaterOrEqual(t, after.flushed, before.end, "a flush covers what was there") {
					return
				}
			}
		}
	})
	for round := range 5 {
		frames := mustAppend(t, l, uint32(round), payloads(0, 200)...)
		require.NoError(t, l.Truncate(frames[100+round].End))
	}
	halt()
	want := readAll(t, l)
	require.Len(t, want, 5*101+10)
	require.NoError(t, l.Close())
	_, got := contents(t, fsys, Options{})
	require.Equal(t, want, got)
}

// TestCloseWhileReading must neither crash nor return wrong data.
func TestCloseWhileReading(t *testing.T) {
	d := newDisk(1)
	l := mustOpen(t, d, Options{})
	frames := mustAppend(t, l, 1, payloads(0, 100)...)
	var wg sync.WaitGroup
	for i := range 4 {
		wg.Go(func() {
			for {
				f, err := readFrame(l, frames[i*20].Position)
				if err != nil {
					assert.ErrorIs(t, err, ErrClosed)
					return
				}
				if !assert.Equal(t, fmt.Sprintf("payload %04d", i*20), string(f.Payload)) {
					return
				}
			}
		})
	}
	require.NoError(t, l.Close())
	wg.Wait()
}

// After a truncation that failed nothing is said to be durable that is not in the log any more.
func TestFailedTruncationClaimsNothing(t *testing.T) {
	disk := newDisk(1)
	l := mustOpen(t, disk, tinySegments)
	frames := mustAppend(t, l, 1, payloads(0, 30)...)
	mustFlush(t, l)
	disk.FailSync(true)
	require.ErrorIs(t, l.Truncate(frames[3].End), ErrFailed)
	require.LessOrEqual(t, l.Flushed(), l.End())
	require.ErrorIs(t, l.Close(), ErrFailed)
}

// sickHeader is a disk on which the sync of a new segment's header fails.
type sickHeader struct{ *vfs.Disk }

func (d sickHeader) Open(name string, create bool) (vfs.File, error) {
	f, err := d.Disk.Open(name, create)
	if err != nil || !create || name == proofName {
		return f, err
	}
	return sickHeaderFile{f, d.Disk}, nil
}

type sickHeaderFile struct {
	vfs.File
	disk *vfs.Disk
}

func (f sickHeaderFile) WriteAt(p []byte, off int64) (int, error) {
	f.disk.FailSync(off == 0)
	return f.File.WriteAt(p, off)
}

// A header whose sync failed is in the page cache, and looks intact to the next process. No later
// sync writes it, so that a power loss would leave frames behind a damaged header.
func TestHeaderWhoseSyncFailedIsWrittenAgain(t *testing.T) {
	for seed := range uint64(20) {
		disk := newDisk(seed)
		require.NoError(t, mustOpen(t, disk, tinySegments).Close())
		l := mustOpen(t, sickHeader{disk}, tinySegments)
		var err error
		for i := 0; err == nil && i < 50; i++ {
			_, err = l.Append(1, 1, []byte("payload"))
		}
		require.ErrorContains(t, err, "create 0", "the second segment was begun")
		disk.FailSync(false)
		disk, _ = disk.Image(vfs.KeepCache)

		l = mustOpen(t, disk, tinySegments)
		mustAppend(t, l, 1, "later")
		mustFlush(t, l)
		want := readAll(t, l)
		disk, _ = disk.Image(vfs.PowerLoss)
		_, got := contents(t, disk, tinySegments)
		require.Equal(t, want, got)
	}
}
