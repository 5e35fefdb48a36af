package commitlog

import (
	"fmt"
	"io"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/vfs"
)

// An append on a full disk is refused, and nothing of it is left, whatever a loss of power does.
// The log goes on when there is room.
func TestFullDiskRefuses(t *testing.T) {
	for seed := range uint64(300) {
		d := newDisk(seed)
		l := mustOpen(t, d, tinySegments)
		require.NoError(t, l.Prove(true))
		want := payloads(0, int(seed%7))
		mustAppend(t, l, 1, want...)
		for i := range 4 {
			d.SetFull(true)
			_, err := l.Append(1, 1, fmt.Appendf(nil, "does not fit %d, and is longer than what comes after it", i))
			require.ErrorIs(t, err, ErrRefused)
			require.Equal(t, vfs.Space, vfs.CauseOf(err))
			require.ErrorContains(t, err, ".seg")
			mustFlush(t, l)
			d.SetFull(false)
			if seed%2 == 0 {
				want = append(want, fmt.Sprint("fits ", i))
				mustAppend(t, l, 1, want[len(want)-1])
			}
		}
		mustFlush(t, l)
		require.NoError(t, l.Err())
		d, _ = d.Image(vfs.PowerLoss)
		l, got := contents(t, d, tinySegments)
		require.Equal(t, fmt.Sprint(want), fmt.Sprint(got))
		require.Equal(t, Proven, l.Recovery().Proof)
	}
}

// A log that could not begin a segment, and is cut then, has nothing that seems to follow it.
func TestNoSegmentIsLeftOfARefusal(t *testing.T) {
	d := newDisk(1)
	l := mustOpen(t, d, alwaysEarly(Options{SegmentBytes: 100}))
	first := mustAppend(t, l, 1, "one", "two")[0]
	d.SetFull(true)
	_, err := l.Append(1, 1, make([]byte, 100))
	require.ErrorIs(t, err, ErrRefused)
	require.NoError(t, l.Truncate(first.End))
	d.SetFull(false)
	mustAppend(t, l, 1, "other")
	require.NoError(t, l.Close())
	_, got := contents(t, d, Options{SegmentBytes: 100})
	require.Equal(t, []string{"one", "other"}, got)
}

// A disk that has no space at the time of a sync may have dropped what was written: there is no way
// back, as after any other failed sync.
func TestNoSpaceInASyncIsFinal(t *testing.T) {
	d := &lateFS{FS: newDisk(1)}
	l := mustOpen(t, d, Options{})
	mustAppend(t, l, 1, "in doubt")
	d.full = true
	_, err := l.Flush()
	require.ErrorIs(t, err, ErrFailed)
	require.Equal(t, vfs.Space, vfs.CauseOf(err))
}

// lateFS finds out in a sync that the disk is full, as with a quota on a network file system.
type lateFS struct {
	vfs.FS
	full bool
}

type lateFile struct {
	vfs.File
	on *lateFS
}

func (l *lateFS) Open(name string, create bool) (vfs.File, error) {
	f, err := l.FS.Open(name, create)
	return lateFile{f, l}, err
}

func (f lateFile) Sync() error {
	if f.on.full {
		return syscall.EDQUOT
	}
	return f.File.Sync()
}

// Where the process has no descriptor left, appends are refused, and what was appended is flushed
// as soon as there is one.
func TestStarvedLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := vfs.NewDisk(1, vfs.DiskOptions{})
		shared := NewShared(8)
		l := mustOpen(t, d, Options{Shared: shared})
		require.NoError(t, l.Prove(true))
		mustAppend(t, l, 1, "one")
		mustFlush(t, l)
		shared.Rest()
		shared.Rest()
		require.Empty(t, shared.open, "an idle log has no open files")
		d.SetStarved(true)
		_, err := l.Append(1, 1, []byte("two"))
		require.ErrorIs(t, err, ErrRefused)
		require.ErrorIs(t, err, syscall.EMFILE)
		mustFlush(t, l)
		d.SetStarved(false)

		mustAppend(t, l, 1, "two")
		shared.Rest()
		shared.Rest()
		d.SetStarved(true)
		time.AfterFunc(time.Minute, func() { d.SetStarved(false) })
		began := time.Now()
		mustFlush(t, l)
		require.GreaterOrEqual(t, time.Since(began), time.Minute)
		d, _ = d.Image(vfs.PowerLoss)
		l, got := contents(t, d, Options{})
		require.Equal(t, []string{"one", "two"}, got)
		require.Equal(t, Proven, l.Recovery().Proof)
	})
}

// Many logs that are written to all the time share a few descriptors.
func TestManyLogsFewFiles(t *testing.T) {
	shared := NewShared(4)
	shared.limit = 8
	d := &counted{FS: newDisk(1)}
	logs := make([]*Log, 50)
	for i := range logs {
		logs[i] = mustOpen(t, vfs.Sub(d, fmt.Sprint(i, ".")), alwaysEarly(Options{Shared: shared, SegmentBytes: 200}))
		require.NoError(t, logs[i].Prove(true))
	}
	for round := range 10 {
		for _, l := range logs {
			mustAppend(t, l, 1, fmt.Sprint("message ", round))
		}
	}
	require.LessOrEqual(t, d.most, 8+2)
	for i, l := range logs {
		require.NoError(t, l.Close())
		l, got := contents(t, vfs.Sub(d, fmt.Sprint(i, ".")), Options{})
		require.Len(t, got, 10)
		require.Equal(t, Proven, l.Recovery().Proof)
		require.NoError(t, l.Close())
	}
}

// A log of one segment can be emptied, where that is worth a new segment.
func TestRoll(t *testing.T) {
	d := newDisk(1)
	l := mustOpen(t, d, Options{})
	require.NoError(t, l.Roll())
	require.Len(t, l.segments, 1, "there is nothing in it")
	mustAppend(t, l, 1, "one", "two")
	require.NoError(t, l.Roll())
	to := l.Trimmable(func(Closed) bool { return false })
	require.Equal(t, l.Tail(), to)
	require.NoError(t, l.TrimHead(to, writerTo(func(io.Writer) (int64, error) { return 0, nil })))
	mustAppend(t, l, 1, "three")
	require.NoError(t, l.Close())
	require.NoError(t, l.Err())
	l = mustOpen(t, d, Options{})
	require.Equal(t, []string{"three"}, readAll(t, l))
	require.Equal(t, to, l.Start())
}
