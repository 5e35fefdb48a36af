package nemesis

import (
	"context"
	"math/rand/v2"
	"slices"

	"github.com/assay-project/assay/harness"
)

// This file has helpers for replication groups. A group is a set of nodes that replicates one log.
// A node may be in several groups, with a different role in each.

// group is a replication group. Its ID is its index in harness.GroupsOf.
type group struct {
	id      int
	members []harness.NodeID
}

// allGroups returns the replication groups of a cluster.
func allGroups(c harness.Cluster) (all []group) {
	for i, members := range harness.GroupsOf(c) {
		all = append(all, group{i, members})
	}
	return all
}

// groupsWith returns the groups that n is in.
func groupsWith(c harness.Cluster, n harness.NodeID) []group {
	return slices.DeleteFunc(allGroups(c), func(g group) bool { return !slices.Contains(g.members, n) })
}

// votersOf returns the members of each group whose copies count.
func votersOf(c harness.Cluster) [][]harness.NodeID {
	groups := slices.Clone(harness.GroupsOf(c))
	if v, ok := harness.Can[harness.Deployment](c); ok {
		for i, members := range groups {
			groups[i] = slices.DeleteFunc(slices.Clone(members), func(n harness.NodeID) bool { return slices.Contains(v.NonVoters(), n) })
		}
	}
	return groups
}

// shuffledGroups returns the groups in random order, with only their voters.
func shuffledGroups(c harness.Cluster, rng *rand.Rand) (all []group) {
	for i, voters := range votersOf(c) {
		all = append(all, group{i, voters})
	}
	rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// largestGroupSize returns the size of the largest group.
func largestGroupSize(groups [][]harness.NodeID) int {
	n := 0
	for _, members := range groups {
		n = max(n, len(members))
	}
	return n
}

// peers returns the other members of all groups of n. If n is in no group, its dependencies are
// unknown, so all other nodes count as its peers.
func peers(c harness.Cluster, n harness.NodeID) []harness.NodeID {
	groups := groupsWith(c, n)
	if len(groups) == 0 {
		groups = []group{{members: c.Nodes()}}
	}
	var all []harness.NodeID
	for _, g := range groups {
		all = append(all, g.members...)
	}
	return without(distinct(all), n)
}

// dataNodes returns the nodes that store messages. It excludes auxiliary nodes, such as name
// servers, and dedicated controllers, which are in no group.
func dataNodes(c harness.Cluster) []harness.NodeID {
	nodes := without(c.Nodes(), harness.HelpersOf(c)...)
	if !hasCapability[harness.Controlled](c) {
		return nodes
	}
	members := slices.Concat(harness.GroupsOf(c)...)
	return slices.DeleteFunc(nodes, func(n harness.NodeID) bool { return !slices.Contains(members, n) })
}

// candidateNodes returns the nodes that a fault may affect, given its role: the node selector, such
// as "controller" in "kill:controller".
func candidateNodes(c harness.Cluster, role string) []harness.NodeID {
	switch role {
	case RoleController, RoleEverything:
		return c.Nodes()
	case RoleHelper:
		return without(c.Nodes(), dataNodes(c)...)
	}
	return dataNodes(c)
}

// connectedComponents divides the nodes into disjoint sets by merging overlapping groups. A data
// node without a group may communicate with any other, so all data nodes then form one set.
// Dedicated controllers are in no set.
func connectedComponents(c harness.Cluster) [][]harness.NodeID {
	var all [][]harness.NodeID
	for _, members := range harness.GroupsOf(c) {
		if len(members) > 0 {
			all = mergeOverlapping(all, members)
		}
	}
	nodes := dataNodes(c)
	if slices.ContainsFunc(nodes, func(n harness.NodeID) bool { return len(setContaining(all, n)) == 0 }) {
		return [][]harness.NodeID{nodes}
	}
	return all
}

// mergeOverlapping adds a group to a list of disjoint sets, merging it with every set that it
// overlaps.
func mergeOverlapping(sets [][]harness.NodeID, members []harness.NodeID) [][]harness.NodeID {
	var disjoint [][]harness.NodeID
	var merged []harness.NodeID
	for _, set := range sets {
		if slices.ContainsFunc(set, func(n harness.NodeID) bool { return slices.Contains(members, n) }) {
			merged = append(merged, set...)
		} else {
			disjoint = append(disjoint, set)
		}
	}
	return append(disjoint, distinct(append(merged, members...)))
}

// setContaining returns the set that contains n, or nil.
func setContaining(sets [][]harness.NodeID, n harness.NodeID) []harness.NodeID {
	for _, set := range sets {
		if slices.Contains(set, n) {
			return set
		}
	}
	return nil
}

// queryGroupStates returns the states of a group's members. It does not query nodes that a fault
// has stopped or paused, because waiting for them could miss the window that an injection targets.
// selected holds the calling injection's own nodes, which may be marked as down but are still
// running.
func (ns *Nodes) queryGroupStates(ctx context.Context, g harness.Groups, grp group, selected ...harness.NodeID) ([]harness.NodeState, error) {
	states := make([]harness.NodeState, len(grp.members))
	var responsive []harness.NodeID
	for i, m := range grp.members {
		states[i] = harness.NodeState{Node: m, Group: grp.id, Detail: "unreachable because of an injected fault"}
		if !ns.isUnresponsive(m, slices.Contains(selected, m)) {
			responsive = append(responsive, m)
		}
	}
	responses, err := harness.States(ctx, g, grp.id, responsive)
	for _, s := range responses {
		states[slices.Index(grp.members, s.Node)] = s
	}
	return states, err
}

// statesOf returns the state of n in each of its groups, or nil if the cluster does not implement
// harness.Groups.
func statesOf(ctx context.Context, c harness.Cluster, n harness.NodeID) ([]harness.NodeState, error) {
	g, ok := harness.Can[harness.Groups](c)
	if !ok {
		if s, ok := harness.Can[harness.Supervisor](c); ok && s.HasExited(n) { // that much is known without a status
			return []harness.NodeState{{Node: n, Role: harness.RoleFailed}}, nil
		}
		return nil, nil
	}
	var all []harness.NodeState
	groups := groupsWith(c, n)
	if len(groups) == 0 {
		groups = []group{{id: harness.NoGroup}}
	}
	for _, grp := range groups {
		states, err := harness.States(ctx, g, grp.id, []harness.NodeID{n})
		if err != nil {
			return nil, err
		}
		all = append(all, states...)
	}
	return all, nil
}
