package e2e

import (
	"errors"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"
)

// When a disk write fails, the node stops acknowledging, prints the reason and exits with code 1.
// After a restart with a working disk, it still has every acknowledged record.
func TestNodeProcessExitsOnDiskFailure(t *testing.T) {
	c := startCluster(t, 1, "master-slave", "preset: vendor")
	const topic = "disk"
	produceFranz(t, c, topic, []string{"before"})

	// Simulate a full disk by limiting the file size to a few frames.
	limit := unix.Rlimit{Cur: 1 << 10, Max: 1 << 10}
	node := c.nodes[0]
	require.NoError(t, unix.Prlimit(node.PID(), unix.RLIMIT_FSIZE, &limit, nil))
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.brokers...), kgo.RecordDeliveryTimeout(3*time.Second), kgo.DisableIdempotentWrite(), kgo.RecordRetries(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
	require.NoError(t, err)
	defer cl.Close()
	large := &kgo.Record{Topic: topic, Value: make([]byte, 4<<10)}
	require.Error(t, cl.ProduceSync(timeoutContext(t, 20*time.Second), large).FirstErr())

	var exit *exec.ExitError
	require.True(t, errors.As(node.Wait(), &exit))
	require.Equal(t, 1, exit.ExitCode())
	require.Contains(t, node.Output(), "assay: node 1: its disk has failed")

	c.start(0)
	require.Equal(t, []string{"before"}, consumeFranz(t, c, topic, 1))
	c.terminate(0)
}

func produceFranz(t *testing.T, c *processCluster, topic string, values []string) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.brokers...), kgo.AllowAutoTopicCreation())
	require.NoError(t, err)
	defer cl.Close()
	for _, v := range values {
		r := &kgo.Record{Topic: topic, Value: []byte(v)}
		require.NoError(t, cl.ProduceSync(timeoutContext(t, 60*time.Second), r).FirstErr())
	}
}

func consumeFranz(t *testing.T, c *processCluster, topic string, n int) []string {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.brokers...), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	require.NoError(t, err)
	defer cl.Close()
	ctx := timeoutContext(t, 60*time.Second)
	var got []string
	for len(got) < n {
		fetches := cl.PollFetches(ctx)
		require.NoError(t, ctx.Err(), "%d of %d", len(got), n)
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	return got
}
