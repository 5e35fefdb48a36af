package docker

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/testdata/probe"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/dockertest"
)

type (
	request = probe.Request
	reply   = probe.Reply
)

const (
	probePort   = "probe"
	sparePort   = "spare" // declared, but has no listener
	probeConfig = "/etc/probe/config.json"
	probeData   = "/data"
)

// tempDir returns the directory for the binaries that the tests build.
func tempDir() string {
	return filepath.Join(os.TempDir(), fmt.Sprintf("assay-docker-test-%d", os.Getpid()))
}

// nodeProgram builds testdata/node, which stands in for assay, once per test binary run.
func nodeProgram(t testing.TB) string { return buildBinary(t, "./testdata/node") }

// buildBinary builds a testdata command once per test binary run, and returns its path.
func buildBinary(t testing.TB, dir string) string {
	t.Helper()
	path := filepath.Join(tempDir(), filepath.Base(dir))
	if _, err := os.Stat(path); err == nil {
		return path
	}
	build := exec.Command("go", "build", "-trimpath", "-ldflags=-s -w", "-o", path, dir)
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=linux")
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return path
}

func TestMain(m *testing.M) {
	if os.Getenv(childEnv) != "" {
		childMain()
		return
	}
	code := m.Run()
	_ = os.RemoveAll(tempDir())
	os.Exit(code)
}

// probeTarget is a target whose nodes run testdata/probe, a small server that performs network and
// file operations on request. The zero value uses the scratch image.
type probeTarget struct {
	operator any
	disk     *Disk
	dataDir  string // defaults to probeData
	// editContainer, if not nil, changes how a node is started.
	editContainer func(*target.Container)
}

func (p probeTarget) target() *target.Target {
	return &target.Target{
		Name: "probes", Modes: []target.Mode{{}},
		New: func(c target.Config, place target.Place) (*target.System, error) {
			return p.system(c.Nodes, place), nil
		},
	}
}

func (p probeTarget) system(nodes int, place target.Place) *target.System {
	sys := &target.System{
		Nodes: target.NodeNames(nodes), Ports: []target.Port{{Name: probePort, Number: 7000}, {Name: sparePort, Number: 7001}},
		Operator: p.operator,
		Open: func(_ context.Context, _ int, dial target.DialFunc) (harness.Client, error) {
			return probeClient{place, dial}, nil
		},
	}
	sys.Ready = func(ctx context.Context) error {
		for _, n := range sys.Nodes {
			if _, err := callOnce(ctx, place.Dial, place.Addr(n, probePort), request{Op: "ping"}); err != nil {
				return err
			}
		}
		return nil
	}
	sys.Container = func(n harness.NodeID) (target.Container, error) {
		cfg := probe.Config{Listen: []string{place.Addr(n, probePort)}, Data: cmp.Or(p.dataDir, probeData)}
		for _, n := range sys.Nodes {
			cfg.Peers = append(cfg.Peers, place.Addr(n, probePort))
		}
		file, err := json.Marshal(cfg)
		c := target.Container{
			Command: []string{"/assay", "node", "--config", probeConfig}, Files: map[string][]byte{probeConfig: file}, Data: probeData,
		}
		if p.editContainer != nil {
			p.editContainer(&c)
		}
		return c, err
	}
	return sys
}

// probeClient pings the node that an op names.
type probeClient struct {
	place target.Place
	dial  target.DialFunc
}

func (c probeClient) Invoke(ctx context.Context, op histories.Op) (histories.Op, error) {
	_, err := callWithRetry(ctx, c.dial, c.place.Addr(harness.NodeID(op.Node), probePort), request{Op: "ping"})
	return op, err
}

func (c probeClient) Close() error { return nil }

// callWithRetry retries a request until it succeeds or ctx is done.
func callWithRetry(ctx context.Context, dial target.DialFunc, addr string, req request) (reply, error) {
	for {
		resp, err := callOnce(ctx, dial, addr, req)
		if err == nil || ctx.Err() != nil {
			return resp, err
		}
		select {
		case <-time.After(5 * time.Millisecond):
		case <-ctx.Done():
			return resp, err
		}
	}
}

