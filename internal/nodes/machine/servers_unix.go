//go:build unix

// This file stops the servers behind a launch script, which take turns with the script. A paused server
// keeps the signal of a trap pending, which shows that it needs no other. A paused script cannot send a
// second signal, reap the server and hide its exit status, or end the container. After half the timeout,
// the traps continue, because a server may need a further signal from them.

package machine

import (
	"context"
	"slices"
	"syscall"
	"time"

	"github.com/assay-project/assay/internal/process/osproc"
)

const (
	// trapTurn is how long the servers stay paused for a trap that does not signal them.
	trapTurn = 500 * time.Millisecond
	// shortTurn is the limit of a turn that only lets the traps run until they block.
	shortTurn = 100 * time.Millisecond
	// turnInterval is how long the servers run between turns in the second half of the timeout.
	turnInterval = 400 * time.Millisecond
)

// HasServers reports whether the first process is a script that has started servers.
func (s *Service) HasServers() bool {
	_, servers := s.findServers(s.List())
	return len(servers) > 0
}

// StopServers stops the servers that scripts have started, if there are any. It returns when they have
// exited, or when ctx ends. Scripts may stay paused until Stop.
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
	d := shutdown{Service: s, initial: initial, servers: servers, traps: filter(scripts, s.hasTrap)}
	d.nextTurn, s.scripts = time.Now().Add(s.Timeout/2), scripts
	pause(ctx, scripts)
	d.canTakeTurns = len(d.traps) > 0 && d.prepareTurns()
	needsTrap := len(d.traps) > 0 && !slices.ContainsFunc(servers, s.handlesSignal)
	// A shell catches SIGINT even without a trap, but most traps are for SIGTERM too.
	isTrapLikely := s.Signal != syscall.SIGINT || slices.ContainsFunc(d.traps, handlesTerm)
	switch {
	case d.canTakeTurns && (needsTrap || isTrapLikely):
		d.runTraps(ctx)
	case d.canTakeTurns:
		d.takeTurn(ctx, 0, shortTurn)
	case needsTrap:
		return ServerExits{HasUnseen: true}
	}
	for _, p := range d.running() {
		s.signal(p.PID)
	}
	d.await(ctx, func() bool { return len(d.running()) == 0 })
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

func handlesTerm(p osproc.Process) bool { return p.Handles(syscall.SIGTERM) }

func (s *Service) handlesSignal(p osproc.Process) bool { return p.Handles(s.Signal) }
func (s *Service) hasTrap(p osproc.Process) bool       { return isShell(p) && p.Handles(s.Signal) }

// shutdown is the state of StopServers.
type shutdown struct {
	*Service
	initial []osproc.Process // all processes at the beginning
	servers []osproc.Process // the initial ones behind scripts
	traps   []osproc.Process // the scripts that catch the stop signal, outermost first
	killed  []osproc.Process // the servers that ended while they were paused, which takes SIGKILL

	canTakeTurns bool
	nextTurn     time.Time // when await lets the traps continue
}

func (d *shutdown) running() []osproc.Process {
	return filter(d.servers, func(p osproc.Process) bool { return !d.exits[p.PID].HasExited() })
}

func (d *shutdown) isSignaled(p osproc.Process) bool { return d.signaled[p.PID] }

func (d *shutdown) result() (r ServerExits) {
	for _, p := range d.servers {
		status, isKnown := d.exits[p.PID].Status()
		switch {
		case isKnown:
			r.Statuses = append(r.Statuses, ExitStatusOf(status))
		case slices.Contains(d.killed, p):
			r.Statuses = append(r.Statuses, Killed)
		default:
			r.HasUnseen = true
		}
	}
	return r
}

// prepareTurns delays the exit of PID 1, and reports whether the traps can run while the servers are
// paused. A script with job control would notice that pause.
func (d *shutdown) prepareTurns() bool {
	canKillServers := d.IsPID1 && d.traps[0].PID == d.First
	if canKillServers && !d.hold.begin(d.First) {
		return false
	}
	hasJobControl := slices.ContainsFunc(d.servers, func(p osproc.Process) bool {
		parent, ok := find(d.scripts, p.Parent)
		return ok && parent.Group != p.Group && parent.Session == p.Session
	})
	return osproc.ShowsPendingSignals && !hasJobControl
}

