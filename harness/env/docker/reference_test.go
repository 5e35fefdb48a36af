package docker_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/docker"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/reference"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/dockertest"
)

// Only tests depend on a real target. The package itself is independent of any target.

const masterSlave = "master-slave"

// newReferenceCluster returns a cluster of the reference broker, and its run ID.
func newReferenceCluster(t testing.TB, cfg target.Config) (*docker.Cluster, string) {
	t.Helper()
	dockertest.RequireDocker(t)
	run := fmt.Sprintf("test-%d-%d", os.Getpid(), time.Now().UnixNano()%1e9)
	c, err := docker.New(docker.Config{
		Target: reference.Target(), Config: cfg, RunID: run, LogDir: t.TempDir(), Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, c.Stop(context.Background()))
		require.Empty(t, dockertest.Leftovers(t, docker.LabelRun, run))
	})
	return c, run
}

// requireCapability returns the cluster's implementation of T, or fails the test.
func requireCapability[T any](t testing.TB, c harness.Cluster) T {
	t.Helper()
	capability, ok := harness.Can[T](c)
	require.True(t, ok)
	return capability
}

func TestReferenceClusterRejectsInvalidConfig(t *testing.T) {
	_, err := docker.New(docker.Config{Target: reference.Target(), Config: target.Config{Mode: "gossip", Nodes: 3}, RunID: "x"})
	require.ErrorContains(t, err, "gossip")
	_, err = docker.New(docker.Config{Target: reference.Target(), Config: target.Config{Mode: masterSlave, Nodes: 3}})
	require.ErrorContains(t, err, "run ID")
}

func TestReferenceClusterCapabilitiesBeforeStart(t *testing.T) {
	c, err := docker.New(docker.Config{Target: reference.Target(), Config: target.Config{Mode: masterSlave, Nodes: 3}, RunID: "idle"})
	require.NoError(t, err)
	require.Equal(t, [][]harness.NodeID{{"n1", "n2", "n3"}}, requireCapability[harness.Groups](t, c).Groups())
	require.Equal(t, []harness.NodeID{"n1", "n2", "n3"}, c.Nodes())
	requireCapability[harness.Promoter](t, c)
	requireCapability[harness.TopicMaker](t, c)
	_, power := harness.Can[harness.PowerCutter](c)
	_, disks := harness.Can[harness.Disks](c)
	require.False(t, power || disks, "containers cannot cut power or break disks")
	_, err = c.Open(t.Context(), 0)
	require.ErrorContains(t, err, "was not started")
	require.NoError(t, c.Stop(t.Context()))
}

// The reference broker accepts a message in containers, recovers a killed follower, and promotes a
// follower after the leader is wiped.
func TestReferenceClusterSurvivesKillAndWipe(t *testing.T) {
	c, run := newReferenceCluster(t, target.Config{Mode: masterSlave, Nodes: 3, Options: map[string]string{"replication": "sync"}})
	begin := time.Now()
	require.NoError(t, c.Start(t.Context()))
	t.Logf("started within %v, the image included", time.Since(begin))
	resources := dockertest.Leftovers(t, docker.LabelRun, run)
	node := slices.IndexFunc(resources, func(resource dockertest.Resource) bool { return resource.Kind == "container" })
	t.Logf("the image has %d bytes", dockertest.ImageSize(t, resources[node].Image))

	require.NoError(t, requireCapability[harness.TopicMaker](t, c).CreateTopic(t.Context(), harness.Topic{Name: "t", Partitions: 1}))
	client, err := c.Open(t.Context(), 0)
	require.NoError(t, err)
	defer client.Close()
	send := func(value int64) error {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err := client.Invoke(ctx, histories.Op{F: histories.Send, Part: 0, Value: value})
		return err
	}
	require.NoError(t, send(1))

	groups := requireCapability[harness.Groups](t, c)
	awaitCaughtUp := func(n harness.NodeID) {
		t.Helper()
		require.Eventually(t, func() bool {
			s, err := groups.State(t.Context(), 0, n)
			return err == nil && s.CaughtUp && s.Role != harness.RoleJoining && s.Detail == "" // after a kill, a node first reports a possibly incomplete log
		}, 20*time.Second, 50*time.Millisecond)
	}
	_, err = c.Kill(t.Context(), "n2")
	require.NoError(t, err)
	state, err := groups.State(t.Context(), 0, "n2")
	require.NoError(t, err)
	require.False(t, state.Up)
	require.NoError(t, c.Boot(t.Context(), "n2"))
	awaitCaughtUp("n2")
	awaitCaughtUp("n3") // the send needed only one follower

	effect, err := c.Wipe(t.Context(), "n1")
	require.NoError(t, err)
	require.Equal(t, int64(1), effect.Count)
	t.Log(effect.Text)
	p, err := requireCapability[harness.Promoter](t, c).Promote(t.Context(), 0, "", false)
	require.NoError(t, err)
	require.True(t, p.Safe)
	require.NoError(t, c.Boot(t.Context(), "n1"))
	awaitCaughtUp("n1")
}
