package node

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/replication"
)

// Large batches pass through memory that is reused, and only real sockets take them in parts. Every
// replica must end up with each as it was sent.
func TestLargeBatchesReachEveryReplica(t *testing.T) {
	const producers, each = 4, 8
	var values [][]byte
	for i := range producers * each {
		values = append(values, bytes.Repeat([]byte{byte('A' + i)}, 20_000+i*7919%90_000))
	}
	for _, mode := range []string{ModeMasterSlave, ModeDLedger, ModeISR} {
		t.Run(mode, func(t *testing.T) {
			members := onLoopback(t, mode)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var all sync.WaitGroup
			for p := range producers {
				all.Go(func() {
					cl, err := kgo.NewClient(kgo.SeedBrokers(members[0].Kafka), kgo.ProducerBatchCompression(kgo.NoCompression()),
						kgo.ProducerLinger(0), kgo.MetadataMinAge(20*time.Millisecond), kgo.UnknownTopicRetries(-1))
					if !assert.NoError(t, err) {
						return
					}
					defer cl.Close()
					for _, v := range values[p*each:][:each] {
						assert.NoError(t, cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: v}).FirstErr())
					}
				})
			}
			all.Wait()
			for _, m := range members {
				require.EventuallyWithT(t, func(t *assert.CollectT) {
					got := slices.SortedFunc(slices.Values(scanned(t, m.Kafka)), bytes.Compare)
					require.True(t, slices.EqualFunc(values, got, bytes.Equal), "node %d has other values", m.ID)
				}, 20*time.Second, 10*time.Millisecond)
			}
		})
	}
}

// onLoopback starts three nodes with real files. They have the topic t, with one partition.
func onLoopback(t *testing.T, mode string) (members []replication.Member) {
	members = loopbackMembers(t, 3)
	var last *Node
	for _, m := range members {
		env, err := OSEnv(t.TempDir(), slog.New(slog.DiscardHandler))
		require.NoError(t, err)
		n, err := New(Config{ID: m.ID, Mode: mode, Listen: m.Kafka, Peer: m.Peer, Nodes: members}, env)
		require.NoError(t, err)
		require.NoError(t, n.Start(context.Background()))
		t.Cleanup(func() { require.NoError(t, n.Stop(context.Background())) })
		last = n
	}
	require.Eventually(t, func() bool {
		_, _, err := last.broker.CreateTopic(t.Context(), replication.TopicSpec{Name: "t", Partitions: 1})
		return err == nil || errors.Is(err, kerr.TopicAlreadyExists)
	}, time.Minute, 10*time.Millisecond)
	return members
}

// scanned returns the values that a node has of the topic t. It checks their checksums.
func scanned(t require.TestingT, addr string) (values [][]byte) {
	const scanner, most = -2, 16 << 20
	c, err := net.Dial("tcp", addr)
	require.NoError(t, err)
	defer c.Close()
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, req.ReplicaID, req.MaxBytes, p.PartitionMaxBytes = 12, scanner, most, most
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := call[*kmsg.FetchResponse](wire{c}, req)
	require.NoError(t, err)
	got, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &resp.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
	require.NoError(t, got.Err)
	for _, r := range got.Records {
		values = append(values, r.Value)
	}
	return values
}
