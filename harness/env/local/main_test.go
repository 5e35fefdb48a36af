//go:build unix

package local

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/testdata/probe"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/process/osproc"
)

// testTimeout is the upper bound for every wait in a test.
const testTimeout = 20 * time.Second

type (
	request = probe.Request
	reply   = probe.Reply
	config  = probe.Config
)

// programDir is where ../testdata/foreign is built, once per test binary run.
func programDir() string {
	return filepath.Join(os.TempDir(), fmt.Sprintf("assay-test-local-%d", os.Getpid()))
}

func TestMain(m *testing.M) {
	if os.Getenv(childEnv) != "" {
		childMain()
		return
	}
	dir := programDir()
	path := filepath.Join(dir, "node")
	build := exec.Command("go", "build", "-o", path, "../testdata/foreign")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		fmt.Fprintf(os.Stderr, "%v: %s\n", err, out)
		os.Exit(1)
	}
	_ = os.Setenv(programEnv, path)
	code := m.Run()
	_ = os.RemoveAll(dir)
	os.Exit(code)
}

// programEnv holds the path of the ../testdata/foreign executable. The test's child processes
// inherit it.
const programEnv = "TEST_LOCAL_PROGRAM"

// probeSystem is a test target whose nodes run the probe server in ../testdata/foreign.
type probeSystem struct {
	nodeCount       int
	ports           []target.Port
	place           target.Place
	configureNode   func(n harness.NodeID, p *target.Process, c *config) // may be nil
	configureSystem func(s *target.System)                               // may be nil
	stateQueries    chan harness.NodeID                                  // receives each node passed to State; may be nil
}

func newProbeSystem(count int) *probeSystem {
	return &probeSystem{nodeCount: count, ports: []target.Port{{Name: "client", Number: 7471}, {Name: "peer", Number: 7472}}}
}

func (p *probeSystem) target() *target.Target {
	return &target.Target{Name: "probes", Modes: []target.Mode{{Name: "only"}}, New: func(_ target.Config, place target.Place) (*target.System, error) {
		p.place = place
		s := &target.System{
			Nodes: target.NodeNames(p.nodeCount), Ports: p.ports, Process: p.processSpec, Operator: p, Ready: p.ready,
			Open: func(_ context.Context, _ int, dial target.DialFunc) (harness.Client, error) {
				return probeClient{p, dial}, nil
			},
		}
		if p.configureSystem != nil {
			p.configureSystem(s)
		}
		return s, nil
	}}
}

func (p *probeSystem) processSpec(n harness.NodeID) (target.Process, error) {
	cfg := config{Node: string(n), Data: "data"}
	for _, port := range p.ports {
		cfg.Listen = append(cfg.Listen, p.place.Addr(n, port.Name))
	}
	proc := target.Process{Program: os.Getenv(programEnv), Args: []string{"etc/node.json"}, Env: []string{"PROBE=" + string(n)}}
	if p.configureNode != nil {
		p.configureNode(n, &proc, &cfg)
	}
	data, err := json.Marshal(cfg)
	proc.Files = map[string][]byte{"etc/node.json": data}
	return proc, err
}

func (p *probeSystem) ready(ctx context.Context) error {
	for _, n := range target.NodeNames(p.nodeCount) {
		if _, err := roundTrip(ctx, p.place.Dial, p.addr(n), request{Op: "ping"}); err != nil {
			return err
		}
	}
	return nil
}

func (p *probeSystem) addr(n harness.NodeID) string { return p.place.Addr(n, "client") }

// Groups implements harness.Groups. All nodes form one replication group.
func (p *probeSystem) Groups() [][]harness.NodeID {
	return [][]harness.NodeID{target.NodeNames(p.nodeCount)}
}

func (p *probeSystem) State(ctx context.Context, _ int, n harness.NodeID) (harness.NodeState, error) {
	if p.stateQueries != nil {
		p.stateQueries <- n
	}
	_, err := roundTrip(ctx, p.place.Dial, p.addr(n), request{Op: "ping"})
	return harness.NodeState{Up: err == nil, Role: harness.RoleFollower}, nil
}

func (p *probeSystem) Promote(context.Context, int, harness.NodeID, bool) (harness.Promotion, error) {
	return harness.Promotion{}, nil
}

// probeClient pings the node that an op names.
type probeClient struct {
	probes *probeSystem
	dial   target.DialFunc
}

func (c probeClient) Invoke(ctx context.Context, op histories.Op) (histories.Op, error) {
	_, err := roundTrip(ctx, c.dial, c.probes.addr(harness.NodeID(op.Node)), request{Op: "ping"})
	return op, err
}

func (c probeClient) Close() error { return nil }

