//go:build unix

// This file stops a server that may be behind a launch script. A service manager signals every process
// of a service. A worker is spared here while its parent lives, because a server such as PostgreSQL
// stops its workers in an order of its own.

package machine

import (
	"slices"
	"syscall"
	"time"

	"github.com/assay-project/assay/internal/process/osproc"
)

const (
	// trapTime is how long a script gets to stop its server. A shell runs no trap while it waits for a
	// command in the foreground.
	trapTime = 3 * time.Second
	// stopPollInterval is how often the remaining processes are listed.
	stopPollInterval = 10 * time.Millisecond
)

// Service is the processes of one node.
type Service struct {
	First  int // the process that was started
	Signal syscall.Signal
	List   func() []osproc.Process // those that are alive

	// BeforeResume, if not nil, gets the servers of StopBehindScripts while their scripts are still paused.
	BeforeResume func(servers []osproc.Process)

	signaled map[int]bool
}

// Stop signals the first process, and then each one that its parent leaves behind, or that a script fails
// to stop. It returns when none is left. The caller kills them if that takes too long.
func (s *Service) Stop() {
	initial, begin := s.List(), time.Now()
	s.signal(s.First)
	for alive := initial; len(alive) > 0; alive = s.List() {
		isOverdue := func(p osproc.Process) bool { return isShell(p) && s.signaled[p.PID] && time.Since(begin) >= trapTime }
		first, hasFirst := find(alive, s.First)
		for _, p := range alive {
			parent, hasParent := find(alive, p.Parent)
			_, isInitial := find(initial, p.PID) // a later command may be that of a trap
			isLeftBehind := !hasParent && (!hasFirst || isOverdue(first))
			if isLeftBehind || isInitial && isOverdue(parent) {
				s.signal(p.PID)
			}
		}
		time.Sleep(stopPollInterval)
	}
}

// StopBehindScripts stops the servers that scripts have started. It must precede Stop if the first process is
// PID 1, whose exit kills the others. The scripts are paused meanwhile, where the kernel allows it.
func (s *Service) StopBehindScripts() {
	alive := s.List()
	first, ok := find(alive, s.First)
	if !ok {
		return
	}
	scripts, servers := s.launchedBy(first, alive)
	for _, p := range scripts {
		_ = syscall.Kill(p.PID, syscall.SIGSTOP) // it may have exited
	}
	for _, p := range servers {
		s.signal(p.PID)
	}
	hasTrap := slices.ContainsFunc(scripts, func(p osproc.Process) bool { return isShell(p) && p.Handles(s.Signal) })
	isSignaled := func(p osproc.Process) bool { return s.signaled[p.PID] }
	for begin := time.Now(); slices.ContainsFunc(s.List(), isSignaled); time.Sleep(stopPollInterval) {
		if hasTrap && time.Since(begin) >= trapTime { // the server may need the trap's command
			break
		}
	}
	if s.BeforeResume != nil {
		s.BeforeResume(servers)
	}
	for _, p := range scripts {
		_ = syscall.Kill(p.PID, syscall.SIGCONT)
	}
}

// launchedBy returns the scripts at and below a process, and the servers that they have started. A process
// that does not handle the signal cannot pass it on, so it counts as a script.
func (s *Service) launchedBy(p osproc.Process, alive []osproc.Process) (scripts, servers []osproc.Process) {
	children := slices.DeleteFunc(slices.Clone(alive), func(child osproc.Process) bool { return child.Parent != p.PID })
	startsScript := isInit(p) && slices.ContainsFunc(children, isShell)
	if isServer := p.Handles(s.Signal) && !isShell(p) && !startsScript; isServer {
		if p.PID != s.First {
			servers = append(servers, p)
		}
		return nil, servers
	}
	for _, child := range children {
		moreScripts, moreServers := s.launchedBy(child, alive)
		scripts, servers = append(scripts, moreScripts...), append(servers, moreServers...)
	}
	if len(servers) > 0 {
		scripts = append(scripts, p)
	}
	return scripts, servers
}

// signal sends the stop signal once, because a second one makes some servers skip their shutdown.
func (s *Service) signal(pid int) {
	if s.signaled == nil {
		s.signaled = make(map[int]bool)
	}
	if !s.signaled[pid] {
		s.signaled[pid] = true
		_ = syscall.Kill(pid, s.Signal) // it may have exited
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
