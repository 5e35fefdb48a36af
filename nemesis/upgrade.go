package nemesis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// Upgrade is the fault that restarts one node with the other of two versions.
const Upgrade = "upgrade"

const (
	// upgradeCatchUp is how long a step waits for the previous node to catch up. Other faults may
	// prevent that, so the step then proceeds. It is shorter than patience.
	upgradeCatchUp = 8 * time.Second
	// versionTime is how long a restarted node may take to report its version, beyond its start time.
	versionTime = 10 * time.Second
)

// errRestarting delays a step until the previous one is over, however long that takes.
var errRestarting = fmt.Errorf("%w: the node of the previous step is still restarting", harness.ErrNotNow)

func upgradeKind() Kind {
	return Kind{
		Info: Info{
			Name: Upgrade, Kind: Instant, Roles: []string{RoleOne},
			Doc: "restart one node at a time with the version of --upgrade-to, then roll each back",
		},
		Harm:     histories.HarmNone,
		Downs:    true,
		Restarts: true,
		ByName:   true,
		Traits:   histories.StopsCleanly,
		Build:    func(s Spec, n *Nodes) harness.Fault { return &upgrade{Victims: Victims{s, n}} },
	}
}

// upgrade performs one step of a rolling upgrade per injection. Only Draw uses the fields after
// Victims, and the engine serializes its calls.
type upgrade struct {
	Victims
	rollingBack bool
	previous    catchUp   // follows the node of the previous step
	deadline    time.Time // for that node to catch up; zero until a step waits for it
}

// Supports implements harness.Fault.
func (f *upgrade) Supports(c harness.Cluster) error {
	if !has[harness.Upgrader](c) {
		return fmt.Errorf("fault %s needs --upgrade-to VERSION, and a target that supports upgrades: %w", f.Spec, harness.ErrUnsupported)
	}
	return cmp.Or(lacks[harness.Killer](c, f.Spec, bootAbility), f.Victims.Supports(c))
}

// Draw implements harness.Fault. It changes direction when all nodes have the same version. Leaders
// come last, because an older follower may be unable to read a newer leader's snapshot.
func (f *upgrade) Draw(ctx context.Context, c harness.Cluster, at harness.Strike) ([]harness.NodeID, error) {
	u, ok := harness.Can[harness.Upgrader](c)
	if !ok {
		return nil, f.Supports(c)
	}
	if err := f.checkPrevious(ctx, c); err != nil {
		return nil, err
	}
	pending := slices.DeleteFunc(c.Nodes(), func(n harness.NodeID) bool { return u.Upgraded(n) != f.rollingBack })
	if len(pending) == 0 {
		if !u.CanRollBack() {
			return nil, fmt.Errorf("%w: all nodes are upgraded, and the system does not support this rollback", harness.ErrNotNow)
		}
		pending, f.rollingBack = c.Nodes(), !f.rollingBack
	}
	if followers := without(pending, f.leaders(ctx, c)...); len(followers) > 0 {
		pending = followers
	}
	pending = slices.DeleteFunc(pending, func(n harness.NodeID) bool { return f.Nodes.silent(n, false) })
	if len(pending) == 0 {
		return nil, fmt.Errorf("%w: the remaining nodes are down or paused", harness.ErrNotNow)
	}
	next := pending[Random(at, streamVictims).IntN(len(pending))]
	groups, _ := harness.Can[harness.Groups](c)
	f.previous, f.deadline = catchUp{g: groups, node: next, targets: make(map[int]target)}, time.Time{}
	return []harness.NodeID{next}, nil
}

// checkPrevious returns why the node of the previous step delays the next one. A node that has exited
// stops the upgrade, so that a rollback does not hide the failure.
func (f *upgrade) checkPrevious(ctx context.Context, c harness.Cluster) error {
	n := f.previous.node
	switch {
	case n == "":
		return nil
	case f.Nodes.Down(n):
		return errRestarting
	case hasExited(ctx, c, n):
		return fmt.Errorf("%w: %s exited after its version changed", harness.ErrNotNow, n)
	case f.previous.g == nil || len(groupsWith(c, n)) == 0:
		return nil
	case f.deadline.IsZero():
		f.deadline = time.Now().Add(upgradeCatchUp)
	}
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	if time.Now().Before(f.deadline) && !f.previous.reached(ctx) {
		return fmt.Errorf("%w: %s has not caught up", harness.ErrNotNow, n)
	}
	return nil
}

// leaders returns the known leaders of the replication groups.
func (f *upgrade) leaders(ctx context.Context, c harness.Cluster) (all []harness.NodeID) {
	g, ok := harness.Can[harness.Groups](c)
	if !ok {
		return nil
	}
	for number, members := range g.Groups() {
		if states, err := f.Nodes.ask(ctx, g, group{number: number, members: members}); err == nil {
			all = append(all, f.Nodes.ofRole(states, RoleLeader)...)
		}
	}
	return all
}

// hasExited reports whether a node is known to have exited by itself.
func hasExited(ctx context.Context, c harness.Cluster, n harness.NodeID) bool {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	states, err := statesOf(ctx, c, n)
	return err == nil && slices.ContainsFunc(states, func(s harness.NodeState) bool { return !s.Up && s.Role == harness.RoleFailed })
}

// Inject implements harness.Fault. It is a restart whose effect is the change of version.
func (f *upgrade) Inject(ctx context.Context, s harness.Stage, at harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	u, ok := harness.Can[harness.Upgrader](s.Cluster)
	if !ok {
		return nil, f.Supports(s.Cluster)
	}
	if !u.CanRollBack() && slices.ContainsFunc(nodes, u.Upgraded) { // a plan names the node twice
		return nil, errors.New("the system does not support a rollback between these versions")
	}
	changes := make([]histories.VersionChange, len(nodes))
	for i, n := range nodes {
		changes[i].From, changes[i].To = u.SwitchVersion(n)
	}
	start, err := newRestart(f.Spec, f.Nodes).Inject(ctx, s, at, nodes)
	if err != nil {
		return start, err
	}
	return func(healing context.Context) (harness.Effect, error) {
		restarted, err := start(healing)
		if err != nil {
			return restarted, err
		}
		// An interrupted run does not wait for the report.
		effect, err := each(nodes, func(i int) (harness.Effect, error) { return confirmVersion(ctx, s, u, nodes[i], changes[i]) })
		return saying(effect, restarted.Text), err
	}, nil
}

// confirmVersion asks a restarted node for its version, and records the change.
func confirmVersion(ctx context.Context, s harness.Stage, u harness.Upgrader, n harness.NodeID,
	change histories.VersionChange,
) (effect harness.Effect, err error) {
	ctx, cancel := context.WithTimeout(ctx, versionTime+harness.StartTimeOf(s.Cluster))
	defer cancel()
	effect.Text = change.From + " to " + change.To
	for {
		if hasExited(ctx, s.Cluster, n) {
			effect.Text += ", but the node exited"
			break
		}
		reported, why := u.ReportedVersion(ctx, n)
		change.Reported = cmp.Or(reported, change.Reported)
		// A requested version may omit the patch number.
		if errors.Is(why, harness.ErrUnsupported) || strings.HasPrefix(reported+".", change.To+".") {
			effect.Count = 1
			break
		}
		if !harness.Sleep(ctx, drawRetry) {
			effect.Text += ", but the node reported " + cmp.Or(change.Reported, "no version")
			break
		}
	}
	note := histories.NewNote(histories.NoteVersion, string(n))
	note.Event = &histories.Event{Version: &change}
	_, err = s.Record(note)
	return effect, err
}
