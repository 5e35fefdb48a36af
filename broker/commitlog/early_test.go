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

	"github.com/assay-project/assay/broker/durable"
	"github.com/assay-project/assay/internal/vfs"
)

// alwaysEarly lets segments be early, and keeps them so: nothing catches up by itself.
func alwaysEarly(o Options) Options {
	o.neverEarly, o.background = false, func(func()) {}
	return o
}

// untilEarly appends until the second segment has two frames, and returns all frames.
func untilEarly(t *testing.T, l *Log) (frames []Frame) {
	for len(l.segments) < 2 {
		frames = append(frames, mustAppend(t, l, 1, "a frame of some length")...)
	}
	require.Zero(t, l.Flushed())
	return append(frames, mustAppend(t, l, 1, "one more")...)
}

func marksOn(t *testing.T, fsys vfs.FS) []string {
	names, err := fsys.List()
	require.NoError(t, err)
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, markSuffix) })
}

// Appends do not wait for the sync of a long segment, but they do before a third one begins.
func TestAppendsPassASlowSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const segmentBytes, slow = 2 * mostUnsynced, time.Minute
		d := &slowSegments{FS: newDisk(1), slow: slow}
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
		require.Equal(t, slow, fill())
		require.EqualValues(t, segmentBytes, l.Flushed())
		time.Sleep(2 * slow) // of virtual time
		require.EqualValues(t, 2*segmentBytes, l.Flushed(), "the last segment stays in the page cache")
		require.Empty(t, marksOn(t, d))
		require.NoError(t, l.Close())
	})
}

// slowSegments is a disk on which it takes long to sync a file of more than a MiB.
type slowSegments struct {
	vfs.FS
	slow time.Duration
}

func (d *slowSegments) Open(name string, create bool) (vfs.File, error) {
	f, err := d.FS.Open(name, create)
	return slowSegment{f, d.slow}, err
}

type slowSegment struct {
	vfs.File
	slow time.Duration
}

func (f slowSegment) Sync() error {
	if size, _ := f.Size(); size > 1<<20 {
		time.Sleep(f.slow) // of virtual time
	}
	return f.File.Sync()
}

// A power loss may tear the previous segment and spare the early one. That is no corruption.
func TestEarlySegmentGoesWithATornTail(t *testing.T) {
	overtaken := 0
	for seed := range uint64(100) {
		d := newDisk(seed)
		frames := untilEarly(t, mustOpen(t, d, alwaysEarly(tinySegments)))
		early := segmentName(frames[len(frames)-2].Position)
		img, _ := d.Image(vfs.PowerLoss)
		spared := len(dump(t, img)[early]) > segmentHeader
		l := mustOpen(t, img, tinySegments)
		if _, kept := dump(t, img)[early]; spared && !kept {
			overtaken++
			require.Positive(t, l.Recovery().TruncatedBytes)
		}
		require.Equal(t, l.End(), l.Flushed())
		require.Empty(t, marksOn(t, img))
	}
	require.Greater(t, overtaken, 10)
}

// A mark that a power loss has brought back excuses no damage to what was flushed.
func TestOldMarkHidesNoDamage(t *testing.T) {
	flip := func(b []byte) []byte { b[len(b)-1] ^= 1; return b }
	claim := func(l *Log) { mustAppend(t, l, 1, "it claims the flush") }
	for name, c := range map[string]struct {
		then   func(*Log)
		damage func([]byte) []byte
		whole  bool
	}{
		"a later frame knows":          {then: claim, damage: flip},
		"it knows of a file cut short": {then: claim, damage: func(b []byte) []byte { return b[:segmentHeader] }},
		"the log's record knows":       {then: func(l *Log) { require.NoError(t, l.Prove(true)) }, damage: flip, whole: true},
		"a third segment knows":        {then: func(l *Log) { require.NoError(t, l.Roll()) }, damage: flip},
		"the file is too long":         {then: func(*Log) {}, damage: func(b []byte) []byte { return append(b, 0) }},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDisk(1)
			l := mustOpen(t, d, alwaysEarly(tinySegments))
			untilEarly(t, l)
			mark := marksOn(t, d)[0]
			mustFlush(t, l)
			c.then(l)
			require.NoError(t, l.Close())
			writeFile(t, d, mark, nil)
			writeFile(t, d, segmentName(0), c.damage(readFile(t, d, segmentName(0))))
			before := dump(t, d)
			_, err := Open(d, Options{Whole: c.whole}, nil)
			require.ErrorIs(t, err, ErrCorrupt)
			require.Equal(t, before, dump(t, d))
		})
	}
}

