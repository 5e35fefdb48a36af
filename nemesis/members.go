package nemesis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// This file changes who is in a group, where that can be done while it runs.

// admitTime is how long an operator tries to have a node take part again. The group may be without
// a leader for as long as other strikes are on.
const admitTime = 30 * time.Second

const membersAbility = "change the membership of a replication group"

// remove takes a node out of its group. The process goes on. The heal takes it in again.
type remove struct {
	Victims
}

var _ harness.Fault = (*remove)(nil)

func newRemove(s Spec, n *Nodes) harness.Fault { return &remove{Victims{s, n}} }

// Supports implements harness.Fault.
func (f *remove) Supports(c harness.Cluster) error {
	return cmp.Or(lacks[harness.Membership](c, f.Spec, membersAbility), f.Victims.Supports(c))
}

// Draw implements harness.Fault. It removes only one member of a group at a time. Otherwise the
// group would become smaller, and so would its majority.
func (f *remove) Draw(ctx context.Context, c harness.Cluster, at harness.Strike) ([]harness.NodeID, error) {
	nodes, err := f.Victims.Draw(ctx, c, at)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		others := peers(c, n)
		absent := 0
		for _, m := range others {
			if f.Nodes.of(m).out > 0 || f.Nodes.Wiped(m) {
				return nil, fmt.Errorf("%w: %s is currently removed from the same replication group", harness.ErrNotNow, m)
			}
			if f.Nodes.absent(m) {
				absent++
			}
		}
		if f.Nodes.wipesWait && len(others)-absent <= len(others)/2 {
			return nil, fmt.Errorf("%w: removing %s would leave its replication group without a majority", harness.ErrNotNow, n)
		}
	}
	return nodes[:1], nil
}

// Inject implements harness.Fault.
func (f *remove) Inject(ctx context.Context, s harness.Stage, _ harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	effect, _, err := f.leave(ctx, s, nodes)
	return func(ctx context.Context) (harness.Effect, error) {
		said, err := admit(ctx, s, f.Nodes, nodes)
		return saying(effect, said), err
	}, err
}

// leave takes nodes out of their groups, and returns those that certainly are out. That the system
// refuses is its doing and no error.
func (v Victims) leave(ctx context.Context, s harness.Stage, nodes []harness.NodeID) (effect harness.Effect, out []harness.NodeID, err error) {
	m, ok := harness.Can[harness.Membership](s.Cluster)
	if !ok {
		return effect, nil, Unsupported(v.Spec, membersAbility)
	}
	rejected := false
	for _, n := range nodes {
		for _, in := range groupsWith(s.Cluster, n) {
			ctx, cancel := context.WithTimeout(ctx, leaveTime)
			err := m.Leave(ctx, in.number, n)
			unclear := errors.Is(err, harness.ErrUnclear)
			for err != nil && v.Nodes.wipesWait && harness.Sleep(ctx, drawRetry) { // after a partition not everybody answers at once
				err = m.Leave(ctx, in.number, n)
				unclear = unclear || errors.Is(err, harness.ErrUnclear) // whatever the last answer says
			}
			cancel()
			switch {
			case err == nil:
				out = append(out, n)
				effect.Count++
				effect.Text = and(effect.Text, fmt.Sprintf("%s removed from group %d", n, in.number))
			case unclear:
				effect.Outcome = histories.OutcomeIndeterminate
				effect.Count++
				effect.Text = and(effect.Text, fmt.Sprintf("%s may have been removed from group %d: %v", n, in.number, err))
			default:
				rejected = true
				effect.Text = and(effect.Text, fmt.Sprintf("no change: group %d did not remove %s: %v", in.number, n, err))
			}
		}
	}
	if effect.Count == 0 && rejected {
		effect.Outcome = histories.OutcomeRejected
	}
	return effect, out, nil
}

// leaveTime bounds taking a node out.
const leaveTime = 5 * time.Second

// replace replaces a node by a new one: it is taken out of its group, gets an empty disk, and is
// added. It is the way in which an operator replaces a machine, where wipe is the loss of one.
type replace struct {
	remove
	down bool // the victims are, until the heal: who could not be taken out goes on running
}

var _ splitter = (*replace)(nil)

func newReplace(s Spec, n *Nodes) harness.Fault { return &replace{remove: remove{Victims{s, n}}} }

// splits implements splitter.
func (f *replace) splits() (sides, ok bool) { return false, f.down }

// Supports implements harness.Fault.
func (f *replace) Supports(c harness.Cluster) error {
	return cmp.Or(lacks[harness.Wiper](c, f.Spec, wipeAbility), lacks[harness.Killer](c, f.Spec, bootAbility), f.remove.Supports(c))
}

