// Package filelock takes exclusive advisory locks on files and directories. A lock is released when
// its process exits. If the operating system or file system does not support locks, locking
// succeeds without effect.
package filelock

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"runtime"
	"syscall"
	"time"

	"github.com/gofrs/flock"
)

// ErrLocked is returned by Try when the lock is already held.
var ErrLocked = errors.New("locked by another process")

const retryInterval = 20 * time.Millisecond

// Try locks path without waiting. If path does not exist, it is created as a file.
func Try(path string) (unlock func() error, err error) {
	flags := os.O_CREATE | os.O_RDWR // NFS grants exclusive locks only to writers
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		if runtime.GOOS == "windows" { // it cannot lock directories
			return noLock, nil
		}
		flags = os.O_RDONLY
	}
	lock := flock.New(path, flock.SetFlag(flags), flock.SetPermissions(0o600))
	switch locked, err := lock.TryLock(); {
	case locked:
		return lock.Unlock, nil
	case err == nil:
		return nil, ErrLocked
	case errors.Is(err, errors.ErrUnsupported), errors.Is(err, syscall.ENOLCK):
		return noLock, nil
	default:
		return nil, err
	}
}

// Wait is like Try, but waits until the lock is free or ctx is done. If it has to wait, it first
// calls onWait, which may be nil. Unlike Try, it treats any failure to lock an open file as a lack
// of file system support.
func Wait(ctx context.Context, path string, onWait func()) (unlock func() error, err error) {
	for unlock, err = Try(path); errors.Is(err, ErrLocked); unlock, err = Try(path) {
		if onWait != nil {
			onWait()
			onWait = nil
		}
		select {
		case <-time.After(retryInterval):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	if _, cannotOpen := errors.AsType[*fs.PathError](err); err != nil && !cannotOpen {
		return noLock, nil
	}
	return unlock, err
}

func noLock() error { return nil }
