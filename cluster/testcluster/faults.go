package testcluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/harness"
)

// clients is the process whose host the fronts dial from. asking is that of the cluster's own
// questions, which no fault slows.
const (
	clients = iota
	asking
)

func (c *Cluster) give() { <-c.turn }

// strike finds the nodes that words name, lets f hurt them, and tells the ledger. It returns their
// names. refuse says why the fault would do nothing to a node; "": it would.
func (c *Cluster) strike(ctx context.Context, fault string, words []string, refuse func(condition) string, f func([]harness.NodeID) error) ([]string, error) {
	nodes, err := c.resolve(ctx, words)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", fault, err)
	}
	c.turn <- struct{}{}
	defer c.give()
	if c.ctx.Err() != nil {
		return nil, fmt.Errorf("%s: the cluster has stopped", fault)
	}
	var names []string
	for _, n := range nodes {
		if why := refuse(c.condition(n)); why != "" {
			return nil, fmt.Errorf("%s: %s %s", fault, n, why)
		}
		names = append(names, string(n))
	}
	c.ledger.fault(fault + " " + strings.Join(names, ", "))
	if err := f(nodes); err != nil {
		return nil, fmt.Errorf("%s: %w", fault, err)
	}
	return names, nil
}

func ifDown(is condition) string {
	if is.down {
		return "is down"
	}
	return ""
}

// end ends the processes of nodes.
func (c *Cluster) end(ctx context.Context, nodes []harness.NodeID, how func(context.Context, harness.NodeID) (harness.Effect, error)) (err error) {
	for _, n := range nodes {
		if f := c.front(n); f != nil {
			f.refuse()
		}
		_, failed := how(ctx, n)
		err = errors.Join(err, failed)
		c.change(n, func(is *condition) { is.down, is.paused = true, false })
	}
	return err
}

// boot starts those of some nodes that are down.
func (c *Cluster) boot(ctx context.Context, nodes []harness.NodeID) error {
	for _, n := range nodes {
		if !c.condition(n).down {
			continue
		}
		if err := c.sim.Boot(ctx, n); err != nil {
			return err
		}
		c.change(n, func(is *condition) { is.down = false })
		if f := c.front(n); f != nil {
			if err := f.listen(); err != nil {
				return fmt.Errorf("listen again for the clients of %s: %w", n, err)
			}
		}
	}
	return nil
}

// Kill ends nodes as SIGKILL does. What they wrote stays, also if it was not synced.
func (c *Cluster) Kill(ctx context.Context, words ...string) ([]string, error) {
	return c.strike(ctx, "kill", words, ifDown, func(nodes []harness.NodeID) error { return c.end(ctx, nodes, c.sim.Kill) })
}

// PowerLoss ends nodes without a word to their peers. Any part of what they had not synced is lost.
func (c *Cluster) PowerLoss(ctx context.Context, words ...string) ([]string, error) {
	return c.strike(ctx, "power loss", words, ifDown, func(nodes []harness.NodeID) error { return c.end(ctx, nodes, c.sim.CutPower) })
}

// Restart starts nodes that are down. It stops the others first, as SIGTERM does.
func (c *Cluster) Restart(ctx context.Context, words ...string) ([]string, error) {
	refuse := func(is condition) string {
		if is.paused {
			return "is paused, and cannot stop: heal or kill it first"
		}
		return ""
	}
	return c.strike(ctx, "restart", words, refuse, func(nodes []harness.NodeID) error {
		if err := c.end(ctx, nodes, c.sim.Shutdown); err != nil {
			return err
		}
		return c.boot(ctx, nodes)
	})
}

// Pause stops the network and the disk of nodes, until Heal. Their connections stay open.
func (c *Cluster) Pause(ctx context.Context, words ...string) ([]string, error) {
	return c.strike(ctx, "pause", words, ifDown, func(nodes []harness.NodeID) error {
		for _, n := range nodes {
			undo, err := c.sim.Pause(ctx, n)
			if err != nil {
				return err
			}
			c.lasting = append(c.lasting, undo)
			c.change(n, func(is *condition) { is.paused = true })
		}
		return nil
	})
}

// Split cuts nodes off from the other nodes, until Heal. Clients reach both sides.
func (c *Cluster) Split(ctx context.Context, words ...string) ([]string, error) {
	return c.strike(ctx, "split", words, func(condition) string { return "" }, func(nodes []harness.NodeID) error {
		if len(nodes) == len(c.sim.Nodes()) {
			return errors.New("all nodes would be on one side: specify only the nodes to isolate")
		}
		return c.shape(ctx, nodes, harness.Rule{Drop: true}, func(is *condition) { is.split = true })
	})
}

// Slow delays everything that nodes send, to clients and to each other, until Heal.
func (c *Cluster) Slow(ctx context.Context, by time.Duration, words ...string) ([]string, error) {
	if by <= 0 {
		return nil, fmt.Errorf("slow by %v (want more than 0)", by)
	}
	return c.strike(ctx, "slow", words, func(condition) string { return "" }, func(nodes []harness.NodeID) error {
		return c.shape(ctx, nodes, harness.Rule{DelayMin: by, DelayMax: by}, func(is *condition) { is.slow = true })
	})
}

// shape applies a rule: one that drops between nodes and all others, and one that delays to all
// that nodes send.
func (c *Cluster) shape(ctx context.Context, nodes []harness.NodeID, like harness.Rule, mark func(*condition)) error {
	var rules []harness.Rule
	add := func(from, to harness.Endpoint) {
		like.From, like.To = from, to
		rules = append(rules, like)
	}
	for _, n := range nodes {
		c.change(n, mark)
		here := harness.Endpoint{Node: n}
		if !like.Drop {
			add(here, harness.Endpoint{Process: clients})
		}
		for _, other := range c.sim.Nodes() {
			switch there := (harness.Endpoint{Node: other}); {
			case like.Drop && !slices.Contains(nodes, other):
				add(here, there)
				add(there, here)
			case !like.Drop && other != n:
				add(here, there)
			}
		}
	}
	undo, err := c.sim.Shape(ctx, rules)
	if err == nil {
		c.lasting = append(c.lasting, undo)
	}
	return err
}

// Heal ends all faults and injected responses, starts stopped nodes, and delivers held requests.
func (c *Cluster) Heal(ctx context.Context) error {
	c.turn <- struct{}{}
	defer c.give()
	if c.ctx.Err() != nil {
		return errors.New("heal: the cluster has stopped")
	}
	c.ledger.fault(healFault)
	c.answers.end()
	err := errors.Join(c.undo(ctx), c.boot(ctx, c.sim.Nodes()))
	for _, held := range c.proxy.Undelivered() {
		held.Release(ctx)
	}
	return err
}

// undo ends the lasting faults. The caller has the turn.
func (c *Cluster) undo(ctx context.Context) (err error) {
	for _, undo := range c.lasting {
		_, failed := undo(ctx)
		err = errors.Join(err, failed)
	}
	c.lasting = nil
	for _, n := range c.sim.Nodes() {
		c.change(n, func(is *condition) { *is = condition{down: is.down} })
	}
	return err
}
