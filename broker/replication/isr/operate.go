package isr

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/controller"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication"
)

// QueryStatus asks a node for its status, and for what it has of the given topics.
func QueryStatus(ctx context.Context, dial peer.DialFunc, addr string, topics ...string) (Status, error) {
	var resp Response
	err := peer.Remote{Addr: addr, Dial: dial}.Call(ctx, Request{Holds: topics}, &resp)
	if err == nil && resp.Status == nil {
		err = fmt.Errorf("%w: no status in the response", peer.ErrProtocol)
	}
	if err != nil {
		return Status{}, fmt.Errorf("ask %s: %w", addr, err)
	}
	return *resp.Status, nil
}

// Operator sends an operator's requests to the nodes of a cluster.
type Operator struct {
	Members []replication.Member
	Dial    peer.DialFunc
}

// Statuses asks all nodes for their status, with every topic. Nodes that do not answer are left
// out.
func (o *Operator) Statuses(ctx context.Context) []Status {
	all := make([]*Status, len(o.Members))
	var wg sync.WaitGroup
	for i, m := range o.Members {
		wg.Go(func() {
			if s, err := QueryStatus(ctx, o.Dial, m.Peer, AllTopics); err == nil {
				all[i] = &s
			}
		})
	}
	wg.Wait()
	var out []Status
	for _, s := range all {
		if s != nil {
			out = append(out, *s)
		}
	}
	return out
}

// Placed returns every partition, sorted by name and number. Each is as reported by the node with
// the newest metadata about it.
func Placed(all []Status) []Part {
	var parts []Part
	for _, s := range all {
		for _, p := range s.Parts {
			i := slices.IndexFunc(parts, func(k Part) bool { return k.Topic == p.Topic && k.Partition == p.Partition })
			switch {
			case i < 0:
				parts = append(parts, p)
			case p.Version > parts[i].Version:
				parts[i] = p
			}
		}
	}
	slices.SortFunc(parts, func(a, b Part) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Partition, b.Partition)) })
	return parts
}

// ErrLed is returned if every partition has a leader, or may still get one.
var ErrLed = errors.New("every partition has a leader, or may get one")

// ErrUnclear is returned (wrapped) if a request has failed, but may have taken effect, or a part of
// it has.
var ErrUnclear = errors.New("it may have taken effect")

// Recovered says which node went on without messages of others.
type Recovered struct {
	Node  int32
	Epoch int32 // epoch in which it leads a partition; 0: its controller went on alone
}

// Recover gives leaders to partitions that have none although all their replicas answer. The
// replica with the most messages leads, and what it lacks is lost. If too few controllers are left,
// Recover first lets one go on alone. It does not wait for the nodes in gone. If there is no such
// partition, the error is ErrLed. With ErrUnclear, done says who may have gone on.
//
// A partition is left alone if a replica answers that is only fenced, and has everything. That one
// leads after its next heartbeat, and may acknowledge messages even before.
func (o *Operator) Recover(ctx context.Context, topics []string, gone []int32) (done Recovered, err error) {
	known := make(map[int32]Status)
	for _, m := range o.Members {
		s, err := QueryStatus(ctx, o.Dial, m.Peer, topics...)
		if err != nil && !slices.Contains(gone, m.ID) {
			return done, fmt.Errorf("%w: %w", ErrLed, err)
		}
		if err == nil {
			known[m.ID] = s
		}
	}
	if alone, err := o.quorum(ctx, known); err != nil || alone != 0 {
		return Recovered{Node: alone}, err
	}
	return o.elect(ctx, known, func(p *Part, node int32) bool {
		return (in(p.ISR, node) || in(p.Eligible, node)) && known[node].Failed == "" && !in(gone, node)
	})
}

// elect gives every partition without a leader to the replica with the most messages. It leaves out
// those with a replica that is awaited.
func (o *Operator) elect(ctx context.Context, known map[int32]Status, awaited func(p *Part, node int32) bool) (done Recovered, err error) {
	for k, copies := range copiesOf(known) {
		latest := slices.MaxFunc(copies, func(a, b owned) int { return cmp.Compare(a.Version, b.Version) })
		if latest.Leader >= 0 || slices.ContainsFunc(copies, func(c owned) bool { return awaited(&latest.Part, c.node) }) {
			continue
		}
		best := slices.MaxFunc(copies, func(a, b owned) int {
			return cmp.Or(cmp.Compare(a.LastEpoch, b.LastEpoch), cmp.Compare(a.End, b.End), cmp.Compare(b.node, a.node))
		})
		err := o.do(ctx, controller.Command{Elect: &controller.Election{
			Topic: k.topic, Partition: k.partition, Unclean: true, Broker: best.node, Seen: latest.Epoch, Process: known[best.node].Process,
		}})
		if err == nil || errors.Is(err, ErrUnclear) {
			done = Recovered{Node: best.node, Epoch: latest.Epoch + 1}
		} else if done.Node != 0 {
			err = fmt.Errorf("%w: %w", ErrUnclear, err)
		}
		if err != nil {
			return done, err
		}
	}
	if done.Node == 0 {
		return done, ErrLed
	}
	return done, nil
}

