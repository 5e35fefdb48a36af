package nemesis

import (
	"context"
	"fmt"
	"slices"

	"github.com/assay-project/assay/harness"
)

// promote does what `assay admin promote` does. Without a role, and of the present leader, it never
// forces. A follower that was asked for by role is forced where it has to be.
type promote struct {
	Victims
	forces   bool
	ability  string
	possible func(c harness.Cluster) bool
}

var _ harness.Fault = (*promote)(nil)

func newPromote(s Spec, n *Nodes) harness.Fault {
	return &promote{Victims{s, n}, s.Role == RoleFollower, "promote a node (where nodes elect their leader, use transfer)", has[harness.Promoter]}
}

// newTransfer returns the fault that hands a group over to a follower, as operators do before they
// stop a leader. The follower fetches what it lacks, and nothing is lost.
func newTransfer(s Spec, n *Nodes) harness.Fault {
	return &promote{Victims{s, n}, false, "transfer leadership", handsOver}
}

// newElect returns the fault that asks for preferred leaders. A refusal is an effect, too: it is
// the right answer while the preferred replica lags.
func newElect(s Spec, n *Nodes) harness.Fault {
	return using(Victims{s, n}, "elect preferred leaders", func(ctx context.Context, b harness.Balancer, _ harness.Stage, _ harness.Strike, _ []harness.NodeID) (harness.Undo, error) {
		elected, refused, err := b.Balance(ctx)
		effect := harness.Effect{Count: int64(elected + refused), Text: fmt.Sprintf("%d elected, %d rejected", elected, refused)}
		if err != nil {
			effect = harness.Effect{Text: "no response: " + err.Error()}
		}
		return func(context.Context) (harness.Effect, error) { return effect, nil }, nil
	})
}

// handsOver says whether an operator can give a group of c another leader without a loss.
func handsOver(c harness.Cluster) bool {
	return has[harness.Transferrer](c) || has[harness.Promoter](c)
}

// Supports implements harness.Fault.
func (f *promote) Supports(c harness.Cluster) error {
	if !f.possible(c) {
		return Unsupported(f.Spec, f.ability)
	}
	if f.Spec.Role == roleGreatest {
		return nil
	}
	return supportsRole(c, f.Spec)
}

// Draw implements harness.Fault. Without a role, there are no victims: the promote itself chooses
// the node.
func (f *promote) Draw(ctx context.Context, c harness.Cluster, at harness.Strike) ([]harness.NodeID, error) {
	if len(harness.GroupsOf(c)) == 0 {
		return nil, fmt.Errorf("%w: there is no replication group in which to promote a node", harness.ErrNotNow)
	}
	if f.Spec.Role == roleGreatest {
		return nil, nil
	}
	usable := func(n harness.NodeID) bool { return !f.Nodes.Frozen(n) }
	if has[harness.Transferrer](c) && f.Nodes.wipesWait { // the leader has to reach it
		usable = func(n harness.NodeID) bool { return !f.Nodes.absent(n) }
	}
	return f.Nodes.draw(ctx, c, at, f.Spec.Role, usable)
}

// Inject implements harness.Fault. It repeats a refused promote until at.For is over. Then the
// strike had no effect.
func (f *promote) Inject(ctx context.Context, s harness.Stage, at harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	if !f.possible(s.Cluster) {
		return nil, Unsupported(f.Spec, f.ability)
	}
	who, number, err := f.choose(ctx, s.Cluster, at, nodes)
	if err != nil {
		return nil, err
	}
	if has[harness.Transferrer](s.Cluster) {
		said, err := handTo(ctx, s, number, who, at.For)
		if err != nil {
			return f.refused(ctx, s, number, err), nil
		}
		return func(context.Context) (harness.Effect, error) { return harness.Effect{Count: 1, Text: said}, nil }, nil
	}
	members := harness.GroupsOf(s.Cluster)[number]
	order := harness.Order{Group: number, Node: who, Safe: at.For, Away: func() []harness.NodeID { return f.Nodes.away(members) }}
	if f.Spec.Role == RoleLeader { // wherever it is
		order.Away = nil
	}
	if f.forces {
		order.Safe, order.Force = 0, at.For
	}
	done, err := s.Promote(ctx, order)
	if err != nil {
		return f.refused(ctx, s, number, err), nil
	}
	x := succession{stage: s, said: done.String(), forced: done.Forced}
	effect := harness.Effect{Count: 1}
	if !f.leads(ctx, s.Cluster, number, done.Leader) {
		effect.Count, x.said = 0, fmt.Sprintf("no new leader: the promotion was accepted, but %s is not the leader", done.Leader)
	}
	x.restore(ctx, false)
	effect.Text = x.said
	return func(context.Context) (harness.Effect, error) { return effect, nil }, nil
}

// leads waits until a promoted node says that it leads: a real system may accept a promote and do
// nothing. If another strike is in the way, nobody can tell, and the promote is believed.
func (f *promote) leads(ctx context.Context, c harness.Cluster, number int, n harness.NodeID) bool {
	g, ok := harness.Can[harness.Groups](c)
	if !ok || has[harness.Simulator](c) { // there, the question would change the course of a run
		return true
	}
	harms := f.Nodes.harmed()
	limited, cancel := context.WithTimeout(ctx, patience+harness.StartTimeOf(c))
	defer cancel()
	for !f.Nodes.absent(n) && f.Nodes.harmed() == harms {
		states, err := harness.States(limited, g, number, []harness.NodeID{n})
		if _, leads := harness.LeaderOf(states); err == nil && leads {
			return true
		}
		if !harness.Sleep(limited, drawRetry) {
			return ctx.Err() != nil
		}
	}
	return true
}

// refused returns the heal of a promote that was refused to the end. It may have been refused
// halfway, after the leader before it had been fenced: then nobody leads, and an operator promotes
// again.
func (f *promote) refused(injected context.Context, s harness.Stage, number int, why error) harness.Undo {
	return func(ctx context.Context) (harness.Effect, error) {
		x := succession{stage: s, nodes: f.Nodes, waits: injected, refused: true}
		err := x.complete(ctx, []int{number})
		return harness.Effect{Count: int64(x.promoted), Text: and("no new leader: "+why.Error(), x.said)}, err
	}
}

// choose returns whom to promote in which group. Without a victim, the group is drawn. Otherwise it
// is the group for which the victim was drawn: the first, in the order of the draw, in which it has
// the role now.
func (f *promote) choose(ctx context.Context, c harness.Cluster, at harness.Strike, nodes []harness.NodeID) (who harness.NodeID, number int, err error) {
	rng := Random(at, streamVictims)
	if len(nodes) == 0 {
		return "", rng.IntN(len(harness.GroupsOf(c))), nil
	}
	who = nodes[0]
	of := slices.DeleteFunc(shuffled(c, rng), func(g group) bool { return !slices.Contains(g.members, who) })
	if len(of) == 0 {
		return "", 0, fmt.Errorf("%s is no longer in a replication group", who)
	}
	g, ok := harness.Can[harness.Groups](c)
	if len(of) == 1 || !ok {
		return who, of[0].number, nil
	}
	for _, in := range of {
		states, err := f.Nodes.ask(ctx, g, in)
		if err != nil {
			return "", 0, err
		}
		if slices.Contains(f.Nodes.ofRole(states, f.Spec.Role), who) {
			return who, in.number, nil
		}
	}
	return who, of[0].number, nil // it lost the role since: a promote may still be of use
}
