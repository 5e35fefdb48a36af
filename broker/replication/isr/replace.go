package isr

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/controller"
	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication"
)

// This file lets an operator replace a node that is gone for good: remove it, and add another.

// Remove takes a node out of the cluster, whether it is up or not. It loses its vote among the
// controllers, and its replicas move to other brokers. Without force, Remove refuses a node that
// has the only replica in sync of a partition.
func (o *Operator) Remove(ctx context.Context, node int32, force bool) error {
	return o.decide(ctx, controller.Request{Remove: &controller.Removal{Node: node, Force: force}})
}

// Add lets a running node take part that was removed, or that is not in the configuration of the
// others. It returns when the node has a vote, if it is a controller, and may lead, if it is a
// broker.
func (o *Operator) Add(ctx context.Context, node int32) error {
	m, err := replication.Find(o.Members, node)
	if err != nil {
		return fmt.Errorf("%w: give the configuration file of the new node", err)
	}
	s, err := QueryStatus(ctx, o.Dial, m.Peer)
	if err != nil {
		return fmt.Errorf("node %d must be running before it is added: %w", node, err)
	}
	if s.Node != node {
		return fmt.Errorf("node %d responds at %s (want node %d); correct the list of nodes", s.Node, m.Peer, node)
	}
	join := &controller.Joining{Node: node, Addr: m.Peer, Operator: true}
	if m.Controller || !slices.ContainsFunc(o.Members, func(m replication.Member) bool { return m.Controller }) {
		join.Disk = s.Disk
	}
	if err := o.decide(ctx, controller.Request{Join: join}); err != nil || m.Controller {
		return err
	}
	for {
		s, err := QueryStatus(ctx, o.Dial, m.Peer)
		if err == nil && in(s.Alive, node) {
			return nil
		}
		if task.Sleep(ctx, looksGap) != nil {
			return fmt.Errorf("node %d was added, but has not registered as a broker yet; see its log: %w", node, errors.Join(ctx.Err(), err))
		}
	}
}

const (
	// activeTime is how long a node has to say which controller is active.
	activeTime = 2 * time.Second
	// activePatience is how long an operator's request waits for an active controller.
	activePatience = 10 * time.Second
	// decideTime bounds one request to the active controller. A new member copies the log in it.
	decideTime = 15 * time.Second
)

// decide sends a request to the active controller. It searches for one as long as ctx and
// activePatience allow.
func (o *Operator) decide(ctx context.Context, req controller.Request) error {
	for found := time.Now(); ; {
		to, err := o.active(ctx)
		if err != nil && time.Since(found) > activePatience {
			return err
		}
		if err == nil {
			found = time.Now()
			var resp Response
			ctx, cancel := context.WithTimeout(ctx, decideTime)
			err = peer.Remote{Addr: to.Addr, Dial: o.Dial, Hello: peer.Hello{To: to.Node}}.Call(ctx, Request{Controller: &req}, &resp)
			cancel()
			switch r := resp.Controller; {
			case err != nil:
			case r.Done:
				return nil
			case r.Refused == nil && r.Active == to.Node && req.Join != nil: // an older version has done it
				return nil
			case r.Refused == nil && r.Active == to.Node:
				return fmt.Errorf("node %d is the active controller, and runs an older version, which cannot do this: upgrade it first", to.Node)
			case r.Refused != nil && r.Refused.Code != kerr.NotController.Code && r.Refused.Code != kerr.RequestTimedOut.Code:
				return r.Refused
			case r.Refused != nil:
				err = r.Refused
			}
		}
		if task.Sleep(ctx, looksGap) != nil {
			return errors.Join(ctx.Err(), err)
		}
	}
}

// active finds the active controller. The operator's configuration need not name it.
func (o *Operator) active(ctx context.Context) (controller.Member, error) {
	var away []string
	for _, m := range o.Members {
		var resp Response
		ctx, cancel := context.WithTimeout(ctx, activeTime)
		err := peer.Remote{Addr: m.Peer, Dial: o.Dial, Hello: peer.Hello{To: m.ID}}.Call(ctx, Request{Controller: &controller.Request{}}, &resp)
		cancel()
		if err != nil {
			away = append(away, fmt.Sprintf("node %d does not respond at %s", m.ID, m.Peer))
			continue
		}
		r := resp.Controller
		i := slices.IndexFunc(o.Members, func(m replication.Member) bool { return m.ID == r.Active })
		switch {
		case i >= 0:
			return controller.Member{Node: r.Active, Addr: o.Members[i].Peer}, nil
		case r.Active != 0 && r.ActiveAddr != "":
			return controller.Member{Node: r.Active, Addr: r.ActiveAddr}, nil
		}
	}
	if len(away) == 0 {
		away = []string{"all nodes respond"}
	}
	return controller.Member{}, fmt.Errorf("no controller is active: %s", strings.Join(away, ", "))
}
