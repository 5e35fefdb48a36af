//go:build linux

package linux

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/nodes/sandbox"
	"github.com/assay-project/assay/internal/process/program"
	"github.com/assay-project/assay/internal/testing/trials"
)

const (
	testTimeout       = 30 * time.Second       // upper bound for every wait in a test
	noResponseTimeout = 400 * time.Millisecond // how long to wait for a response that should not come
	// These environment variables hold the paths of the testdata/node and assay executables.
	nodePathEnv, assayPathEnv = "TEST_LINUX_NODE", "TEST_LINUX_ASSAY"
)

func TestMain(m *testing.M) {
	if !trials.Full() { // the fast tests start no node
		m.Run()
		return
	}
	if err := Available(context.Background()); err != nil {
		fmt.Println("SKIPPED, NOTHING WAS TESTED:", err)
		if os.Getenv("CI") == "true" {
			os.Exit(1)
		}
		return
	}
	dir, err := os.MkdirTemp("", "assay-test-linux-")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	os.Chmod(dir, 0o755) // a node may run as another user
	build := exec.Command("go", "build", "-o", filepath.Join(dir, "node"), "./testdata/node")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		panic(string(out))
	}
	assayPath, err := program.Executable(context.Background())
	if err != nil {
		panic(err)
	}
	os.Setenv(nodePathEnv, filepath.Join(dir, "node"))
	os.Setenv(assayPathEnv, assayPath)
	m.Run()
}

// testCluster is a cluster whose nodes run testdata/node.
type testCluster struct {
	*Cluster
	t     *testing.T
	place target.Place
	dir   string
}

// newTestCluster returns a cluster that has not been started. configure, if not nil, adjusts a
// node's process before each start.
func newTestCluster(t *testing.T, nodes int, configure func(*target.Process)) *testCluster {
	trials.Integration(t, "needs Linux namespaces and FUSE")
	return newIdleTestCluster(t, nodes, configure)
}

// newIdleTestCluster is like newTestCluster, for tests that start no node. It works on any machine.
func newIdleTestCluster(t *testing.T, nodes int, configure func(*target.Process)) *testCluster {
	tc := &testCluster{t: t, dir: t.TempDir()}
	probeTarget := &target.Target{Name: "probes", New: func(_ target.Config, place target.Place) (*target.System, error) {
		tc.place = place
		return &target.System{
			Nodes: target.NodeNames(nodes), Ports: []target.Port{{Name: "main", Number: 7000}},
			Open: func(context.Context, int, target.DialFunc) (harness.Client, error) { return nil, nil },
			Process: func(harness.NodeID) (target.Process, error) {
				p := target.Process{Program: os.Getenv(nodePathEnv), Logs: "logs", Files: map[string][]byte{"etc/given": []byte("given")}}
				if configure != nil {
					configure(&p)
				}
				return p, nil
			},
		}, nil
	}}
	var err error
	tc.Cluster, err = New(Config{Target: probeTarget, Dir: filepath.Join(tc.dir, "disks"), LogDir: filepath.Join(tc.dir, "nodes"), Seed: 1})
	require.NoError(t, err)
	tc.assayPath = os.Getenv(assayPathEnv) // saves a go build check on every start
	t.Cleanup(func() {
		require.NoError(t, tc.Stop(context.Background()))
		require.NoDirExists(t, tc.cfg.Dir)
		require.Empty(t, processesUsing(tc.dir))
	})
	return tc
}

func startTestCluster(t *testing.T, nodes int) *testCluster {
	tc := newTestCluster(t, nodes, nil)
	require.NoError(t, tc.Start(t.Context()))
	return tc
}

// processesUsing returns the IDs of the other processes that have a mount or an open file under
// dir.
func processesUsing(dir string) (pids []string) {
	processes, _ := filepath.Glob("/proc/[0-9]*")
	for _, p := range processes {
		mounts, _ := os.ReadFile(p + "/mountinfo")
		uses := false
		for mount := range strings.Lines(string(mounts)) { // the /tmp of another run's node may show dir too
			uses = uses || strings.Contains(mount, dir) && strings.Contains(mount, " "+sandbox.ConfigDir+" ")
		}
		files, _ := filepath.Glob(p + "/fd/*")
		for _, f := range files {
			to, _ := os.Readlink(f)
			uses = uses || strings.HasPrefix(to, dir)
		}
		if uses && filepath.Base(p) != strconv.Itoa(os.Getpid()) {
			pids = append(pids, filepath.Base(p))
		}
	}
	return pids
}

// roundTrip sends a request, and waits up to timeout for the response.
func roundTrip(conn net.Conn, timeout time.Duration, request string) (string, error) {
	conn.SetDeadline(time.Now().Add(timeout))
	if _, err := fmt.Fprintln(conn, request); err != nil {
		return "", err
	}
	line, err := bufio.NewReader(conn).ReadString('\n')
	if err != nil {
		return "", err
	}
	return strconv.Unquote(strings.TrimSpace(line))
}

// connect connects a client process to a node.
func (tc *testCluster) connect(process int, n harness.NodeID) net.Conn {
	tc.t.Helper()
	conn, err := tc.clientDialer(process)(tc.t.Context(), "tcp", tc.place.Addr(n, "main"))
	require.NoError(tc.t, err)
	tc.t.Cleanup(func() { conn.Close() })
	return conn
}

// call sends one request from the admin client's address, and returns the response.
func (tc *testCluster) call(n harness.NodeID, request string) string {
	tc.t.Helper()
	conn, err := tc.place.Dial(tc.t.Context(), "tcp", tc.place.Addr(n, "main"))
	require.NoError(tc.t, err)
	defer conn.Close()
	resp, err := roundTrip(conn, testTimeout, request)
	require.NoError(tc.t, err)
	return resp
}

// requireEffect asserts that a fault succeeded and had an effect, and returns the effect's text.
func (tc *testCluster) requireEffect(e harness.Effect, err error) string {
	tc.t.Helper()
	require.NoError(tc.t, err)
	require.Positive(tc.t, e.Count, e.Text)
	return e.Text
}

// requireInjected asserts that a sustained fault was injected. The returned function heals the
// fault and calls requireEffect.
func (tc *testCluster) requireInjected(undo harness.Undo, err error) (heal func() string) {
	tc.t.Helper()
	require.NoError(tc.t, err)
	return func() string { tc.t.Helper(); return tc.requireEffect(undo(tc.t.Context())) }
}

// powerCycle cuts a node's power, restarts the node, and returns the effect's text.
func (tc *testCluster) powerCycle(n harness.NodeID) string {
	tc.t.Helper()
	text := tc.requireEffect(tc.CutPower(tc.t.Context(), n))
	require.NoError(tc.t, tc.Boot(tc.t.Context(), n))
	return text
}
