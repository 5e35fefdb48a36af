package docker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/target"
)

// An empty disk is formatted once, a node keeps its data when a role change replaces its container,
// and the logs of all its containers are saved.
func TestReplacedContainerKeepsDataAndLogs(t *testing.T) {
	for name, disk := range map[string]*Disk{"volume": nil, "disk": {}} {
		t.Run(name, func(t *testing.T) {
			role := "follower"
			f := startFixtureFor(t, probeTarget{disk: disk, editContainer: func(c *target.Container) {
				c.Env, c.Logs, c.Files["/logs/own/role"] = []string{"ROLE=" + role}, "/logs", []byte(role+" ")
				c.Initial = map[string][]byte{probeData + "/seed": []byte("id")}
				c.Format = []string{"/assay", "format", probeData + "/seed", probeData + "/log"}
			}}, 1)
			stored := func() string { return f.call("n1", request{Op: "read"}).Text }
			require.Equal(t, "id", stored())
			f.call("n1", request{Op: "append", N: 5})
			written := stored()
			require.Len(t, written, 7)

			require.NoError(t, f.cluster.restart(t.Context(), "n1"))
			require.Equal(t, written, stored(), "the same container")
			role = "leader"
			require.NoError(t, f.cluster.restart(t.Context(), "n1"))
			require.Equal(t, written, stored(), "another container")
			require.Contains(t, f.call("n1", request{Op: "self"}).Self.Env, "ROLE=leader")

			_, err := f.cluster.Wipe(t.Context(), "n1")
			require.NoError(t, err)
			require.NoError(t, f.cluster.Boot(t.Context(), "n1"))
			require.Equal(t, "id", stored())

			require.NoError(t, f.cluster.Stop(t.Context()))
			logged, err := os.ReadFile(filepath.Join(f.cluster.logDir, "n1", "own", "role"))
			require.NoError(t, err)
			require.Equal(t, []string{"follower", "leader", "leader"}, strings.Fields(string(logged)))
		})
	}
}

func TestLogDirMustBeOutsideDataDir(t *testing.T) {
	for logs, ok := range map[string]bool{"/logs": true, "/data-logs": true, "/data/logs": false, "/data": false, "logs": false} {
		_, err := newContainerSpec(target.Container{Image: "some", Data: "/data", Logs: logs})
		require.Equal(t, ok, err == nil, "%s: %v", logs, err)
	}
}

// A server may refuse to start if a process or thread has the ID that is in its lock file.
func TestRestartedNodeGetsNewProcessIDs(t *testing.T) {
	for name, disk := range map[string]*Disk{"volume": nil, "disk": {}} {
		t.Run(name, func(t *testing.T) {
			version := "1"
			f := diskFixture{startFixtureFor(t, probeTarget{disk: disk, editContainer: func(c *target.Container) {
				c.Env = []string{"VERSION=" + version}
			}}, 1)}
			const threadsAtStartup = 3 // at least, so a reused range would not get this far
			last := 0
			for _, version = range []string{"1", "1", "2", "2"} {
				child := f.call("n1", request{Op: "spawn"}).PID
				require.Greater(t, child, last+threadsAtStartup)
				last = child
				f.requireEffect(f.cluster.Kill(t.Context(), "n1"))
				f.boot()
			}
		})
	}
}