// Inject implements harness.Fault.
func (f *replace) Inject(ctx context.Context, s harness.Stage, _ harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	w, ok := harness.Can[harness.Wiper](s.Cluster)
	if !ok {
		return nil, Unsupported(f.Spec, wipeAbility)
	}
	effect, out, err := f.leave(ctx, s, nodes)
	if err != nil {
		return nil, err
	}
	if len(out) == 0 { // an operator empties no disk of a node that may still be a member
		return func(ctx context.Context) (harness.Effect, error) {
			// They counted as down, so that the heal of a broken disk has left them to this one.
			_, restarted, err := restartFailed(ctx, s.Cluster, nodes, false)
			if err != nil {
				return saying(effect, restarted), err
			}
			said, err := admit(ctx, s, f.Nodes, nodes)
			return saying(effect, restarted, said), err
		}, nil
	}
	f.down = true
	wiped, err := Each(nodes, func(n harness.NodeID) (harness.Effect, error) { return w.Wipe(ctx, n) })
	effect.Text = and(effect.Text, wiped.Text)
	return func(ctx context.Context) (harness.Effect, error) {
		refused, err := Boot(ctx, s.Cluster, nodes)
		if err != nil {
			return saying(effect, refused), err
		}
		if refused != "" {
			f.Nodes.owe(nodes, true)
			return saying(effect, refused), nil
		}
		said, err := admit(ctx, s, f.Nodes, nodes)
		return saying(effect, said), err
	}, err
}

// rejoin must be called after nodes were started. If one of them was wiped by a strike whose heal
// could not keep it running, all wiped nodes join their groups again.
func (v Victims) rejoin(ctx context.Context, s harness.Stage, started []harness.NodeID) (said string, err error) {
	joins := func(n harness.NodeID) bool { return v.Nodes.of(n).joins }
	if !slices.ContainsFunc(started, joins) {
		return "", nil
	}
	left := slices.DeleteFunc(slices.Clone(s.Cluster.Nodes()), func(n harness.NodeID) bool {
		return !joins(n) || v.Nodes.Down(n) && !slices.Contains(started, n)
	})
	v.Nodes.owe(left, false)
	return admit(ctx, s, v.Nodes, left)
}

// admit has nodes that run take part in their groups again, where leaders are elected;
// elsewhere it does nothing. On a node in no group, all groups may depend.
func admit(ctx context.Context, s harness.Stage, all *Nodes, nodes []harness.NodeID) (said string, err error) {
	if !has[harness.Recoverer](s.Cluster) {
		return "", nil
	}
	x := succession{stage: s}
	bare := slices.ContainsFunc(nodes, func(n harness.NodeID) bool { return len(groupsWith(s.Cluster, n)) == 0 })
	for number, members := range harness.GroupsOf(s.Cluster) {
		in := slices.DeleteFunc(slices.Clone(members), func(n harness.NodeID) bool {
			return !slices.Contains(nodes, n) && (!bare || all.Down(n))
		})
		if len(in) == 0 {
			continue
		}
		// A damaged node that another strike keeps silent may start again with its disk. After a
		// recovery without it, there would be two groups.
		gone := func() []harness.NodeID {
			return slices.DeleteFunc(slices.Clone(members), func(n harness.NodeID) bool {
				return !all.flipped(n) || all.silent(n, false) && !slices.Contains(nodes, n)
			})
		}
		text, err := s.Admit(ctx, harness.Admission{Group: number, Nodes: in, Within: admitTime, Gone: gone, Forced: func() { x.forced = true }})
		x.said = and(x.said, text)
		if err != nil {
			return x.said, err
		}
	}
	if x.said != "" { // a node that has given up its disk meanwhile joins after its next start
		failed, _ := failedStates(ctx, s.Cluster, nodes, false) // or else after the load
		for _, state := range failed {
			all.owe([]harness.NodeID{state.Node}, true)
		}
	}
	x.restore(ctx, false) // the log that goes on may have older topics
	return x.said, nil
}

// handTo gives a group another leader without any loss: by a safe promote or, where leaders are
// elected, by a transfer.
func handTo(ctx context.Context, s harness.Stage, number int, to harness.NodeID, within time.Duration) (said string, err error) {
	t, ok := harness.Can[harness.Transferrer](s.Cluster)
	if !ok {
		done, err := s.Promote(ctx, harness.Order{Group: number, Node: to, Safe: within})
		return done.String(), err
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	if err := t.Transfer(ctx, number, to); err != nil {
		return "", err
	}
	return fmt.Sprintf("%s is the leader", to), nil
}
