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
	"github.com/assay-project/assay/internal/program"
	"github.com/assay-project/assay/internal/trials"
)

const (
	patient = 30 * time.Second       // bounds whatever a test waits for
	silence = 400 * time.Millisecond // after which an answer counts as missing
	// These variables have the paths of testdata/node and of assay.
	nodeVar, assayVar = "TEST_LINUX_NODE", "TEST_LINUX_ASSAY"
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
	build := exec.Command("go", "build", "-o", filepath.Join(dir, "node"), "./testdata/node")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		panic(string(out))
	}
	own, err := program.Own(context.Background())
	if err != nil {
		panic(err)
	}
	os.Setenv(nodeVar, filepath.Join(dir, "node"))
	os.Setenv(assayVar, own)
	m.Run()
}

// rig is a cluster of testdata/node.
type rig struct {
	*Cluster
	t     *testing.T
	at    target.Place
	dir   string
	stops string // a part of the error of Stop; empty: there is none
}

// newRig returns a cluster that is not started. change may change how its nodes start.
func newRig(t *testing.T, nodes int, change func(*target.Process)) *rig {
	trials.Integration(t, "needs Linux namespaces and FUSE")
	return idleRig(t, nodes, change)
}

// idleRig is newRig for tests in which no node starts. It works on any machine.
func idleRig(t *testing.T, nodes int, change func(*target.Process)) *rig {
	r := &rig{t: t, dir: t.TempDir()}
	probes := &target.Target{Name: "probes", New: func(_ target.Config, at target.Place) (*target.System, error) {
		r.at = at
		return &target.System{
			Nodes: target.NodeNames(nodes), Ports: []target.Port{{Name: "main", Number: 7000}},
			Open: func(context.Context, int, target.DialFunc) (harness.Client, error) { return nil, nil },
			Process: func(harness.NodeID) (target.Process, error) {
				p := target.Process{Program: os.Getenv(nodeVar), Logs: "logs", Files: map[string][]byte{"etc/given": []byte("given")}}
				if change != nil {
					change(&p)
				}
				return p, nil
			},
		}, nil
	}}
	var err error
	r.Cluster, err = New(Config{Target: probes, Dir: filepath.Join(r.dir, "disks"), LogDir: filepath.Join(r.dir, "nodes"), Seed: 1})
	require.NoError(t, err)
	r.own = os.Getenv(assayVar) // or each start asks the toolchain whether it is up to date
	t.Cleanup(func() {
		if err := r.Stop(context.Background()); r.stops == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, r.stops)
		}
		require.NoDirExists(t, r.cfg.Dir)
		require.Empty(t, users(r.dir))
	})
	return r
}

func startRig(t *testing.T, nodes int) *rig {
	r := newRig(t, nodes, nil)
	require.NoError(t, r.Start(t.Context()))
	return r
}

// users returns the processes of this machine that have a mount or a file below a directory.
func users(dir string) (all []string) {
	processes, _ := filepath.Glob("/proc/[0-9]*")
	for _, p := range processes {
		mounts, _ := os.ReadFile(p + "/mountinfo")
		uses := strings.Contains(string(mounts), dir)
		files, _ := filepath.Glob(p + "/fd/*")
		for _, f := range files {
			to, _ := os.Readlink(f)
			uses = uses || strings.HasPrefix(to, dir)
		}
		if uses && filepath.Base(p) != strconv.Itoa(os.Getpid()) {
			all = append(all, filepath.Base(p))
		}
	}
	return all
}

// say sends a request, and returns the answer that comes within a time.
func say(conn net.Conn, within time.Duration, request string) (string, error) {
	conn.SetDeadline(time.Now().Add(within))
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
func (r *rig) connect(process int, n harness.NodeID) net.Conn {
	r.t.Helper()
	conn, err := r.dialAs(process)(r.t.Context(), "tcp", r.at.Addr(n, "main"))
	require.NoError(r.t, err)
	r.t.Cleanup(func() { conn.Close() })
	return conn
}

// ask makes one request as the operator.
func (r *rig) ask(n harness.NodeID, request string) string {
	r.t.Helper()
	conn, err := r.at.Dial(r.t.Context(), "tcp", r.at.Addr(n, "main"))
	require.NoError(r.t, err)
	defer conn.Close()
	answer, err := say(conn, patient, request)
	require.NoError(r.t, err)
	return answer
}

// felt returns a function that takes the result of a fault, and requires an effect.
func (r *rig) felt(e harness.Effect, err error) string {
	r.t.Helper()
	require.NoError(r.t, err)
	require.Positive(r.t, e.Count, e.Text)
	return e.Text
}

// on takes the result of a lasting fault, and returns what heals it and requires an effect.
func (r *rig) on(undo harness.Undo, err error) (heal func() string) {
	r.t.Helper()
	require.NoError(r.t, err)
	return func() string { r.t.Helper(); return r.felt(undo(r.t.Context())) }
}

// cycle cuts the power of a node, and starts it again.
func (r *rig) cycle(n harness.NodeID) string {
	r.t.Helper()
	text := r.felt(r.CutPower(r.t.Context(), n))
	require.NoError(r.t, r.Boot(r.t.Context(), n))
	return text
}
