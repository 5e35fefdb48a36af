package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/consensus"
	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/peer"
)

// This file lets an operator remove nodes that are gone for good. Such a node no longer counts as a
// controller, and its replicas go to other brokers.
//
// A removed broker stays registered and fenced. So it still learns that it no longer leads, and may
// come back. No refusal of a command depends on who is removed: older controllers do not know that,
// and must have the same log.

// Standing says where a broker is, or else that an operator has removed a node or added it again.
// It travels with Command.Defaults, which older versions carry out.
type Standing struct {
	Node    int32        `json:"node"`
	At      peer.Contact `json:"at,omitzero"`
	Removed bool         `json:"removed,omitempty"`
}

func (c *Cluster) stand(s *Standing) {
	if s.At != (peer.Contact{}) {
		if b, known := c.Brokers[s.Node]; known {
			b.At = s.At
			c.Brokers[s.Node] = b
		}
		return
	}
	c.Removed = without(c.Removed, s.Node)
	if s.Removed {
		c.Removed = append(c.Removed, s.Node)
		slices.Sort(c.Removed)
	}
}

// IsRemoved says whether an operator has removed a node.
func (c *Cluster) IsRemoved(node int32) bool { return slices.Contains(c.Removed, node) }

// Present returns the cluster without the removed brokers, for placing partitions.
func (c *Cluster) Present() *Cluster {
	if len(c.Removed) == 0 {
		return c
	}
	n := c.clone()
	maps.DeleteFunc(n.Brokers, func(id int32, _ Broker) bool { return c.IsRemoved(id) })
	return n
}

// Removal asks for the removal of a node, which may be down.
type Removal struct {
	Node int32 `json:"node"`
	// Force removes it even if it has the only replica in sync of a partition.
	Force bool `json:"force,omitempty"`
}

// remove has a node removed: it is no controller any more, and leads nothing. It may be called
// again after an error.
func (c *Controller) remove(ctx context.Context, r *Removal) *Refusal {
	if !c.Leadership().Ready {
		return notActive(consensus.ErrNotLeader)
	}
	cluster, _ := c.Cluster()
	if why := c.removable(cluster, r); why != nil {
		return why
	}
	voter := c.member(r.Node)
	if voter.Node != 0 {
		if err := c.server.Spare(ctx, voter); errors.Is(err, consensus.ErrNotLeader) {
			return notActive(err)
		} else if err != nil {
			return refuse(kerr.InvalidRequest, "node %d cannot be removed now: %v", r.Node, err)
		}
	}
	if !cluster.IsRemoved(r.Node) {
		if _, why := c.Do(ctx, Command{Defaults: &c.cfg.Defaults, Standing: &Standing{Node: r.Node, Removed: true}}); why != nil {
			return why
		}
		c.cfg.Logger.Warn("an operator has removed a node", "removed", r.Node)
	}
	if b, ok := cluster.Brokers[r.Node]; ok && !b.Fenced {
		_, _ = c.Do(ctx, Command{Fence: &Process{Broker: r.Node, Epoch: b.Epoch}}) // otherwise watch does it
	}
	if voter.Node != 0 {
		if err := c.server.Remove(ctx, voter); err != nil {
			return change(err)
		}
	}
	return nil
}

// removable returns why a node cannot be removed.
func (c *Controller) removable(cluster *Cluster, r *Removal) *Refusal {
	_, broker := cluster.Brokers[r.Node]
	voter := c.member(r.Node)
	switch {
	case !broker && voter.Node == 0 && !cluster.IsRemoved(r.Node):
		return refuse(kerr.InvalidRequest, "node %d is neither a controller nor a broker of this cluster", r.Node)
	case voter.Node != 0 && len(c.server.Members()) == 1:
		return refuse(kerr.InvalidRequest, "node %d is the only controller: without it, nobody could decide who leads", r.Node)
	case broker && !cluster.IsRemoved(r.Node) && len(cluster.Present().Brokers) == 1:
		return refuse(kerr.InvalidRequest, "node %d is the only broker", r.Node)
	case r.Force:
		return nil
	}
	if only := cluster.onlyOn(r.Node); len(only) > 0 {
		return refuse(kerr.InvalidRequest, "node %d has the only replica in sync of %s: start it until others are in sync, or move these partitions; with --force, their messages may be lost", r.Node, some(only))
	}
	return nil
}

