// This file is init's view of its program: it waits for it, and stops it on request.

package machine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/assay-project/assay/internal/process/osproc"
)

// scriptExitTime is how long a script gets to pass on the exit status of its server.
const scriptExitTime = 250 * time.Millisecond

// program is the process that init has started, and its descendants.
type program struct {
	pid        atomic.Int64
	isPID1     bool // in a namespace of its own
	stopSignal syscall.Signal

	isStopping, isKilled atomic.Bool
	// PID 1 is spared the default action of a signal. isTerminated means that init has killed it instead of
	// the stop signal. hasAborted means that it has raised SIGABRT, after which abort(3) causes a fault.
	isTerminated, hasAborted atomic.Bool
	serverExits              chan ServerExits // capacity 1; gets the result of the first stop
}

// stop implements OpTerm.
func (p *program) stop(timeout time.Duration) bool {
	service := Service{First: int(p.pid.Load()), IsPID1: p.isPID1, Signal: p.stopSignal, Timeout: timeout, List: func() []osproc.Process {
		return slices.DeleteFunc(osproc.All(), func(other osproc.Process) bool { return other.PID == 1 })
	}}
	if p.isStopping.Swap(true) {
		return true
	}
	isRunning := osproc.Alive(service.First)
	go func() {
		wasUnhandled := p.isPID1 && p.leavesSignalUnhandled() // a handler may remove itself when it runs
		exits := service.StopServers(context.Background())
		if wasUnhandled {
			time.AfterFunc(scriptExitTime, p.terminateIfUnhandled)
		}
		exits.Statuses = append(exits.Statuses, service.Stop(context.Background())...)
		p.serverExits <- exits
	}()
	return isRunning
}

// leavesSignalUnhandled reports whether the first process would ignore the stop signal as PID 1. An init
// waits for signals, which its status does not show.
func (p *program) leavesSignalUnhandled() bool {
	first, ok := find(osproc.All(), int(p.pid.Load()))
	return ok && !first.Handles(p.stopSignal) && !isInit(first)
}

func (p *program) terminateIfUnhandled() {
	if p.leavesSignalUnhandled() {
		p.isTerminated.Store(true)
		_ = unix.Kill(int(p.pid.Load()), unix.SIGKILL) // it may have exited
	}
}

// noteAbort records that a thread raises SIGABRT.
func (p *program) noteAbort(thread uint32) {
	if _, err := os.Stat(fmt.Sprintf("/proc/%d/task/%d", p.pid.Load(), thread)); err == nil {
		p.hasAborted.Store(true)
	}
}

// kill implements OpKill.
func (p *program) kill() bool {
	p.isKilled.Store(true)
	return unix.Kill(-1, unix.SIGKILL) == nil
}

// wait waits for the first process to exit and, during a stop, for all others. Behind a launch
// script, the status is then that of the servers.
func (p *program) wait() (ExitStatus, error) {
	pid, exit, err := reap()
	for err == nil && pid != int(p.pid.Load()) {
		pid, exit, err = reap()
	}
	bySignal := signalExitBase + ExitStatus(p.stopSignal)
	switch {
	case exit == Killed && p.isTerminated.Load():
		exit = bySignal
	case exit > signalExitBase && exit != Killed && p.hasAborted.Load():
		return signalExitBase + ExitStatus(unix.SIGABRT), nil
	case err != nil || !p.isStopping.Load():
		return exit, err
	}
	var others []ExitStatus
	for _, status, err := reap(); err == nil; _, status, err = reap() {
		others = append(others, status)
	}
	exit = (<-p.serverExits).NodeStatus(exit)
	if slices.Contains(others, Killed) && p.isKilled.Load() {
		return Killed, nil
	}
	if i := slices.IndexFunc(others, ExitStatus.IsCrash); i >= 0 { // a process that was left behind
		return others[i], nil
	}
	others = slices.DeleteFunc(others, func(status ExitStatus) bool { return status == bySignal })
	if exit == bySignal && len(others) > 0 {
		return slices.Max(others), nil
	}
	return exit, nil
}

// reap waits for any child to exit. It fails if there is none.
func reap() (pid int, _ ExitStatus, _ error) {
	for {
		var status syscall.WaitStatus
		switch pid, err := syscall.Wait4(-1, &status, 0, nil); {
		case err == nil && !status.Stopped(): // holdThread causes stops
			return pid, ExitStatusOf(status), nil
		case err != nil && !errors.Is(err, syscall.EINTR):
			return 0, 1, fmt.Errorf("wait for the program: %w", err)
		}
	}
}
