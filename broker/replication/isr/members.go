package isr

import (
	"maps"
	"slices"

	"github.com/assay-project/assay/broker/controller"
)

// This file tracks the cluster's nodes. The configuration lists them, but nodes are added and
// removed while others run.

// meet notes where the brokers are that are registered.
func (b *Broker) meet(c *controller.Cluster) {
	for id, at := range c.Brokers {
		if id != b.cfg.Node && c.Alive(id) {
			b.port.Note(id, at.At)
		}
	}
}

// members returns the brokers of the cluster: the configured ones in their order, and those that
// were added since.
func (b *Broker) members(c *controller.Cluster) []int32 {
	all := slices.DeleteFunc(slices.Clone(b.brokers), c.IsRemoved)
	for _, id := range slices.Sorted(maps.Keys(c.Brokers)) {
		if !in(all, id) && !c.IsRemoved(id) {
			all = append(all, id)
		}
	}
	return all
}

// lacks says what this node cannot do without the others; see peer.Port.Report.
func (b *Broker) lacks() string {
	leader, _ := b.control.Server().Leader()
	c, _ := b.known()
	switch {
	case c.IsRemoved(b.cfg.Node):
		return "this node was removed from the cluster: stop it, or add it again with assay admin add-node"
	case in(b.brokers, b.cfg.Node) && !b.link.Heard(), b.decides && leader.Node == 0:
		return "this node reaches no active controller: a majority of the controllers has to be up, and to reach each other"
	}
	return ""
}
