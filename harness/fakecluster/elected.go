package fakecluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/assay-project/assay/harness"
)

// Elected is a Cluster that elects its leaders. It supports membership changes instead of manual
// promotion. A group has a leader as long as a majority of its members are up with intact disks.
type Elected struct {
	*Cluster
	admin *electionAdmin
}

// NewElected returns an Elected cluster. sizes are the group sizes, as in New.
func NewElected(opt Options, sizes ...int) Elected {
	c := New(opt, sizes...)
	c.electsLeaders = true
	e := &electionAdmin{c: c}
	for _, g := range c.groups {
		e.members = append(e.members, slices.Clone(g))
	}
	return Elected{c, e}
}

// Parts implements harness.Composed. It exposes the capabilities of Cluster, except Promoter.
func (e Elected) Parts() []any {
	c := e.Cluster
	return []any{e.admin, struct {
		harness.Killer
		harness.PowerCutter
		harness.Wiper
		harness.Pauser
		harness.Network
		harness.Disks
		harness.TopicMaker
	}{c, c, c, c, c, c, c}}
}

// electionAdmin implements the admin operations of an Elected cluster. The cluster's mutex guards
// its fields.
type electionAdmin struct {
	c       *Cluster
	members [][]harness.NodeID // by group
}

var (
	_ harness.Composed    = Elected{}
	_ harness.Groups      = (*electionAdmin)(nil)
	_ harness.Transferrer = (*electionAdmin)(nil)
	_ harness.Membership  = (*electionAdmin)(nil)
	_ harness.Recoverer   = (*electionAdmin)(nil)
)

// Groups implements harness.Groups.
func (e *electionAdmin) Groups() [][]harness.NodeID { return e.c.Groups() }

// State implements harness.Groups.
func (e *electionAdmin) State(ctx context.Context, group int, n harness.NodeID) (harness.NodeState, error) {
	s, err := e.c.State(ctx, group, n)
	e.c.mu.Lock()
	defer e.c.mu.Unlock()
	if err != nil || !s.Up {
		return s, err
	}
	leader, hasLeader := e.ensureLeader(group)
	switch {
	case !slices.Contains(e.members[group], n) || e.c.nodes[n].joining:
		s.Role, s.CaughtUp, s.Serving = harness.RoleJoining, false, false
	case hasLeader && n == leader:
		s.Role, s.Serving = harness.RoleLeader, true
	default:
		s.Role, s.Serving, s.CaughtUp = harness.RoleFollower, false, hasLeader
	}
	return s, nil
}

// ensureLeader returns a group's leader, and elects one if necessary. It returns false if the group
// has no quorum.
func (e *electionAdmin) ensureLeader(group int) (harness.NodeID, bool) {
	var eligible []harness.NodeID
	for _, m := range e.members[group] {
		if n := e.c.nodes[m]; n.up && !n.paused && !n.joining {
			eligible = append(eligible, m)
		}
	}
	if len(eligible) <= len(e.members[group])/2 {
		return "", false
	}
	if !slices.Contains(eligible, e.c.leaders[group]) {
		e.c.leaders[group] = slices.MaxFunc(eligible, func(a, b harness.NodeID) int {
			return e.c.messageCount(a) - e.c.messageCount(b)
		})
		e.c.epochs[group]++
	}
	return e.c.leaders[group], true
}

var errNoLeader = fmt.Errorf("the group has no leader")

// Transfer implements harness.Transferrer.
func (e *electionAdmin) Transfer(_ context.Context, group int, n harness.NodeID) error {
	e.c.mu.Lock()
	defer e.c.mu.Unlock()
	if _, hasLeader := e.ensureLeader(group); !hasLeader || !slices.Contains(e.members[group], n) || !e.c.nodes[n].up {
		e.c.recordCall("transfer %d %s refused", group, n)
		return errNoLeader
	}
	e.c.recordCall("transfer %d %s", group, n)
	e.c.leaders[group] = n
	e.c.epochs[group]++
	return nil
}

// Leave implements harness.Membership.
func (e *electionAdmin) Leave(_ context.Context, group int, n harness.NodeID) error {
	e.c.mu.Lock()
	defer e.c.mu.Unlock()
	if _, hasLeader := e.ensureLeader(group); !hasLeader {
		e.c.recordCall("leave %d %s refused", group, n)
		return errNoLeader
	}
	e.c.recordCall("leave %d %s", group, n)
	e.members[group] = slices.DeleteFunc(e.members[group], func(m harness.NodeID) bool { return m == n })
	return e.c.opt.LeaveErr
}

// Join implements harness.Membership.
func (e *electionAdmin) Join(_ context.Context, group int, n harness.NodeID) error {
	e.c.mu.Lock()
	defer e.c.mu.Unlock()
	if _, hasLeader := e.ensureLeader(group); !hasLeader || !e.c.nodes[n].up {
		return errNoLeader
	}
	if slices.Contains(e.members[group], n) && !e.c.nodes[n].joining {
		return nil
	}
	e.c.recordCall("join %d %s", group, n)
	e.c.nodes[n].joining = false
	if !slices.Contains(e.members[group], n) {
		e.members[group] = append(e.members[group], n)
	}
	return nil
}

// Recover implements harness.Recoverer. It forces a single-node quorum if too few members still
// have their disks to elect a leader.
func (e *electionAdmin) Recover(_ context.Context, group int, lostDisks []harness.NodeID) (harness.Promotion, error) {
	e.c.mu.Lock()
	defer e.c.mu.Unlock()
	var survivors []harness.NodeID
	for _, m := range e.c.groups[group] {
		switch n := e.c.nodes[m]; {
		case slices.Contains(lostDisks, m):
		case !n.up:
			return harness.Promotion{}, fmt.Errorf("%s may come back: %w", m, harness.ErrNotStranded)
		case !n.joining && slices.Contains(e.members[group], m):
			survivors = append(survivors, m)
		}
	}
	if len(survivors) == 0 && len(lostDisks) > 0 {
		return harness.Promotion{}, harness.ErrNothingLeft
	}
	if len(survivors) == 0 || len(survivors) > len(e.members[group])/2 {
		return harness.Promotion{}, harness.ErrNotStranded
	}
	e.c.recordCall("recover %d %s", group, survivors[0])
	e.members[group], e.c.leaders[group] = survivors[:1], survivors[0]
	e.c.epochs[group]++
	return harness.Promotion{Group: group, Leader: survivors[0], Epoch: e.c.epochs[group], Forced: true, Named: true}, nil
}
