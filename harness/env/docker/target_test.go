package docker

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/nodes/agent"
)

// newUnstartedCluster creates a probe cluster after applying change to its target.System.
func newUnstartedCluster(t *testing.T, p probeTarget, change func(*target.System)) (*Cluster, error) {
	t.Helper()
	tgt := p.target()
	tgt.New = func(c target.Config, place target.Place) (*target.System, error) {
		sys := p.system(c.Nodes, place)
		change(sys)
		return sys, nil
	}
	return New(Config{Target: tgt, Config: target.Config{Nodes: 3}, RunID: "idle"})
}

func TestNewRejectsInvalidSystem(t *testing.T) {
	for want, change := range map[string]func(*target.System){
		"target probes: it does not run in containers": func(s *target.System) { s.Container = nil },
		"it has no nodes":              func(s *target.System) { s.Nodes = nil },
		"300 nodes do not fit":         func(s *target.System) { s.Nodes = target.NodeNames(300) },
		`two nodes have the name "n2"`: func(s *target.System) { s.Nodes = []harness.NodeID{"n1", "n2", "n2"} },
		`bad node "../n1" (want only`:  func(s *target.System) { s.Nodes = []harness.NodeID{"../n1"} },
		"it declares no port":          func(s *target.System) { s.Ports = nil },
		`port "x" has the number 0`:    func(s *target.System) { s.Ports = []target.Port{{Name: "x"}} },
		"it opens no clients":          func(s *target.System) { s.Open = nil },
	} {
		_, err := newUnstartedCluster(t, probeTarget{}, change)
		require.ErrorContains(t, err, want)
		require.Equal(t, strings.Contains(want, "does not run in containers"), errors.Is(err, harness.ErrUnsupported), want)
	}
	_, err := New(Config{RunID: "x"})
	require.ErrorContains(t, err, "needs a target")
	wantErr := errors.New("no such mode")
	_, err = New(Config{RunID: "x", Target: &target.Target{New: func(target.Config, target.Place) (*target.System, error) { return nil, wantErr }}})
	require.ErrorIs(t, err, wantErr)
}

func TestNewContainerSpec(t *testing.T) {
	good := target.Container{Command: []string{"/bin/node", "--config", "f"}, Data: "/data", Env: []string{"A=1", "B="}, Files: map[string][]byte{"/f": []byte("abc")}}
	s, err := newContainerSpec(good)
	require.NoError(t, err)
	require.Equal(t, []string{"agent", "run-node", "--", "/bin/node", "--config", "f"}, s.args)
	require.Equal(t, "/data", s.dataDir)
	require.Equal(t, int64(3), s.fileBytes)
	require.Equal(t, "1", s.env["A"])
	require.Contains(t, s.env, "B")
	require.Contains(t, s.env, agent.ContainerEnv)
	for want, change := range map[string]func(*target.Container){
		"its data is at":         func(c *target.Container) { c.Data = "data" },
		`its data is at "/"`:     func(c *target.Container) { c.Data = "/" },
		"clean absolute path":    func(c *target.Container) { c.Files = map[string][]byte{"f": nil} },
		`variable "A" (want`:     func(c *target.Container) { c.Env = []string{"A"} },
		`variable "=1" (want`:    func(c *target.Container) { c.Env = []string{"=1"} },
		"assay does not reserve": func(c *target.Container) { c.Env = []string{agent.FilesEnv + "={}"} },
		"neither an image":       func(c *target.Container) { c.Command = nil },
	} {
		bad := good
		change(&bad)
		_, err := newContainerSpec(bad)
		require.ErrorContains(t, err, want)
	}
}

// The test checks the addresses that target.Place returns while the target is constructed, before
// the cluster starts, and once the cluster has a subnet.
func TestTargetSeesNodeAddresses(t *testing.T) {
	var place target.Place
	p := probeTarget{}
	tgt := p.target()
	tgt.New = func(c target.Config, given target.Place) (*target.System, error) {
		place = given
		require.Equal(t, "n1:probe", given.Addr("n1", probePort), "the port numbers are not known yet")
		_, err := given.Dial(t.Context(), "tcp", given.Addr("n1", probePort))
		require.ErrorContains(t, err, "was not started")
		return p.system(c.Nodes, given), nil
	}
	c, err := New(Config{Target: tgt, Config: target.Config{Nodes: 2}, RunID: "idle"})
	require.NoError(t, err)
	require.Equal(t, "n2:7000", place.Addr("n2", probePort))
	require.Equal(t, "n2:other", place.Addr("n2", "other"))
	require.Equal(t, "n9:7000", place.Addr("n9", probePort))
	require.False(t, c.nodeIP("n1").IsValid())
	_, err = c.Open(t.Context(), 0)
	require.ErrorContains(t, err, "was not started")
	require.NoError(t, c.Stop(t.Context()))
	c.subnet = netip.MustParsePrefix("10.176.0.0/24")
	require.Equal(t, "10.176.0.11:7000", place.Addr("n2", probePort))
	require.Equal(t, "n9:7000", place.Addr("n9", probePort))
}

// fakeAdmin is an admin client that implements harness.Groups and records which nodes were queried.
type fakeAdmin struct{ queried []harness.NodeID }

func (admin *fakeAdmin) Groups() [][]harness.NodeID { return [][]harness.NodeID{{"n1", "n2"}, {"n1"}} }

