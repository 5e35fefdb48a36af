//go:build unix

// This file stops the servers behind a launch script, which never run at the same time as the script. A
// paused server keeps the signal of a trap pending, which shows that it needs no other. A paused script
// cannot send a second signal, reap the server and hide its exit status, or end the container.

package machine

import (
	"context"
	"slices"
	"syscall"
	"time"

	"github.com/assay-project/assay/internal/process/osproc"
)

// trapTurn is how long the servers stay paused for a trap that does not signal them.
const trapTurn = 500 * time.Millisecond

// HasServers reports whether the first process is a script that has started servers.
func (s *Service) HasServers() bool {
	_, servers := s.findServers(s.List())
	return len(servers) > 0
}

// StopServers stops the servers that scripts have started, if there are any. It returns when they have
// exited, or when ctx ends. The scripts stay paused until Stop.
func (s *Service) StopServers(ctx context.Context) ServerExits {
	initial := s.List()
	s.exits = make(map[int]*osproc.ExitWatch)
	for _, p := range initial {
		if p.PID != s.First {
			s.exits[p.PID] = osproc.WatchExit(p.PID)
		}
	}
	scripts, servers := s.findServers(initial)
	hasPauseFault := len(filter(initial, isPaused)) == len(initial) // which a shutdown must not end
	if len(servers) == 0 || hasPauseFault {
		return ServerExits{}
	}
	d := shutdown{Service: s, initial: initial, servers: servers}
	s.scripts = scripts
	pause(ctx, scripts)
	if traps := filter(scripts, s.hasTrap); len(traps) > 0 {
		if d.canRun(traps) {
			d.runTraps(ctx, traps)
		} else if !slices.ContainsFunc(servers, s.handlesSignal) { // only the trap can stop them gracefully
			return ServerExits{HasUnseen: true}
		}
	}
	for _, p := range d.running() {
		s.signal(p.PID)
	}
	pollUntil(ctx, func() bool { return len(d.running()) == 0 })
	return d.result()
}

// findServers returns the servers behind the first process, and their scripts, with each parent before its
// children. A server is a process that handles the stop signal. If there is none, it is any but a shell.
func (s *Service) findServers(alive []osproc.Process) (scripts, servers []osproc.Process) {
	first, ok := find(alive, s.First)
	daemons := filter(alive, func(p osproc.Process) bool {
		_, hasParent := find(alive, p.Parent)
		return !hasParent && p.PID != s.First
	})
	for _, isServer := range []func(osproc.Process) bool{s.handlesSignal, func(osproc.Process) bool { return true }} {
		if !ok || !isScript(first, alive) && isServer(first) {
			return nil, nil
		}
		if scripts, servers = launchedBy(append(childrenOf(first, alive), daemons...), alive, isServer); len(servers) > 0 {
			return slices.Insert(scripts, 0, first), servers
		}
	}
	return nil, nil
}

// launchedBy returns the topmost servers at or below some processes, and the scripts on the way to them.
func launchedBy(roots, alive []osproc.Process, isServer func(osproc.Process) bool) (scripts, servers []osproc.Process) {
	for _, p := range roots {
		if !isScript(p, alive) && isServer(p) {
			servers = append(servers, p)
		} else if moreScripts, moreServers := launchedBy(childrenOf(p, alive), alive, isServer); len(moreServers) > 0 {
			scripts, servers = append(append(scripts, p), moreScripts...), append(servers, moreServers...)
		}
	}
	return scripts, servers
}

func isScript(p osproc.Process, alive []osproc.Process) bool {
	return isShell(p) || isInit(p) && slices.ContainsFunc(childrenOf(p, alive), isShell)
}

func childrenOf(parent osproc.Process, alive []osproc.Process) []osproc.Process {
	return filter(alive, func(p osproc.Process) bool { return p.Parent == parent.PID })
}

func isPaused(p osproc.Process) bool {
	isStopped, _ := osproc.Stopped(p.PID)
	return isStopped
}

func (s *Service) handlesSignal(p osproc.Process) bool { return p.Handles(s.Signal) }
func (s *Service) hasTrap(p osproc.Process) bool       { return isShell(p) && p.Handles(s.Signal) }

// shutdown is the state of StopServers.
type shutdown struct {
	*Service
	initial []osproc.Process // all processes at the beginning
	servers []osproc.Process // the initial ones behind scripts
}

func (d *shutdown) running() []osproc.Process {
	return filter(d.servers, func(p osproc.Process) bool { return !d.exits[p.PID].HasExited() })
}

