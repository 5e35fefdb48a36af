//go:build !linux

package osproc

import "syscall"

// ExitWatch observes the exit of any process. On this platform, it cannot get the status.
type ExitWatch struct{ pid int }

// WatchExit begins to observe a process. The caller must call Close.
func WatchExit(pid int) *ExitWatch { return &ExitWatch{pid} }

// Close releases the watch.
func (*ExitWatch) Close() {}

// Status returns false, because the status is unavailable on this platform.
func (*ExitWatch) Status() (status syscall.WaitStatus, ok bool) { return status, false }

// HasExited reports whether the process has exited.
func (w *ExitWatch) HasExited() bool { return !Alive(w.pid) }

// ShowsPendingSignals says whether HasPending works on this platform.
const ShowsPendingSignals = false

// HasPending returns false, because pending signals are unavailable on this platform.
func HasPending(int, ...syscall.Signal) bool { return false }
