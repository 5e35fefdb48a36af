package nemesis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/assay-project/assay/harness"
)

// wipe deletes disks. A node returns empty. An empty leader must never go on leading, so an
// operator promotes another member of its group. This happens before the node starts again. In
// every second strike of a plan without WipesWait, it happens only after the operator has noticed
// that there is no leader. Groups that elect their leaders need no promote: the node joins its
// group as a new member.
//
// With WipesWait, a wipe waits while another node of one of the victim's groups was wiped and has
// not caught up, because replication protects against the loss of one disk at a time. The roles
// majority and all do not wait. A wipe never waits for nodes that are frozen, slow, cut off or
// down.
type wipe struct {
	Victims
}

var _ harness.Fault = (*wipe)(nil)

func newWipe(s Spec, n *Nodes) harness.Fault { return &wipe{Victims{s, n}} }

const wipeAbility = "erase a node's disk"

// Supports implements harness.Fault.
func (f *wipe) Supports(c harness.Cluster) error {
	return cmp.Or(lacks[harness.Wiper](c, f.Spec, wipeAbility), lacks[harness.Killer](c, f.Spec, bootAbility), f.Victims.Supports(c))
}

// Draw implements harness.Fault.
func (f *wipe) Draw(ctx context.Context, c harness.Cluster, at harness.Strike) ([]harness.NodeID, error) {
	nodes, err := f.Victims.Draw(ctx, c, at)
	if err != nil || !f.Nodes.wipesWait || f.Spec.Role == RoleMajority || everybody(f.Spec.Role) {
		return nodes, err
	}
	for _, n := range nodes {
		for _, m := range peers(c, n) {
			if !slices.Contains(nodes, m) && f.Nodes.Wiped(m) {
				return nil, fmt.Errorf("%w: %s in the same replication group was wiped and has not caught up", harness.ErrNotNow, m)
			}
		}
	}
	return nodes, nil
}

// Inject implements harness.Fault.
func (f *wipe) Inject(ctx context.Context, s harness.Stage, at harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	w, ok := harness.Can[harness.Wiper](s.Cluster)
	if !ok {
		return nil, Unsupported(f.Spec, wipeAbility)
	}
	lost, later, err := f.Nodes.leaderless(ctx, s.Cluster, nodes)
	if err != nil {
		return nil, err
	}
	if !f.Nodes.wipesWait && Random(at, streamReturn).IntN(2) == 0 {
		lost, later = nil, append(later, lost...)
	}
	effect, err := Each(nodes, func(n harness.NodeID) (harness.Effect, error) { return w.Wipe(ctx, n) })
	x := succession{stage: s, nodes: f.Nodes, waits: ctx}
	return func(ctx context.Context) (harness.Effect, error) {
		said, err := f.bringBack(ctx, &x, nodes, lost, later)
		return saying(effect, said), err
	}, err
}

// bringBack starts wiped nodes again, and gives their groups leaders: those that have lost theirs
// before that, and others after it if nobody leads them then.
func (f *wipe) bringBack(ctx context.Context, x *succession, nodes []harness.NodeID, lost, later []int) (said string, err error) {
	if x.waits.Err() != nil { // then the run is not to be made to wait
		return Boot(ctx, x.stage.Cluster, nodes)
	}
	left, err := x.replace(ctx, lost)
	refused, berr := Boot(ctx, x.stage.Cluster, nodes)
	x.said = and(x.said, refused)
	if err = errors.Join(err, berr); err != nil {
		return x.said, err
	}
	if refused != "" {
		f.Nodes.owe(nodes, true)
		return x.said, nil
	}
	err = x.complete(ctx, append(later, left...))
	if err == nil {
		said, err = admit(ctx, x.stage, f.Nodes, nodes)
		x.said = and(x.said, said)
	}
	x.restore(ctx, f.wholeGroup(x.stage.Cluster))
	return x.said, err
}

// wholeGroup reports whether all of a group were wiped, so that nobody is left who knows its
// topics.
func (f *wipe) wholeGroup(c harness.Cluster) bool {
	return slices.ContainsFunc(harness.GroupsOf(c), func(members []harness.NodeID) bool {
		return len(members) > 0 && !slices.ContainsFunc(members, func(n harness.NodeID) bool { return !f.Nodes.Wiped(n) })
	})
}