func (admin *fakeAdmin) State(_ context.Context, group int, n harness.NodeID) (harness.NodeState, error) {
	admin.queried = append(admin.queried, n)
	return harness.NodeState{Node: n, Group: group, Up: true, Role: harness.RoleLeader}, nil
}

// fakePromoter also implements harness.Promoter.
type fakePromoter struct{ fakeAdmin }

func (*fakePromoter) Promote(_ context.Context, group int, n harness.NodeID, _ bool) (harness.Promotion, error) {
	return harness.Promotion{Group: group, Leader: n}, nil
}

// A cluster has exactly the container capabilities plus those of the target's admin client.
func TestClusterCapabilities(t *testing.T) {
	type capabilities struct{ containers, groups, promoter, topics bool }
	for name, tc := range map[string]struct {
		operator any
		want     capabilities
	}{
		"no operator": {nil, capabilities{containers: true}},
		"groups":      {&fakeAdmin{}, capabilities{containers: true, groups: true}},
		"promoter":    {&fakePromoter{}, capabilities{containers: true, groups: true, promoter: true}},
	} {
		t.Run(name, func(t *testing.T) {
			c, err := newUnstartedCluster(t, probeTarget{operator: tc.operator}, func(*target.System) {})
			require.NoError(t, err)
			got := capabilities{containers: hasCapability[harness.Killer](c) && hasCapability[harness.Wiper](c) && hasCapability[harness.Pauser](c) &&
				hasCapability[harness.Network](c)}
			got.groups, got.promoter, got.topics = hasCapability[harness.Groups](c), hasCapability[harness.Promoter](c), hasCapability[harness.TopicMaker](c)
			require.Equal(t, tc.want, got)
			require.False(t, hasCapability[harness.PowerCutter](c) || hasCapability[harness.Disks](c), "containers cannot cut power or break disks")
		})
	}
	c, err := newUnstartedCluster(t, probeTarget{}, func(*target.System) {})
	require.NoError(t, err)
	require.Equal(t, [][]harness.NodeID{{"n1", "n2", "n3"}}, harness.GroupsOf(c))
	require.Equal(t, []harness.NodeID{"n1", "n2", "n3"}, c.Nodes())
	c, err = newUnstartedCluster(t, probeTarget{operator: &fakePromoter{}}, func(*target.System) {})
	require.NoError(t, err)
	require.Equal(t, [][]harness.NodeID{{"n1", "n2"}, {"n1"}}, harness.GroupsOf(c))
	p, _ := harness.Can[harness.Promoter](c)
	promoted, err := p.Promote(t.Context(), 1, "n1", false)
	require.NoError(t, err)
	require.Equal(t, harness.NodeID("n1"), promoted.Leader)
}

func hasCapability[T any](c harness.Cluster) bool {
	_, ok := harness.Can[T](c)
	return ok
}

// The admin client is not queried for nodes that are known to be down.
func TestStateOfDownNodeSkipsAdminClient(t *testing.T) {
	admin := &fakeAdmin{}
	f := startFixtureFor(t, probeTarget{operator: admin}, 2)
	groups, ok := harness.Can[harness.Groups](f.cluster)
	require.True(t, ok)
	state := func(n harness.NodeID) harness.NodeState {
		s, err := groups.State(t.Context(), 1, n)
		require.NoError(t, err)
		return s
	}
	require.Equal(t, harness.NodeState{Node: "n1", Group: 1, Up: true, Role: harness.RoleLeader}, state("n1"))

	_, err := f.cluster.Kill(t.Context(), "n1")
	require.NoError(t, err)
	require.Equal(t, harness.NodeState{Node: "n1", Group: 1, Detail: "node n1 is down: it was killed"}, state("n1"))
	require.True(t, state("n2").Up)
	require.NoError(t, f.cluster.Boot(t.Context(), "n1"))
	require.True(t, state("n1").Up)
	_, err = f.cluster.Shutdown(t.Context(), "n1")
	require.NoError(t, err)
	require.Equal(t, "node n1 is down: it was shut down", state("n1").Detail)
	require.NoError(t, f.cluster.Boot(t.Context(), "n1"))

	_, err = callOnce(t.Context(), f.cluster.dial, f.addr("n1"), request{Op: "exit", N: 7})
	require.Error(t, err)
	require.Eventually(t, func() bool {
		s, err := f.cluster.engine.containerState(t.Context(), f.cluster.nodes[0])
		return err == nil && !s.Running
	}, 10*time.Second, 10*time.Millisecond)
	effect, err := f.cluster.Kill(t.Context(), "n1")
	require.NoError(t, err)
	require.Zero(t, effect)
	failed := harness.NodeState{Node: "n1", Group: 1, Role: harness.RoleFailed, Detail: "node n1 is down: it exited unexpectedly with exit code 7"}
	require.Equal(t, failed, state("n1"))
	_, err = f.cluster.Wipe(t.Context(), "n1")
	require.NoError(t, err)
	require.Equal(t, failed, state("n1"), "a later fault does not overwrite the exit reason")

	require.NoError(t, f.cluster.Boot(t.Context(), "n1"))
	f.call("n1", request{Op: "poison"})
	_, err = f.cluster.Kill(t.Context(), "n1")
	require.NoError(t, err)
	require.ErrorIs(t, f.cluster.Boot(t.Context(), "n1"), harness.ErrNodeExited)
	failed.Detail = "node n1 is down: it exited unexpectedly with exit code 1: the disk is damaged"
	require.Equal(t, failed, state("n1"))
	require.Equal(t, []harness.NodeID{"n1", "n2", "n1"}, admin.queried)
}
