package nemesis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
)

// Bounds of how much longer a sync of a slow disk takes. The most is drawn with each strike.
const (
	slowSyncLeast    = 5 * time.Millisecond
	slowSyncMostFrom = 50 * time.Millisecond
	slowSyncMostTo   = 2 * time.Second
)

// newSlowDisk makes disks slow: an acknowledgement that does not wait for a flush comes long before
// it.
func newSlowDisk(s Spec, n *Nodes) harness.Fault {
	if s.Shape == shapeHang {
		return using(Victims{s, n}, "make a disk hang", hangDisk)
	}
	return using(Victims{s, n}, "make a disk slow", slowDisk)
}

func hangDisk(ctx context.Context, d harness.HangingDisks, _ harness.Stage, _ harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	return InjectEach(ctx, nodes, d.HangDisk)
}

func slowDisk(ctx context.Context, d harness.SlowDisks, _ harness.Stage, at harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	most := harness.LogUniform(Random(at, streamDisk), slowSyncMostFrom, slowSyncMostTo)
	return InjectEach(ctx, nodes, func(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
		return d.SlowDisk(ctx, n, slowSyncLeast, most)
	})
}

// disk is a lasting fault of disks. A node may give up its disk meanwhile, and then writes no more
// until it is restarted. The heal restarts it, as an operator would.
type disk struct {
	Victims
}

// breaker breaks the disk of a node.
type breaker func(context.Context, harness.NodeID) (harness.Undo, error)

// newDisk returns a fault that breaks disks with an ability T.
func newDisk[T any](s Spec, n *Nodes, ability string, by func(T, harness.Strike) breaker) harness.Fault {
	f := &disk{Victims{s, n}}
	return using(f.Victims, ability, func(ctx context.Context, d T, s harness.Stage, at harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
		return f.inject(ctx, s, nodes, by(d, at))
	})
}

const diskAbility = "inject disk errors"

// newFsync lets every fsync fail.
func newFsync(s Spec, n *Nodes) harness.Fault {
	return newDisk(s, n, diskAbility, func(d harness.Disks, _ harness.Strike) breaker { return d.FailSync })
}

// newFull lets the disk run out of space.
func newFull(s Spec, n *Nodes) harness.Fault {
	return newDisk(s, n, diskAbility, func(d harness.Disks, _ harness.Strike) breaker { return d.Fill })
}

// newUnreadable lets reads fail. If all of them do, a node never gets past the first of a task.
func newUnreadable(s Spec, n *Nodes) harness.Fault {
	return newDisk(s, n, "inject disk read errors", func(d harness.UnreadableDisks, at harness.Strike) breaker {
		shares := []float64{1, 0.3, 0.05}
		share := shares[Random(at, streamDisk).IntN(len(shares))]
		return func(ctx context.Context, n harness.NodeID) (harness.Undo, error) { return d.FailReads(ctx, n, share) }
	})
}

func (f *disk) inject(ctx context.Context, s harness.Stage, nodes []harness.NodeID, breaks breaker) (harness.Undo, error) {
	undo, err := InjectEach(ctx, nodes, breaks)
	return func(ctx context.Context) (harness.Effect, error) {
		effect, err := undo(ctx)
		restarted, rerr := f.restart(ctx, s, nodes, effect.Count > 0)
		return saying(effect, restarted), errors.Join(err, rerr)
	}, err
}

