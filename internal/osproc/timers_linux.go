package osproc

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// RelaxTimers lets the kernel end the sleeps of this process later, by at most slack: see
// PR_SET_TIMERSLACK(2const). Arriving data still wakes it at once. A program built with cgo cannot
// reach all its threads, and gets an error that matches errors.ErrUnsupported.
func RelaxTimers(slack time.Duration) error {
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(slack), 0); errno != 0 {
		return errno
	}
	return nil
}
