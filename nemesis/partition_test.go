package nemesis_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

// linkRules maps each directed link, as a pair of endpoint names, to its traffic rule.
type linkRules map[[2]string]harness.Rule

func endpointName(e harness.Endpoint) string {
	if e.Node != "" {
		return string(e.Node)
	}
	return fmt.Sprintf("client %d", e.Process)
}

// injectNetworkFault injects a fault into a cluster of the given size, with client processes 4 and
// 5. It returns the resulting rules and the affected nodes.
func injectNetworkFault(t *testing.T, fault string, nodes int, seed uint64) (got linkRules, affected []string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, fakecluster.Options{}, nodes)
		s := faultAt(fault, time.Second, 2*time.Second)
		s.Pick = seed
		h, err := runFaults(t.Context(), t, c, s)
		require.NoError(t, err)
		got = make(linkRules)
		for _, r := range c.Rules() {
			k := [2]string{endpointName(r.From), endpointName(r.To)}
			require.NotContains(t, got, k, "each link has one rule")
			got[k] = r
		}
		affected = injectionsOf(h)[0].Nodes
	})
	return got, affected
}

func (l linkRules) hasBothWays(a, b string) bool {
	_, forward := l[[2]string{a, b}]
	_, back := l[[2]string{b, a}]
	return forward && back
}

func nodeName(i int) string { return fmt.Sprintf("n%d", i) }

func TestPartitionIntoHalves(t *testing.T) {
	for seed := range uint64(20) {
		got, affected := injectNetworkFault(t, "partition:leader/halves", 5, seed)
		require.Len(t, affected, 2, "the smaller half")
		require.Contains(t, affected, "n1", "the smaller half contains the leader")
		require.Len(t, got, 2*2*3)
		in := map[string]bool{affected[0]: true, affected[1]: true}
		for i := 1; i <= 5; i++ {
			for j := i + 1; j <= 5; j++ {
				require.Equal(t, in[nodeName(i)] != in[nodeName(j)], got.hasBothWays(nodeName(i), nodeName(j)))
			}
		}
	}
	got, affected := injectNetworkFault(t, "partition", 2, 1)
	require.Len(t, affected, 1)
	require.True(t, got.hasBothWays("n1", "n2"))
	_, affected = injectNetworkFault(t, "partition:all", 5, 1)
	require.Len(t, affected, 2, "the role all is reduced to half of the nodes")
}

func TestPartitionIsolatesEachNode(t *testing.T) {
	got, affected := injectNetworkFault(t, "partition:minority/alone", 5, 3)
	require.Len(t, affected, 2)
	require.Len(t, got, 2*(2*3+1))
	require.True(t, got.hasBothWays(affected[0], affected[1]), "the affected nodes are isolated from each other too")
}

func TestOneWayPartition(t *testing.T) {
	out, in := 0, 0
	for seed := range uint64(20) {
		got, _ := injectNetworkFault(t, "partition:leader/oneway", 3, seed)
		require.Len(t, got, 2)
		for k := range got {
			if k[0] == "n1" {
				out++
			} else {
				require.Equal(t, "n1", k[1])
				in++
			}
		}
	}
	require.Positive(t, out)
	require.Positive(t, in)

	got, affected := injectNetworkFault(t, "partition:all/oneway", 5, 1)
	require.Len(t, affected, 2, "only half are selected, because a partition needs two sides")
	require.Len(t, got, 2*3)
}

// Every combination of role and variant cuts at least one link between nodes.
func TestEveryPartitionVariantCutsALink(t *testing.T) {
	for _, role := range []string{"", ":leader", ":follower", ":minority", ":majority", ":all"} {
		for _, variant := range []string{"", "/halves", "/alone", "/oneway", "/ring", "/bridge"} {
			for _, clients := range []string{"", "/with-clients"} {
				got, _ := injectNetworkFault(t, "partition"+role+variant+clients, 5, 7)
				nodeLinks := 0
				for k := range got {
					if k[0][0] == 'n' && k[1][0] == 'n' {
						nodeLinks++
					}
				}
				require.Positive(t, nodeLinks, "partition%s%s%s", role, variant, clients)
			}
		}
	}
}

func TestRingPartitionKeepsOnlyNeighbors(t *testing.T) {
	got, affected := injectNetworkFault(t, "partition/ring", 5, 3)
	require.Len(t, affected, 5)
	require.Len(t, got, 2*5)
	require.True(t, got.hasBothWays("n1", "n3"))
	require.False(t, got.hasBothWays("n1", "n2"))
	require.False(t, got.hasBothWays("n5", "n1"))
}

