package commitlog

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/vfs"
)

// counted is a disk that knows how many files are open.
type counted struct {
	vfs.FS
	mu         sync.Mutex // guards what follows
	open, most int
}

type countedFile struct {
	vfs.File
	disk *counted
}

func (c *counted) Open(name string, create bool) (vfs.File, error) {
	f, err := c.FS.Open(name, create)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open++
	c.most = max(c.most, c.open)
	return &countedFile{File: f, disk: c}, nil
}

func (f *countedFile) Close() error {
	f.disk.mu.Lock()
	f.disk.open--
	f.disk.mu.Unlock()
	return f.File.Close()
}

// Two logs with many segments share a few open files, and are read by several at a time.
func TestOpenFilesAreBounded(t *testing.T) {
	const most = 5
	shared := NewShared(most)
	var logs []*Log
	var disks []*counted
	for i := range 2 {
		d := &counted{FS: vfs.NewDisk(uint64(i), vfs.DiskOptions{})}
		l, err := Open(d, alwaysEarly(Options{SegmentBytes: 300, Shared: shared}), nil)
		require.NoError(t, err)
		logs, disks = append(logs, l), append(disks, d)
	}
	var frames []Frame
	for i := range 200 {
		for _, l := range logs {
			f, err := l.Append(1, 1, fmt.Appendf(nil, "message %d", i))
			require.NoError(t, err)
			if l == logs[0] {
				frames = append(frames, f)
			}
		}
	}
	require.Greater(t, len(logs[0].segments), 30)
	var readers sync.WaitGroup
	for range 4 {
		readers.Go(func() {
			for i, want := range frames {
				for _, l := range logs {
					if f, err := readFrame(l, want.Position); err != nil || string(f.Payload) != fmt.Sprintf("message %d", i) {
						t.Errorf("position %d: %q, %v", want.Position, f.Payload, err)
					}
				}
			}
		})
	}
	readers.Wait()
	for _, d := range disks {
		// Four readers may need one more each, and each log has its proof, and the files that it
		// writes to, of which there are two for a moment.
		require.LessOrEqual(t, d.most, most+4+3)
	}
	for i, l := range logs {
		require.NoError(t, l.Close())
		require.Zero(t, disks[i].open)
	}
	again, err := Open(disks[0], alwaysEarly(Options{SegmentBytes: 300, Shared: shared}), nil)
	require.NoError(t, err)
	require.Equal(t, frames[len(frames)-1].End, again.End())
	require.NoError(t, again.Close())
}

// full is a disk on a system that has no descriptor left, if that is so.
type full struct {
	vfs.FS
	is atomic.Bool
}

func (f *full) Open(name string, create bool) (vfs.File, error) {
	if f.is.Load() {
		return nil, syscall.EMFILE
	}
	return f.FS.Open(name, create)
}

// A log with more segments than open files is read from its start, and then the system has no
// descriptor left for a moment. That costs no write, and no damage is found where there is none.
func TestNoDescriptorLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &full{FS: newDisk(1)}
		o := Options{SegmentBytes: 300, neverEarly: true, CheckedBytes: 1, Restore: func(state io.Reader) error { _, err := io.Copy(io.Discard, state); return err }}
		l, err := Open(disk, o, nil)
		require.NoError(t, err)
		var frames []Frame
		for i := range 8 * defaultFiles {
			f, err := l.Append(1, 1, fmt.Appendf(nil, "message %d", i))
			require.NoError(t, err)
			frames = append(frames, f)
		}
		require.Greater(t, len(l.segments), defaultFiles+1)
		_, err = l.Flush()
		require.NoError(t, err)
		readAll := func() {
			for _, f := range frames {
				_, err := readFrame(l, f.Position)
				require.NoError(t, err)
			}
		}
		readAll()
		disk.is.Store(true)
		_, err = l.Append(1, 1, []byte("x")) // the last segment has room
		require.NoError(t, err)
		_, err = l.Flush()
		require.NoError(t, err)
		_, err = readFrame(l, frames[0].Position)
		require.ErrorIs(t, err, syscall.EMFILE)
		disk.is.Store(false)
		readAll()
		require.NoError(t, l.Checkpoint(l.Tail(), bytes.NewBufferString("state")))
		require.NoError(t, l.Close())

		l, err = Open(disk, o, nil)
		require.NoError(t, err)
		require.Positive(t, l.Recovery().Unchecked)
		disk.is.Store(true)
		checked := make(chan error, 1)
		go func() { checked <- l.Scrub(t.Context(), 1<<30) }()
		synctest.Wait()
		require.Empty(t, checked, "it tries again later")
		disk.is.Store(false)
		require.NoError(t, <-checked)
		require.NoError(t, l.Close())
	})
}

// What is written to a file may not be on the disk yet. If the disk cannot take it, who opens the
// file again may never hear of that. So it is synced before it is closed for others.
func TestWrittenFilesAreSyncedBeforeTheyAreClosed(t *testing.T) {
	disk, shared := newDisk(1), NewShared(1)
	shared.limit = 1
	use := func(f *file) {
		_, err := f.Size()
		require.NoError(t, err)
	}
	open := func(name string) *file {
		f, err := shared.file(disk, name, true)
		require.NoError(t, err)
		return f
	}
	written, read := open("written"), open("read")
	write := func() {
		_, err := written.WriteAt([]byte("x"), 0)
		require.NoError(t, err)
		require.True(t, written.dirty())
	}
	write()
	use(read)
	require.Nil(t, written.f)
	require.Zero(t, disk.Stat()[1].Unsynced)
	disk.SetStarved(true)
	require.NoError(t, written.Sync(), "there is nothing to be done")
	disk.SetStarved(false)

	shared.limit = 2
	write()
	use(read)
	require.NotNil(t, written.f, "it costs time, and has room")
	require.NoError(t, written.Sync())
	use(read)
	require.Nil(t, written.f)

	write()
	disk.FailSync(true)
	shared.Rest()
	shared.Rest()
	disk.FailSync(false)
	require.Nil(t, written.f)
	_, err := written.WriteAt([]byte("x"), 0)
	require.ErrorIs(t, err, vfs.ErrSync)
	require.ErrorIs(t, written.Sync(), vfs.ErrSync)
	use(written)
	require.NoError(t, written.Close())
	_, err = written.Size()
	require.ErrorIs(t, err, fs.ErrClosed)
}
