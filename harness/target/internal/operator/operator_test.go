package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/nodes/ownadmin"
)

type id = harness.NodeID

// fakeNode is a server that needs a format to join, and a rejoin to follow another leader.
type fakeNode struct {
	up, hasData, leads, lags bool
	position                 int64
	failsToPrepare           bool
}

// fakeCluster is an environment and its servers.
type fakeCluster struct {
	*Operator
	mu    sync.Mutex
	nodes map[id]*fakeNode
	steps []string
}

// runCluster forms a cluster whose acknowledgements need two flushed copies, and calls test.
func runCluster(t *testing.T, size int, configure func(*Config), test func(*testing.T, *fakeCluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &fakeCluster{nodes: make(map[id]*fakeNode)}
		config := Config{
			Brokers: target.NodeNames(size), Groups: fakeGroups{c}, InOrder: true, Joins: true, HasRejoin: true, Copies: 2, Flushed: true,
			Probe: func(context.Context, id) error { return nil },
			Place: target.Place{
				Restart: func(_ context.Context, n id) error { return c.start(n) },
				Stop:    func(_ context.Context, n id) (bool, error) { return c.kill(n), nil },
				Wiper:   c,
				IsEmpty: func(n id) bool { return !c.change(n, func(*fakeNode) {}).hasData },
			},
			Calls: ownadmin.Calls{
				Setup: func(_ context.Context, on string, joining []string) error {
					return c.record("setup %v on %s", joining, on)
				},
				Promote: func(_ context.Context, n string) error {
					c.change(id(n), func(f *fakeNode) { f.leads = true })
					return c.record("promote %s", n)
				},
			},
		}
		if configure != nil {
			configure(&config)
		}
		for _, n := range config.Brokers {
			c.nodes[n] = &fakeNode{}
		}
		c.Operator = New(config)
		defer c.Close()
		var starts sync.WaitGroup
		for _, n := range slices.Backward(config.Brokers) {
			starts.Go(func() { assert.NoError(t, errors.Join(c.AwaitTurn(t.Context(), n), c.start(n))) })
		}
		starts.Wait()
		require.NoError(t, c.SetUp(t.Context()))
		c.Formed()
		test(t, c)
	})
}

// change changes a node, and returns its earlier state.
func (c *fakeCluster) change(n id, change func(*fakeNode)) fakeNode {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := *c.nodes[n]
	change(c.nodes[n])
	return before
}

func (c *fakeCluster) record(format string, args ...any) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.steps = append(c.steps, fmt.Sprintf(format, args...))
	return nil
}

// settle lets the operator work, and returns the steps since the last call.
func (c *fakeCluster) settle() []string {
	time.Sleep(5 * time.Second)
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	steps := c.steps
	c.steps = nil
	return steps
}

func (c *fakeCluster) kill(n id) (wasUp bool) {
	return c.change(n, func(f *fakeNode) { f.up = false }).up
}
func (c *fakeCluster) wipe(n id) { c.change(n, func(f *fakeNode) { *f = fakeNode{lags: f.lags} }) }

func (c *fakeCluster) Wipe(_ context.Context, n id) (harness.Effect, error) {
	c.wipe(n)
	return harness.Effect{}, c.record("wipe %s", n)
}

func (c *fakeCluster) start(n id) (err error) {
	defer func() { c.Started(n, err) }()
	s, err := c.Plan(n)
	if err != nil {
		return err
	}
	if isPrepared := s.Empty || s.Rejoin; isPrepared && c.change(n, func(*fakeNode) {}).failsToPrepare {
		return fmt.Errorf("%w: no route", target.ErrNotPrepared)
	}
	c.change(n, func(f *fakeNode) { f.up, f.hasData, f.leads = true, true, s.Bootstrap || f.leads && !s.Rejoin })
	switch {
	case s.Bootstrap:
		return c.record("%s bootstraps", n)
	case s.Empty:
		return c.record("%s joins %s", n, s.Join)
	case s.Rejoin:
		return c.record("%s rejoins %s", n, s.Leader)
	}
	return c.record("%s restarts", n)
}

func (c *fakeCluster) promote(t *testing.T, n id, force bool, unreachable ...id) (harness.Promotion, error) {
	return promoter{o: c.Operator}.Promote(harness.WithUnreachable(t.Context(), unreachable), 0, n, force)
}

type fakeGroups struct{ c *fakeCluster }