func callOnce(ctx context.Context, dial target.DialFunc, addr string, req request) (reply, error) {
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

// fixture is a test cluster of probe nodes.
type fixture struct {
	t       testing.TB
	cluster *Cluster
}

func newFixture(t testing.TB, nodes int) *fixture {
	t.Helper()
	return newFixtureFor(t, probeTarget{}, nodes)
}

func newFixtureFor(t testing.TB, p probeTarget, nodes int) *fixture {
	t.Helper()
	dockertest.RequireDocker(t)
	c, err := New(Config{
		Target: p.target(), Config: target.Config{Nodes: nodes}, Disk: p.disk,
		RunID: fmt.Sprintf("test-%d-%d", os.Getpid(), time.Now().UnixNano()%1e9), LogDir: t.TempDir(), Program: nodeProgram(t),
		Logger: slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelInfo})),
	})
	require.NoError(t, err)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		require.NoError(t, c.Stop(ctx))
		require.Empty(t, leftovers(t, c.runID))
	})
	return &fixture{t, c}
}

// startFixture returns a cluster that is started and ready.
func startFixture(t testing.TB, nodes int) *fixture {
	t.Helper()
	return startFixtureFor(t, probeTarget{}, nodes)
}

func startFixtureFor(t testing.TB, p probeTarget, nodes int) *fixture {
	t.Helper()
	f := newFixtureFor(t, p, nodes)
	require.NoError(t, f.cluster.Start(t.Context()))
	return f
}

func (f *fixture) addr(n harness.NodeID) string { return f.cluster.nodeAddr(n, probePort) }

// call sends a request to a node, and fails the test unless the node responds within 10 s.
func (f *fixture) call(n harness.NodeID, req request) reply {
	f.t.Helper()
	got, err := f.tryCall(n, req)
	require.NoError(f.t, err)
	return got
}

// tryCall is like call, but returns the error, so any goroutine may use it.
func (f *fixture) tryCall(n harness.NodeID, req request) (reply, error) {
	ctx, cancel := context.WithTimeout(f.t.Context(), 10*time.Second)
	defer cancel()
	return callWithRetry(ctx, f.cluster.dial, f.addr(n), req)
}

// canReach reports whether a round trip between two nodes completes within 400 ms.
func (f *fixture) canReach(from, to harness.NodeID) bool {
	f.t.Helper()
	got := f.call(from, request{Op: "rtt", Addr: f.addr(to), N: 1, Timeout: 400 * time.Millisecond})
	return got.Err == ""
}

// countDelivered sends 1000 datagrams from one node to another, and returns how many arrive.
func (f *fixture) countDelivered(from, to harness.NodeID) int {
	f.t.Helper()
	f.call(to, request{Op: "heard"})
	f.call(from, request{Op: "udp", Addr: f.addr(to), N: 1000})
	count, idlePolls, lastErr := 0, 0, error(nil)
	require.Eventually(f.t, func() bool { // poll until the count is stable, because the node may be starved of CPU
		got, err := f.tryCall(to, request{Op: "heard"})
		received := got.Count[f.cluster.nodeIP(from).String()]
		count, lastErr = count+received, err
		idlePolls++
		if received > 0 {
			idlePolls = 0
		}
		return err != nil || idlePolls == 5
	}, 20*time.Second, 100*time.Millisecond)
	require.NoError(f.t, lastErr)
	return count
}

type stopFunc func(context.Context, harness.NodeID) (harness.Effect, error)

// restartFirstNode returns when n1 listens again, and so has sent its startup datagrams. It resets
// n2's count while n1 is down.
func (f *fixture) restartFirstNode(stop stopFunc) {
	f.t.Helper()
	_, err := stop(f.t.Context(), "n1")
	require.NoError(f.t, err)
	f.call("n2", request{Op: "heard"})
	require.NoError(f.t, f.cluster.Boot(f.t.Context(), "n1"))
	f.call("n1", request{Op: "ping"})
}

// requireStartupDatagrams restarts n1, and checks how many of its startup datagrams reach n2. They
// can arrive after n1 listens: they wait for ARP, and then for n2 to read them.
func (f *fixture) requireStartupDatagrams(stop stopFunc, want int) {
	f.t.Helper()
	const arpRetry = time.Second
	f.restartFirstNode(stop)
	count, started := 0, time.Now()
	require.EventuallyWithT(f.t, func(c *assert.CollectT) {
		got, err := f.tryCall("n2", request{Op: "heard"})
		require.NoError(c, err)
		count += got.Count[f.cluster.nodeIP("n1").String()]
		require.GreaterOrEqual(c, count, want)
		require.Greater(c, time.Since(started), 2*arpRetry, "more may arrive")
	}, 20*time.Second, 100*time.Millisecond)
	require.Equal(f.t, want, count)
}

// leftovers returns all Docker resources that have a run's label.
func leftovers(t testing.TB, runID string) []dockertest.Resource {
	t.Helper()
	return dockertest.Leftovers(t, LabelRun, runID)
}
