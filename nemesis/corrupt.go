package nemesis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// handOverTime is how long an operator tries to replace a leader whose log is damaged.
const handOverTime = 3 * time.Second

// corrupt damages a log. Half of the strikes flip a bit while the node runs: after a third of their
// time the victims are killed and started again, so that they read their logs. The others kill the
// victims first, and what the disk loses then may be the end of the log. The heal hands groups that
// a victim leads to somebody else, and the repair follows: see repair. The shape state deletes a
// file beside the log instead, while the victims are down. For the shape backup, see restore.
type corrupt struct {
	Victims
}

func newCorrupt(s Spec, n *Nodes) harness.Fault {
	f := &corrupt{Victims{s, n}}
	if s.Shape == shapeState {
		return using(f.Victims, "delete a node's files", func(ctx context.Context, d harness.StateLoser, s harness.Stage, at harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
			return f.inject(ctx, d.LoseState, s, at, nodes)
		})
	}
	if s.Shape == shapeBackup {
		return using(f.Victims, "restore a disk from a backup", f.restore)
	}
	return using(f.Victims, diskAbility, func(ctx context.Context, d harness.Disks, s harness.Stage, at harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
		return f.inject(ctx, d.Corrupt, s, at, nodes)
	})
}

// restore copies the disks of nodes while they are down, lets them run for half of the strike's
// time, and puts the copies back.
func (f *corrupt) restore(ctx context.Context, r harness.Restorer, s harness.Stage, at harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	backups := make(map[harness.NodeID]harness.Undo)
	said, err := f.notice(ctx, s.Cluster, nodes, func() (err error) {
		for _, n := range nodes {
			if backups[n], err = r.Backup(ctx, n); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil || len(backups) == 0 || !harness.Sleep(ctx, at.For/2) {
		return func(context.Context) (harness.Effect, error) { return harness.Effect{Text: said}, nil }, err
	}
	return f.inject(ctx, func(ctx context.Context, n harness.NodeID, _ uint64) (harness.Effect, error) { return backups[n](ctx) }, s, at, nodes)
}

// spoiler damages the disk of a node.
type spoiler func(ctx context.Context, n harness.NodeID, pick uint64) (harness.Effect, error)

func (f *corrupt) inject(ctx context.Context, spoil spoiler, s harness.Stage, at harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	bits := make(map[harness.NodeID]uint64)
	rng := Random(at, streamBits)
	for _, n := range nodes {
		bits[n] = rng.Uint64()
	}
	var effect harness.Effect
	damage := func() (err error) {
		effect, err = Each(nodes, func(n harness.NodeID) (harness.Effect, error) { return spoil(ctx, n, bits[n]) })
		return err
	}
	undo := func(ctx context.Context) (harness.Effect, error) {
		handed, err := f.handOver(ctx, s, nodes)
		if err != nil {
			return saying(effect, handed), err
		}
		said, err := f.rejoin(ctx, s, slices.DeleteFunc(slices.Clone(nodes), f.Nodes.Down)) // it may have started them
		return saying(effect, handed, said), err
	}
	if has[harness.Killer](s.Cluster) && (rng.IntN(2) == 0 || f.Spec.Shape == shapeState || f.Spec.Shape == shapeBackup) {
		said, err := f.notice(ctx, s.Cluster, nodes, damage)
		effect.Text = and(effect.Text, said)
		return undo, err
	}
	if err := damage(); err != nil || effect.Count == 0 || !harness.Sleep(ctx, at.For/3) {
		return undo, err
	}
	said, err := f.notice(ctx, s.Cluster, nodes, func() error { return nil })
	effect.Text = and(effect.Text, said)
	return undo, err
}

// notice kills nodes and starts them again, and says which did not come back. meanwhile is called
// while they are down. Those that another strike keeps down are left to that one.
func (f *corrupt) notice(ctx context.Context, c harness.Cluster, nodes []harness.NodeID, meanwhile func() error) (said string, err error) {
	k, ok := harness.Can[harness.Killer](c)
	if !ok {
		return "", nil
	}
	err = f.Nodes.restarting(context.WithoutCancel(ctx), nodes, func(free []harness.NodeID) error {
		if _, err := Each(free, func(n harness.NodeID) (harness.Effect, error) { return k.Kill(ctx, n) }); err != nil {
			return err
		}
		damaged := meanwhile()
		refused, err := Boot(context.WithoutCancel(ctx), c, free) // who was killed has to come back
		said = refused
		return errors.Join(damaged, err)
	})
	return said, err
}

// handOver gives the groups that some nodes lead to another member with a sound log, as an operator
// does before he wipes a leader that still runs. What cannot be done without a loss is not done.
func (f *corrupt) handOver(ctx context.Context, s harness.Stage, nodes []harness.NodeID) (said string, err error) {
	g, ok := harness.Can[harness.Groups](s.Cluster)
	if !ok || !handsOver(s.Cluster) {
		return "", nil
	}
	for number, members := range g.Groups() {
		states, err := f.Nodes.ask(ctx, g, group{number, members})
		if err != nil {
			return said, err
		}
		lead, led := harness.LeaderOf(states)
		best := f.Nodes.soundest(states, nodes)
		if !led || best == "" || !slices.Contains(nodes, lead.Node) {
			continue
		}
		done, err := handTo(ctx, s, number, best, handOverTime)
		if err != nil {
			said = and(said, fmt.Sprintf("leadership of group %d could not be transferred to %s: %v", number, best, err))
			continue
		}
		said = and(said, fmt.Sprintf("leadership of group %d transferred: %s", number, done))
	}
	return said, nil
}

// soundest returns the member with the longest log among those that are fit to be copied from, but
// for some nodes; empty: there is none.
func (t *Nodes) soundest(states []harness.NodeState, but []harness.NodeID) (best harness.NodeID) {
	longest := int64(-1)
	for _, s := range states {
		fit := s.Up && s.Refused == "" && (s.Role == harness.RoleLeader || s.Role == harness.RoleFollower)
		if fit && s.End > longest && !slices.Contains(but, s.Node) && !t.flipped(s.Node) && !t.Wiped(s.Node) {
			best, longest = s.Node, s.End
		}
	}
	return best
}

// repair does what a broker tells the operator of a node with a damaged log: it wipes the node,
// which copies the log from another one. It does so whether the node has noticed the damage or not.
// In the history it is a strike of its own, because it destroys more than the bits.
type repair struct {
	wipe
	victim harness.NodeID
	last   bool // the plan is over: whoever leads has the log that the victim is to have
}

// repairKind is not in a Set: nobody can ask for a repair.
func repairKind() *Kind {
	return &Kind{Info: Info{Name: "repair", Kind: Instant}, Harm: histories.HarmDisk, Traits: histories.Repairs, Downs: true}
}

// newRepair returns the strike that repairs a node.
func (n *Nemesis) newRepair(victim harness.NodeID, last bool) built {
	k := repairKind()
	spec := Spec{Name: k.Name, Text: k.Name, Role: RoleOne}
	return built{&repair{wipe{Victims{spec, n.nodes}}, victim, last}, k, spec}
}

// Draw implements harness.Fault. The node keeps its data while it leads, and until another member
// of each of its groups has an undamaged log and nobody is still copying.
func (f *repair) Draw(ctx context.Context, c harness.Cluster, _ harness.Strike) ([]harness.NodeID, error) {
	if f.Nodes.Down(f.victim) {
		return nil, fmt.Errorf("%w: %s is down", harness.ErrNotNow, f.victim)
	}
	g, ok := harness.Can[harness.Groups](c)
	if !ok {
		return nil, fmt.Errorf("%w: this cluster does not report whether another node has the log", harness.ErrNotNow)
	}
	for _, in := range groupsWith(c, f.victim) {
		states, err := f.Nodes.ask(ctx, g, in)
		if err != nil {
			return nil, err
		}
		lead, led := harness.LeaderOf(states)
		sound := f.Nodes.soundest(states, []harness.NodeID{f.victim}) != ""
		switch {
		case f.last && led && lead.Node != f.victim:
		case f.last && !led && has[harness.Membership](c) && !sound: // a damaged log does not start, and without one the group begins anew
		case slices.ContainsFunc(in.members, func(n harness.NodeID) bool { return n != f.victim && f.Nodes.Wiped(n) }):
			return nil, fmt.Errorf("%w: another node was wiped and has not caught up", harness.ErrNotNow)
		case !sound:
			return nil, fmt.Errorf("%w: no other node has an undamaged log", harness.ErrNotNow)
		case led && lead.Node == f.victim:
			return nil, fmt.Errorf("%w: the node is a leader", harness.ErrNotNow)
		}
	}
	return []harness.NodeID{f.victim}, nil
}

// repairs repairs the victims of a strike that flipped bits, one after the other. What nobody else
// has is not repaired.
func (c *crew) repairs(ctx context.Context, after *strike, lasts time.Duration) {
	if !has[harness.Wiper](c.s.Cluster) || !has[harness.Killer](c.s.Cluster) {
		return
	}
	for _, victim := range after.nodes {
		if !c.n.nodes.flipped(victim) { // a wipe came first
			continue
		}
		if c.repair(ctx, victim, harness.Strike{For: lasts, Pick: after.at.Pick}, false) != nil {
			return
		}
	}
}

// repair repairs one node, if it can be done now.
func (c *crew) repair(ctx context.Context, victim harness.NodeID, at harness.Strike, last bool) error {
	at.Fault, at.At = repairKind().Name, time.Since(c.s.Start)
	return c.strike(ctx, &strike{n: c.n, s: c.s, at: at, number: c.number(), built: c.n.newRepair(victim, last), optional: true})
}

// lastRepairs repairs, when the plan is over, the nodes that cannot start because bits of their
// logs were flipped, and that could not be repaired before. A group that nobody leads gets a leader
// first.
func (c *crew) lastRepairs(ctx context.Context) (err error) {
	defer harness.Guard("repairing damaged nodes", &err)
	g, groups := harness.Can[harness.Groups](c.s.Cluster)
	if !groups || !has[harness.Wiper](c.s.Cluster) || !handsOver(c.s.Cluster) {
		return nil
	}
	for number, members := range g.Groups() {
		flipped := slices.DeleteFunc(slices.Clone(members), func(n harness.NodeID) bool { return !c.n.nodes.flipped(n) })
		states, err := harness.States(ctx, g, number, flipped)
		if err != nil {
			return err
		}
		for _, s := range states {
			if s.Up || ctx.Err() != nil {
				continue
			}
			x := succession{stage: c.s, nodes: c.n.nodes, waits: ctx}
			if err := x.complete(ctx, []int{number}); err != nil {
				return err
			}
			x.restore(ctx, false)
			up := slices.DeleteFunc(slices.Clone(members), c.n.nodes.flipped)
			if _, err := admit(ctx, c.s, c.n.nodes, up); err != nil {
				return err
			}
			if c.repair(ctx, s.Node, harness.Strike{}, true) != nil {
				return nil // the error is kept
			}
		}
	}
	return nil
}

// repairTime is how much of the time of a strike that flips bits is for its repair.
func repairTime(k *Kind, at *harness.Strike) time.Duration {
	if k.Harm != histories.HarmBits {
		return 0
	}
	return at.For / 3
}