func (d *shutdown) isSignaled(p osproc.Process) bool { return d.signaled[p.PID] }

func (d *shutdown) result() (r ServerExits) {
	r.TimedOut = len(d.running()) > 0
	for _, p := range d.servers {
		if status, ok := d.exits[p.PID].Status(); ok {
			r.Statuses = append(r.Statuses, ExitStatusOf(status))
		} else {
			r.HasUnseen = true
		}
	}
	return r
}

// canRun reports whether it is safe to run traps while the servers are alive. For that, it delays the exit
// of PID 1. A script with job control would notice that its server is paused.
func (d *shutdown) canRun(traps []osproc.Process) bool {
	hasJobControl := slices.ContainsFunc(d.servers, func(p osproc.Process) bool {
		parent, ok := find(d.scripts, p.Parent)
		return ok && parent.Group != p.Group && parent.Session == p.Session
	})
	if !osproc.ShowsPendingSignals || hasJobControl {
		return false
	}
	canKillServers := d.IsPID1 && traps[0].PID == d.First
	return !canKillServers || d.hold.begin(d.First)
}

// runTraps lets the traps stop the servers, until they have exited or make no more progress.
func (d *shutdown) runTraps(ctx context.Context, traps []osproc.Process) {
	for hasWaited := false; len(d.running()) > 0 && ctx.Err() == nil; {
		d.takeTurn(ctx, traps)
		isStopping := func() bool { return slices.ContainsFunc(d.running(), d.isSignaled) }
		switch {
		case !slices.ContainsFunc(traps, d.isActive):
			return
		case isStopping():
			pollUntil(ctx, func() bool { return !isStopping() })
		case hasWaited:
			return
		default: // a command of the trap may need the server
			hasWaited = true
			commandCtx, cancel := context.WithTimeout(ctx, TrapTime-2*trapTurn)
			pollUntil(commandCtx, func() bool { return len(d.running()) == 0 })
			cancel()
		}
	}
}

// isActive reports whether a script has not begun to exit.
func (d *shutdown) isActive(p osproc.Process) bool {
	isHeld := p.PID == d.First && d.hold.isExiting.Load()
	return osproc.Alive(p.PID) && !isHeld
}

// takeTurn runs the traps while the servers are paused, and records which servers they have signaled.
func (d *shutdown) takeTurn(ctx context.Context, traps []osproc.Process) {
	pause(ctx, d.running())
	servers := d.running() // records the status of one that has just exited
	defer resume(servers)
	d.signalOutermost(traps)
	resume(d.withSubshells(traps))
	turnCtx, cancel := context.WithTimeout(ctx, TrapTime)
	defer cancel()
	begin := time.Now()
	pollUntil(turnCtx, func() bool {
		hasTrap := d.signalOutermost(traps)
		isOver := !hasTrap || slices.ContainsFunc(servers, d.hasStopRequest) || time.Since(begin) >= trapTurn
		isBusy := func(p osproc.Process) bool { return osproc.Runnable(p.PID) }
		return isOver && !slices.ContainsFunc(d.withSubshells(traps), isBusy)
	})
	shells := filter(d.withSubshells(traps), d.isActive)
	pause(ctx, shells)
	d.scripts = append(d.scripts, shells...)
	for _, p := range filter(servers, d.hasStopRequest) {
		d.markSignaled(p.PID)
	}
}

// signalOutermost signals the first of the traps that is active, and reports whether there is one.
func (d *shutdown) signalOutermost(traps []osproc.Process) bool {
	i := slices.IndexFunc(traps, d.isActive)
	if i >= 0 {
		d.signal(traps[i].PID)
	}
	return i >= 0
}

// hasStopRequest reports whether a paused server has been asked to stop. A trap may choose another signal.
func (d *shutdown) hasStopRequest(p osproc.Process) bool {
	return osproc.HasPending(p.PID, d.Signal, syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT)
}

// withSubshells returns the traps, and the shells that they have started during the shutdown.
func (d *shutdown) withSubshells(traps []osproc.Process) []osproc.Process {
	newShells := filter(d.List(), func(p osproc.Process) bool {
		_, isInitial := find(d.initial, p.PID)
		return isShell(p) && !isInitial
	})
	shells := slices.Clone(traps)
	for i := 0; i < len(shells); i++ { // it grows
		shells = append(shells, childrenOf(shells[i], newShells)...)
	}
	return shells
}
