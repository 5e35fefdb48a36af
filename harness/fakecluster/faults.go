package fakecluster

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// stopNode takes a running node down, and then calls damage on it unless that is nil.
func (c *Cluster) stopNode(fault string, id harness.NodeID, damage func(*node)) (harness.Effect, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.recordCall("%s %s", fault, id)
	n := c.nodes[id]
	if !n.up {
		return harness.Effect{}, nil
	}
	n.up = false
	if damage != nil {
		damage(n)
	}
	return harness.Effect{Count: 1, Text: fmt.Sprintf("%s: %s", id, fault)}, nil
}

// Kill implements harness.Killer.
func (c *Cluster) Kill(_ context.Context, id harness.NodeID) (harness.Effect, error) {
	return c.stopNode("kill", id, nil)
}

// Shutdown implements harness.Killer.
func (c *Cluster) Shutdown(_ context.Context, id harness.NodeID) (harness.Effect, error) {
	return c.stopNode("shutdown", id, nil)
}

// Boot implements harness.Killer. It starts a stopped node.
func (c *Cluster) Boot(_ context.Context, id harness.NodeID) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.recordCall("boot %s", id)
	if c.opt.BootErr != nil {
		if err := c.opt.BootErr(id); err != nil {
			return err
		}
	}
	if c.nodes[id].up {
		return fmt.Errorf("%s is up already", id)
	}
	c.nodes[id].up = true
	return nil
}

// CutPower implements harness.PowerCutter. The last message of every partition is lost.
func (c *Cluster) CutPower(_ context.Context, id harness.NodeID) (harness.Effect, error) {
	return c.stopNode("power", id, func(n *node) {
		for p, log := range n.logs {
			n.logs[p] = log[:max(0, len(log)-1)]
		}
	})
}

// Wipe implements harness.Wiper.
func (c *Cluster) Wipe(_ context.Context, id harness.NodeID) (harness.Effect, error) {
	return c.stopNode("wipe", id, func(n *node) {
		clear(n.logs)
		n.joining = true
	})
}

// startFault activates a sustained fault. toggle, if not nil, is called when the fault starts and
// when it is healed.
func (c *Cluster) startFault(fault string, toggle func(on bool)) (harness.Undo, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.recordCall("%s on", fault)
	c.activeFaults[fault]++
	if toggle != nil {
		toggle(true)
	}
	return func(context.Context) (harness.Effect, error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.recordCall("%s off", fault)
		c.activeFaults[fault]--
		if toggle != nil {
			toggle(false)
		}
		if c.opt.Idle {
			return harness.Effect{Text: "nothing happened"}, nil
		}
		return harness.Effect{Count: 1, Text: fault}, nil
	}, nil
}

// Pause implements harness.Pauser.
func (c *Cluster) Pause(_ context.Context, id harness.NodeID) (harness.Undo, error) {
	return c.startFault("pause "+string(id), func(on bool) { c.nodes[id].paused = on })
}

// Granularity implements harness.Network. Rules may include links to clients.
func (c *Cluster) Granularity() harness.Granularity { return harness.Granularity{Clients: true} }

// Shape implements harness.Network. It only records the traffic shaping rules: no packet is dropped
// or delayed.
func (c *Cluster) Shape(_ context.Context, rules []harness.Rule) (harness.Undo, error) {
	c.mu.Lock()
	c.rules = rules
	c.mu.Unlock()
	return c.startFault(fmt.Sprintf("shape %d links", len(rules)), nil)
}

// Rules returns the rules of the latest Shape.
func (c *Cluster) Rules() []harness.Rule {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.rules
}

// FailSync implements harness.Disks.
func (c *Cluster) FailSync(_ context.Context, id harness.NodeID) (harness.Undo, error) {
	return c.startFault("fsync "+string(id), nil)
}

// Fill implements harness.Disks. It records a disk-full fault, but writes still succeed.
func (c *Cluster) Fill(_ context.Context, id harness.NodeID) (harness.Undo, error) {
	return c.startFault("full "+string(id), nil)
}

// SlowDisk implements harness.Disks.
func (c *Cluster) SlowDisk(_ context.Context, id harness.NodeID, _, _ time.Duration) (harness.Undo, error) {
	return c.startFault("slowdisk "+string(id), nil)
}

// Corrupt implements harness.Disks.
func (c *Cluster) Corrupt(_ context.Context, id harness.NodeID, _ uint64) (harness.Effect, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.recordCall("corrupt %s", id)
	return harness.Effect{Count: 1, Text: "one bit flipped"}, nil
}

// Promote implements harness.Promoter. As in master-slave mode, a promotion is safe if enough nodes
// respond to intersect every write quorum, and the new leader has the longest of their logs.
func (c *Cluster) Promote(ctx context.Context, group int, id harness.NodeID, force bool) (harness.Promotion, error) {
	select {
	case <-time.After(c.opt.Latency):
	case <-ctx.Done():
		return harness.Promotion{}, ctx.Err()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	responses, best, named := 0, harness.NodeID(""), id != ""
	var positions []histories.Held
	for _, m := range c.groups[group] {
		n := c.nodes[m]
		if !n.up || n.paused || n.joining {
			continue
		}
		responses++
		positions = append(positions, c.logPositions(m)...)
		if best == "" || c.messageCount(m) > c.messageCount(best) ||
			c.messageCount(m) == c.messageCount(best) && m == c.leaders[group] {
			best = m
		}
	}
	if best == "" {
		c.recordCall("promote %d refused", group)
		return harness.Promotion{}, fmt.Errorf("no node of group %d responds: %w", group, harness.ErrUnsafePromote)
	}
	id = cmp.Or(id, best)
	quorum := len(c.groups[group]) - c.opt.Copies + 1
	safe := !c.opt.Unsafe && responses >= quorum && c.messageCount(id) >= c.messageCount(best)
	if !safe && !force {
		c.recordCall("promote %d refused", group)
		err := fmt.Errorf("%d of %d responses, %d needed: %w", responses, len(c.groups[group]), quorum, harness.ErrUnsafePromote)
		if c.opt.Copies == 1 && responses < quorum {
			err = fmt.Errorf("%w: %w", harness.ErrNeverSafe, err)
		}
		return harness.Promotion{}, err
	}
	c.epochs[group]++
	c.leaders[group] = id
	c.recordCall("promote %d %s safe=%v", group, id, safe)
	for _, m := range c.groups[group] { // truncate all logs to the new leader's log end
		for part, log := range c.nodes[m].logs {
			c.nodes[m].logs[part] = log[:min(len(log), len(c.nodes[id].logs[part]))]
		}
	}
	return harness.Promotion{
		Group:  group,
		Leader: id,
		Epoch:  c.epochs[group],
		Safe:   safe,
		Forced: !safe,
		Named:  named,
		Held:   positions,
	}, nil
}

func (c *Cluster) messageCount(id harness.NodeID) int {
	n := 0
	for _, log := range c.nodes[id].logs {
		n += len(log)
	}
	return n
}