func (g fakeGroups) Groups() [][]id { return [][]id{g.c.Brokers} }

func (g fakeGroups) State(_ context.Context, _ int, n id) (harness.NodeState, error) {
	g.c.mu.Lock()
	defer g.c.mu.Unlock()
	own := g.c.nodes[n]
	s := harness.NodeState{Up: own.up, Role: harness.RoleFollower, End: own.position}
	for _, other := range g.c.nodes {
		s.CaughtUp = s.CaughtUp || own.up && !own.lags && other.up && other.leads
	}
	if own.leads {
		s.Role = harness.RoleLeader
	}
	if !own.up {
		s.Role = ""
	}
	return s, nil
}

func TestEmptyDisksBootstrapOrJoin(t *testing.T) {
	runCluster(t, 3, nil, func(t *testing.T, c *fakeCluster) {
		require.Equal(t, []string{"n1 bootstraps", "n2 joins n1", "n3 joins n1", "setup [n2 n3] on n1"}, c.settle())

		c.kill("n1")
		c.wipe("n2")
		require.ErrorIs(t, c.start("n2"), harness.ErrNodeExited)
		require.Empty(t, c.settle(), "n2 waits for the leader, which the fault keeps down")
		require.NoError(t, runInterface{c.Operator}.FailedStep("n2"))
		require.NoError(t, c.start("n1"))
		require.Equal(t, []string{"n1 restarts", "n2 joins n1", "setup [n2] on n1"}, c.settle())

		c.wipe("n1")
		require.Error(t, c.start("n1"))
		require.Empty(t, c.settle(), "a second bootstrap would create a second cluster")
		c.wipe("n2")
		c.wipe("n3")
		require.Equal(t, []string{"n1 bootstraps", "setup [] on n1"}, c.settle())
	})
}

func TestWipedNodeJoinsAnElectedLeader(t *testing.T) {
	runCluster(t, 3, func(c *Config) { c.Calls = ownadmin.Calls{} }, func(t *testing.T, c *fakeCluster) {
		c.settle()
		c.wipe("n1")
		c.change("n3", func(f *fakeNode) { f.leads = true })
		require.NoError(t, c.start("n1"))
		require.Equal(t, []string{"n1 joins n3"}, c.settle())
	})
}

func TestOtherNodesFollowAPromotedLeader(t *testing.T) {
	runCluster(t, 4, nil, func(t *testing.T, c *fakeCluster) {
		c.settle()
		c.kill("n4")
		c.change("n3", func(f *fakeNode) { f.lags = true })
		c.change("n1", func(f *fakeNode) { f.failsToPrepare = true })
		_, err := c.promote(t, "n2", true)
		require.NoError(t, err)
		require.Equal(t, []string{"promote n2", "n3 rejoins n2"}, c.settle())
		require.ErrorContains(t, runInterface{c.Operator}.FailedStep("n1"), "no route")

		c.change("n1", func(f *fakeNode) { f.failsToPrepare = false })
		require.Equal(t, []string{"n1 rejoins n2"}, c.settle(), "a deposed leader never runs without its rejoin")
		require.NoError(t, runInterface{c.Operator}.FailedStep("n1"))

		require.NoError(t, c.start("n4"))
		state, _ := c.ReportedGroups().State(t.Context(), 0, "n4")
		require.False(t, state.CaughtUp)
		require.Equal(t, []string{"n4 restarts", "n4 rejoins n2"}, c.settle())

		c.change("n2", func(f *fakeNode) { f.leads = false })
		require.Equal(t, []string{"promote n2"}, c.settle(), "a crash has undone the promotion")
	})
}

func TestNodeThatCannotRejoinIsReplacedOnlyIfOthersHaveItsData(t *testing.T) {
	runCluster(t, 3, nil, func(t *testing.T, c *fakeCluster) {
		c.settle()
		c.change("n1", func(f *fakeNode) { f.failsToPrepare = true })
		c.change("n3", func(f *fakeNode) { f.lags = true })
		_, err := c.promote(t, "n2", false)
		require.NoError(t, err)
		require.Equal(t, []string{"promote n2", "n3 rejoins n2"}, c.settle())
		c.change("n3", func(f *fakeNode) { f.lags = false })
		require.Equal(t, []string{"wipe n1", "n1 joins n2", "setup [n1] on n2"}, c.settle())
	})
}