func TestBridgeReachesBothSides(t *testing.T) {
	for size, links := range map[int]int{3: 1 * 1, 4: 2 * 1, 5: 2 * 2} {
		for seed := range uint64(10) {
			got, affected := injectNetworkFault(t, "partition/bridge", size, seed)
			require.Len(t, got, 2*links)
			require.Len(t, affected, size-1)
			require.Contains(t, affected, "n1", "the leader is never the bridge")
			for link := range got {
				require.Subset(t, affected, link[:])
			}
		}
	}
	faults, err := builtinSet(t).Faults("partition/bridge")
	require.NoError(t, err)
	require.ErrorContains(t, faults[0].Supports(startCluster(t, fakecluster.Options{}, 2, 2)), "want at least 3 nodes")
}

// The cluster has the leader n1, two followers and the controller n4.
func TestPartitionCutsOnlyNamedLinks(t *testing.T) {
	for step, want := range map[string]string{
		"fault: partition, nodes: n1, to: [n3]":             "[n1>n3 n3>n1] n1 from n3",
		"fault: partition/oneway, nodes: n3, to: n1":        "[n3>n1] n3 from n1",
		"fault: 'partition:leader', to: controller":         "[n1>n4 n4>n1] n1 from n4",
		"fault: partition/oneway, nodes: n1, to: all":       "[n1>n2 n1>n3] n1 from n2,n3",
		"fault: 'partition:all/oneway', to: n2":             "[n1>n2 n3>n2] n1,n3 from n2",
		"fault: partition/oneway, nodes: n1, to: [all, n4]": "[n1>n2 n1>n3 n1>n4] <nil>", // a complete partition
		"fault: partition, nodes: n1, to: leader":           "[] <nil>",                  // skipped
	} {
		synctest.Test(t, func(t *testing.T) {
			plan, err := builtinSet(t).ReadPlan(strings.NewReader("strikes: [{for: 1s, "+step+"}]"), time.Minute)
			require.NoError(t, err)
			c := auxNodeCluster{Cluster: startCluster(t, fakecluster.Options{}, 3, 1)}
			h, err := runFaults(t.Context(), t, c, plan.Strikes...)
			require.NoError(t, err)
			var cut []string
			for _, r := range c.Rules() {
				cut = append(cut, endpointName(r.From)+">"+endpointName(r.To))
			}
			s := injectionsOf(h)[0]
			require.Equal(t, want, fmt.Sprint(cut, " ", s.Links), step)
			require.Equal(t, s.Links == nil && !s.Missed, s.Apart != nil, step)
		})
	}
	for to, want := range map[harness.NodeID]string{"n9": `unknown node "n9"`, "controller": "has no controller"} {
		n, err := builtinSet(t).New(harness.Plan{Strikes: []harness.Strike{{Fault: "partition", To: []harness.NodeID{to}}}})
		require.NoError(t, err)
		require.ErrorContains(t, n.Supports(startCluster(t, fakecluster.Options{}, 3)), want)
	}
}

// With the suffix with-clients, each client reaches some nodes but not all.
func TestPartitionPlacesClientsOnOneSide(t *testing.T) {
	for _, variant := range []string{"partition/with-clients", "partition:leader/alone/with-clients", "partition/ring/with-clients"} {
		for seed := range uint64(10) {
			got, _ := injectNetworkFault(t, variant, 5, seed)
			for _, p := range []int{4, 5, 6, 7} { // the current client processes and their successors
				cut := 0
				for i := 1; i <= 5; i++ {
					if got.hasBothWays(fmt.Sprintf("client %d", p), nodeName(i)) {
						cut++
					}
				}
				require.Positive(t, cut, "%s %d", variant, p)
				require.Less(t, cut, 5)
			}
			for k := range got {
				require.False(t, k[0][0] == 'c' && k[1][0] == 'c', "clients have no links to each other")
			}
		}
	}
	got, _ := injectNetworkFault(t, "partition", 5, 1)
	for k := range got {
		require.Equal(t, "nn", k[0][:1]+k[1][:1], "without with-clients every client reaches every node")
	}
}

