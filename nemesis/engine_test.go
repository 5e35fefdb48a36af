package nemesis_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
)

// Every fault is injected, has an effect, and is healed on schedule.
func TestEveryFaultIsInjectedAndHealed(t *testing.T) {
	for fault, want := range map[string][]string{
		"kill:leader":    {"kill n1", "boot n1"},
		"power:leader":   {"power n1", "boot n1"},
		"restart:leader": {"shutdown n1", "boot n1"},
		// The node is restarted so that it reads its log, and wiped once another node is the
		// leader.
		"corrupt:leader": {"corrupt n1", "kill n1", "boot n1", "promote 0 n2 safe=true", "wipe n1", "boot n1"},
		"pause:leader":   {"pause n1 on", "pause n1 off"},
		// Links to 2 nodes and to 2 clients with 8 generations each, in both directions.
		"slow:leader":      {"shape 36 links on", "shape 36 links off"},
		"loss:leader":      {"shape 36 links on", "shape 36 links off"},
		"fsync:leader":     {"fsync n1 on", "fsync n1 off"},
		"full:leader":      {"full n1 on", "full n1 off"},
		"slowdisk:leader":  {"slowdisk n1 on", "slowdisk n1 off"},
		"promote":          {"promote 0 n1 safe=true"},
		"promote:leader":   {"promote 0 n1 safe=true"},
		"wipe:leader":      {"wipe n1", "promote 0 refused", "promote 0 n2 safe=false", "boot n1", "topic log 1"},
		"partition:leader": {"shape 4 links on", "shape 4 links off"},
	} {
		t.Run(fault, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startCluster(t, fakecluster.Options{}, 3)
				start := time.Now()
				h, err := runFaults(t.Context(), t, c, faultAt(fault, 3*time.Second, 2*time.Second))
				require.NoError(t, err)
				require.Equal(t, append([]string{"start"}, want...), c.Calls())
				require.Empty(t, c.Hurt())
				injections := injectionsOf(h)
				require.NotEmpty(t, injections[0].Effect)
				require.Equal(t, 3*time.Second, time.Duration(injections[0].From))
				require.Equal(t, 5*time.Second, time.Duration(injections[len(injections)-1].To).Round(time.Millisecond))
				if fault != "corrupt:leader" { // its repair is a second injection
					require.Len(t, injections, 1)
				}
				require.InDelta(t, 5500*time.Millisecond, time.Since(start), float64(501*time.Millisecond), "the run lasts until the node has caught up")
			})
		})
	}
}

func TestRolesSelectExpectedNodes(t *testing.T) {
	for fault, sizes := range map[string][2]int{ // expected numbers of affected nodes: total and distinct
		"kill": {1, 1}, "kill:leader": {1, 1}, "kill:follower": {1, 1}, "kill:minority": {2, 2}, "kill:majority": {3, 3}, "kill:all": {5, 5},
	} {
		seen := make(map[string]bool)
		for seed := range uint64(40) {
			synctest.Test(t, func(t *testing.T) {
				s := faultAt(fault, time.Second, time.Second)
				s.Pick = seed
				h, err := runFaults(t.Context(), t, startCluster(t, fakecluster.Options{}, 5), s)
				require.NoError(t, err)
				nodes := injectionsOf(h)[0].Nodes
				require.Len(t, nodes, sizes[0], fault)
				require.True(t, slices.IsSorted(nodes))
				require.Len(t, slices.Compact(slices.Clone(nodes)), sizes[1])
				for _, n := range nodes {
					seen[n] = true
				}
			})
		}
		switch fault {
		case "kill:leader":
			require.Equal(t, map[string]bool{"n1": true}, seen)
		case "kill:follower":
			require.Len(t, seen, 4)
			require.NotContains(t, seen, "n1")
		default:
			require.Len(t, seen, 5, "%s must eventually select every node", fault)
		}
	}
}

