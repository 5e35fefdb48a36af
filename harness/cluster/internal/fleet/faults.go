// Faults of nodes that are processes. Each one holds the node's turn until it is done.

package fleet

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/machine"
)

// Hold is a HoldFunc.
func (f *Processes) Hold(ctx context.Context, id harness.NodeID, do func(context.Context) error) error {
	_, err := With(ctx, f.Life, f.Members, id, func(ctx context.Context, _ *Member) (harness.Effect, error) { return harness.Effect{}, do(ctx) })
	return err
}

// Strike makes a request that ends the node's process, and returns when that is gone. The caller
// holds the node's turn.
func (f *Processes) Strike(ctx context.Context, n *Member, q machine.Request) (machine.Reply, error) {
	p := n.Running()
	if p == nil {
		return f.Do(ctx, n.ID, q)
	}
	before := p.Asked.Swap(true)
	r, err := f.Do(ctx, n.ID, q)
	if err == nil {
		err = p.Await(context.WithoutCancel(ctx)) // the next request must find it done
	}
	if err != nil {
		return r, fmt.Errorf("%s node %s: %w", q.Op, n.ID, err)
	}
	p.Asked.Store(before || r.Hit) // or else it was faster
	return r, nil
}

// Kill implements harness.Killer. It kills all processes of the node, also frozen ones. The disk
// keeps what was not synced. For a node that is down, there is no effect.
func (f *Processes) Kill(ctx context.Context, id harness.NodeID) (harness.Effect, error) {
	return With(ctx, f.Life, f.Members, id, func(ctx context.Context, n *Member) (harness.Effect, error) {
		p := n.Running()
		r, err := f.Strike(ctx, n, machine.Request{Op: machine.OpKill})
		switch {
		case p == nil || err != nil:
			return harness.Effect{}, err
		case !r.Hit:
			return harness.Effect{Text: fmt.Sprintf("%s exited before it could be killed: %s", id, p.Exit)}, nil
		}
		return Killed(id, p.PID), nil
	})
}

// Wipe implements harness.Wiper. It empties the disk, even if the node is down. The effect counts
// the bytes that the node wrote.
func (f *Processes) Wipe(ctx context.Context, id harness.NodeID) (harness.Effect, error) {
	return With(ctx, f.Life, f.Members, id, func(ctx context.Context, n *Member) (harness.Effect, error) {
		r, err := f.Strike(ctx, n, machine.Request{Op: machine.OpWipe})
		if err != nil {
			return harness.Effect{}, err
		}
		size := int64(0)
		for _, file := range r.Files {
			if !n.given(file.Path) {
				size += file.Size
			}
		}
		if p := n.latest.Load(); p != nil {
			p.Asked.Store(true) // whatever it ended of, it is down for want of a disk now
		}
		n.used = false
		return Wiped(id, r.Hit, size), nil
	})
}

// Shutdown implements harness.Killer. It kills a node that does not end in time, such as a frozen
// one. Then the effect says so.
func (f *Processes) Shutdown(ctx context.Context, id harness.NodeID) (harness.Effect, error) {
	return With(ctx, f.Life, f.Members, id, f.shutdown)
}

func (f *Processes) shutdown(ctx context.Context, n *Member) (harness.Effect, error) {
	p := n.Running()
	if p == nil {
		return harness.Effect{}, nil
	}
	p.Asked.Store(true)
	begin := time.Now()
	if _, err := f.Do(ctx, n.ID, machine.Request{Op: machine.OpTerm}); err != nil {
		return harness.Effect{}, fmt.Errorf("stop node %s: %w", n.ID, err)
	}
	waiting, cancel := context.WithTimeout(ctx, f.Patience)
	defer cancel()
	err := p.Await(waiting)
	how := "exited on SIGTERM after " + time.Since(begin).Round(time.Millisecond).String()
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		_, err = f.Strike(ctx, n, machine.Request{Op: machine.OpKill})
		how = fmt.Sprintf("did not exit within %v of SIGTERM and was killed", f.Patience)
	}
	if err != nil {
		return harness.Effect{}, fmt.Errorf("stop node %s: %w", n.ID, err)
	}
	return harness.Effect{Count: 1, Text: fmt.Sprintf("%s %s, exit code %d", n.ID, how, int(p.Exit))}, nil
}

// Boot implements harness.Killer. It returns when the node accepts connections, or has had
// target.System.StartTime to do so. It does nothing to a running node.
func (f *Processes) Boot(ctx context.Context, id harness.NodeID) error {
	_, err := With(ctx, f.Life, f.Members, id, func(ctx context.Context, n *Member) (harness.Effect, error) {
		if n.Running() != nil {
			return harness.Effect{}, nil
		}
		return harness.Effect{}, f.boot(ctx, n)
	})
	return err
}

// Renew is the Restart of target.Place.
func (f *Processes) Renew(ctx context.Context, id harness.NodeID) error {
	_, err := With(ctx, f.Life, f.Members, id, func(ctx context.Context, n *Member) (harness.Effect, error) {
		if p := n.Running(); p != nil && p.pauses > 0 { // it would never see a SIGTERM
			if _, err := f.Strike(ctx, n, machine.Request{Op: machine.OpKill}); err != nil {
				return harness.Effect{}, err
			}
		}
		if _, err := f.shutdown(ctx, n); err != nil {
			return harness.Effect{}, err
		}
		return harness.Effect{}, f.boot(ctx, n)
	})
	return err
}

// Pause implements harness.Pauser: see Freeze.
func (f *Processes) Pause(ctx context.Context, id harness.NodeID) (harness.Undo, error) {
	n, _ := Find(f.Members, id) // Hold refuses an unknown one
	return Freeze(ctx, id, f.Hold, f.Do, func() *Process { return n.latest.Load() })
}
