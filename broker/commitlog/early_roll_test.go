package commitlog

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/internal/durable"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// withEarlyRoll enables early rolls but disables the background sync, so that they stay pending.
func withEarlyRoll(o Options) Options {
	o.noEarlyRoll, o.spawn = false, func(func()) {}
	return o
}

// appendUntilEarlyRoll appends until the second segment has two frames, and returns all frames.
func appendUntilEarlyRoll(t *testing.T, l *Log) (frames []Frame) {
	for len(l.segments) < 2 {
		frames = append(frames, mustAppend(t, l, 1, "a frame of some length")...)
	}
	require.Zero(t, l.Flushed())
	return append(frames, mustAppend(t, l, 1, "one more")...)
}

func listMarkers(t *testing.T, fsys vfs.FS) []string {
	names, err := fsys.List()
	require.NoError(t, err)
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, markerSuffix) })
}

// Appends do not wait for the sync of a large previous segment until they need to roll a third one.
func TestSlowSyncDoesNotBlockAppends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const segmentBytes, delay = 2 * earlyRollThreshold, time.Minute
		d := &slowSyncFS{FS: newDisk(1), delay: delay}
		l := mustOpen(t, d, Options{SegmentBytes: segmentBytes})
		fill := func() time.Duration {
			begin := time.Now()
			for range segmentBytes >> 20 {
				mustAppend(t, l, 1, string(make([]byte, 1<<20-frameOverhead)))
			}
			return time.Since(begin)
		}
		require.Zero(t, fill()+fill())
		require.Zero(t, l.Flushed())
		require.Equal(t, delay, fill())
		require.EqualValues(t, segmentBytes, l.Flushed())
		time.Sleep(2 * delay) // virtual time
		require.EqualValues(t, 2*segmentBytes, l.Flushed(), "the last segment stays in the page cache")
		require.Empty(t, listMarkers(t, d))
		require.NoError(t, l.Close())
	})
}

// slowSyncFS delays the sync of any file larger than 1 MiB.
type slowSyncFS struct {
	vfs.FS
	delay time.Duration
}

func (d *slowSyncFS) Open(name string, create bool) (vfs.File, error) {
	f, err := d.FS.Open(name, create)
	return slowSyncFile{f, d.delay}, err
}

type slowSyncFile struct {
	vfs.File
	delay time.Duration
}

func (f slowSyncFile) Sync() error {
	if size, _ := f.Size(); size > 1<<20 {
		time.Sleep(f.delay) // virtual time
	}
	return f.File.Sync()
}

// A power loss may tear the previous segment while the early segment survives. That is not
// corruption.
func TestEarlySegmentIsDiscardedWithTornTail(t *testing.T) {
	discarded := 0
	for seed := range uint64(100) {
		d := newDisk(seed)
		frames := appendUntilEarlyRoll(t, mustOpen(t, d, withEarlyRoll(tinySegments)))
		early := segmentName(frames[len(frames)-2].Position)
		img, _ := d.Image(vfs.PowerLoss)
		survived := len(snapshotFiles(t, img)[early]) > segmentHeaderSize
		l := mustOpen(t, img, tinySegments)
		if _, kept := snapshotFiles(t, img)[early]; survived && !kept {
			discarded++
			require.Positive(t, l.Recovery().TruncatedBytes)
		}
		require.Equal(t, l.End(), l.Flushed())
		require.Empty(t, listMarkers(t, img))
	}
	require.Greater(t, discarded, 10)
}

// A power loss may restore a removed marker. Damage to flushed frames must still be reported.
func TestStaleMarkerDoesNotMaskCorruption(t *testing.T) {
	flip := func(b []byte) []byte { b[len(b)-1] ^= 1; return b }
	appendOne := func(l *Log) { mustAppend(t, l, 1, "it claims the flush") }
	for name, c := range map[string]struct {
		afterFlush func(*Log)
		damage     func([]byte) []byte
		whole      bool
	}{
		"a later frame records the flush":        {afterFlush: appendOne, damage: flip},
		"a later frame reveals a truncated file": {afterFlush: appendOne, damage: func(b []byte) []byte { return b[:segmentHeaderSize] }},
		"the proof file records the flush":       {afterFlush: func(l *Log) { require.NoError(t, l.Prove(true)) }, damage: flip, whole: true},
		"a third segment implies the flush":      {afterFlush: func(l *Log) { require.NoError(t, l.Roll()) }, damage: flip},
		"the file is too long":                   {afterFlush: func(*Log) {}, damage: func(b []byte) []byte { return append(b, 0) }},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDisk(1)
			l := mustOpen(t, d, withEarlyRoll(tinySegments))
			appendUntilEarlyRoll(t, l)
			marker := listMarkers(t, d)[0]
			mustFlush(t, l)
			c.afterFlush(l)
			require.NoError(t, l.Close())
			writeFile(t, d, marker, nil)
			writeFile(t, d, segmentName(0), c.damage(readFile(t, d, segmentName(0))))
			before := snapshotFiles(t, d)
			_, err := Open(d, Options{Whole: c.whole}, nil)
			require.ErrorIs(t, err, ErrCorrupt)
			require.Equal(t, before, snapshotFiles(t, d))
		})
	}
}