// member returns the controller of a node; the zero ID: it has none.
func (c *Controller) member(node int32) consensus.ID {
	for _, m := range c.server.Members() {
		if m.ID.Node == node {
			return m.ID
		}
	}
	return consensus.ID{}
}

// onlyOn returns the partitions for which only this broker is known to have everything.
func (c *Cluster) onlyOn(broker int32) (names []string) {
	for _, t := range c.Sorted() {
		for i, p := range t.Partitions {
			have := p.ISR
			if len(have) == 0 {
				have = p.ELR
			}
			if len(have) == 0 {
				have = []int32{p.Last}
			}
			if len(have) == 1 && have[0] == broker {
				names = append(names, fmt.Sprintf("%s-%d", t.Name, i))
			}
		}
	}
	return names
}

// some lists the first few names.
func some(names []string) string {
	const most = 5
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}

// replaceGap is the time between two checks for replicas on removed nodes.
const replaceGap = time.Second

// replaces gives the replicas of removed nodes to brokers that have none of the partition, as soon
// as there are such brokers.
func (c *Controller) replaces() {
	for range task.Ticks(c.ctx, nil, replaceGap) {
		if cluster, _ := c.Cluster(); len(cluster.Removed) > 0 && c.Leadership().Ready {
			c.doAll(cluster.replacements(), kerr.UnknownTopicOrPartition)
		}
	}
}

// replacements returns the reassignments that take the removed brokers out of partitions that have
// a leader. Each new replica goes to the broker that has the fewest.
func (c *Cluster) replacements() (all []Command) {
	load := make(map[int32]int)
	for _, t := range c.Topics {
		for _, p := range t.Partitions {
			for _, r := range p.wanted() {
				load[r]++
			}
		}
	}
	free := func(taken []int32) (best int32) {
		for _, b := range slices.Sorted(maps.Keys(c.Brokers)) {
			if c.Alive(b) && !c.IsRemoved(b) && !slices.Contains(taken, b) && (best == 0 || load[b] < load[best]) {
				best = b
			}
		}
		return best
	}
	for _, t := range c.Sorted() {
		for i, p := range t.Partitions {
			to := slices.Clone(p.wanted())
			for at, r := range to {
				if b := free(to); c.IsRemoved(r) && b != 0 {
					to[at] = b
					load[b]++
				}
			}
			if p.Leader >= 0 && !slices.Equal(to, p.wanted()) {
				all = append(all, Command{Reassign: &Reassignment{Topic: t.ID, Partition: int32(i), Replicas: to}})
			}
		}
	}
	return all
}

// wanted returns the partition's replicas after the present move.
func (p *Partition) wanted() []int32 {
	if p.Target != nil {
		return p.Target
	}
	return p.Replicas
}

// unfindable refuses a new node in a cluster with topics while a broker of an older version runs.
// Such a broker finds only configured nodes, so it could not follow the new one. It is recognised
// by not stating its address.
func (c *Controller) unfindable(node int32) *Refusal {
	cluster, _ := c.Cluster()
	if _, known := cluster.Brokers[node]; known || len(cluster.Topics) == 0 {
		return nil
	}
	for _, id := range slices.Sorted(maps.Keys(cluster.Brokers)) {
		if cluster.Alive(id) && cluster.Brokers[id].At.Peer == "" {
			return refuse(kerr.InvalidRequest, "node %d is new, and node %d runs an older version, which may not find it: upgrade all nodes first", node, id)
		}
	}
	return nil
}

// welcome lets a node take part that an operator adds.
func (c *Controller) welcome(ctx context.Context, node int32) *Refusal {
	if why := c.unfindable(node); why != nil {
		return why
	}
	cluster, _ := c.Cluster()
	if !cluster.IsRemoved(node) {
		return nil
	}
	_, why := c.Do(ctx, Command{Defaults: &c.cfg.Defaults, Standing: &Standing{Node: node}})
	return why
}

// activeAddr returns where the log says that a controller is.
func (c *Controller) activeAddr(active int32) string {
	for _, m := range c.server.Members() {
		if m.ID.Node == active {
			return m.Addr
		}
	}
	return ""
}
