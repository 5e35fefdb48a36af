package e2e

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/replication/masterslave"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
	"github.com/assay-project/assay/internal/program/programtest"
)

// processes is a cluster of processes: `assay node`, or Kafka itself.
type processes struct {
	t        *testing.T
	mode     string
	bin      string // assay
	commands [][]string
	configs  []string
	kafka    []string
	peers    []string
	procs    []*exec.Cmd
}

// freeAddresses returns addresses that were free a moment ago. Where a machine has all of 127/8, no
// other process chooses among them.
func freeAddresses(t *testing.T, n int) []string {
	t.Helper()
	pid := os.Getpid()
	host := fmt.Sprintf("127.%d.%d.%d", 64+pid>>16&63, pid>>8&255, pid&255)
	if l, err := net.Listen("tcp", host+":0"); err != nil {
		host = "127.0.0.1"
	} else {
		require.NoError(t, l.Close())
	}
	var free []string
	for range n {
		l, err := net.Listen("tcp", host+":0")
		require.NoError(t, err)
		defer func() { require.NoError(t, l.Close()) }()
		free = append(free, l.Addr().String())
	}
	return free
}

func startProcesses(t *testing.T, n int, mode, options string) *processes {
	t.Helper()
	c := &processes{t: t, mode: mode, bin: programtest.Assay(t), procs: make([]*exec.Cmd, n)}
	free := freeAddresses(t, 2*n)
	c.kafka, c.peers = free[:n], free[n:]
	var members bytes.Buffer
	for i := range n {
		fmt.Fprintf(&members, "  - {id: %d, group: 0, kafka: %q, peer: %q}\n", i+1, c.kafka[i], c.peers[i])
	}
	dir := t.TempDir()
	for i := range n {
		file := filepath.Join(dir, fmt.Sprintf("n%d.yaml", i+1))
		text := fmt.Sprintf("cluster: e2e\nid: %d\nmode: %s\ndata: %s\nlisten: %s\npeer: %q\nnodes:\n%soptions: {%s}\n",
			i+1, mode, filepath.Join(dir, fmt.Sprintf("data%d", i+1)), c.kafka[i], c.peers[i], members.String(), options)
		require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
		c.configs = append(c.configs, file)
		c.commands = append(c.commands, []string{c.bin, "node", "--config", file})
	}
	for i := range n {
		c.start(i)
	}
	return c
}

// start starts a node and waits until it takes connections: not every client tries again when
// nobody does.
func (c *processes) start(i int) {
	c.t.Helper()
	c.launch(i)
	c.listens(i)
}

func (c *processes) launch(i int) {
	c.t.Helper()
	var log bytes.Buffer
	p := exec.Command(c.commands[i][0], c.commands[i][1:]...)
	p.Stderr = &log
	require.NoError(c.t, p.Start())
	c.procs[i] = p
	c.t.Cleanup(func() {
		_ = p.Process.Kill()
		_ = p.Wait()
		if c.t.Failed() {
			c.t.Logf("node %d:\n%s", i+1, log.String())
		}
	})
}

func (c *processes) listens(i int) {
	c.t.Helper()
	require.Eventually(c.t, func() bool {
		conn, err := new(net.Dialer).DialContext(c.t.Context(), "tcp", c.kafka[i])
		return err == nil && conn.Close() == nil
	}, 3*time.Minute, 10*time.Millisecond, "node %d does not take connections", i+1)
}

// sound waits until every node is known to have all that it may have confirmed. Before that, a
// promote without one of them is not safe.
func (c *processes) sound() {
	c.t.Helper()
	dial := new(net.Dialer).DialContext
	require.Eventually(c.t, func() bool {
		return !slices.ContainsFunc(c.peers, func(peer string) bool {
			s, err := masterslave.QueryStatus(c.t.Context(), dial, peer)
			return err != nil || s.Joining || s.Unproven || s.Role != protocol.RoleLeader && s.Role != protocol.RoleFollower
		})
	}, 30*time.Second, 20*time.Millisecond)
}

// kill is kill -9.
func (c *processes) kill(i int) {
	require.NoError(c.t, c.procs[i].Process.Kill())
	_ = c.procs[i].Wait() // says that it was killed
}

// terminate is SIGTERM; the process must end by itself, without an error.
func (c *processes) terminate(i int) {
	require.NoError(c.t, c.procs[i].Process.Signal(syscall.SIGTERM))
	err := c.procs[i].Wait()
	if c.mode != kafka { // a JVM ends with 143
		require.NoError(c.t, err, "a clean stop exits with 0")
	}
}

// run runs the binary and returns what it printed.
func (c *processes) run(args ...string) (string, error) {
	out, err := exec.Command(c.bin, args...).CombinedOutput()
	return string(out), err
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}
