package nemesis_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
)

// This file extends the package as a third party would: it defines a new capability, a cluster that
// implements it, and custom faults.

// forgetter is a custom cluster capability that erases a node's data.
type forgetter interface {
	Forget(ctx context.Context, n harness.NodeID) (harness.Effect, error)
}

// forgetterCluster is a fake cluster that implements forgetter.
type forgetterCluster struct{ *fakecluster.Cluster }

// Forget erases a node's data and leaves the node running.
func (c forgetterCluster) Forget(ctx context.Context, n harness.NodeID) (harness.Effect, error) {
	if _, err := c.Wipe(ctx, n); err != nil {
		return harness.Effect{}, err
	}
	return harness.Effect{Count: 1, Text: "forgot everything"}, c.Boot(ctx, n)
}

// forgetFault is a custom fault that erases a node's data.
type forgetFault struct{ nemesis.Victims }

func (f forgetFault) Supports(c harness.Cluster) error {
	if _, ok := harness.Can[forgetter](c); !ok {
		return nemesis.Unsupported(f.Spec, "make a node forget")
	}
	return f.Victims.Supports(c)
}

func (f forgetFault) Inject(ctx context.Context, s harness.Stage, _ harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	impl, ok := harness.Can[forgetter](s.Cluster)
	if !ok {
		return nil, nemesis.Unsupported(f.Spec, "make a node forget")
	}
	effect, err := nemesis.Each(nodes, func(n harness.NodeID) (harness.Effect, error) { return impl.Forget(ctx, n) })
	return func(context.Context) (harness.Effect, error) { return effect, nil }, err
}

func forgetKind() nemesis.Kind {
	return nemesis.Kind{
		Info: nemesis.Info{Name: "forget", Kind: nemesis.Instant, Roles: []string{nemesis.RoleFollower, nemesis.RoleOne}, Doc: "lose all"},
		Harm: histories.HarmDisk,
		Build: func(s nemesis.Spec, n *nemesis.Nodes) harness.Fault {
			return forgetFault{nemesis.Victims{Spec: s, Nodes: n}}
		},
	}
}

// stallFault is a custom fault that pauses nodes and destroys no data.
type stallFault struct{ nemesis.Victims }

func (f stallFault) Inject(ctx context.Context, s harness.Stage, _ harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	impl, ok := harness.Can[harness.Pauser](s.Cluster)
	if !ok {
		return nil, nemesis.Unsupported(f.Spec, "stall a node")
	}
	return nemesis.InjectEach(ctx, nodes, impl.Pause)
}

func stallKind() nemesis.Kind {
	return nemesis.Kind{
		Info: nemesis.Info{Name: "stall", Kind: nemesis.Lasting, Roles: nemesis.Roles(), Shapes: []string{"all-at-once"}, Doc: "pause"},
		Harm: histories.HarmNone, Downs: true,
		Build: func(s nemesis.Spec, n *nemesis.Nodes) harness.Fault {
			return stallFault{nemesis.Victims{Spec: s, Nodes: n}}
		},
	}
}

// Custom faults are planned, assigned nodes, recorded and healed like the built-in ones.
func TestCustomFaultsRunLikeBuiltInOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		set := builtinSet(t, forgetKind(), stallKind())
		specs := []string{"forget", "stall:minority/all-at-once"}
		plan, err := set.MakePlan(nemesis.PlanConfig{Seed: 1, Faults: specs, Time: time.Minute, Interval: 15 * time.Second})
		require.NoError(t, err)
		require.Len(t, plan.Strikes, 8)
		require.NoError(t, set.Check(plan, time.Minute))

		c := forgetterCluster{startCluster(t, fakecluster.Options{}, 5)}
		h, err := runFaultsWithSet(t.Context(), t, set, c, plan.Strikes...)
		require.NoError(t, err)
		require.Empty(t, c.Hurt())
		for _, s := range injectionsOf(h) {
			require.True(t, s.Healed())
			require.False(t, s.Missed, s.Err)
			switch s.Fault {
			case "forget":
				require.Equal(t, histories.HarmDisk, s.Harm)
				require.True(t, s.Instant)
				require.Len(t, s.Nodes, 1)
				require.Equal(t, "forgot everything", s.Effect)
			case "stall:minority/all-at-once":
				require.Equal(t, histories.HarmNone, s.Harm)
				require.False(t, s.Instant)
				require.Len(t, s.Nodes, 2)
				require.Contains(t, s.Effect, s.Nodes[0]+": pause "+s.Nodes[0])
			default:
				t.Fatal(s.Fault)
			}
		}
	})
}

