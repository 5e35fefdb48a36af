package durable

import (
	"bytes"
	"encoding/binary"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/simulation/vfs"
)

var voteFile = File{Name: "vote", Magic: "ASSAYVT1", Most: 64}

func TestStoreLoadAndDetectCorruption(t *testing.T) {
	disk := vfs.NewDisk(1, vfs.DiskOptions{})
	_, found, err := voteFile.Load(disk)
	require.NoError(t, err)
	require.False(t, found)

	require.NoError(t, voteFile.Store(disk, []byte("term 7")))
	got, found, err := voteFile.Load(disk)
	require.NoError(t, err)
	require.True(t, found)
	require.Equal(t, "term 7", string(got))

	size := int64(headerSize + len(got))
	for off := range size {
		require.NoError(t, disk.FlipBit(voteFile.Name, off, 3))
		_, _, err := voteFile.Load(disk)
		require.ErrorIs(t, err, ErrDamaged, "byte %d", off)
		require.NoError(t, disk.FlipBit(voteFile.Name, off, 3))
	}
	f, err := disk.Open(voteFile.Name, false)
	require.NoError(t, err)
	require.NoError(t, f.Truncate(size-1))
	_, _, err = voteFile.Load(disk)
	require.ErrorIs(t, err, ErrDamaged)

	require.ErrorContains(t, voteFile.Store(disk, make([]byte, voteFile.Most+1)), "65 bytes (want at most 64)")
	largest := strings.Repeat("x", voteFile.Most)
	require.NoError(t, voteFile.Store(disk, []byte(largest)))
	got, _, err = voteFile.Load(disk)
	require.NoError(t, err)
	require.Equal(t, largest, string(got))
	f, err = disk.Open(voteFile.Name, false)
	require.NoError(t, err)
	require.NoError(t, f.Truncate(1<<20))
	_, _, err = voteFile.Load(disk)
	require.ErrorIs(t, err, ErrDamaged)
}

// crashingFS lets stepsLeft operations succeed, and fails all later ones.
type crashingFS struct {
	vfs.FS
	stepsLeft int
}

var errCrash = errors.New("crash")

func (c *crashingFS) step() error {
	c.stepsLeft--
	if c.stepsLeft < 0 {
		return errCrash
	}
	return nil
}

func (c *crashingFS) Open(name string, create bool) (vfs.File, error) {
	if err := c.step(); err != nil {
		return nil, err
	}
	f, err := c.FS.Open(name, create)
	return crashingFile{File: f, fs: c}, err
}

func (c *crashingFS) Rename(a, b string) error { return errors.Join(c.step(), c.FS.Rename(a, b)) }

func (c *crashingFS) SyncDir() error {
	if err := c.step(); err != nil {
		return err
	}
	return c.FS.SyncDir()
}

type crashingFile struct {
	vfs.File
	fs *crashingFS
}

func (f crashingFile) Truncate(size int64) error {
	return errors.Join(f.fs.step(), f.File.Truncate(size))
}

func (f crashingFile) WriteAt(b []byte, off int64) (int, error) {
	if err := f.fs.step(); err != nil {
		_, _ = f.File.WriteAt(b[:len(b)/2], off)
		return len(b) / 2, err
	}
	return f.File.WriteAt(b, off)
}

func (f crashingFile) Sync() error {
	if err := f.fs.step(); err != nil {
		return err
	}
	return f.File.Sync()
}

// A power loss at any step of Store leaves either the old or the new content. Once Store has
// returned nil, it leaves the new content.
func TestCrashAtEveryStep(t *testing.T) {
	old, next := []byte("old, and longer than the next"), []byte("next")
	for steps := range 8 {
		stored := false
		for seed := range uint64(50) {
			disk := vfs.NewDisk(seed, vfs.DiskOptions{})
			require.NoError(t, voteFile.Store(disk, old))
			leftover, err := disk.Open(voteFile.Draft(), true)
			require.NoError(t, err)
			_, err = leftover.WriteAt(make([]byte, 100), 0) // left by an earlier crash
			require.NoError(t, err)

			err = voteFile.Store(&crashingFS{FS: disk, stepsLeft: steps}, next)
			stored = err == nil
			disk, _ = disk.Image(vfs.PowerLoss)
			got, found, loadErr := voteFile.Load(disk)
			require.NoError(t, loadErr, "step %d", steps)
			require.True(t, found)
			if stored {
				require.Equal(t, next, got)
			} else {
				require.ErrorIs(t, err, errCrash)
				require.True(t, bytes.Equal(old, got) || bytes.Equal(next, got), "step %d: %q", steps, got)
			}
		}
		require.Equal(t, steps >= 6, stored, "step %d: open, truncate, write, sync, rename, sync the directory", steps)
	}
}

// Content that was never synced must not replace the old content.
func TestFailedSyncKeepsOldContent(t *testing.T) {
	for seed := range uint64(50) {
		disk := vfs.NewDisk(seed, vfs.DiskOptions{})
		require.NoError(t, voteFile.Store(disk, []byte("old")))
		disk.FailSync(true)
		require.ErrorIs(t, voteFile.Store(disk, []byte("next")), vfs.ErrSync)
		disk.FailSync(false)
		disk, _ = disk.Image(vfs.PowerLoss)
		got, _, err := voteFile.Load(disk)
		require.NoError(t, err)
		require.Equal(t, "old", string(got))
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(voteFile.Encode([]byte("term 7")))
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) >= lengthOffset { // fix the checksum to reach the later checks
			b = bytes.Clone(b)
			binary.BigEndian.PutUint32(b[checksumOffset:], checksum(b[lengthOffset:]))
		}
		if content, err := voteFile.Decode(b); err == nil {
			require.Equal(t, b, voteFile.Encode(content))
		}
	})
}
