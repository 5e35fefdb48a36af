package controller

import (
	"context"
	"encoding/json"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/consensus"
	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/peer"
)

// Request is what brokers and other controllers ask a controller. At most one field is set. Without
// any, the response only says which controller is active.
type Request struct {
	Heartbeat *Heartbeat `json:"heartbeat,omitempty"`
	Command   *Command   `json:"command,omitempty"`
	Join      *Joining   `json:"join,omitempty"`
	Remove    *Removal   `json:"remove,omitempty"`
}

// Heartbeat says that a broker is alive, and asks for news. If there are none, the answer comes
// after a part of the session.
type Heartbeat struct {
	Process
	Have Place        `json:"have"`        // the broker knows everything up to it
	At   peer.Contact `json:"at,omitzero"` // where the broker is; older versions do not say it
}

// Place is the end of a command in the controllers' log. Two logs with the same place are equal up
// to it (Raft's log matching). The term is needed because a log that was given up may be longer
// than the one that replaced it.
type Place struct {
	End  int64  `json:"end"`
	Term uint32 `json:"term"`
}

func (p Place) before(q Place) bool { return p.Term < q.Term || p.Term == q.Term && p.End < q.End }

// Joining is a request of a controller that is not a member of the quorum, or does not know whether
// the quorum exists.
type Joining struct {
	Node int32  `json:"node"`
	Disk string `json:"disk"` // empty: it is only a broker
	Addr string `json:"addr"`
	// Operator says that an operator asks for it: then the node need not be in a configuration.
	Operator bool `json:"operator,omitempty"`
}

// Response answers a Request.
type Response struct {
	Refused *Refusal `json:"refused,omitempty"`
	Active  int32    `json:"active,omitempty"` // the node of the active controller; 0: unknown
	// ActiveAddr is its address when it joined, for nodes whose configuration lacks it.
	ActiveAddr string `json:"active_addr,omitempty"`
	// Done says that a Join of an operator, or a Remove, was carried out. Older versions ignore a
	// Remove, and say nothing.
	Done   bool    `json:"done,omitempty"`
	Disk   string  `json:"disk,omitempty"`  // the disk of this controller
	Begun  bool    `json:"begun,omitempty"` // this controller has a log
	End    int64   `json:"end,omitempty"`   // position after the command that was carried out
	Update *Update `json:"update,omitempty"`
}

// Update is news for a broker: the commands after its Place, or the whole cluster.
type Update struct {
	At      Place      `json:"at"`
	Steps   []NextStep `json:"steps,omitempty"`
	Cluster *Cluster   `json:"cluster,omitempty"`
}

// NextStep is a committed command.
type NextStep struct {
	End     int64           `json:"end"`
	Command json.RawMessage `json:"command"`
}

// Answer answers a request.
func (c *Controller) Answer(ctx context.Context, req Request) Response {
	var resp Response
	switch {
	case req.Heartbeat != nil:
		resp = c.beat(ctx, req.Heartbeat)
	case req.Command != nil:
		if resp.Refused = c.unregistrable(req.Command.Register); resp.Refused == nil {
			resp.End, resp.Refused = c.Do(ctx, *req.Command)
		}
	case req.Join != nil && (req.Join.Operator || c.Leadership().Ready):
		resp.Refused = c.admit(ctx, req.Join)
		resp.Done = resp.Refused == nil
	case req.Remove != nil:
		resp.Refused = c.remove(ctx, req.Remove)
		resp.Done = resp.Refused == nil
	}
	leader, _ := c.server.Leader()
	resp.Active, resp.Disk, resp.Begun = leader.Node, c.server.ID().Disk, c.server.Begun()
	if leader.Node != 0 {
		resp.ActiveAddr = c.activeAddr(leader.Node)
	}
	return resp
}

