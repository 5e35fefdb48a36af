package nemesis

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// partitionFault cuts the links between two sides: the selected nodes, and those of Strike.To or else all
// others. Nodes on neither side reach both. By default every client still reaches every node. With the
// suffix with-clients, each client is placed on one side. A node without peers has only its clients to lose, so
// it is cut off from all of them.
type partitionFault struct {
	Victims
}

var _ harness.Fault = (*partitionFault)(nil)

func newPartition(s Spec, n *Nodes) harness.Fault { return &partitionFault{Victims{s, n}} }

const partitionCapability = "partition the network"

// isSingleNode reports whether the only links of a cluster are those to its clients.
func isSingleNode(c harness.Cluster) bool { return len(c.Nodes()) == 1 }

// cutsClients reports whether the fault affects the links to clients.
func (f *partitionFault) cutsClients(c harness.Cluster) bool {
	return f.Spec.WithClients || isSingleNode(c)
}

// lacksPeers reports whether no node replicates with another.
func (f *partitionFault) lacksPeers(c harness.Cluster) bool {
	return largestGroupSize(f.nodeSets(c)) < 2
}

// Supports implements harness.Fault.
func (f *partitionFault) Supports(c harness.Cluster) error {
	net, ok := harness.Can[harness.Network](c)
	if !ok {
		return Unsupported(f.Spec, partitionCapability)
	}
	if f.cutsClients(c) && !net.Granularity().Clients {
		return Unsupported(f.Spec, "partition clients from nodes")
	}
	if f.lacksPeers(c) && !f.cutsClients(c) {
		return fmt.Errorf("fault %s: no replication group has two nodes (add nodes, or /%s to cut off the clients)", f.Spec, withClients)
	}
	n := largestGroupSize(f.nodeSets(c))
	if n < f.minNodes() && f.Spec.Shape == variantBridge {
		return fmt.Errorf("fault %s: it needs two sides and a node between them (want at least 3 nodes in a group)", f.Spec)
	}
	if n < f.minNodes() {
		return fmt.Errorf("fault %s: in a ring of %d nodes, all are neighbours (want at least %d nodes in a group)",
			f.Spec, n, f.minNodes())
	}
	return f.Victims.Supports(c)
}

// Draw implements harness.Fault by selecting one side of the network partition. For a ring, it
// selects all nodes of the ring.
func (f *partitionFault) Draw(ctx context.Context, c harness.Cluster, planned harness.Strike) ([]harness.NodeID, error) {
	if f.lacksPeers(c) {
		return f.Victims.Draw(ctx, c, planned)
	}
	sets := f.nodeSets(c)
	nodes, err := f.Nodes.selectNodes(ctx, c, planned, f.Spec.Role, func(n harness.NodeID) bool {
		return !f.Nodes.Down(n) && len(setContaining(sets, n)) >= max(2, f.minNodes()) && !slices.Contains(planned.To, n)
	})
	if err != nil {
		return nil, err
	}
	switch {
	case len(planned.To) > 0: // the role selects the whole side
	case f.Spec.Shape == variantHalves, f.Spec.Shape == variantBridge,
		f.Spec.Shape == variantOneWay && isAllNodesRole(f.Spec.Role): // the other side must not be empty
		nodes = chooseHalf(sets, nodes, Random(planned, streamSides))
	case f.Spec.Shape == variantRing:
		nodes = slices.Clone(setContaining(sets, nodes[0]))
	}
	return nodes, nil
}

// nodeSets returns the sets of nodes that the partition may divide. If the fault can select an
// auxiliary node or a dedicated controller, as "partition:controller" can, all nodes form one set.
// Otherwise those nodes stay on the unaffected side.
func (f *partitionFault) nodeSets(c harness.Cluster) [][]harness.NodeID {
	if len(without(candidateNodes(c, f.Spec.Role), dataNodes(c)...)) > 0 {
		return [][]harness.NodeID{c.Nodes()}
	}
	return connectedComponents(c)
}

// minNodes returns how many connected nodes the variant needs.
func (f *partitionFault) minNodes() int {
	switch f.Spec.Shape {
	case variantRing:
		return 4
	case variantBridge:
		return 3
	}
	return 1
}

// beyondBridge returns the other side of a bridge, as in jepsen.nemesis/bridge: the peers of the selected
// nodes, except a random one in each set. That one is not a known leader, because the cut links between its
// followers would carry no traffic.
func (f *partitionFault) beyondBridge(ctx context.Context, c harness.Cluster, planned harness.Strike, nodes []harness.NodeID) (side []harness.NodeID, err error) {
	rng := Random(planned, streamSides)
	for _, members := range f.nodeSets(c) {
		others := without(members, nodes...)
		if len(others) < 2 || len(others) == len(members) {
			continue
		}
		isOther := func(n harness.NodeID) bool { return slices.Contains(others, n) }
		leader, _ := f.Nodes.selectNodes(ctx, c, planned, RoleLeader, isOther) // without one, any node will do
		side = append(side, without(others, randomChoice(rng, without(others, leader...)...))...)
	}
	if len(side) == 0 {
		return nil, fmt.Errorf("%w: %s has too few peers for a bridge and another side", harness.ErrNotNow, joinNodes(nodes))
	}
	return side, nil
}

