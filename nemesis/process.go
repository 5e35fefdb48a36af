package nemesis

import (
	"cmp"
	"context"

	"github.com/assay-project/assay/harness"
)

// stopFault stops processes through the cluster capability T. The heal starts them again.
type stopFault[T any] struct{ simpleFault[T] }

// newKill returns the fault that sends SIGKILL. Unflushed writes survive in the page cache.
func newKill(s Spec, n *Nodes) harness.Fault {
	return newStopFault(Victims{s, n}, "kill a process", harness.Killer.Kill)
}

// newRestart returns the fault that sends SIGTERM, so the process can shut down cleanly.
func newRestart(s Spec, n *Nodes) harness.Fault {
	return newStopFault(Victims{s, n}, "stop a process", harness.Killer.Shutdown)
}

// newPower returns the fault that simulates a power loss, which discards unflushed writes.
func newPower(s Spec, n *Nodes) harness.Fault {
	return newStopFault(Victims{s, n}, "simulate a power loss", harness.PowerCutter.CutPower)
}

func newStopFault[T any](v Victims, capability string, stop func(T, context.Context, harness.NodeID) (harness.Effect, error)) harness.Fault {
	return stopFault[T]{newSimpleFault(v, capability, func(ctx context.Context, impl T, s harness.Stage, _ harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
		effect, err := Each(nodes, func(n harness.NodeID) (harness.Effect, error) { return stop(impl, ctx, n) })
		return func(ctx context.Context) (harness.Effect, error) {
			up, startFailures, err := startNodes(ctx, s.Cluster, nodes)
			if err != nil {
				return appendEffectText(effect, startFailures), err
			}
			summary, err := v.rejoinPending(ctx, s, up)
			return appendEffectText(effect, startFailures, describeHungStarts(s.Cluster, up), summary), err
		}, err
	})}
}

// describeHungStarts names the restarted nodes that run, but have not begun to listen.
func describeHungStarts(c harness.Cluster, nodes []harness.NodeID) (text string) {
	if env, ok := harness.Can[interface{ DescribeHungStart(n harness.NodeID) string }](c); ok {
		for _, n := range nodes {
			text = joinText(text, env.DescribeHungStart(n))
		}
	}
	return text
}

const startCapability = "restart a node"

// Supports implements harness.Fault.
func (f stopFault[T]) Supports(c harness.Cluster) error {
	return cmp.Or(requireCapability[T](c, f.Spec, f.capability),
		requireCapability[harness.Killer](c, f.Spec, startCapability), checkDiskStep(c, f.Spec), f.Victims.Supports(c))
}

// newPause returns the fault that pauses processes. The other nodes keep running, so a process
// resumes with stale state.
func newPause(s Spec, n *Nodes) harness.Fault {
	if s.Shape == variantWriting {
		return newSimpleFault(Victims{s, n}, "pause a process while it writes", pauseWriting)
	}
	return newSimpleFault(Victims{s, n}, "pause a process", pause)
}

func pauseWriting(ctx context.Context, p harness.SimulatedDisks, _ harness.Stage, _ harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	return InjectEach(ctx, nodes, p.PauseWriting)
}

func pause(ctx context.Context, p harness.Pauser, _ harness.Stage, _ harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	return InjectEach(ctx, nodes, p.Pause)
}
