package shardlog_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/docs/guide/shardlog"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
)

// modifiedTarget returns the shardlog target, with modify applied to each system that it creates.
func modifiedTarget(modify func(*target.System, target.Place)) *target.Target {
	t := shardlog.Target()
	newSystem := t.New
	t.New = func(c target.Config, at target.Place) (*target.System, error) {
		s, err := newSystem(c, at)
		modify(s, at)
		return s, err
	}
	return t
}

// flooder is a custom capability.
type flooder interface {
	// Flood sends a node garbage bytes, and returns how many.
	Flood(ctx context.Context, n harness.NodeID) (int, error)
}

// operator reports each node as the leader of its own replication group. It implements flooder.
type operator struct {
	nodes []harness.NodeID
	at    target.Place
}

func (o operator) Groups() (groups [][]harness.NodeID) {
	for _, n := range o.nodes {
		groups = append(groups, []harness.NodeID{n})
	}
	return groups
}

func (o operator) State(ctx context.Context, _ int, n harness.NodeID) (harness.NodeState, error) {
	conn, err := o.at.Dial(ctx, "tcp", o.at.Addr(n, "log"))
	if err != nil {
		return harness.NodeState{Detail: err.Error()}, nil
	}
	return harness.NodeState{Up: true, Role: harness.RoleLeader, Serving: true}, conn.Close()
}

func (o operator) Flood(ctx context.Context, n harness.NodeID) (int, error) {
	conn, err := o.at.Dial(ctx, "tcp", o.at.Addr(n, "log"))
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	return conn.Write(make([]byte, 100))
}

// floodFault is the fault that needs a flooder.
type floodFault struct{ nemesis.Victims }

func (f floodFault) Supports(c harness.Cluster) error {
	if _, ok := harness.Can[flooder](c); !ok {
		return nemesis.Unsupported(f.Spec, "flood a node")
	}
	return f.Victims.Supports(c)
}

func (floodFault) Inject(ctx context.Context, s harness.Stage, _ harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	capability, _ := harness.Can[flooder](s.Cluster)
	n, err := capability.Flood(ctx, nodes[0])
	return func(context.Context) (harness.Effect, error) {
		return harness.Effect{Count: int64(n), Text: "flooded"}, nil
	}, err
}

// A custom target's operator provides roles to built-in faults, and capabilities to custom faults.
func TestOperatorProvidesRolesAndCapabilities(t *testing.T) {
	c := catalog(modifiedTarget(func(s *target.System, at target.Place) { s.Operator = operator{s.Nodes, at} }))
	c.Faults = append(c.Faults, nemesis.Kind{
		Info: nemesis.Info{Name: "flood", Kind: nemesis.Instant, Roles: []string{nemesis.RoleLeader}, Doc: "send nonsense"},
		Harm: histories.HarmNone,
		Build: func(s nemesis.Spec, n *nemesis.Nodes) harness.Fault {
			return floodFault{nemesis.Victims{Spec: s, Nodes: n}}
		},
	})
	s := spec("flood")
	res := assaytest.Run(t, s, assaytest.With(c))
	require.Equal(t, "flooded", res.Summary.Faults[0].Effect)
	events := histories.EventsOf(res.History)
	require.Equal(t, map[int][]string{0: {"n1"}, 1: {"n2"}, 2: {"n3"}}, events.Groups())
	require.Equal(t, "n2", events.Leader(1))
	assaytest.Run(t, spec("kill:leader"), assaytest.With(c))

	require.ErrorContains(t, c.Validate(spec("flood:follower")), `unknown role "follower" of flood (want leader)`)
	s.Target = "reference"
	require.ErrorContains(t, c.Validate(s), "this combination of environment and mode cannot flood a node")
}

// weakAckClient is a client that reports every second acknowledgement as weak.
type weakAckClient struct{ harness.Client }

func (c weakAckClient) Invoke(ctx context.Context, op histories.Op) (histories.Op, error) {
	op, err := c.Client.Invoke(ctx, op)
	if err == nil && op.F == histories.Send && op.Value%2 == 0 {
		err = harness.ErrWeak
	}
	return op, err
}

// A custom client's classification of a response reaches the checkers.
func TestWeakAcksAreRecorded(t *testing.T) {
	c := catalog(modifiedTarget(func(s *target.System, _ target.Place) {
		open := s.Open
		s.Open = func(ctx context.Context, process int, dial target.DialFunc) (harness.Client, error) {
			client, err := open(ctx, process, dial)
			return weakAckClient{client}, err
		}
	}))
	require.Positive(t, assaytest.Run(t, spec("none"), assaytest.With(c)).Summary.Ops.Weak)
}