// partialLinks returns the links from nodes to the other side, or nil if no node is left to reach both.
func partialLinks(c harness.Cluster, nodes, to []harness.NodeID) *histories.Links {
	if len(to) == 0 || len(without(c.Nodes(), slices.Concat(nodes, to)...)) == 0 {
		return nil
	}
	return &histories.Links{From: toStrings(nodes), To: toStrings(to)}
}

// chooseHalf returns half of each set that contains a selected node, preferring the selected nodes.
// It rounds down, so a selected leader ends up in the smaller half. If more than half of a set is
// selected, it keeps a random subset.
func chooseHalf(sets [][]harness.NodeID, selected []harness.NodeID, rng *rand.Rand) []harness.NodeID {
	var side []harness.NodeID
	for _, members := range sets {
		in := slices.DeleteFunc(slices.Clone(members), func(n harness.NodeID) bool { return !slices.Contains(selected, n) })
		if len(in) == 0 {
			continue
		}
		out := without(members, selected...)
		rng.Shuffle(len(in), func(i, j int) { in[i], in[j] = in[j], in[i] })
		rng.Shuffle(len(out), func(i, j int) { out[i], out[j] = out[j], out[i] })
		side = append(side, append(in, out...)[:len(members)/2]...)
	}
	slices.Sort(side)
	return side
}

// Inject implements harness.Fault.
func (f *partitionFault) Inject(ctx context.Context, s harness.Stage, planned harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	net, ok := harness.Can[harness.Network](s.Cluster)
	if !ok {
		return nil, Unsupported(f.Spec, partitionCapability)
	}
	links := newLinkSet(harness.Rule{Drop: true})
	rng := Random(planned, streamSides)
	if f.Spec.Shape == variantRing {
		cutToRing(links, nodes, f.assignClients(s, rng, len(nodes)))
		return net.Shape(ctx, links.rules)
	}
	others := planned.To
	if len(others) == 0 {
		others = without(s.Cluster.Nodes(), nodes...)
	}
	sides := f.assignClients(s, rng, 2)
	if f.lacksPeers(s.Cluster) {
		sides = [][]harness.Endpoint{nil, {{Process: harness.EveryClient}}}
	}
	a, b := endpoints(nodes, sides[0]), endpoints(others, sides[1])
	cut := links.addBothWays
	if f.Spec.Shape == variantOneWay {
		cut = links.addOneWay
		if len(planned.To) == 0 && rng.IntN(2) == 1 {
			a, b = b, a
		}
	}
	for _, x := range a {
		for _, y := range b {
			cut(x, y)
		}
	}
	if f.Spec.Shape == variantAlone {
		for _, x := range nodes {
			for _, y := range nodes {
				links.addBothWays(harness.Endpoint{Node: x}, harness.Endpoint{Node: y})
			}
		}
	}
	undo, err := net.Shape(ctx, links.rules)
	if err != nil || partialLinks(s.Cluster, nodes, others) != nil {
		return undo, err
	}
	unmark := f.Nodes.markPartitioned(nodes)
	return func(ctx context.Context) (harness.Effect, error) {
		unmark()
		return undo(ctx)
	}, nil
}

// isolates implements isolatingFault. A ring isolates no node.
func (f *partitionFault) isolates([]harness.NodeID) (sameSide, ok bool) {
	return f.Spec.Shape != variantAlone, f.Spec.Shape != variantRing
}

// assignClients distributes the clients over the n sides of the network partition, at least one per
// side if there are enough. Without the suffix with-clients, all sides are empty.
func (f *partitionFault) assignClients(s harness.Stage, rng *rand.Rand, n int) [][]harness.Endpoint {
	sides := make([][]harness.Endpoint, n)
	if !f.Spec.WithClients || s.Processes == nil {
		return sides
	}
	processes := s.Processes()
	rng.Shuffle(len(processes), func(i, j int) { processes[i], processes[j] = processes[j], processes[i] })
	for i, p := range processes {
		side := i
		if i >= n {
			side = rng.IntN(n)
		}
		sides[side] = append(sides[side], slotEndpoints(s, p)...)
	}
	return sides
}

func endpoints(nodes []harness.NodeID, clients []harness.Endpoint) []harness.Endpoint {
	all := slices.Clone(clients)
	for _, n := range nodes {
		all = append(all, harness.Endpoint{Node: n})
	}
	return all
}

// cutToRing cuts every link except those between adjacent nodes. The clients in clients[i] reach
// node i and its two neighbors.
func cutToRing(links *linkSet, nodes []harness.NodeID, clients [][]harness.Endpoint) {
	n := len(nodes)
	for i, x := range nodes {
		for j, y := range nodes {
			if j == i || j == (i+1)%n || i == (j+1)%n {
				continue
			}
			links.addBothWays(harness.Endpoint{Node: x}, harness.Endpoint{Node: y})
			for _, c := range clients[i] {
				links.addBothWays(c, harness.Endpoint{Node: y})
			}
		}
	}
}