// The engine acts on a fault's declared impact (Kind.Harm): it waits for a node that lost its disk
// to catch up, and a built-in wipe of another node waits too.
func TestCustomFaultImpactControlsCatchUpWait(t *testing.T) {
	for _, impact := range []histories.Harm{histories.HarmDisk, histories.HarmUnsynced, histories.HarmNone} {
		synctest.Test(t, func(t *testing.T) {
			k := forgetKind()
			k.Harm = impact
			start := time.Now()
			c := forgetterCluster{startCluster(t, fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
				if s.Role == harness.RoleFollower && time.Since(start) < 9*time.Second {
					s.Role = harness.RoleJoining
				}
				return s
			}}, 2)}
			h, err := runPlan(t.Context(), t, builtinSet(t, k), c, harness.Plan{WipesWait: true, Strikes: []harness.Strike{
				faultAt("forget", time.Second, time.Second), faultAt("wipe:leader", 4*time.Second, time.Second), faultAt("kill", 30*time.Second, time.Second),
			}})
			require.NoError(t, err)
			injections := injectionsOf(h)
			require.False(t, injections[1].Missed)
			if impact == histories.HarmDisk {
				require.GreaterOrEqual(t, time.Duration(injections[1].From), 9*time.Second)
			} else {
				require.Equal(t, 4*time.Second, time.Duration(injections[1].From))
			}
			if impact == histories.HarmNone {
				for _, n := range notesOf(h, histories.NoteCaughtUp) {
					require.Equal(t, "n1", n.Node(), "only the wiped node lost something")
				}
				return
			}
			require.GreaterOrEqual(t, caughtUpAt(t, h, "n2"), 9*time.Second)
		})
	}
}

// A custom fault does not select a node that a built-in fault keeps down, and vice versa.
func TestCustomAndBuiltInFaultsSkipDownNodes(t *testing.T) {
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			c := forgetterCluster{startCluster(t, fakecluster.Options{}, 3)}
			injections := []harness.Strike{
				faultAt("kill", time.Second, 9*time.Second), faultAt("stall", 2*time.Second, 7*time.Second), faultAt("power", 3*time.Second, time.Second),
				faultAt("slow:all", 100*time.Millisecond, 100*time.Millisecond), // stops no node
			}
			for i := range injections {
				injections[i].Pick = seed + uint64(i)
			}
			h, err := runFaultsWithSet(t.Context(), t, builtinSet(t, stallKind()), c, injections...)
			require.NoError(t, err)
			seen := make(map[string]bool)
			for _, s := range injectionsOf(h)[1:] {
				seen[s.Nodes[0]] = true
			}
			require.Len(t, seen, 3)
		})
	}
}

// A missing capability is reported before the run.
func TestCustomFaultRequiresCapability(t *testing.T) {
	faults, err := builtinSet(t, forgetKind()).Faults("forget")
	require.NoError(t, err)
	c := fakecluster.New(fakecluster.Options{}, 3)
	require.NoError(t, faults[0].Supports(forgetterCluster{c}))
	err = faults[0].Supports(c)
	require.ErrorIs(t, err, harness.ErrUnsupported)
	require.ErrorContains(t, err, "fault forget: this combination of environment and mode cannot make a node forget")
	require.ErrorContains(t, faults[0].Supports(forgetterCluster{fakecluster.New(fakecluster.Options{}, 1)}), "no replication group has a follower")
}

// panickingFault panics in Inject.
type panickingFault struct{ nemesis.Victims }

func (panickingFault) Inject(context.Context, harness.Stage, harness.Strike, []harness.NodeID) (harness.Undo, error) {
	panic("not done yet")
}

// A panic in a custom fault ends the run, and the other faults are healed.
func TestCustomFaultPanicHealsOtherFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := stallKind()
		k.Name = "wrong"
		k.Build = func(s nemesis.Spec, n *nemesis.Nodes) harness.Fault {
			return panickingFault{nemesis.Victims{Spec: s, Nodes: n}}
		}
		c := startCluster(t, fakecluster.Options{}, 3)
		h, err := runFaultsWithSet(t.Context(), t, builtinSet(t, k), c, faultAt("kill", time.Second, time.Minute), faultAt("wrong", 2*time.Second, time.Second))
		require.ErrorContains(t, err, "fault wrong panicked: not done yet")
		require.Empty(t, c.Hurt())
		require.Equal(t, 2, strings.Count(strings.Join(formatOps(h), "\n"), "heal "))
	})
}
