package docker

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/moby/moby/api/types/container"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/internal/nodes/agent"
)

// Granularity implements harness.Network. Faults can also affect the links between clients and
// nodes.
func (c *Cluster) Granularity() harness.Granularity { return harness.Granularity{Clients: true} }

// Shape injects a network fault that drops or delays traffic, and returns the function that heals
// it. It implements harness.Network.
//
// Rules between nodes are set in the containers' firewalls. Rules between a client and a node
// affect the client's connections. There, the data of one read or write counts as a packet, and a
// lost packet arrives late, because TCP would send it again.
func (c *Cluster) Shape(ctx context.Context, rules []harness.Rule) (harness.Undo, error) {
	e, err := c.activeEngine()
	if err != nil {
		return nil, err
	}
	if err := fleet.CheckRules(rules, c.sys.Nodes); err != nil {
		return nil, err
	}
	frozen, err := c.frozenNodes(ctx)
	if err != nil {
		return nil, err
	}
	fault := c.rules.Add(rules, frozen)
	c.clientShaper.addRules(fault.ID, rules)
	undo := func(ctx context.Context) (harness.Effect, error) { return c.healNetwork(ctx, e, fault) }
	if err := c.syncAllRules(ctx, e); err != nil {
		_, undoErr := undo(context.WithoutCancel(ctx))
		return nil, fmt.Errorf("shape the network: %w", errors.Join(err, undoErr))
	}
	return undo, nil
}

func (c *Cluster) healNetwork(ctx context.Context, e *engine, fault *fleet.NetworkFault) (harness.Effect, error) {
	c.rules.Remove(fault)
	held := c.clientShaper.removeRules(fault.ID)
	err := c.syncAllRules(ctx, e)
	effect := c.rules.CollectEffect(fault, held)
	if err != nil {
		return effect, fmt.Errorf("heal the network: %w", err)
	}
	return effect, nil
}

// frozenNodes reports which nodes the engine has paused.
func (c *Cluster) frozenNodes(ctx context.Context) (map[harness.NodeID]bool, error) {
	frozen := make(map[harness.NodeID]bool)
	for _, n := range c.nodes {
		if err := n.state.Lock(ctx); err != nil {
			return nil, err
		}
		frozen[n.ID] = n.frozen != nil
		n.state.Unlock()
	}
	return frozen, nil
}

// syncAllRules installs the active network rules in all containers, and collects the packet
// counters of the replaced rules.
func (c *Cluster) syncAllRules(ctx context.Context, e *engine) error {
	return c.forEachNode(ctx, func(n *node) error {
		if _, err := c.activeEngine(); err != nil {
			return nil // the cluster was stopped, so its network is gone
		}
		return c.syncRules(ctx, e, n)
	})
}

// syncRules installs the active network rules in n's container. The caller holds n.state. No
// command can run in a stopped or paused container, so such a node gets its rules when it starts or
// resumes.
func (c *Cluster) syncRules(ctx context.Context, e *engine, n *node) error {
	if isRunning := n.down.Load() == nil || n.isPreparing; !isRunning || n.frozen != nil {
		return nil
	}
	set := c.rules.RulesFor(n.ID, c.nodeIP, nil)
	rules, err := set.Encode()
	if err != nil {
		return err
	}
	if bytes.Equal(rules, n.appliedRules) || (n.appliedRules == nil && len(set.Rules) == 0) {
		return nil
	}
	report, err := e.installRules(ctx, n.name, set)
	if err != nil {
		exitCtx, cancel := context.WithTimeout(ctx, containerExitTimeout) // the engine reports an exit late
		defer cancel()
		if code, waitErr := e.awaitExit(exitCtx, n.name); waitErr == nil {
			n.markUnexpectedExit(container.State{ExitCode: int(code)}) // its rules disappeared with it
			return nil
		}
		// The runtime can briefly report a container that has just started as stopped. This one is running.
		if report, err = e.installRules(ctx, n.name, set); err != nil {
			return err
		}
	}
	n.appliedRules = rules
	c.rules.AddCounts(report)
	return nil
}

// installRules replaces the rules in a running container, and returns the packet counts of the old ones.
func (e *engine) installRules(ctx context.Context, container string, set agent.RuleSet) (report agent.Report, err error) {
	rules, err := set.Encode()
	if err != nil {
		return report, err
	}
	if set.HasDelays() {
		if err := e.execAgentDetached(ctx, container, agent.CmdDelay); err != nil { // exits if a delay daemon is running
			return report, err
		}
	}
	err = e.execAgent(ctx, container, agent.CmdApply, rules, &report)
	return report, err
}

// collectRuleCounters saves the packet counters of n's network rules, which are lost when the
// container stops. If they cannot be read, it only logs a warning.
func (c *Cluster) collectRuleCounters(ctx context.Context, e *engine, n *node) {
	if n.down.Load() != nil || n.frozen != nil || !c.rules.HasActive() {
		return
	}
	var report agent.Report
	if err := e.execAgent(ctx, n.name, agent.CmdCounters, nil, &report); err != nil {
		c.logger.Warn("cannot read a node's network rule counters", "node", n.ID, "err", err)
		return
	}
	c.rules.AddCounts(report)
}