// After a failed sync of the previous segment, the flushed position does not advance. The next Open
// rewrites that segment, because its pages may look clean.
func TestFailedSyncAfterEarlyRoll(t *testing.T) {
	for seed := range uint64(20) {
		d := newDisk(seed)
		var reported error
		o := withEarlyRoll(tinySegments)
		o.Failed = func(err error) { reported = err }
		l := mustOpen(t, d, o)
		frames := appendUntilEarlyRoll(t, l)
		d.FailSync(true)
		l.finishEarlyRoll()
		require.ErrorIs(t, reported, ErrFailed)
		d.FailSync(false)
		_, err := l.Flush()
		require.ErrorIs(t, err, ErrFailed)
		require.Zero(t, l.Flushed())

		d, _ = d.Image(vfs.KeepCache)
		require.Equal(t, frames[len(frames)-1].End, mustOpen(t, d, tinySegments).Flushed())
		d, _ = d.Image(vfs.PowerLoss)
		require.Len(t, readAll(t, mustOpen(t, d, tinySegments)), len(frames))
	}
}

// On a full disk, the roll is rejected and leaves no marker. Appends resume when space is
// available.
func TestFullDiskRejectsEarlyRoll(t *testing.T) {
	d := newDisk(1)
	l := mustOpen(t, d, withEarlyRoll(Options{SegmentBytes: 1}))
	mustAppend(t, l, 1, "one")
	d.SetFull(true)
	_, err := l.Append(1, 1, []byte("refused"))
	require.ErrorIs(t, err, ErrRefused)
	require.Empty(t, listMarkers(t, d))
	d.SetFull(false)
	mustAppend(t, l, 1, "two")
	mustFlush(t, l)
	d, _ = d.Image(vfs.PowerLoss)
	require.Equal(t, []string{"one", "two"}, readAll(t, mustOpen(t, d, Options{})))
}

// noMarkerFS fails every attempt to open an early-roll marker.
type noMarkerFS struct{ vfs.FS }

func (d noMarkerFS) Open(name string, create bool) (vfs.File, error) {
	if strings.HasSuffix(name, markerSuffix) {
		return nil, syscall.EMFILE
	}
	return d.FS.Open(name, create)
}

func TestEarlyRollRequiresDurableMarker(t *testing.T) {
	l := mustOpen(t, noMarkerFS{newDisk(1)}, withEarlyRoll(Options{SegmentBytes: 1}))
	frames := mustAppend(t, l, 1, "one", "two")
	require.Equal(t, frames[0].End, l.Flushed(), "the roll synced the previous segment first")

	d := newDisk(1)
	l = mustOpen(t, d, withEarlyRoll(Options{SegmentBytes: 1}))
	mustAppend(t, l, 1, "one")
	d.FailSync(true)
	_, err := l.Append(1, 1, []byte("two"))
	require.ErrorIs(t, err, ErrFailed)
	require.Len(t, l.segments, 1)
}

// If the early segment's header cannot be decoded, Open fails instead of discarding the segment
// along with the torn tail.
func TestUnreadableEarlySegment(t *testing.T) {
	for want, change := range map[error]func(header []byte){
		ErrCorrupt: func(b []byte) { b[20] ^= 1 },
		durable.ErrLater: func(b []byte) {
			binary.BigEndian.PutUint32(b[8:], segmentVersion+1)
			binary.BigEndian.PutUint32(b, crc32.Checksum(b[4:segmentHeaderSize], castagnoli))
		},
	} {
		d := newDisk(1)
		l := mustOpen(t, d, withEarlyRoll(tinySegments))
		appendUntilEarlyRoll(t, l)
		early := readFile(t, d, l.segments[1].name)
		change(early)
		writeFile(t, d, l.segments[1].name, early)
		writeFile(t, d, segmentName(0), readFile(t, d, segmentName(0))[:100])
		before := snapshotFiles(t, d)
		_, err := Open(d, Options{}, nil)
		require.ErrorIs(t, err, want)
		require.Equal(t, before, snapshotFiles(t, d))
	}
}

// After a clean shutdown, Open rewrites no frames, although only the proof file records the last
// flush.
func TestOpenRewritesOnlyUnflushedFrames(t *testing.T) {
	countOpenOps := func(clean bool) int {
		d := newDisk(1)
		l := mustOpen(t, d, Options{})
		require.NoError(t, l.Prove(false))
		mustAppend(t, l, 1, string(make([]byte, 4*largeBlock-frameOverhead)))
		if clean {
			require.NoError(t, l.Close())
		}
		d, _ = d.Image(vfs.KeepCache)
		counted := &crashFS{FS: d, opsLeft: -1}
		mustOpen(t, counted, Options{})
		return counted.ops
	}
	require.Equal(t, countOpenOps(true)+4, countOpenOps(false))
}