func TestSameSeedSelectsSameNodes(t *testing.T) {
	for seed := range uint64(10) {
		var nodes [2][]string
		for i := range nodes {
			synctest.Test(t, func(t *testing.T) {
				s := faultAt("kill:minority", time.Second, time.Second)
				s.Pick = seed
				h, err := runFaults(t.Context(), t, startCluster(t, fakecluster.Options{}, 5), s)
				require.NoError(t, err)
				nodes[i] = injectionsOf(h)[0].Nodes
			})
		}
		require.Equal(t, nodes[0], nodes[1])
	}
}

// An interrupted run heals all faults immediately, with a context that the interruption does not
// cancel.
func TestHealedWhenInterrupted(t *testing.T) {
	for _, fault := range []string{"kill:all", "power", "wipe:leader", "restart", "pause:all", "partition", "slow", "loss", "fsync", "full", "promote"} {
		synctest.Test(t, func(t *testing.T) {
			c := startCluster(t, fakecluster.Options{}, 3)
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			start := time.Now()
			_, err := runFaults(ctx, t, c, faultAt(fault, 2*time.Second, time.Hour), faultAt("kill", 30*time.Minute, time.Second))
			require.NoError(t, err)
			require.Empty(t, c.Hurt(), fault)
			require.Equal(t, 5*time.Second, time.Since(start))
		})
	}
}

// An error in one fault ends and heals the others.
func TestErrorHealsOtherFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, fakecluster.Options{BootErr: func(harness.NodeID) error { return errors.New("no engine") }}, 3)
		h, err := runFaults(t.Context(), t, c, faultAt("pause:leader", time.Second, time.Hour), faultAt("kill", 2*time.Second, time.Second))
		require.ErrorContains(t, err, "no engine")
		require.NotContains(t, strings.Join(c.Hurt(), " "), "pause")
		require.Contains(t, strings.Join(formatOps(h), "\n"), "heal pause:leader n1")
	})
}

// A node that exits at startup is behavior of the system under test, not a harness error.
func TestFailedRestartIsRecordedAsEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, fakecluster.Options{BootErr: func(harness.NodeID) error {
			return errors.Join(harness.ErrNodeExited, errors.New("log.0 is damaged at 4711"))
		}}, 3)
		h, err := runFaults(t.Context(), t, c, faultAt("kill:leader", time.Second, time.Second))
		require.NoError(t, err)
		require.Contains(t, injectionsOf(h)[0].Effect, "n1 failed to restart")
		require.Contains(t, injectionsOf(h)[0].Effect, "damaged at 4711")
	})
}

// panickingCluster panics on any network fault, and when n2 is paused.
type panickingCluster struct{ *fakecluster.Cluster }

func (panickingCluster) Shape(context.Context, []harness.Rule) (harness.Undo, error) {
	panic("wires crossed")
}

// Pause is called for several nodes at once, each in a goroutine of its own.
func (c panickingCluster) Pause(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
	if n == "n2" {
		panic("frozen stiff")
	}
	return c.Cluster.Pause(ctx, n)
}

func TestPanicHealsOtherFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, fakecluster.Options{}, 3)
		_, err := runFaults(t.Context(), t, panickingCluster{c}, faultAt("kill:leader", time.Second, time.Hour), faultAt("slow", 2*time.Second, time.Second))
		require.ErrorContains(t, err, "wires crossed")
		require.Empty(t, c.Hurt())
	})
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, fakecluster.Options{}, 3)
		_, err := runFaults(t.Context(), t, panickingCluster{c}, faultAt("kill:leader", time.Second, time.Hour), faultAt("pause:all", 2*time.Second, time.Second))
		require.ErrorContains(t, err, "n2 panicked: frozen stiff")
		require.Empty(t, c.Hurt())
	})
}

func TestFaultWithoutEffectIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, err := runFaults(t.Context(), t, startCluster(t, fakecluster.Options{Idle: true}, 3), faultAt("slow", time.Second, time.Second))
		require.NoError(t, err)
		require.Empty(t, injectionsOf(h)[0].Effect)
		require.Equal(t, "nothing happened", injectionsOf(h)[0].Err)
	})
}

