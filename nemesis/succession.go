package nemesis

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
)

// Waits of an operator who gives a group a leader.
const (
	// forceAfter is how long a safe promote is tried after a wipe before one is forced.
	forceAfter = 2500 * time.Millisecond
	// forceGiveUp is how long a forced promote is tried.
	forceGiveUp = 10 * time.Second
	// lull is how long nobody leads a group whose members are all up before that counts as final: a
	// leader that was restarted leads again by itself.
	lull = 2 * time.Second
)

// leaderless returns the groups that lose their leader with these nodes, in order. It also returns
// groups that may lose it: no member says that it leads, and a silent one may be the leader and
// come back by itself. If the cluster cannot promote nodes, it returns none.
func (t *Nodes) leaderless(ctx context.Context, c harness.Cluster, nodes []harness.NodeID) (lost, doubtful []int, err error) {
	g, ok := harness.Can[harness.Groups](c)
	if !ok || !has[harness.Promoter](c) {
		return nil, nil, nil
	}
	struck := func(n harness.NodeID) bool { return slices.Contains(nodes, n) }
	for number, members := range g.Groups() {
		if !slices.ContainsFunc(members, struck) {
			continue
		}
		states, err := t.ask(t.skipping(ctx, c, nodes...), g, group{number, members}, nodes...)
		if err != nil {
			return nil, nil, err
		}
		lead, led := t.leaderOf(states)
		switch {
		case led && !struck(lead):
		case !led && slices.ContainsFunc(states, func(s harness.NodeState) bool { return !s.Up && !struck(s.Node) }):
			doubtful = append(doubtful, number)
		default:
			lost = append(lost, number)
		}
	}
	return lost, doubtful, nil
}

// succession gives groups a new leader: those whose leader was wiped, and those that a refused
// promote left without one.
type succession struct {
	stage harness.Stage
	nodes *Nodes
	waits context.Context // ends when the run is not to be made to wait any more
	// refused: a promote was refused and nothing was destroyed. So everybody comes back, and
	// nothing is forced.
	refused bool

	said     string
	promoted int  // groups
	empty    bool // some group has nothing left: whoever leads it now has an empty disk
	forced   bool // some promote was forced, and may have lost that topics were made
}

// vacancy says whether a group needs an operator to get a leader. force: if it must be, by force.
type vacancy func(ctx context.Context, g harness.Groups, number int) (vacant, force bool, err error)

// replace promotes in those of the groups that have lost their leader, while it is away. It returns
// the groups of which nobody is left who could lead.
func (x *succession) replace(ctx context.Context, groups []int) (left []int, err error) {
	return left, x.promote(ctx, groups, func(ctx context.Context, g harness.Groups, number int) (vacant, force bool, err error) {
		if !slices.ContainsFunc(g.Groups()[number], func(m harness.NodeID) bool { return !x.nodes.Wiped(m) }) {
			left = append(left, number) // all were wiped: they begin anew as they are configured
			return false, false, nil
		}
		vacant, err = x.needed(ctx, g, number)
		return vacant, true, err
	})
}

// complete promotes in those of the groups that nobody leads though every member is back.
func (x *succession) complete(ctx context.Context, groups []int) error {
	return x.promote(ctx, groups, x.abandoned)
}

