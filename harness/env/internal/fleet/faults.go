// Process faults: kill, wipe, graceful shutdown and pause. Each holds the node's lock while it is
// injected. It reports what it actually did as a harness.Effect, whose Count is 0 if it did
// nothing.

package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/nodes/machine"
)

// Hold calls fn with the node's lock held. It is a WithLockFunc.
func (f *Processes) Hold(ctx context.Context, id harness.NodeID, fn func(context.Context) error) error {
	_, err := WithNode(ctx, f.Life, f.Members, id, func(ctx context.Context, _ *Member) (harness.Effect, error) {
		return harness.Effect{}, fn(ctx)
	})
	return err
}

// Strike kills the node's process with a kill, wipe or power loss request, and waits for it to
// exit. It sets Process.Asked, so that the exit is not reported as a crash. The reply's Hit field
// is true if the process was still running. The caller holds the node's lock.
func (f *Processes) Strike(ctx context.Context, n *Member, req machine.Request) (machine.Reply, error) {
	p := n.Running()
	if p == nil {
		return f.Do(ctx, n.ID, req)
	}
	wasRequested := p.Asked.Swap(true)
	r, err := f.Do(ctx, n.ID, req)
	if err == nil {
		err = p.Await(context.WithoutCancel(ctx)) // must complete before the next request
	}
	if err != nil {
		return r, fmt.Errorf("%s node %s: %w", req.Op, n.ID, err)
	}
	p.Asked.Store(wasRequested || r.Hit) // if the request found no process, it had exited by itself
	return r, nil
}

// Kill implements harness.Killer. It kills all of the node's processes, including frozen ones.
// Unsynced data is preserved. It has no effect on a node that is down.
func (f *Processes) Kill(ctx context.Context, id harness.NodeID) (harness.Effect, error) {
	return WithNode(ctx, f.Life, f.Members, id, func(ctx context.Context, n *Member) (harness.Effect, error) {
		p := n.Running()
		r, err := f.Strike(ctx, n, machine.Request{Op: machine.OpKill})
		switch {
		case p == nil || err != nil:
			return harness.Effect{}, err
		case !r.Hit:
			return harness.Effect{Text: fmt.Sprintf("%s exited before it could be killed: %s", id, p.Exit)}, nil
		}
		return KillEffect(id, p.PID), nil
	})
}

// Wipe kills a node and empties its disk, even if the node is already down. The effect's text gives
// the size of the deleted files that the node itself wrote. It implements harness.Wiper.
func (f *Processes) Wipe(ctx context.Context, id harness.NodeID) (harness.Effect, error) {
	return WithNode(ctx, f.Life, f.Members, id, func(ctx context.Context, n *Member) (harness.Effect, error) {
		r, err := f.Strike(ctx, n, machine.Request{Op: machine.OpWipe})
		if err != nil {
			return harness.Effect{}, err
		}
		size := int64(0)
		for _, file := range r.Files {
			if !n.isProvidedFile(file.Path) {
				size += file.Size
			}
		}
		if p := n.lastProcess.Load(); p != nil {
			p.Asked.Store(true) // the wipe supersedes any earlier unexpected exit
		}
		n.hasData.Store(false)
		return WipeEffect(id, r.Hit, size), nil
	})
}

// Shutdown implements harness.Killer. It sends the stop signal. If the node does not exit in time,
// for example because it is frozen, Shutdown kills it and reports that in the effect.
func (f *Processes) Shutdown(ctx context.Context, id harness.NodeID) (harness.Effect, error) {
	return WithNode(ctx, f.Life, f.Members, id, f.shutdown)
}

