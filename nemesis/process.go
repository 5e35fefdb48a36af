package nemesis

import (
	"cmp"
	"context"

	"github.com/assay-project/assay/harness"
)

// stop ends processes; the heal starts them again.
type stop[T any] struct{ simple[T] }

// newKill is SIGKILL. What the process wrote is in the page cache, which is the machine's.
func newKill(s Spec, n *Nodes) harness.Fault {
	return newStop(Victims{s, n}, "kill a process", harness.Killer.Kill)
}

// newRestart is SIGTERM: the process may finish what it does.
func newRestart(s Spec, n *Nodes) harness.Fault {
	return newStop(Victims{s, n}, "stop a process", harness.Killer.Shutdown)
}

// newPower is a power cut: what was not synced is gone.
func newPower(s Spec, n *Nodes) harness.Fault {
	return newStop(Victims{s, n}, "simulate a power loss", harness.PowerCutter.CutPower)
}

func newStop[T any](v Victims, ability string, end func(T, context.Context, harness.NodeID) (harness.Effect, error)) harness.Fault {
	return stop[T]{using(v, ability, func(ctx context.Context, can T, s harness.Stage, _ harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
		effect, err := Each(nodes, func(n harness.NodeID) (harness.Effect, error) { return end(can, ctx, n) })
		return func(ctx context.Context) (harness.Effect, error) {
			up, refused, err := boot(ctx, s.Cluster, nodes)
			if err != nil {
				return saying(effect, refused), err
			}
			said, err := v.rejoin(ctx, s, up)
			return saying(effect, refused, said), err
		}, err
	})}
}

const bootAbility = "restart a node"

// Supports implements harness.Fault.
func (f stop[T]) Supports(c harness.Cluster) error {
	return cmp.Or(lacks[T](c, f.Spec, f.ability), lacks[harness.Killer](c, f.Spec, bootAbility), f.Victims.Supports(c))
}

// newPause freezes processes. The rest of the world goes on, and finds them in their old state when
// they thaw.
func newPause(s Spec, n *Nodes) harness.Fault {
	if s.Shape == shapeWriting {
		return using(Victims{s, n}, "pause a process while it writes", pauseWriting)
	}
	return using(Victims{s, n}, "pause a process", pause)
}

func pauseWriting(ctx context.Context, p harness.WritePauser, _ harness.Stage, _ harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	return InjectEach(ctx, nodes, p.PauseWriting)
}

func pause(ctx context.Context, p harness.Pauser, _ harness.Stage, _ harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	return InjectEach(ctx, nodes, p.Pause)
}