// promote promotes in those of the groups that are vacant, as an operator would: safely or, if that
// cannot be had, by force. That a group takes no leader is the system's doing and no error.
func (x *succession) promote(ctx context.Context, groups []int, vacant vacancy) error {
	g, ok := harness.Can[harness.Groups](x.stage.Cluster)
	if !ok || !has[harness.Promoter](x.stage.Cluster) {
		return nil
	}
	for _, number := range groups {
		is, force, err := vacant(ctx, g, number)
		if err == nil && is {
			err = x.promoteOne(ctx, number, force && !x.refused)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// needed waits until a group has a member that is up and can lead. It returns whether there is one,
// and no leader. Members that are down or frozen come back first. Otherwise a wiped node would come
// back and find no leader to follow. If no other member has any data, any member that is up will
// do.
func (x *succession) needed(ctx context.Context, g harness.Groups, number int) (bool, error) {
	for start := time.Now(); ; {
		states, err := harness.States(ctx, g, number, g.Groups()[number])
		if err != nil {
			return false, err
		}
		if _, led := harness.LeaderOf(states); led {
			return false, nil
		}
		if slices.ContainsFunc(states, func(s harness.NodeState) bool { return s.Up && s.Role != harness.RoleJoining }) {
			return true, nil
		}
		if !harness.Sleep(x.waits, drawRetry) {
			return false, nil
		}
		if time.Since(start) >= patience+harness.StartTimeOf(x.stage.Cluster) {
			up := slices.ContainsFunc(states, func(s harness.NodeState) bool { return s.Up })
			x.empty = x.empty || up
			return up, nil
		}
	}
}

// abandoned waits until it is clear whether a group will stay without a leader. force says that a
// promote may be forced. For that, every member must be up, except those that cannot start with a
// damaged log. After a refused promote, an absent member may have recorded its epoch. When that
// member is back, the present leader stops. The same happens if the leader does not know of a newer
// epoch yet.
func (x *succession) abandoned(ctx context.Context, g harness.Groups, number int) (vacant, force bool, err error) {
	start := time.Now()
	complete := start // since when all members are up
	away := false     // one was not
	for {
		states, err := harness.States(ctx, g, number, g.Groups()[number])
		if err != nil {
			return false, false, err
		}
		if slices.ContainsFunc(states, func(s harness.NodeState) bool { return !s.Up && !x.nodes.flipped(s.Node) }) {
			complete, away = time.Now(), true
		}
		lead, led := harness.LeaderOf(states)
		if led && !slices.ContainsFunc(states, func(s harness.NodeState) bool { return s.Up && s.Epoch > lead.Epoch }) {
			final := !away || time.Since(complete) >= lull || time.Since(start) >= patience
			if !x.refused || final || !harness.Sleep(x.waits, drawRetry) {
				return false, false, nil
			}
			continue
		}
		if time.Since(complete) >= lull || time.Since(start) >= patience {
			x.empty = x.empty || !slices.ContainsFunc(states, func(s harness.NodeState) bool { return s.Role != harness.RoleJoining })
			return true, time.Since(complete) >= lull, nil
		}
		if !harness.Sleep(x.waits, drawRetry) {
			return false, false, nil
		}
	}
}

// promoteOne promotes in one group. That it is refused is noted.
func (x *succession) promoteOne(ctx context.Context, number int, force bool) error {
	order := harness.Order{Group: number, Safe: patience}
	if force {
		order = harness.Order{Group: number, Safe: forceAfter, Force: forceGiveUp}
	}
	members := harness.GroupsOf(x.stage.Cluster)[number]
	order.Away = func() []harness.NodeID { return x.nodes.away(members) }
	done, err := x.stage.Promote(ctx, order)
	if err != nil {
		x.said = and(x.said, fmt.Sprintf("promotion in group %d failed: %v", number, err))
		_, err = x.stage.Record(harness.RefusalNote(number, err))
		return err
	}
	x.promoted++
	x.forced = x.forced || done.Forced
	x.said = and(x.said, fmt.Sprintf("then promotion in group %d: %s", number, done))
	return nil
}

// restoreTime bounds the making of topics that a group has lost.
const restoreTime = 5 * time.Second

// restore makes the topics again that groups may have lost, as an operator would. all: they have
// lost everything. That it fails is the system's doing and no error.
func (x *succession) restore(ctx context.Context, all bool) {
	if x.stage.Restore == nil || !all && !x.empty && !x.forced {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, restoreTime)
	defer cancel()
	said := "topics recreated"
	if err := x.stage.Restore(ctx); err != nil {
		said = fmt.Sprintf("the topics could not be recreated: %v", err)
	}
	x.said = and(x.said, said)
}

// insisting returns a restore that, when it has failed, goes on trying in the background. Other
// faults may keep a group from serving for longer than a strike waits, and clients of a topic that
// nobody makes again would stall through no fault of the system.
func (c *crew) insisting(restore func(context.Context) error) func(context.Context) error {
	again := func() (err error) {
		defer harness.Guard("recreating the topics", &err)
		for failed := true; failed && harness.Sleep(c.watching, drawRetry); {
			ctx, cancel := context.WithTimeout(c.watching, restoreTime)
			why := restore(ctx)
			cancel()
			failed = why != nil
			c.s.Logger.Info("retrying topic creation", "err", why)
		}
		return nil
	}
	return func(ctx context.Context) error {
		err := restore(ctx)
		if err != nil {
			c.watches.Go(func() { c.fail(again()) })
		}
		return err
	}
}
