package docker

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/cluster/internal/fleet"
	"github.com/assay-project/assay/internal/agent"
)

// ShapesClients implements harness.ClientShaper.
func (c *Cluster) ShapesClients() bool { return true }

// Shape implements harness.Network. Rules between nodes are set inside the containers. Rules
// between a client and a node affect the client's connections. There, the data of one read or write
// counts as a packet, and a lost packet arrives late, because TCP would send it again.
func (c *Cluster) Shape(ctx context.Context, rules []harness.Rule) (harness.Undo, error) {
	e, err := c.use()
	if err != nil {
		return nil, err
	}
	if err := fleet.CheckRules(rules, c.sys.Nodes); err != nil {
		return nil, err
	}
	frozen, err := c.frozen(ctx)
	if err != nil {
		return nil, err
	}
	s := c.rules.Add(rules, frozen)
	c.links.add(s.ID, rules)
	undo := func(ctx context.Context) (harness.Effect, error) { return c.unshape(ctx, e, s) }
	if err := c.syncAll(ctx, e); err != nil {
		_, undone := undo(context.WithoutCancel(ctx))
		return nil, fmt.Errorf("shape the network: %w", errors.Join(err, undone))
	}
	return undo, nil
}

func (c *Cluster) unshape(ctx context.Context, e *engine, s *fleet.Shape) (harness.Effect, error) {
	c.rules.Remove(s)
	held := c.links.remove(s.ID)
	err := c.syncAll(ctx, e)
	effect := c.rules.Effect(s, held)
	if err != nil {
		return effect, fmt.Errorf("heal the network: %w", err)
	}
	return effect, nil
}

// frozen tells which nodes are paused now.
func (c *Cluster) frozen(ctx context.Context) (map[harness.NodeID]bool, error) {
	all := make(map[harness.NodeID]bool)
	for _, n := range c.nodes {
		if err := n.Lock(ctx); err != nil {
			return nil, err
		}
		all[n.ID] = n.frozen != nil
		n.Unlock()
	}
	return all, nil
}

// syncAll makes the rules in all containers what the rulebook says, and counts what the former ones
// did.
func (c *Cluster) syncAll(ctx context.Context, e *engine) error {
	return c.each(ctx, func(n *node) error {
		if _, err := c.use(); err != nil {
			return nil // stopped: there is no network any more
		}
		return c.sync(ctx, e, n)
	})
}

// sync makes the rules in n's container what the rulebook says. The caller holds n's turn. A node
// that is down gets its rules when it starts, a paused one when it goes on; nothing can be run in
// it before.
func (c *Cluster) sync(ctx context.Context, e *engine, n *node) error {
	if n.down.Load() != nil || n.frozen != nil {
		return nil
	}
	set := c.rules.Of(n.ID, c.address, nil)
	rules, err := set.Encode()
	if err != nil {
		return err
	}
	if bytes.Equal(rules, n.applied) || (n.applied == nil && len(set.Rules) == 0) {
		return nil
	}
	if set.HasDelays() {
		if err := e.detach(ctx, n.name, agent.CmdDelay); err != nil { // it ends at once when there is one
			return err
		}
	}
	var report agent.Report
	if err := e.exec(ctx, n.name, agent.CmdApply, rules, &report); err != nil {
		if now, gone := e.state(ctx, n); gone == nil && !now.Running {
			n.endedByItself(now) // and its rules with it
			return nil
		}
		return err
	}
	n.applied = rules
	c.rules.Count(report)
	return nil
}

// collect counts what n's rules did before they are lost with its process. What cannot be read is
// not counted.
func (c *Cluster) collect(ctx context.Context, e *engine, n *node) {
	if n.down.Load() != nil || n.frozen != nil || !c.rules.Any() {
		return
	}
	var report agent.Report
	if err := e.exec(ctx, n.name, agent.CmdCounters, nil, &report); err != nil {
		c.logger.Warn("cannot read a node's network rule counters", "node", n.ID, "err", err)
		return
	}
	c.rules.Count(report)
}
