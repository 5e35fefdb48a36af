package vfs

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// No file takes blocks ahead that others may lack.
func TestSpares(t *testing.T) {
	disk := &unix.Statfs_t{Bsize: 4096, Bfree: 1 << 30, Bavail: plenty/4096 + 1}
	require.True(t, spares(disk, 4096))
	require.False(t, spares(disk, 4097))
}

// A file takes blocks ahead and keeps its length.
func TestAllocate(t *testing.T) {
	const some = 4 << 20
	dir := t.TempDir()
	fsys, err := OS(dir)
	require.NoError(t, err)
	reserve, err := NewReserve(fsys, dir, 4096, func(error) {})
	require.NoError(t, err)
	f, err := reserve.Open("file", true)
	require.NoError(t, err)
	defer f.Close()
	var disk unix.Statfs_t
	require.NoError(t, unix.Statfs(dir, &disk))
	free := int64(disk.Bavail) * disk.Bsize
	taken := func() int64 {
		var s unix.Stat_t
		require.NoError(t, unix.Stat(filepath.Join(dir, "file"), &s))
		require.Zero(t, s.Size)
		return s.Blocks * 512
	}

	require.Zero(t, taken())

	probe, err := os.Create(filepath.Join(dir, "probe"))
	require.NoError(t, err)
	defer probe.Close()
	if err := unix.Fallocate(int(probe.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, 1); err != nil || free < 2*plenty {
		t.Skipf("SKIPPED, NOT TESTED: block preallocation; %s has %d bytes free, and fallocate says: %v", dir, free, err)
	}
	Allocate(f, 0, some)
	require.GreaterOrEqual(t, taken(), int64(some))
}