func (f *Processes) shutdown(ctx context.Context, n *Member) (harness.Effect, error) {
	p := n.Running()
	if p == nil {
		return harness.Effect{}, nil
	}
	p.stopping.Store(true)
	p.Asked.Store(true)
	begin := time.Now()
	if _, err := f.Do(ctx, n.ID, machine.Request{Op: machine.OpTerm, Timeout: f.Patience}); err != nil {
		return harness.Effect{}, fmt.Errorf("stop node %s: %w", n.ID, err)
	}
	waitCtx, cancel := context.WithTimeout(ctx, f.Patience)
	defer cancel()
	err := p.Await(waitCtx)
	outcome := ShutdownOutcome{Node: n.ID, Signal: cmp.Or(n.spec.StopSignal, "SIGTERM"), Took: time.Since(begin), Timeout: f.Patience}
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		_, err = f.Strike(ctx, n, machine.Request{Op: machine.OpKill})
		outcome.WasKilled = true
	}
	if err != nil {
		return harness.Effect{}, fmt.Errorf("stop node %s: %w", n.ID, err)
	}
	outcome.Exit, outcome.HasUnseenExit = p.Exit, p.HasUnseenExit
	return outcome.Effect(), nil
}

// ShutdownOutcome is what an environment has seen of a shutdown.
type ShutdownOutcome struct {
	Node          harness.NodeID
	Signal        string
	Took, Timeout time.Duration
	Exit          machine.ExitStatus
	WasKilled     bool // at the timeout
	HasUnseenExit bool // as in Process
}

// Effect describes the outcome. It claims no clean shutdown that was not seen.
func (o ShutdownOutcome) Effect() harness.Effect {
	took := o.Took.Round(time.Millisecond)
	how := fmt.Sprintf("exited on %s after %v", o.Signal, took)
	switch {
	case o.WasKilled:
		how = fmt.Sprintf("did not exit within %v of %s and was killed", o.Timeout, o.Signal)
	case o.Exit == machine.Killed:
		how = fmt.Sprintf("was killed %v after %s, but not by assay", took, o.Signal)
	case o.Took >= o.Timeout && o.HasUnseenExit:
		how = fmt.Sprintf("did not exit within %v of %s and was stopped or killed by its script", o.Timeout, o.Signal)
	}
	text := fmt.Sprintf("%s %s, exit code %d", o.Node, how, int(o.Exit))
	if o.HasUnseenExit && !o.WasKilled {
		text += "; assay could not see how a server behind a launch script exited"
	}
	return harness.Effect{Count: 1, Text: text}
}

// Boot starts a node, unless it is already running. It returns when the node accepts connections,
// or when target.System.StartTime has elapsed. It implements harness.Killer.
func (f *Processes) Boot(ctx context.Context, id harness.NodeID) error {
	_, err := WithNode(ctx, f.Life, f.Members, id, func(ctx context.Context, n *Member) (harness.Effect, error) {
		if n.Running() != nil {
			return harness.Effect{}, nil
		}
		return harness.Effect{}, f.boot(ctx, n)
	})
	return err
}

// Renew restarts a node, gracefully if possible. It implements target.Place.Restart.
func (f *Processes) Renew(ctx context.Context, id harness.NodeID) error {
	_, err := WithNode(ctx, f.Life, f.Members, id, func(ctx context.Context, n *Member) (harness.Effect, error) {
		if _, err := f.halt(ctx, n); err != nil {
			return harness.Effect{}, err
		}
		return harness.Effect{}, f.boot(ctx, n)
	})
	return err
}

// Halt stops a node, gracefully if possible. It implements target.Place.Stop.
func (f *Processes) Halt(ctx context.Context, id harness.NodeID) (wasRunning bool, err error) {
	effect, err := WithNode(ctx, f.Life, f.Members, id, f.halt)
	return effect.Count > 0, err
}

func (f *Processes) halt(ctx context.Context, n *Member) (harness.Effect, error) {
	if p := n.Running(); p != nil && p.activePauses > 0 { // a frozen process cannot handle the stop signal
		_, err := f.Strike(ctx, n, machine.Request{Op: machine.OpKill})
		return KillEffect(n.ID, p.PID), err
	}
	return f.shutdown(ctx, n)
}

// Pause stops a node with SIGSTOP until the returned function is called. It implements
// harness.Pauser.
func (f *Processes) Pause(ctx context.Context, id harness.NodeID) (harness.Undo, error) {
	n, _ := Find(f.Members, id) // Hold rejects an unknown node
	return Freeze(ctx, id, f.Hold, f.Do, func() *Process { return n.lastProcess.Load() })
}