// roundTrip sends one request on a new connection, and returns the response.
func roundTrip(ctx context.Context, dial target.DialFunc, addr string, req request) (reply, error) {
	conn, err := dial(ctx, "tcp", addr)
	if err != nil {
		return reply{}, err
	}
	defer conn.Close()
	if deadline, ok := ctx.Deadline(); ok {
		if err := conn.SetDeadline(deadline); err != nil {
			return reply{}, err
		}
	}
	if err := json.NewEncoder(conn).Encode(req); err != nil {
		return reply{}, err
	}
	var resp reply
	err = json.NewDecoder(conn).Decode(&resp)
	return resp, err
}

// testCluster is a Cluster that runs a probeSystem.
type testCluster struct {
	t       testing.TB
	cluster *Cluster
	probes  *probeSystem
}

// newTestCluster returns a cluster that has not been started. When the test ends, it stops the
// cluster and checks for leftovers.
func newTestCluster(t testing.TB, p *probeSystem, options ...func(*Config)) *testCluster {
	t.Helper()
	cfg := Config{
		Target: p.target(), Config: target.Config{Mode: "only", Nodes: p.nodeCount}, RunID: fmt.Sprintf("test-%d-%d", os.Getpid(), time.Now().UnixNano()),
		LogDir: t.TempDir(), Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	}
	for _, f := range options {
		f(&cfg)
	}
	c, err := New(cfg)
	require.NoError(t, err)
	tc := &testCluster{t, c, p}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
		defer cancel()
		require.NoError(t, c.Stop(ctx))
		tc.requireNoLeftovers()
	})
	return tc
}

// requireNoLeftovers fails the test if any of the cluster's processes or directories still exists.
func (tc *testCluster) requireNoLeftovers() {
	tc.t.Helper()
	pids, err := osproc.WithEnv(markerEnv + "=" + tc.cluster.runDir.marker)
	require.NoError(tc.t, err)
	require.Empty(tc.t, pids)
	require.NoDirExists(tc.t, tc.cluster.runDir.root)
	if tc.cluster.runDir.link != "" {
		_, err := os.Lstat(tc.cluster.runDir.link)
		require.ErrorIs(tc.t, err, os.ErrNotExist)
	}
}

// startTestCluster returns a running cluster.
func startTestCluster(t testing.TB, nodes int) *testCluster {
	t.Helper()
	tc := newTestCluster(t, newProbeSystem(nodes))
	require.NoError(t, tc.cluster.Start(t.Context()))
	return tc
}

// call sends a request to a node, and requires a successful response.
func (tc *testCluster) call(n harness.NodeID, req request) reply {
	tc.t.Helper()
	ctx, cancel := context.WithTimeout(tc.t.Context(), testTimeout)
	defer cancel()
	got, err := roundTrip(ctx, tc.cluster.dial, tc.probes.addr(n), req)
	require.NoError(tc.t, err)
	require.Empty(tc.t, got.Err)
	return got
}

// responds reports whether a node responds to a ping within 300 ms.
func (tc *testCluster) responds(n harness.NodeID) bool {
	ctx, cancel := context.WithTimeout(tc.t.Context(), 300*time.Millisecond)
	defer cancel()
	_, err := roundTrip(ctx, tc.cluster.dial, tc.probes.addr(n), request{Op: "ping"})
	return err == nil
}

// process returns a node's latest process.
func (tc *testCluster) process(n harness.NodeID) *process {
	tc.t.Helper()
	found, err := tc.cluster.node(n)
	require.NoError(tc.t, err)
	return found.proc.Load()
}

// triggerExit makes a node exit by itself, and waits until the cluster has noticed.
func (tc *testCluster) triggerExit(n harness.NodeID, code int) {
	tc.t.Helper()
	p := tc.process(n)
	ctx, cancel := context.WithTimeout(tc.t.Context(), testTimeout)
	defer cancel()
	_, err := roundTrip(ctx, tc.cluster.dial, tc.probes.addr(n), request{Op: "exit", N: code})
	require.Error(tc.t, err, "the node exits before it responds")
	require.NoError(tc.t, p.Await(ctx))
}

func (tc *testCluster) kill(n harness.NodeID) harness.Effect {
	tc.t.Helper()
	effect, err := tc.cluster.Kill(tc.t.Context(), n)
	require.NoError(tc.t, err)
	return effect
}

func (tc *testCluster) boot(n harness.NodeID) {
	tc.t.Helper()
	require.NoError(tc.t, tc.cluster.Boot(tc.t.Context(), n))
}

func (tc *testCluster) heal(undo harness.Undo) harness.Effect {
	tc.t.Helper()
	effect, err := undo(tc.t.Context())
	require.NoError(tc.t, err)
	return effect
}

func (tc *testCluster) state(n harness.NodeID) harness.NodeState {
	tc.t.Helper()
	g, ok := harness.Can[harness.Groups](tc.cluster)
	require.True(tc.t, ok)
	s, err := g.State(tc.t.Context(), 0, n)
	require.NoError(tc.t, err)
	return s
}

// occupyPort listens on an address as another process would.
func occupyPort(t testing.TB, address string) {
	t.Helper()
	l, err := net.Listen("tcp", address)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
}