// restart restarts those of the nodes whose disk failed, when none of them is frozen: until then
// they do not tell. Nor does it start nodes that another strike keeps down: that strike does. It
// waits for that, because one that was started before its disk was healed may have ended by itself
// again: also while the other strike has it take part again.
func (f *disk) restart(ctx context.Context, s harness.Stage, nodes []harness.NodeID, hadErrors bool) (string, error) {
	// It has its own time: the disk's heal may have waited long for a node that was being stopped.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), healTime+harness.StartTimeOf(s.Cluster))
	defer cancel()
	busy := func(n harness.NodeID) bool { return f.Nodes.Frozen(n) || f.Nodes.Down(n) }
	for start := time.Now(); slices.ContainsFunc(nodes, busy) && time.Since(start) < admitTime+patience; {
		if !harness.Sleep(ctx, drawRetry) {
			return "", ctx.Err()
		}
	}
	text := ""
	var started []harness.NodeID
	err := f.Nodes.restarting(ctx, nodes, func(free []harness.NodeID) (err error) {
		hung, err := Each(free, func(n harness.NodeID) (harness.Effect, error) { return f.restartIfHung(ctx, s.Cluster, n) })
		if err != nil {
			return err
		}
		started, text, err = restartFailed(ctx, s.Cluster, free, hadErrors)
		text = and(hung.Text, text)
		return err
	})
	if err != nil {
		return text, err
	}
	said, err := f.rejoin(ctx, s, started)
	return and(text, said), err
}

// hungTime is how long a server may be unresponsive after a disk fault before it is restarted.
const hungTime = 10 * time.Second

// restartIfHung waits until a node responds or has failed, and restarts it if it does neither. A real
// server may still be exiting at the heal, or may have stopped its service without exiting. A
// simulated node reports a failure at once.
func (f *disk) restartIfHung(ctx context.Context, c harness.Cluster, n harness.NodeID) (harness.Effect, error) {
	k, ok := harness.Can[harness.Killer](c)
	if !ok || has[harness.Simulator](c) {
		return harness.Effect{}, nil
	}
	known := func(s harness.NodeState) bool { return s.Up || s.Role == harness.RoleFailed }
	for start := time.Now(); time.Since(start) < hungTime; {
		states, err := statesOf(ctx, c, n)
		if len(states) == 0 || slices.ContainsFunc(states, known) || f.Nodes.Frozen(n) {
			return harness.Effect{}, err
		}
		if !harness.Sleep(ctx, drawRetry) {
			return harness.Effect{}, ctx.Err()
		}
	}
	if _, err := k.Shutdown(ctx, n); err != nil {
		return harness.Effect{}, err
	}
	refused, err := Boot(ctx, c, []harness.NodeID{n})
	return harness.Effect{Text: and(fmt.Sprintf("restarted %s, which had stopped responding", n), refused)}, err
}

// restartFailed restarts those of the nodes whose disk failed, says which, and returns those that
// run. Such a node had ended by itself, or ran on without writing.
func restartFailed(ctx context.Context, c harness.Cluster, nodes []harness.NodeID, hadErrors bool) (started []harness.NodeID, text string, err error) {
	k, ok := harness.Can[harness.Killer](c)
	if !ok {
		return nil, "", nil
	}
	states, err := failedStates(ctx, c, nodes, hadErrors)
	if err != nil {
		return nil, "", err
	}
	for _, s := range states {
		if s.Up {
			if _, err := k.Shutdown(ctx, s.Node); err != nil {
				return started, text, err
			}
		}
		why := "had marked its disk as failed"
		if s.Role != harness.RoleFailed {
			why = "could not report the state of its disk"
		}
		text = and(text, fmt.Sprintf("restarted %s, which %s", s.Node, why))
		up, refused, err := boot(ctx, c, []harness.NodeID{s.Node})
		if err != nil {
			return started, text, err
		}
		text, started = and(text, refused), append(started, up...)
	}
	return started, text, nil
}

// failedStates returns the state of each of the nodes that has given up its disk in one of its
// groups. It asks all nodes at once. If the disks had errors, a node that cannot tell counts too.
func failedStates(ctx context.Context, c harness.Cluster, nodes []harness.NodeID, hadErrors bool) ([]harness.NodeState, error) {
	states := make([][]harness.NodeState, len(nodes))
	_, err := each(nodes, func(i int) (effect harness.Effect, err error) {
		states[i], err = statesOf(ctx, c, nodes[i])
		return effect, err
	})
	var failed []harness.NodeState
	for _, of := range states {
		if i := slices.IndexFunc(of, func(s harness.NodeState) bool { return s.Role == harness.RoleFailed || hadErrors && s.DiskUnknown }); i >= 0 {
			failed = append(failed, of[i])
		}
	}
	return failed, err
}