func TestNetworkFaultsOfASingleNodeAffectEveryClient(t *testing.T) {
	everyClient := endpointName(harness.Endpoint{Process: harness.EveryClient})
	for _, fault := range []string{"partition", "partition/with-clients", "partition:all/alone", "partition:leader", "loss", "slow"} {
		got, affected := injectNetworkFault(t, fault, 1, 1)
		require.Equal(t, []string{"n1"}, affected, fault)
		require.Len(t, got, 2, fault)
		require.True(t, got.hasBothWays("n1", everyClient), fault)
	}
	oneWay, _ := injectNetworkFault(t, "partition/oneway", 1, 1)
	require.Len(t, oneWay, 1)

	synctest.Test(t, func(t *testing.T) {
		h, err := runFaults(t.Context(), t, startCluster(t, fakecluster.Options{}, 1), faultAt("partition", time.Second, time.Second))
		require.NoError(t, err)
		require.Equal(t, histories.CutsClients, injectionsOf(h)[0].Traits, "no link between nodes is cut")
	})
}

func TestSlowAndLoss(t *testing.T) {
	got, _ := injectNetworkFault(t, "slow:leader", 3, 1)
	require.Len(t, got, 4+2*16, "two nodes, and two clients with their successors, both ways")
	for _, r := range got {
		require.Equal(t, 20*time.Millisecond, r.DelayMin)
		require.Equal(t, 100*time.Millisecond, r.DelayMax)
		require.False(t, r.Drop)
	}
	for seed := range uint64(20) {
		got, _ = injectNetworkFault(t, "loss:all", 3, seed)
		require.Len(t, got, 6+2*3*16)
		for _, r := range got {
			require.GreaterOrEqual(t, r.Loss, 0.05)
			require.LessOrEqual(t, r.Loss, 0.20)
			require.Zero(t, r.Conns)
		}
	}
}

// simulatedCluster is a cluster whose hardware is simulated.
type simulatedCluster struct{ *fakecluster.Cluster }

func (simulatedCluster) Equip(harness.Hardware) error { return nil }

func (simulatedCluster) Granularity() harness.Granularity {
	return harness.Granularity{Clients: true, Conns: true}
}

// The "connections" variant affects some of the connections between nodes. It needs an environment,
// such as the simulation, that can distinguish connections.
func TestConnectionLossAffectsOnlyNodeLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, fakecluster.Options{}, 3)
		faults, err := builtinSet(t).Faults("loss:leader/connections")
		require.NoError(t, err)
		require.ErrorIs(t, faults[0].Supports(c), harness.ErrUnsupported)
		require.NoError(t, faults[0].Supports(simulatedCluster{c}))
		_, err = faults[0].Inject(t.Context(), harness.Stage{Cluster: c}, harness.Strike{}, []harness.NodeID{"n1"})
		require.NoError(t, err)
		require.Len(t, c.Rules(), 4, "two other nodes, both ways")
		for _, r := range c.Rules() {
			require.Equal(t, 0.8, r.Loss)
			require.Equal(t, 0.3, r.Conns)
		}
	})
}

// A heal records the period in which the affected nodes were unreachable.
func TestHealRecordsIsolationPeriod(t *testing.T) {
	for fault, want := range map[string]*histories.Apart{
		"partition:leader/alone":  {From: 1e9, To: 3e9},
		"partition:leader/halves": {From: 1e9, To: 3e9, Sides: true},
		"partition/oneway":        {From: 1e9, To: 3e9, Sides: true},
		"partition:all/ring":      nil,
		"partition/bridge":        nil, // the bridge may relay
		"pause":                   {From: 1e9, To: 3e9},
		"kill":                    {From: 1e9, To: 3e9},
		"restart":                 nil,
		"slow":                    nil,
	} {
		synctest.Test(t, func(t *testing.T) {
			h, err := runFaults(t.Context(), t, startCluster(t, fakecluster.Options{}, 5), faultAt(fault, time.Second, 2*time.Second))
			require.NoError(t, err)
			require.Equal(t, want, injectionsOf(h)[0].Apart, fault)
		})
	}
}

// A node that is killed while paused is running again before the pause ends.
func TestPauseRecordsNoIsolationIfNodeIsKilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, fakecluster.Options{}, 1)
		h, err := runFaults(t.Context(), t, c, faultAt("pause", time.Second, 5*time.Second), faultAt("kill", 2*time.Second, time.Second))
		require.NoError(t, err)
		require.Nil(t, injectionsOf(h)[0].Apart)
		require.Equal(t, &histories.Apart{From: 2e9, To: 3e9}, injectionsOf(h)[1].Apart)
	})
}
