// Starting, signaling and reaping a node's process.

package local

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/internal/nodes/machine"
	"github.com/assay-project/assay/internal/process/osproc"
)

const (
	// groupExitTimeout bounds the wait for the rest of a process group to exit, after its leader
	// has exited and the group has been killed.
	groupExitTimeout = 5 * time.Second
	// pollInterval is the interval for polling process states for which the OS sends no
	// notification.
	pollInterval = time.Millisecond
)

// process is one run of a node's program.
type process struct {
	*fleet.Process // its PID is also the process group ID
	cmd            *exec.Cmd
	stopSignal     string
	stopping       sync.Mutex          // held by a shutdown until the whole group has exited
	servers        machine.ServerExits // guarded by stopping
	drainLog       func()
	stopWatchdog   func()
	freeze         *freezeState // nil unless frozen; guarded by the node's lock
}

// reap waits for the process to exit and records its status. Except during a shutdown, it then kills
// the rest of the process group, as a container runtime would.
func (p *process) reap(id harness.NodeID, logger *slog.Logger) {
	err := p.cmd.Wait()
	if p.cmd.ProcessState == nil {
		p.Lost = fmt.Errorf("wait for process %d: %w", p.PID, err)
	} else {
		p.Exit = machine.ExitStatusOf(p.cmd.ProcessState.Sys().(syscall.WaitStatus))
	}
	p.stopping.Lock() // never unlocked, because the group ID may be reused
	p.Exit, p.HasUnseenExit = p.servers.NodeStatus(p.Exit), p.servers.HasUnseen
	if !killGroupAndWait(p.PID) {
		logger.Warn("a node's process group did not exit", "node", id, "group", p.PID)
	}
	p.stopWatchdog()
	p.drainLog()
	p.End()
}

// killGroupAndWait kills the remaining members of a process group, and reports whether they exited
// in time. The group ID cannot have been reused yet, because the OS reuses IDs only after they wrap
// around.
func killGroupAndWait(pgid int) bool {
	for deadline := time.Now().Add(groupExitTimeout); time.Now().Before(deadline); {
		if killGroup(pgid) != nil || !osproc.GroupAlive(pgid) { // an error means that the group no longer exists
			return true
		}
		<-time.After(pollInterval)
	}
	return false
}

// signal sends a running process the signal for req.Op: its stop signal, SIGSTOP, SIGCONT, or SIGKILL
// for any other operation. hit reports whether it took effect.
func (p *process) signal(ctx context.Context, req machine.Request) (hit bool, err error) {
	switch req.Op {
	case machine.OpTerm:
		if p.stopping.TryLock() {
			go func() {
				defer p.stopping.Unlock()
				p.servers = stopGroup(p.PID, p.stopSignal, req.Timeout)
			}()
		}
		return true, nil
	case machine.OpFreeze:
		return p.suspend(ctx)
	case machine.OpThaw:
		if err = p.ignoreIfExited(thawGroup(p.PID)); err == nil {
			p.freeze = nil
		}
		return true, err // the caller has already checked freezeViolation
	}
	if p.freeze != nil {
		p.freeze.violationAtKill = new(p.freezeViolation())
	}
	err = p.kill(ctx)
	return err == nil && p.Exit == machine.Killed, err
}

// ignoreIfExited discards the error from sending a signal if the process has already exited.
func (p *process) ignoreIfExited(err error) error {
	if err == nil || p.Over() || !osproc.Alive(p.PID) {
		return nil
	}
	return fmt.Errorf("signal process %d: %w", p.PID, err)
}

// kill kills the process group, and waits for it to exit.
func (p *process) kill(ctx context.Context) error {
	if p.Over() {
		return nil
	}
	if err := p.ignoreIfExited(killGroup(p.PID)); err != nil {
		return err
	}
	if err := p.Await(ctx); err != nil {
		return fmt.Errorf("wait for process %d to exit: %w", p.PID, err)
	}
	return nil
}

// starter starts all processes from one OS thread, which lives until close. Linux sends the
// parent-death signal when the thread that started the child exits, and any other thread may exit
// long before this process does.
type starter struct {
	requests  chan startRequest
	closed    chan struct{}
	closeOnce sync.Once
}

// startRequest asks the starter to start a command.
type startRequest struct {
	cmd  *exec.Cmd
	done chan error // buffered, so the starter never blocks
}

func newStarter() *starter {
	return &starter{requests: make(chan startRequest), closed: make(chan struct{})}
}

// run serves start requests on a locked OS thread until close is called.
func (s *starter) run() {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread() // by then, its children have exited or are about to be killed
	for {
		select {
		case <-s.closed:
			return
		default:
		}
		select {
		case req := <-s.requests:
			req.done <- req.cmd.Start()
		case <-s.closed:
			return
		}
	}
}

// start starts a process, unless the starter is closed.
func (s *starter) start(cmd *exec.Cmd) error {
	req := startRequest{cmd: cmd, done: make(chan error, 1)}
	select {
	case s.requests <- req:
		return <-req.done
	case <-s.closed:
		return fleet.ErrStopped
	}
}

// close makes run return. It is idempotent.
func (s *starter) close() { s.closeOnce.Do(func() { close(s.closed) }) }

// annotatePortConflict marks an unexpected exit with errPortInUse if one of the node's ports is or
// was in use.
func (c *Cluster) annotatePortConflict(n *node, p *process, exitErr error) error {
	logTail := p.Log.LastLines()
	if err := checkPortsFree(c.endpoints(n)); errors.Is(err, errPortInUse) {
		return fmt.Errorf("node %s: %w, and it exited with %s: %s", n.ID, err, p.Exit, logTail)
	}
	if mentionsAddrInUse(logTail) { // the port may have been released since
		return fmt.Errorf("%w (%w)", exitErr, errPortInUse)
	}
	return exitErr
}
