package vfs

import (
	"errors"
	"io/fs"

	"golang.org/x/sys/unix"
)

var _ gatherer = (*osFile)(nil)

// mostParts is IOV_MAX: see pwritev(2).
const mostParts = 1024

func (f *osFile) gather(parts [][]byte, off int64) (n int, err error) {
	raw, err := f.SyscallConn()
	if err != nil {
		return 0, err
	}
	closed := raw.Control(func(fd uintptr) { n, err = unix.Pwritev(int(fd), parts[:min(len(parts), mostParts)], off) })
	switch {
	case closed != nil, errors.Is(err, unix.EINTR):
		return 0, nil // WriteAt tells that the file is closed, or tries again
	case err != nil:
		return 0, &fs.PathError{Op: "write", Path: f.Name(), Err: err}
	}
	return n, nil
}
