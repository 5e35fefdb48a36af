package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/consensus"
	"github.com/assay-project/assay/broker/internal/task"
)

// This file keeps the quorum of the controllers complete. A controller that has lost its disk is
// another member for the others: the active one takes the old one out and the new one in, without
// an operator.

const (
	// joinGap is the time between two tries to join.
	joinGap = 200 * time.Millisecond
	// askTimeout is how long another controller has for an answer that waits for nothing.
	askTimeout = 2 * time.Second
	// joinTimeout is how long the active controller has to take a new member in.
	joinTimeout = 10 * time.Second
)

// joins keeps trying to join while this controller is no member, or hears of no leader. An operator
// may have let others go on without it.
func (c *Controller) joins() {
	for said := ""; c.ctx.Err() == nil; {
		if leader, _ := c.server.Leader(); leader.Node == 0 || !c.server.IsMember() {
			why := c.join()
			if why != "" && why != said {
				c.cfg.Logger.Warn("this controller is not a member yet", "why", why)
			}
			said = why
		}
		_ = task.Sleep(c.ctx, joinGap)
	}
}

// join starts the quorum if all are empty and this controller is first in the list. Otherwise it
// asks the active controller to admit it, and returns the refusal.
func (c *Controller) join() (refused string) {
	self := c.self()
	all := []consensus.Member{{ID: c.server.ID(), Addr: self.Addr}}
	begun, active := c.server.Begun(), Member{}
	for _, m := range c.others() {
		resp, err := c.ask(m, Request{}, askTimeout)
		if err != nil {
			continue
		}
		begun = begun || resp.Begun
		if resp.Active > active.Node {
			active = Member{Node: resp.Active, Addr: cmp.Or(c.configured(resp.Active).Addr, resp.ActiveAddr)}
		}
		all = append(all, consensus.Member{ID: consensus.ID{Node: m.Node, Disk: resp.Disk}, Addr: m.Addr})
	}
	switch {
	case !begun && len(all) == len(c.cfg.Members) && c.cfg.Members[0].Node == c.cfg.Node:
		if err := c.server.Begin(all); err != nil {
			c.cfg.Logger.Warn("cannot bootstrap the controller quorum", "err", err)
		}
	case active.Node != 0 && active.Node != c.cfg.Node:
		req := Request{Join: &Joining{Node: c.cfg.Node, Disk: c.server.ID().Disk, Addr: self.Addr}}
		if resp, err := c.ask(active, req, joinTimeout); err == nil && resp.Refused != nil {
			return resp.Refused.Text
		}
	}
	return ""
}

// others returns the other controllers: those that are configured, and those that have joined
// since.
func (c *Controller) others() (all []Member) {
	for _, m := range c.cfg.Members {
		if m.Node != c.cfg.Node {
			all = append(all, m)
		}
	}
	for _, m := range c.server.Members() {
		if m.ID.Node != c.cfg.Node && c.configured(m.ID.Node).Node == 0 {
			all = append(all, Member{Node: m.ID.Node, Addr: m.Addr})
		}
	}
	return all
}

func (c *Controller) self() Member { return c.configured(c.cfg.Node) }

// configured returns a controller of this node's configuration; the zero Member: it names none.
func (c *Controller) configured(node int32) Member {
	i := slices.IndexFunc(c.cfg.Members, func(m Member) bool { return m.Node == node })
	if i < 0 {
		return Member{}
	}
	return c.cfg.Members[i]
}

func (c *Controller) ask(m Member, req Request, within time.Duration) (Response, error) {
	ctx, cancel := context.WithTimeout(c.ctx, within)
	defer cancel()
	return c.cfg.Ask(ctx, m, req)
}

// admit adds a controller. It removes a member of the same node with another disk. An operator may
// also add an unconfigured or removed node.
func (c *Controller) admit(ctx context.Context, j *Joining) *Refusal {
	id := consensus.ID{Node: j.Node, Disk: j.Disk}
	cluster, _ := c.Cluster()
	old := c.member(j.Node)
	switch {
	case j.Operator:
		if !c.Leadership().Ready {
			return notActive(consensus.ErrNotLeader)
		}
		if why := c.welcome(ctx, j.Node); why != nil || j.Disk == "" {
			return why
		}
	case cluster.IsRemoved(j.Node):
		return refuse(kerr.InvalidRequest, "node %d was removed from the cluster; assay admin add-node lets it back", j.Node)
	case c.configured(j.Node).Node == 0 && old.Node == 0:
		return refuse(kerr.InvalidRequest, "node %d is not in this node's list of controllers; assay admin add-node adds it", j.Node)
	}
	if old.Node != 0 && old != id {
		if c.server.Answers(old) {
			return refuse(kerr.InvalidRequest, "node %d runs with another disk already: two nodes must not have the same id", j.Node)
		}
		c.cfg.Logger.Warn("replacing a controller that lost its disk", "old", old, "new", id)
		if err := c.server.Remove(ctx, old); err != nil {
			return change(err)
		}
	}
	if err := c.server.Add(ctx, consensus.Member{ID: id, Addr: j.Addr}); err != nil {
		return change(err)
	}
	return nil
}

// change is the refusal of a change of the members.
func change(err error) *Refusal {
	if errors.Is(err, consensus.ErrNotLeader) {
		return notActive(err)
	}
	return refuse(kerr.RequestTimedOut, "%v", err)
}

// Recover lets this controller go on alone, if too few disks of the controllers are left for an
// election. The others must not come back with their old disks. What only they knew is lost. The
// first command after it raises all epochs above theirs.
func (c *Controller) Recover() error {
	if leader, _ := c.server.Leader(); leader.Node != 0 {
		return fmt.Errorf("node %d is the active controller", leader.Node)
	}
	return c.server.Recover(c.self().Addr)
}