// The checkers take a stopped or paused node as proof that it has stored nothing.
func TestNodeStaysDownDuringItsFault(t *testing.T) {
	runCluster(t, 3, nil, func(t *testing.T, c *fakeCluster) {
		c.settle()
		ends := runInterface{c.Operator}.FaultBegins([]id{"n1"}, histories.HarmNone)
		_, err := c.promote(t, "n2", false)
		require.NoError(t, err)
		require.Equal(t, []string{"promote n2", "n3 rejoins n2"}, c.settle())
		ends()
		require.Equal(t, []string{"n1 rejoins n2"}, c.settle())
	})
}

// A safe promotion allows no loss, and a forced one does. So either mistake gives a wrong verdict.
func TestWhichPromotionsAreSafe(t *testing.T) {
	restart := func(c *fakeCluster) { c.kill("n1"); c.kill("n2"); _ = c.start("n2") }
	damage := func(harm histories.Harm) func(*fakeCluster) {
		return func(c *fakeCluster) {
			runInterface{c.Operator}.FaultBegins([]id{"n2"}, harm)()
			restart(c)
		}
	}
	for name, test := range map[string]struct {
		configure   func(*Config)
		before      func(*fakeCluster)
		named       id
		unreachable []id
		rejection   string
	}{
		"all followers respond": {},
		"a dead leader":         {before: func(c *fakeCluster) { c.kill("n1") }},
		"a flushed restart":     {before: restart},
		"a written restart":     {before: restart, configure: func(c *Config) { c.Flushed = false }},
		"a cached restart":      {before: restart, configure: func(c *Config) { c.Cached = true }, rejection: "1 followers"},
		"a flushed power loss":  {before: damage(histories.HarmUnsynced)},
		"a written power loss":  {before: damage(histories.HarmUnsynced), configure: func(c *Config) { c.Flushed = false }, rejection: "1 followers"},
		"a corrupt follower":    {before: damage(histories.HarmBits), rejection: "1 followers"},
		"a dead follower":       {before: func(c *fakeCluster) { c.kill("n2") }, rejection: "1 followers"},
		"an isolated follower":  {unreachable: []id{"n2"}, rejection: "1 followers"},
		"one of all copies":     {unreachable: []id{"n2"}, configure: func(c *Config) { c.Copies = 3 }},
		"one of two voters":     {configure: func(c *Config) { c.Observers = []id{"n2"} }, before: func(c *fakeCluster) { c.kill("n2") }},
		"a single copy":         {configure: func(c *Config) { c.Copies = 1 }, rejection: "never be safe"},
		"a lagging candidate":   {named: "n2", before: func(c *fakeCluster) { c.kill("n1") }, rejection: "n2 is behind n3"},
		"a rebuilt follower":    {before: func(c *fakeCluster) { c.wipe("n2"); _ = c.start("n2"); c.settle() }},
		"an unfinished rebuild": {rejection: "1 followers", before: func(c *fakeCluster) {
			c.wipe("n2")
			c.change("n2", func(f *fakeNode) { f.lags = true })
			_ = c.start("n2")
			c.settle()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, 3, test.configure, func(t *testing.T, c *fakeCluster) {
				c.change("n3", func(f *fakeNode) { f.position = 1 })
				if test.before != nil {
					test.before(c)
				}
				c.settle()
				promotion, err := c.promote(t, test.named, false, test.unreachable...)
				if test.rejection != "" {
					require.ErrorIs(t, err, harness.ErrUnsafePromote)
					require.ErrorContains(t, err, test.rejection)
					require.Empty(t, c.settle(), "a rejection changes nothing")
					promotion, err = c.promote(t, test.named, true, test.unreachable...)
				}
				require.NoError(t, err)
				isSafe := test.rejection == ""
				leader := cmp.Or(test.named, "n3")
				require.Equal(t, harness.Promotion{Leader: leader, Epoch: 1, Safe: isSafe, Forced: !isSafe, Named: test.named != ""}, promotion)
			})
		})
	}
}

func TestFollowersAreComparedAfterTheLeaderHasStopped(t *testing.T) {
	runCluster(t, 3, nil, func(t *testing.T, c *fakeCluster) {
		c.settle()
		c.change("n3", func(f *fakeNode) { f.position = 1 })
		_, err := c.promote(t, "n2", false)
		require.ErrorContains(t, err, "n2 is behind n3")
		require.Equal(t, []string{"n1 restarts"}, c.settle())
	})
}
