//go:build unix

package datadirs

import "syscall"

// freeSpace returns the bytes that are available on the file system of dir.
func freeSpace(dir string) (uint64, error) {
	var disk syscall.Statfs_t
	err := syscall.Statfs(dir, &disk)
	return disk.Bavail * uint64(disk.Bsize), err
}
