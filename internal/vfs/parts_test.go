package vfs

import (
	"bytes"
	"io/fs"
	"runtime"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// halting is a file that gathers so many bytes, and returns an error.
type halting struct {
	File
	bytes int
	err   error
}

func (f halting) gather(parts [][]byte, off int64) (int, error) {
	n, _ := f.WriteAt(bytes.Join(parts, nil)[:f.bytes], off)
	return n, f.err
}

func TestWriteParts(t *testing.T) {
	dir, err := OS(t.TempDir())
	require.NoError(t, err)
	reserve, err := NewReserve(dir, "dir", 1024, func(error) {})
	require.NoError(t, err)
	open := func(fsys FS) File {
		f, err := fsys.Open("a", true)
		require.NoError(t, err)
		require.NoError(t, f.Truncate(0))
		t.Cleanup(func() { _ = f.Close() })
		return f
	}
	var scratch []byte
	writes := func(f File, parts [][]byte) {
		t.Helper()
		want := bytes.Join(parts, nil)
		n, err := WriteParts(f, parts, 3, &scratch)
		require.NoError(t, err)
		require.Equal(t, len(want), n)
		got := make([]byte, len(want)+1)
		n, _ = f.ReadAt(got, 3) // the file ends before got does
		require.Equal(t, want, got[:n])
	}
	few, disk := [][]byte{[]byte("abc"), nil, []byte("defg"), []byte("h")}, NewDisk(1, DiskOptions{})
	writes(open(reserve), few)
	require.Equal(t, runtime.GOOS == "linux", scratch == nil, "a real file needs no copy")
	writes(open(reserve), bytes.SplitAfter(bytes.Repeat([]byte("a,bc,"), 1000), []byte(","))) // more than a call takes
	writes(open(disk), few)
	for n := range 9 {
		writes(halting{open(disk), n, nil}, few)
		writes(halting{open(disk), n, ErrNoSpace}, few)
	}

	n, err := WriteParts(halting{open(disk), 4, syscall.EIO}, few, 0, &scratch)
	require.ErrorIs(t, err, syscall.EIO, "no second write may hide it")
	require.Equal(t, 4, n)
	closed := open(dir)
	require.NoError(t, closed.Close())
	_, err = WriteParts(closed, few, 0, &scratch)
	require.ErrorIs(t, err, fs.ErrClosed)
}