// runTraps lets the traps stop the servers, until they have exited or make no more progress.
func (d *shutdown) runTraps(ctx context.Context) {
	for hasWaited := false; len(d.running()) > 0 && ctx.Err() == nil; {
		d.takeTurn(ctx, trapTurn, TrapTime)
		isStopping := func() bool { return slices.ContainsFunc(d.running(), d.isSignaled) }
		switch {
		case !slices.ContainsFunc(d.traps, d.isActive):
			return
		case isStopping():
			d.await(ctx, func() bool { return !isStopping() })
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

// await returns when a condition holds, or when ctx ends. After half the timeout, the traps continue.
func (d *shutdown) await(ctx context.Context, condition func() bool) {
	pollUntil(ctx, func() bool {
		if condition() {
			return true
		}
		if isDue := time.Now().After(d.nextTurn); isDue && slices.ContainsFunc(d.traps, d.isActive) {
			d.continueTraps(ctx)
			d.nextTurn = time.Now().Add(turnInterval)
		}
		return false
	})
}

func (d *shutdown) continueTraps(ctx context.Context) {
	if d.canTakeTurns {
		d.takeTurn(ctx, 0, shortTurn)
		return
	}
	d.signalOutermost()
	resume(d.traps)
}

// isActive reports whether a script has not begun to exit.
func (d *shutdown) isActive(p osproc.Process) bool {
	isHeld := p.PID == d.First && d.hold.isExiting.Load()
	return osproc.Alive(p.PID) && !isHeld
}

// takeTurn runs the traps while the servers are paused, and records which servers they have signaled or
// killed. The traps get signalTime to send a signal, and then run until they block, or until the limit.
func (d *shutdown) takeTurn(ctx context.Context, signalTime, limit time.Duration) {
	pause(ctx, d.running())
	servers := d.running() // records the status of one that has just exited
	defer resume(servers)
	paused := filter(servers, isPaused)
	d.signalOutermost()
	resume(d.withSubshells())
	turnCtx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	begin := time.Now()
	pollUntil(turnCtx, func() bool {
		hasTrap := d.signalOutermost()
		isOver := !hasTrap || slices.ContainsFunc(servers, d.hasStopRequest) || time.Since(begin) >= signalTime
		return isOver && !slices.ContainsFunc(d.withSubshells(), d.isBusy)
	})
	shells := filter(d.withSubshells(), d.isActive)
	pause(ctx, shells)
	d.scripts = append(d.scripts, shells...)
	for _, p := range filter(servers, d.hasStopRequest) {
		d.markSignaled(p.PID)
	}
	d.killed = append(d.killed, filter(paused, func(p osproc.Process) bool { return d.exits[p.PID].HasExited() })...)
}

// isBusy reports whether a resumed shell has not blocked yet.
func (d *shutdown) isBusy(p osproc.Process) bool {
	awaitsTracer := isPaused(p) && d.isActive(p)
	return awaitsTracer || osproc.Runnable(p.PID)
}

// signalOutermost signals the first of the traps that is active, and reports whether there is one.
func (d *shutdown) signalOutermost() bool {
	i := slices.IndexFunc(d.traps, d.isActive)
	if i >= 0 {
		d.signal(d.traps[i].PID)
	}
	return i >= 0
}

// hasStopRequest reports whether a paused server has been asked to stop. A trap may choose another signal.
func (d *shutdown) hasStopRequest(p osproc.Process) bool {
	return osproc.HasPending(p.PID, d.Signal, syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT)
}

// withSubshells returns the traps, and the shells that they have started during the shutdown.
func (d *shutdown) withSubshells() []osproc.Process {
	newShells := filter(d.List(), func(p osproc.Process) bool {
		_, isInitial := find(d.initial, p.PID)
		return isShell(p) && !isInitial
	})
	shells := slices.Clone(d.traps)
	for i := 0; i < len(shells); i++ { // it grows
		shells = append(shells, childrenOf(shells[i], newShells)...)
	}
	return shells
}