// A fault that the environment does not support is rejected before the run, with an explanation.
func TestUnsupportedFaultIsRejectedBeforeRun(t *testing.T) {
	manual, elected := fakecluster.New(fakecluster.Options{}, 3), fakecluster.NewElected(fakecluster.Options{}, 3)
	for _, info := range builtinSet(t).Infos() {
		if info.Name == "drop" || info.Name == "hold" || info.Name == "unreadable" {
			continue // the fake cluster models neither messages nor disk reads
		}
		faults, err := builtinSet(t).Faults(info.Name)
		require.NoError(t, err)
		capable := map[string]harness.Cluster{"upgrade": &upgradableCluster{Cluster: manual}, "clock": &clockShiftCluster{Cluster: manual}}
		capable["trim"] = deletingCluster{Cluster: manual}
		if cluster := capable[info.Name]; cluster != nil {
			require.ErrorIs(t, faults[0].Supports(manual), harness.ErrUnsupported)
			require.NoError(t, faults[0].Supports(cluster))
			continue
		}
		err = errors.Join(faults[0].Supports(manual), faults[0].Supports(elected))
		topics := &topicAdminCluster{Cluster: manual}
		if cluster := map[string]harness.Cluster{"promote": manual, "remove": elected, "add": elected, "reassign": topics, "configure": topics, "elect": topics}[info.Name]; cluster != nil {
			require.ErrorIs(t, err, harness.ErrUnsupported, info.Name)
			err = faults[0].Supports(cluster)
		}
		require.NoError(t, err, info.Name)
		err = faults[0].Supports(bareCluster{manual})
		require.ErrorIs(t, err, harness.ErrUnsupported, info.Name)
		require.ErrorContains(t, err, "fault "+info.Name+": this combination of environment and mode cannot ")
	}
	for fault, sizes := range map[string][]int{
		"kill:minority":    {2},
		"kill:follower":    {1, 1},
		"partition":        {1, 1},
		"partition/bridge": {1},
		"partition/ring":   {3},
		"power:minority":   {1, 2},
		"promote:follower": {1},
	} {
		faults, err := builtinSet(t).Faults(fault)
		require.NoError(t, err)
		require.Error(t, faults[0].Supports(fakecluster.New(fakecluster.Options{}, sizes...)), fault)
		require.NoError(t, faults[0].Supports(fakecluster.New(fakecluster.Options{}, 5)), fault)
	}
}

// compositeCluster combines capabilities from an environment and a replication mode, as the
// built-in clusters do. Its mode does not support promotions.
type compositeCluster struct {
	harness.Cluster
	c *fakecluster.Cluster
}

func (cc compositeCluster) Parts() []any {
	return []any{
		cc.Cluster,
		struct {
			harness.Killer
			harness.Wiper
		}{cc.c, cc.c},
		groupsView{cc.c},
		struct{ harness.TopicMaker }{cc.c},
	}
}

// groupsView exposes only the harness.Groups capability of a cluster.
type groupsView struct{ c *fakecluster.Cluster }

func (v groupsView) Groups() [][]harness.NodeID { return v.c.Groups() }

func (v groupsView) State(ctx context.Context, group int, n harness.NodeID) (harness.NodeState, error) {
	return v.c.State(ctx, group, n)
}

// A fault finds each capability in whichever part of the cluster implements it.
func TestCapabilitiesAreFoundInClusterParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := startCluster(t, fakecluster.Options{}, 3)
		c := compositeCluster{bareCluster{fake}, fake}
		_, err := runFaults(t.Context(), t, c, faultAt("wipe:leader", time.Second, time.Second), faultAt("kill:all", 10*time.Second, time.Second))
		require.NoError(t, err)
		require.Equal(t, []string{"start", "wipe n1", "boot n1"}, fake.Calls()[:3], "no node is promoted")
		for _, fault := range []string{"promote", "promote:leader", "pause", "partition", "power", "fsync"} {
			faults, err := builtinSet(t).Faults(fault)
			require.NoError(t, err)
			err = faults[0].Supports(c)
			require.ErrorIs(t, err, harness.ErrUnsupported)
			require.ErrorContains(t, err, "fault "+fault+": this combination of environment and mode cannot ")
		}
	})
}