// unregistrable returns why a broker cannot register now: another one with its id was heard a
// moment ago. Two nodes with one id would keep taking the partitions from each other.
func (c *Controller) unregistrable(r *Registration) *Refusal {
	if r == nil {
		return nil
	}
	if why := c.unfindable(r.Broker); why != nil {
		return why
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	cluster, _ := c.log.committed()
	old, known := cluster.Brokers[r.Broker]
	if !c.lead.Ready || !known || old.Disk == r.Disk || old.Fenced || time.Since(c.sessions[r.Broker]) > c.cfg.Session {
		return nil
	}
	return refuse(kerr.DuplicateBrokerRegistration, "node %d runs with another disk already, or did a moment ago: two nodes must not have the same id", r.Broker)
}

// A heartbeat waits for news for at most Session/waits.
const waits = 4

// beat answers a heartbeat.
func (c *Controller) beat(ctx context.Context, h *Heartbeat) Response {
	over := time.NewTimer(c.cfg.Session / waits)
	defer over.Stop()
	for first := true; ; first = false {
		c.mu.Lock()
		ready, changed := c.lead.Ready && !c.forgot(), c.changed
		cluster, _ := c.log.committed()
		at := c.log.place()
		b := cluster.Brokers[h.Broker]
		if ready && first && b.Epoch == h.Epoch {
			c.sessions[h.Broker] = time.Now()
		}
		c.mu.Unlock()
		switch {
		case !ready:
			return Response{Refused: notActive(consensus.ErrNotLeader)}
		case b.Epoch != h.Epoch:
			return Response{Refused: refuse(kerr.StaleBrokerEpoch, "broker %d has registered again, or is not registered", h.Broker)}
		case first && h.At != (peer.Contact{}) && h.At != b.At:
			_, _ = c.Do(ctx, Command{Defaults: &c.cfg.Defaults, Standing: &Standing{Node: h.Broker, At: h.At}})
			continue
		case b.Fenced && h.Have.End >= h.Epoch && first && !cluster.IsRemoved(h.Broker):
			// It knows that it no longer leads anything. The update shows the result.
			_, _ = c.Do(ctx, Command{Unfence: &h.Process})
			continue
		case at != h.Have:
			// The broker knows more: another controller is active by now, or this one had to go on
			// alone.
			if at.before(h.Have) && c.server.Confirm(ctx, time.Now(), false) != nil {
				return Response{Refused: notActive(consensus.ErrNotLeader)}
			}
			return Response{Update: c.update(h.Have)}
		}
		select {
		case <-changed:
		case <-over.C:
			return Response{Update: &Update{At: h.Have}}
		case <-ctx.Done(): // after an empty update, the broker would ask this stopping node again at once
			return Response{Refused: notActive(consensus.ErrNotLeader)}
		}
	}
}

// update returns what follows a position.
func (c *Controller) update(have Place) *Update {
	c.mu.Lock()
	defer c.mu.Unlock()
	cluster, _ := c.log.committed()
	u := &Update{At: c.log.place()}
	for i := len(c.log.kept) - 1; i >= 0; i-- {
		if s := c.log.kept[i]; s.end == have.End && s.term == have.Term {
			for _, s := range c.log.kept[i+1:] {
				u.Steps = append(u.Steps, NextStep{End: s.end, Command: s.cmd})
			}
			return u
		}
	}
	u.Cluster = cluster
	return u
}

// watch fences brokers that are not heard of, while this controller is active.
func (c *Controller) watch() {
	for late := range task.Ticks(c.ctx, nil, c.cfg.Session/(2*waits)) {
		c.follow()
		for _, p := range c.silent(time.Now(), late) {
			c.cfg.Logger.Warn("fencing a broker: its session timed out", "broker", p.Broker, "epoch", p.Epoch)
			c.doAll([]Command{{Fence: &p}}) // the next check finds it again
		}
		c.configure()
	}
}

// follow notes who is active, if it is another one.
func (c *Controller) follow() {
	leader, _ := c.server.Leader()
	c.mu.Lock()
	defer c.mu.Unlock()
	if leader.Node != 0 && leader.Node != c.cfg.Node {
		c.before = leader.Node
	}
}

// silent returns the brokers whose session is over. With late, all sessions start again.
func (c *Controller) silent(now time.Time, late bool) (over []Process) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.lead.Ready {
		return nil
	}
	cluster, _ := c.log.committed()
	for id, b := range cluster.Brokers {
		heard, ok := c.sessions[id]
		if !ok || late {
			c.sessions[id] = now
			continue
		}
		if !b.Fenced && (now.Sub(heard) > c.cfg.Session || cluster.IsRemoved(id)) {
			over = append(over, Process{Broker: id, Epoch: b.Epoch})
		}
	}
	return over
}

// configure gives the cluster this controller's settings, or the leap, if it is active.
func (c *Controller) configure() {
	c.mu.Lock()
	differs := c.lead.Ready && (c.forgot() || c.log.latest().Defaults != c.cfg.Defaults)
	c.mu.Unlock()
	if differs {
		c.doAll([]Command{{Defaults: &c.cfg.Defaults}}) // the next check tries again
	}
}
