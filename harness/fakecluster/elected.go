package fakecluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/assay-project/assay/harness"
)

// Elected is a Cluster that elects its leaders. It has no promotes, and an operator can change the
// members of a group. A group has a leader as long as a majority of its members is up with the
// disks that they had.
type Elected struct {
	*Cluster
	elects *elects
}

// NewElected returns an Elected cluster. The sizes are those of New.
func NewElected(opt Options, sizes ...int) Elected {
	c := New(opt, sizes...)
	c.elected = true
	e := &elects{c: c}
	for _, g := range c.groups {
		e.members = append(e.members, slices.Clone(g))
	}
	return Elected{c, e}
}

// Parts implements harness.Composed: everything that a Cluster can do, except promotes.
func (e Elected) Parts() []any {
	c := e.Cluster
	return []any{e.elects, struct {
		harness.Killer
		harness.PowerCutter
		harness.Wiper
		harness.Pauser
		harness.ClientShaper
		harness.Disks
		harness.SlowDisks
		harness.TopicMaker
	}{c, c, c, c, c, c, c, c}}
}

// elects is the part of the operator. Its fields are guarded by the mutex of the cluster.
type elects struct {
	c       *Cluster
	members [][]harness.NodeID // of each group
}

var (
	_ harness.Composed    = Elected{}
	_ harness.Groups      = (*elects)(nil)
	_ harness.Transferrer = (*elects)(nil)
	_ harness.Membership  = (*elects)(nil)
	_ harness.Recoverer   = (*elects)(nil)
)

// Groups implements harness.Groups.
func (e *elects) Groups() [][]harness.NodeID { return e.c.Groups() }

// State implements harness.Groups.
func (e *elects) State(ctx context.Context, group int, n harness.NodeID) (harness.NodeState, error) {
	s, err := e.c.State(ctx, group, n)
	e.c.mu.Lock()
	defer e.c.mu.Unlock()
	if err != nil || !s.Up {
		return s, err
	}
	lead, led := e.leader(group)
	switch {
	case !slices.Contains(e.members[group], n) || e.c.nodes[n].joining:
		s.Role, s.CaughtUp, s.Serving = harness.RoleJoining, false, false
	case led && n == lead:
		s.Role, s.Serving = harness.RoleLeader, true
	default:
		s.Role, s.Serving, s.CaughtUp = harness.RoleFollower, false, led
	}
	return s, nil
}

// leader returns who leads a group, after an election if need be.
func (e *elects) leader(group int) (harness.NodeID, bool) {
	var fit []harness.NodeID
	for _, m := range e.members[group] {
		if n := e.c.nodes[m]; n.up && !n.paused && !n.joining {
			fit = append(fit, m)
		}
	}
	if len(fit) <= len(e.members[group])/2 {
		return "", false
	}
	if !slices.Contains(fit, e.c.lead[group]) {
		e.c.lead[group] = slices.MaxFunc(fit, func(a, b harness.NodeID) int { return e.c.size(a) - e.c.size(b) })
		e.c.epoch[group]++
	}
	return e.c.lead[group], true
}

var errNobody = fmt.Errorf("the group has no leader")

// Transfer implements harness.Transferrer.
func (e *elects) Transfer(_ context.Context, group int, n harness.NodeID) error {
	e.c.mu.Lock()
	defer e.c.mu.Unlock()
	if _, led := e.leader(group); !led || !slices.Contains(e.members[group], n) || !e.c.nodes[n].up {
		e.c.call("transfer %d %s refused", group, n)
		return errNobody
	}
	e.c.call("transfer %d %s", group, n)
	e.c.lead[group] = n
	e.c.epoch[group]++
	return nil
}

// Leave implements harness.Membership.
func (e *elects) Leave(_ context.Context, group int, n harness.NodeID) error {
	e.c.mu.Lock()
	defer e.c.mu.Unlock()
	if _, led := e.leader(group); !led {
		e.c.call("leave %d %s refused", group, n)
		return errNobody
	}
	e.c.call("leave %d %s", group, n)
	e.members[group] = slices.DeleteFunc(e.members[group], func(m harness.NodeID) bool { return m == n })
	return e.c.opt.LeaveErr
}

// Join implements harness.Membership.
func (e *elects) Join(_ context.Context, group int, n harness.NodeID) error {
	e.c.mu.Lock()
	defer e.c.mu.Unlock()
	if _, led := e.leader(group); !led || !e.c.nodes[n].up {
		return errNobody
	}
	if slices.Contains(e.members[group], n) && !e.c.nodes[n].joining {
		return nil
	}
	e.c.call("join %d %s", group, n)
	e.c.nodes[n].joining = false
	if !slices.Contains(e.members[group], n) {
		e.members[group] = append(e.members[group], n)
	}
	return nil
}

// Recover implements harness.Recoverer.
func (e *elects) Recover(_ context.Context, group int, gone []harness.NodeID) (harness.Promotion, error) {
	e.c.mu.Lock()
	defer e.c.mu.Unlock()
	var left []harness.NodeID
	for _, m := range e.c.groups[group] {
		switch n := e.c.nodes[m]; {
		case slices.Contains(gone, m):
		case !n.up:
			return harness.Promotion{}, fmt.Errorf("%s may come back: %w", m, harness.ErrNotStranded)
		case !n.joining && slices.Contains(e.members[group], m):
			left = append(left, m)
		}
	}
	if len(left) == 0 && len(gone) > 0 {
		return harness.Promotion{}, harness.ErrNothingLeft
	}
	if len(left) == 0 || len(left) > len(e.members[group])/2 {
		return harness.Promotion{}, harness.ErrNotStranded
	}
	e.c.call("recover %d %s", group, left[0])
	e.members[group], e.c.lead[group] = left[:1], left[0]
	e.c.epoch[group]++
	return harness.Promotion{Group: group, Leader: left[0], Epoch: e.c.epoch[group], Forced: true, Named: true}, nil
}
