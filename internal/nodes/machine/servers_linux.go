// When PID 1 exits, the kernel kills and reaps the other processes of its namespace, and tells no one. If it
// is a launch script, that would hide both a kill and a crash of its server. During a shutdown, init therefore
// delays that exit until the server has exited too, and reads the server's status from /proc.

package machine

import (
	"runtime"
	"slices"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/assay-project/assay/internal/process/osproc"
)

// protectServers implements Service.BeforeResume. If PID 1 cannot be traced, the scripts stay paused instead.
func (p *program) protectServers(servers []osproc.Process) {
	if slices.ContainsFunc(servers, isAlive) {
		isTraced := make(chan bool)
		go p.holdExit(servers, isTraced)
		if <-isTraced {
			return
		}
	}
	p.awaitServers(servers)
}

func isAlive(p osproc.Process) bool { return osproc.Alive(p.PID) }

// awaitServers records the status of each server that no script reaps.
func (p *program) awaitServers(servers []osproc.Process) {
	var exits []ExitStatus
	for _, server := range servers {
		if status, ok := osproc.AwaitExit(server.PID); ok {
			exits = append(exits, ExitStatusOf(status))
		}
	}
	p.serverExits.Store(&exits)
}

// holdExit lets PID 1 run until it begins to exit, and keeps it there while a server is alive. It polls, because
// reap consumes the notifications of a tracer.
func (p *program) holdExit(servers []osproc.Process, isTraced chan<- bool) {
	runtime.LockOSThread() // the tracer is a thread, not a process
	defer runtime.UnlockOSThread()
	pid := int(p.pid.Load())
	_, _, errno := unix.Syscall6(unix.SYS_PTRACE, unix.PTRACE_SEIZE, uintptr(pid), 0, unix.PTRACE_O_TRACEEXIT, 0, 0)
	isTraced <- errno == 0
	for ; errno == 0 && unix.Kill(pid, 0) == nil; time.Sleep(stopPollInterval) {
		var stop unix.Siginfo
		_, _, notStopped := unix.Syscall6(unix.SYS_PTRACE, unix.PTRACE_GETSIGINFO, uintptr(pid), 0, uintptr(unsafe.Pointer(&stop)), 0, 0)
		if notStopped != 0 {
			continue
		}
		switch event := stop.Code >> 8; event {
		case unix.PTRACE_EVENT_EXIT:
			p.wasHeld.Store(slices.ContainsFunc(servers, isAlive))
			p.awaitServers(servers)
			stop.Signo = 0
		case unix.PTRACE_EVENT_STOP: // no signal is waiting to be delivered
			stop.Signo = 0
		}
		_ = unix.PtraceCont(pid, int(stop.Signo)) // it may have been killed
	}
}
