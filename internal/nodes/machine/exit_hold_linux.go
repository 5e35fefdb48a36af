// When PID 1 exits, the kernel kills and reaps the other processes of its namespace, and tells no one. If it
// is a launch script, that would hide both a kill and a crash of its server. This file delays that exit.

package machine

import (
	"runtime"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/assay-project/assay/internal/process/osproc"
)

// exitHold stops a process with ptrace(2) when it begins to exit.
type exitHold struct {
	isExiting  atomic.Bool // the process has reached that point
	isReleased atomic.Bool // the process may complete its exit
}

// begin reports whether the process can be traced.
func (h *exitHold) begin(pid int) bool {
	isTraced := make(chan bool)
	go func() {
		runtime.LockOSThread() // the tracer is a thread, not a process
		seize := func() bool {
			_, _, errno := unix.Syscall6(unix.SYS_PTRACE, unix.PTRACE_SEIZE, uintptr(pid), 0, unix.PTRACE_O_TRACEEXIT, 0, 0)
			return errno == 0
		}
		ok := seize() || osproc.ActAsOwner(pid) && seize()
		isTraced <- ok
		for ; ok && unix.Kill(pid, 0) == nil; time.Sleep(stopPollInterval) {
			h.handleStop(pid)
		}
	}()
	return <-isTraced
}

// handleStop lets the process proceed as if it were not traced, except with its exit. It polls, because
// reap consumes the notifications of a tracer.
func (h *exitHold) handleStop(pid int) {
	var stop unix.Siginfo
	_, _, notStopped := unix.Syscall6(unix.SYS_PTRACE, unix.PTRACE_GETSIGINFO, uintptr(pid), 0, uintptr(unsafe.Pointer(&stop)), 0, 0)
	if notStopped != 0 {
		return
	}
	request, signal := unix.PTRACE_CONT, int32(0)
	switch event := stop.Code >> 8; event {
	case unix.PTRACE_EVENT_EXIT:
		h.isExiting.Store(true)
		if !h.isReleased.Load() {
			return
		}
	case unix.PTRACE_EVENT_STOP:
		if isPaused := stop.Signo != int32(unix.SIGTRAP); isPaused {
			request = unix.PTRACE_LISTEN // it stays paused until SIGCONT
		}
	default:
		signal = stop.Signo
	}
	_, _, _ = unix.Syscall6(unix.SYS_PTRACE, uintptr(request), uintptr(pid), 0, uintptr(signal), 0, 0) // it may have been killed
}
