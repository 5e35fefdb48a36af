//go:build unix

// This file stops a node's processes. A service manager signals every process of a service. A worker is
// spared here while its parent lives, because a server such as PostgreSQL stops its workers in an order of
// its own.

package machine

import (
	"context"
	"slices"
	"syscall"
	"time"

	"github.com/assay-project/assay/internal/process/osproc"
)

// stopPollInterval is how often the remaining processes are inspected.
const stopPollInterval = 10 * time.Millisecond

// Service is the processes of one node. To shut it down, call StopServers and then Stop. The caller kills
// the processes if that takes too long.
type Service struct {
	First  int  // the process that was started
	IsPID1 bool // the exit of First kills all others
	// IsFirstPaused means that the caller has had First paused. That is needed for StopServers if First is
	// PID 1 of the caller's own namespace, which ignores its SIGSTOP.
	IsFirstPaused bool
	Signal        syscall.Signal
	List          func() []osproc.Process // those that are alive
	Timeout       time.Duration           // from StopServers to the caller's kill

	signaled map[int]bool
	exits    map[int]*osproc.ExitWatch // by PID, of the processes that StopServers found besides First
	scripts  []osproc.Process          // paused by StopServers
	hold     exitHold                  // of First, if it is PID 1
}

// Stop signals the first process, and then each one that its parent leaves behind, or that a script fails
// to stop. It returns when none is left, or when ctx ends. The result has the statuses of any crashes.
func (s *Service) Stop(ctx context.Context) []ExitStatus {
	initial, begin := s.List(), time.Now()
	s.signal(s.First)
	s.hold.isReleased.Store(true)
	if s.IsFirstPaused {
		s.scripts = append(s.scripts, osproc.Process{PID: s.First})
	}
	resume(s.scripts)
	isOverdue := func(p osproc.Process) bool { return isShell(p) && s.signaled[p.PID] && time.Since(begin) >= TrapTime }
	pollUntil(ctx, func() bool {
		alive := s.List()
		first, hasFirst := find(alive, s.First)
		for _, p := range alive {
			parent, hasParent := find(alive, p.Parent)
			_, isInitial := find(initial, p.PID) // a later command may be that of a trap
			isLeftBehind := !hasParent && (!hasFirst || isOverdue(first))
			if isLeftBehind || isInitial && isOverdue(parent) {
				s.signal(p.PID)
			}
		}
		return len(alive) == 0
	})
	crashes := s.Crashes(ctx)
	for _, exit := range s.exits {
		exit.Close()
	}
	return crashes
}

// Crashes returns the statuses of the processes that were seen to crash since StopServers began. A launcher
// that is not a shell counts as the server, and may hide the crash of its child.
func (s *Service) Crashes(ctx context.Context) (all []ExitStatus) {
	for pid, exit := range s.exits {
		pollUntil(ctx, func() bool { return exit.HasExited() || osproc.Alive(pid) }) // it may be exiting
		if status, ok := exit.Status(); ok && ExitStatusOf(status).IsCrash() {
			all = append(all, ExitStatusOf(status))
		}
	}
	return all
}

// signal sends the stop signal once, because a second one makes some servers skip their shutdown.
func (s *Service) signal(pid int) {
	if !s.signaled[pid] {
		s.markSignaled(pid)
		_ = syscall.Kill(pid, s.Signal) // it may have exited
	}
}

func (s *Service) markSignaled(pid int) {
	if s.signaled == nil {
		s.signaled = make(map[int]bool)
	}
	s.signaled[pid] = true
}

// pause sends SIGSTOP, and waits until it has taken effect. A thread may be blocked on a slow disk, but
// then runs no more code of its own either.
func pause(ctx context.Context, all []osproc.Process) {
	for _, p := range all {
		_ = syscall.Kill(p.PID, syscall.SIGSTOP) // it may have exited
	}
	ctx, cancel := context.WithTimeout(ctx, TrapTime)
	defer cancel()
	pollUntil(ctx, func() bool {
		return !slices.ContainsFunc(all, func(p osproc.Process) bool {
			isStopped, exists := osproc.Stopped(p.PID)
			return exists && !isStopped
		})
	})
}

func resume(all []osproc.Process) {
	for _, p := range all {
		_ = syscall.Kill(p.PID, syscall.SIGCONT) // it may have exited
	}
}

// pollUntil returns when a condition holds, or when ctx ends.
func pollUntil(ctx context.Context, condition func() bool) {
	for !condition() && ctx.Err() == nil {
		time.Sleep(stopPollInterval)
	}
}

func isInit(p osproc.Process) bool {
	return slices.Contains([]string{"tini", "tini-static", "docker-init", "dumb-init"}, p.Program)
}

func isShell(p osproc.Process) bool {
	return slices.Contains([]string{"sh", "ash", "dash", "bash", "ksh", "mksh", "zsh", "busybox"}, p.Program)
}

func find(all []osproc.Process, pid int) (_ osproc.Process, ok bool) {
	if i := slices.IndexFunc(all, func(p osproc.Process) bool { return p.PID == pid }); i >= 0 {
		return all[i], true
	}
	return osproc.Process{}, false
}

func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(v T) bool { return !keep(v) })
}