// quorum lets the controller with the longest log go on alone, if too few known disks are left. It
// returns 0 if that is not needed.
func (o *Operator) quorum(ctx context.Context, known map[int32]Status) (alone int32, err error) {
	for _, s := range known {
		if s.Active {
			return 0, nil
		}
	}
	best, stranded := o.longest(known)
	if !stranded {
		return 0, fmt.Errorf("%w: the controllers can elect one", ErrLed)
	}
	return best.Node, o.alone(ctx, best.Node, best.Quorum.End)
}

// longest returns the controller with the longest log, and whether too few disks are left for an
// election.
func (o *Operator) longest(known map[int32]Status) (best Status, stranded bool) {
	for _, m := range o.Members {
		s, ok := known[m.ID]
		if ok && s.Failed == "" && s.Quorum.End > 0 && s.Quorum.compare(best.Quorum) > 0 {
			best = s
		}
	}
	left := 0
	for _, v := range best.Quorum.Voters {
		if s, ok := known[v.Node]; ok && s.Disk == v.Disk && s.Failed == "" {
			left++
		}
	}
	return best, best.Node != 0 && left <= len(best.Quorum.Voters)/2
}

// compare says whose log has more.
func (q Quorum) compare(other Quorum) int {
	return cmp.Or(cmp.Compare(q.Term, other.Term), cmp.Compare(q.End, other.End))
}

// alone has the controller of a node go on alone, if its log still has that end.
func (o *Operator) alone(ctx context.Context, node int32, end int64) error {
	m, err := replication.Find(o.Members, node)
	var resp Response
	if err == nil {
		err = peer.Remote{Addr: m.Peer, Dial: o.Dial, Hello: peer.Hello{To: node}}.Call(ctx, Request{Alone: true, End: end}, &resp)
		if err != nil && !errors.Is(err, peer.ErrUnsent) {
			return fmt.Errorf("%w: %w", ErrUnclear, err)
		}
	}
	if err == nil && resp.Error != "" {
		err = errors.New(resp.Error)
	}
	return err
}

// Transfer makes a node the leader of every partition of these topics for which it is in sync. It
// returns when the controllers have decided this.
func (o *Operator) Transfer(ctx context.Context, topics []string, to int32) error {
	m, err := replication.Find(o.Members, to)
	if err != nil {
		return fmt.Errorf("unknown node %d", to)
	}
	s, last := QueryStatus(ctx, o.Dial, m.Peer, topics...)
	for _, p := range s.Parts {
		if p.Leader == to || !slices.Contains(p.ISR, to) {
			continue
		}
		if err := o.do(ctx, controller.Command{Elect: &controller.Election{Topic: p.Topic, Partition: p.Partition, Broker: to}}); err != nil && !errors.Is(err, kerr.ElectionNotNeeded) {
			last = err
		}
	}
	return last
}

// owned is a partition as one node has it.
type owned struct {
	Part
	node int32
}

func copiesOf(known map[int32]Status) map[key][]owned {
	all := make(map[key][]owned)
	for id, s := range known {
		for _, p := range s.Parts {
			k := key{p.Topic, p.Partition}
			all[k] = append(all[k], owned{p, id})
		}
	}
	return all
}

// do has the active controller carry out a command.
func (o *Operator) do(ctx context.Context, cmd controller.Command) error {
	var last error
	unclear := false
	for _, m := range o.Members {
		var resp Response
		last = peer.Remote{Addr: m.Peer, Dial: o.Dial}.Call(ctx, Request{Controller: &controller.Request{Command: &cmd}}, &resp)
		if last == nil && resp.Controller.Refused == nil {
			return nil
		}
		if last == nil {
			last = resp.Controller.Refused
			timedOut := resp.Controller.Refused.Code == kerr.RequestTimedOut.Code
			unclear = unclear || timedOut
			if resp.Controller.Refused.Code != kerr.NotController.Code && !timedOut {
				break // the others would only say that they are not active
			}
		} else {
			unclear = unclear || !errors.Is(last, peer.ErrUnsent)
		}
	}
	if unclear {
		return fmt.Errorf("%w: %w", ErrUnclear, last)
	}
	return last
}
