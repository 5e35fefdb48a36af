package nemesis

import (
	"context"
	"math/rand/v2"
	"slices"

	"github.com/assay-project/assay/harness"
)

// This file asks which nodes belong together. A group is a set of nodes that replicates one log,
// and a node may be in several groups, with another role in each.

// group is a replication group with its number.
type group struct {
	number  int
	members []harness.NodeID
}

// groupsOf returns all groups.
func groupsOf(c harness.Cluster) (all []group) {
	for i, members := range harness.GroupsOf(c) {
		all = append(all, group{i, members})
	}
	return all
}

// groupsWith returns the groups that n is in.
func groupsWith(c harness.Cluster, n harness.NodeID) []group {
	return slices.DeleteFunc(groupsOf(c), func(g group) bool { return !slices.Contains(g.members, n) })
}

// shuffled returns the groups in random order.
func shuffled(c harness.Cluster, rng *rand.Rand) []group {
	all := groupsOf(c)
	rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// largest returns the size of the largest group.
func largest(groups [][]harness.NodeID) int {
	n := 0
	for _, members := range groups {
		n = max(n, len(members))
	}
	return n
}

// peers returns the other members of all groups of n. The peers of a node without a group are all
// other nodes: nothing is known about it.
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

// struck returns the nodes that most roles may strike: all but helpers and controllers on nodes of
// their own. Those are in no group, and have no messages.
func struck(c harness.Cluster) []harness.NodeID {
	nodes := without(c.Nodes(), harness.HelpersOf(c)...)
	if !has[harness.Controlled](c) {
		return nodes
	}
	members := slices.Concat(harness.GroupsOf(c)...)
	return slices.DeleteFunc(nodes, func(n harness.NodeID) bool { return !slices.Contains(members, n) })
}

// candidates returns the nodes that a role may strike.
func candidates(c harness.Cluster, role string) []harness.NodeID {
	switch role {
	case RoleController, RoleEverything:
		return c.Nodes()
	case RoleHelper:
		return without(c.Nodes(), struck(c)...)
	}
	return struck(c)
}

// neighborhoods divides the nodes into sets that do not share a group: a group, or groups that
// overlap. A node without a group may be connected to any other, so all nodes are one set then; but
// controllers on nodes of their own are in none.
func neighborhoods(c harness.Cluster) [][]harness.NodeID {
	var all [][]harness.NodeID
	for _, members := range harness.GroupsOf(c) {
		if len(members) > 0 {
			all = merge(all, members)
		}
	}
	nodes := struck(c)
	if slices.ContainsFunc(nodes, func(n harness.NodeID) bool { return len(around(all, n)) == 0 }) {
		return [][]harness.NodeID{nodes}
	}
	return all
}

// merge adds a group to disjoint sets. Those that overlap with it become one with it.
func merge(sets [][]harness.NodeID, members []harness.NodeID) [][]harness.NodeID {
	var apart [][]harness.NodeID
	var one []harness.NodeID
	for _, set := range sets {
		if slices.ContainsFunc(set, func(n harness.NodeID) bool { return slices.Contains(members, n) }) {
			one = append(one, set...)
		} else {
			apart = append(apart, set)
		}
	}
	return append(apart, distinct(append(one, members...)))
}

// around returns the one of sets that n is in; nil if it is in none.
func around(sets [][]harness.NodeID, n harness.NodeID) []harness.NodeID {
	for _, set := range sets {
		if slices.Contains(set, n) {
			return set
		}
	}
	return nil
}

// ask asks the members of a group for their states, but for those of which a strike is known to
// keep them from answering: to wait for them could take longer than the moment lasts that a strike
// is for. struck are the victims of the strike that asks, which has not hurt them yet.
func (t *Nodes) ask(ctx context.Context, g harness.Groups, of group, struck ...harness.NodeID) ([]harness.NodeState, error) {
	states := make([]harness.NodeState, len(of.members))
	var awake []harness.NodeID
	for i, m := range of.members {
		states[i] = harness.NodeState{Node: m, Group: of.number, Detail: "unreachable because of an injected fault"}
		if !t.silent(m, slices.Contains(struck, m)) {
			awake = append(awake, m)
		}
	}
	answers, err := harness.States(ctx, g, of.number, awake)
	for _, s := range answers {
		states[slices.Index(of.members, s.Node)] = s
	}
	return states, err
}

// statesOf asks n for its part in each of its groups. A cluster without Groups tells nothing.
func statesOf(ctx context.Context, c harness.Cluster, n harness.NodeID) ([]harness.NodeState, error) {
	g, ok := harness.Can[harness.Groups](c)
	if !ok {
		return nil, nil
	}
	var all []harness.NodeState
	groups := groupsWith(c, n)
	if len(groups) == 0 {
		groups = []group{{number: harness.NoGroup}}
	}
	for _, in := range groups {
		states, err := harness.States(ctx, g, in.number, []harness.NodeID{n})
		if err != nil {
			return nil, err
		}
		all = append(all, states...)
	}
	return all, nil
}
