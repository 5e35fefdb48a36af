package vfs

import "golang.org/x/sys/unix"

var _ allocator = (*osFile)(nil)

// plenty is how many bytes must stay free for a file to take blocks ahead. Other files cannot use
// those blocks, and a call that runs out of space keeps what it got.
const plenty = 1 << 30

// spares reports whether a disk has plenty of room beside so many bytes.
func spares(disk *unix.Statfs_t, bytes int64) bool {
	return disk.Bavail*uint64(disk.Bsize) >= plenty+uint64(bytes)
}

// Allocate is the method for the function Allocate.
func (f *osFile) Allocate(off, bytes int64) {
	raw, err := f.SyscallConn()
	if err != nil {
		return
	}
	// Errors do not matter: the write takes what is missing, and reports its own.
	_ = raw.Control(func(fd uintptr) {
		var disk unix.Statfs_t
		if unix.Fstatfs(int(fd), &disk) == nil && spares(&disk, bytes) {
			_ = unix.Fallocate(int(fd), unix.FALLOC_FL_KEEP_SIZE, off, bytes)
		}
	})
}