// After a failed sync of the previous segment, nothing counts as flushed. The next start writes
// that segment again, since its pages may look clean.
func TestFailedSyncBehindAnEarlySegment(t *testing.T) {
	for seed := range uint64(20) {
		d := newDisk(seed)
		var told error
		o := alwaysEarly(tinySegments)
		o.Failed = func(err error) { told = err }
		l := mustOpen(t, d, o)
		frames := untilEarly(t, l)
		d.FailSync(true)
		l.catchUp()
		require.ErrorIs(t, told, ErrFailed)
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

// A full disk refuses the new segment, and leaves no mark. The log goes on when there is room.
func TestNoRoomForAnEarlySegment(t *testing.T) {
	d := newDisk(1)
	l := mustOpen(t, d, alwaysEarly(Options{SegmentBytes: 1}))
	mustAppend(t, l, 1, "one")
	d.SetFull(true)
	_, err := l.Append(1, 1, []byte("refused"))
	require.ErrorIs(t, err, ErrRefused)
	require.Empty(t, marksOn(t, d))
	d.SetFull(false)
	mustAppend(t, l, 1, "two")
	mustFlush(t, l)
	d, _ = d.Image(vfs.PowerLoss)
	require.Equal(t, []string{"one", "two"}, readAll(t, mustOpen(t, d, Options{})))
}

// noMarks is a disk on which no mark can be opened.
type noMarks struct{ vfs.FS }

func (d noMarks) Open(name string, create bool) (vfs.File, error) {
	if strings.HasSuffix(name, markSuffix) {
		return nil, syscall.EMFILE
	}
	return d.FS.Open(name, create)
}

// No segment is early without a durable mark.
func TestNoMark(t *testing.T) {
	l := mustOpen(t, noMarks{newDisk(1)}, alwaysEarly(Options{SegmentBytes: 1}))
	frames := mustAppend(t, l, 1, "one", "two")
	require.Equal(t, frames[0].End, l.Flushed(), "the segment has waited")

	d := newDisk(1)
	l = mustOpen(t, d, alwaysEarly(Options{SegmentBytes: 1}))
	mustAppend(t, l, 1, "one")
	d.FailSync(true)
	_, err := l.Append(1, 1, []byte("two"))
	require.ErrorIs(t, err, ErrFailed)
	require.Len(t, l.segments, 1)
}

// An early segment whose claims cannot be read does not go with a torn tail.
func TestUnreadableEarlySegment(t *testing.T) {
	for want, change := range map[error]func(header []byte){
		ErrCorrupt: func(b []byte) { b[20] ^= 1 },
		durable.ErrLater: func(b []byte) {
			binary.BigEndian.PutUint32(b[8:], segmentVersion+1)
			binary.BigEndian.PutUint32(b, crc32.Checksum(b[4:segmentHeader], castagnoli))
		},
	} {
		d := newDisk(1)
		l := mustOpen(t, d, alwaysEarly(tinySegments))
		untilEarly(t, l)
		early := readFile(t, d, l.segments[1].name)
		change(early)
		writeFile(t, d, l.segments[1].name, early)
		writeFile(t, d, segmentName(0), readFile(t, d, segmentName(0))[:100])
		before := dump(t, d)
		_, err := Open(d, Options{}, nil)
		require.ErrorIs(t, err, want)
		require.Equal(t, before, dump(t, d))
	}
}

// After a clean stop, a start writes no frame again, though none claims the last flush.
func TestStartRewritesOnlyWhatIsInDoubt(t *testing.T) {
	opsOfAStart := func(clean bool) int {
		d := newDisk(1)
		l := mustOpen(t, d, Options{})
		require.NoError(t, l.Prove(false))
		mustAppend(t, l, 1, string(make([]byte, 4*largeBlock-frameOverhead)))
		if clean {
			require.NoError(t, l.Close())
		}
		d, _ = d.Image(vfs.KeepCache)
		counted := &crashFS{FS: d, left: -1}
		mustOpen(t, counted, Options{})
		return counted.ops
	}
	require.Equal(t, opsOfAStart(true)+4, opsOfAStart(false))
}
