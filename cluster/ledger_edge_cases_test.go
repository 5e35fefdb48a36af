package cluster_test

import (
	"context"
	"fmt"
	"hash/crc32"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/cluster"
	"github.com/assay-project/assay/internal/testing/trials"
)

// newLeaderAckClient returns a client that produces with acks=1, without idempotence.
func newLeaderAckClient(t testing.TB, c *cluster.Cluster) *kgo.Client {
	return newClient(t, c, kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()))
}

// loseIdenticalMessage sends order-0 twice, and makes the brokers lose the second record.
func loseIdenticalMessage(t testing.TB) *cluster.Cluster {
	c := startCluster(t)
	require.NoError(t, send(newClient(t, c), 0, 1))
	leader := c.Leader("orders", 0)
	c.Split(leader)
	require.NoError(t, send(newLeaderAckClient(t, c), 0, 1))
	c.Kill(leader)
	return c
}

// maskedLossCases returns scenarios in which other traffic could mask a lost or unprocessed
// message. Each key is a pattern for the expected failure.
func maskedLossCases() map[string]func(t testing.TB) {
	return map[string]func(t testing.TB){
		`not stored: 1 of 2 messages\n  "order-0" at orders/0 offset 1: .* the brokers have lost it`: func(t testing.TB) {
			loseIdenticalMessage(t).Ledger().MustBeStored(t)
		},
		`not stored: 1 of 3 messages\n  "order-0" at orders/0 offset 1: .* the brokers have lost it`: func(t testing.TB) {
			c := loseIdenticalMessage(t)
			require.NoError(t, send(newClient(t, c), 0, 1)) // an identical message reuses the lost offset
			c.Ledger().MustBeStored(t)
		},
		`1 of 3 messages\n  "order-0" at orders/0 offset 1: .* the brokers lost it before any client read it`: func(t testing.TB) {
			c := loseIdenticalMessage(t)
			require.NoError(t, send(newClient(t, c), 0, 1))
			c.Heal()
			cl := newGroupMember(t, c, "billing")
			commit(t, cl, read(t, cl, 2))
			c.Ledger().MustBeProcessed(t)
		},
		`1 of 2 messages\n  "order-0" .* one of the groups \["audit" "billing"\] has skipped it`: func(t testing.TB) {
			c := startCluster(t)
			require.NoError(t, send(newClient(t, c), 0, 2))
			billing, audit := newGroupMember(t, c, "billing"), newGroupMember(t, c, "audit", kgo.ConsumeResetOffset(kgo.NewOffset().At(1)))
			commit(t, billing, read(t, billing, 2))
			commit(t, audit, read(t, audit, 1))
			c.Ledger().MustBeProcessed(t)
		},
		`"order-0" .* it committed before processing`: func(t testing.TB) {
			c := startCluster(t)
			cl := newGroupMember(t, c, "billing")
			require.NoError(t, send(cl, 0, 1))
			commit(t, cl, read(t, cl, 1))
			c.Ledger().Handled() // enable reporting, but report no message
			c.Ledger().MustBeProcessed(t)
		},
		`1 of 2 messages\n  "order-1" at orders/0 offset 1`: func(t testing.TB) {
			c := startCluster(t)
			cl := newGroupMember(t, c, "billing")
			require.NoError(t, send(cl, 0, 1))
			commit(t, cl, read(t, cl, 1))
			c.Delay("Produce", 3*time.Second, 1)
			cl.Produce(context.Background(), kgo.StringRecord("order-1"), nil)
			<-time.After(time.Second) // the check starts before the response arrives
			c.Ledger().MustBeProcessed(t)
		},
		`1 of 2 messages\n  "order-1" for orders: it was sent with acks=0 .* and is stored, but was not processed`: func(t testing.TB) {
			c := startCluster(t)
			cl := newGroupMember(t, c, "billing")
			require.NoError(t, send(cl, 0, 1))
			require.NoError(t, send(newClient(t, c, kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.NoAck())), 1, 2))
			commit(t, cl, read(t, cl, 2)[:1])
			c.Ledger().MustBeProcessed(t)
		},
	}
}

// ambiguousCauseCases returns scenarios whose failure could be attributed to the wrong cause. Each
// key is a pattern for the expected failure.
func ambiguousCauseCases() map[string]func(t testing.TB) {
	return map[string]func(t testing.TB){
		`"order-0" for orders: its producer has not succeeded after \d+ attempts`: func(t testing.TB) {
			c := startCluster(t)
			c.Fail("Produce", kerr.NotEnoughReplicas, cluster.Always)
			newClient(t, c).Produce(context.Background(), kgo.StringRecord("order-0"), nil)
			c.Ledger().MustBeStored(t)
		},
		`"order-0" .* with acks=1 .* its leader has not committed that offset`: func(t testing.TB) {
			c := startCluster(t)
			c.Split(c.Follower("orders", 0))
			c.Split(c.Leader("orders", 0)) // no majority is left to replace it
			require.NoError(t, send(newLeaderAckClient(t, c), 0, 1))
			c.Ledger().MustBeStored(t)
		},
		`"order-0": the test expected it at .*, but it never reached a broker for invoices`: func(t testing.TB) {
			c := startCluster(t)
			c.Ledger().Expect("order-0")
			require.NoError(t, send(newClient(t, c), 0, 1))
			c.Ledger("invoices").MustBeStored(t)
		},
	}
}

func TestLedgerDiagnosesEdgeCases(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	for _, cases := range []map[string]func(testing.TB){maskedLossCases(), ambiguousCauseCases()} {
		for want, test := range cases {
			runInBubble(t, want, func(t *testing.T) { require.Regexp(t, want, requireFailure(t, test)) })
		}
	}
}

func TestCorrectProgramsPass(t *testing.T) {
	runInBubble(t, "attempts with the same ID have different values", func(t *testing.T) {
		c := startCluster(t, cluster.ID(func(key, _ []byte) string { return string(key) }))
		cl := newGroupMember(t, c, "billing")
		c.Ledger().Expect("a")
		c.Fail("Produce", kerr.TopicAuthorizationFailed, 1)
		require.Error(t, cl.ProduceSync(t.Context(), kgo.KeyStringRecord("a", "at noon")).FirstErr())
		require.NoError(t, cl.ProduceSync(t.Context(), kgo.KeyStringRecord("a", "at one")).FirstErr())
		commit(t, cl, read(t, cl, 1))
		c.Ledger().MustBeCommitted(t)
		c.Ledger().MustBeStored(t)
	})
	runInBubble(t, "an idempotent retry gets the same offset", func(t *testing.T) {
		c := startCluster(t)
		cl := newClient(t, c)
		req := newIdempotentProduceRequest(t, cl)
		for range 2 {
			resp, err := req.RequestWith(t.Context(), cl.Broker(int(c.Leader("orders", 0)[1]-'0')))
			require.NoError(t, err)
			require.Zero(t, resp.Topics[0].Partitions[0].ErrorCode)
			require.Zero(t, resp.Topics[0].Partitions[0].BaseOffset)
		}
		c.Ledger().MustBeStored(t)
	})
	runInBubble(t, "two groups read all messages", func(t *testing.T) {
		c := startCluster(t)
		require.NoError(t, send(newClient(t, c), 0, 2))
		for _, group := range []string{"billing", "audit"} {
			cl := newGroupMember(t, c, group)
			commit(t, cl, read(t, cl, 2))
		}
		c.Ledger().MustBeCommitted(t)
	})
	runInBubble(t, "a producer never stops", func(t *testing.T) {
		c := startCluster(t, cluster.Nodes(1), cluster.Patience(time.Second))
		cl := newClient(t, c, kgo.ProducerLinger(0))
		require.NoError(t, send(cl, 0, 1))
		go func() {
			next := time.Tick(300 * time.Millisecond)
			for i := 1; send(cl, i, i+1) == nil; i++ {
				c.Ledger().Handled(fmt.Sprint("order-", i-1)) // processing always lags by one message
				select {
				case <-next:
				case <-t.Context().Done():
					return
				}
			}
		}()
		c.Ledger().MustBeProcessed(t)
	})
}

// newIdempotentProduceRequest returns the first request of an idempotent producer, with one empty
// message.
func newIdempotentProduceRequest(t *testing.T, cl *kgo.Client) *kmsg.ProduceRequest {
	id, epoch, err := cl.ProducerID(t.Context())
	require.NoError(t, err)
	topics, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), cl)
	require.NoError(t, err)
	record := (&kmsg.Record{Length: 6}).AppendTo(nil)
	batch := kmsg.RecordBatch{Length: int32(49 + len(record)), Magic: 2, ProducerID: id, ProducerEpoch: epoch, NumRecords: 1, Records: record}
	batch.CRC = int32(crc32.Checksum(batch.AppendTo(nil)[21:], crc32.MakeTable(crc32.Castagnoli)))
	reqTopic := kmsg.ProduceRequestTopic{Topic: "orders", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.AppendTo(nil)}}}
	for _, topic := range topics.Topics {
		if *topic.Topic == reqTopic.Topic {
			reqTopic.TopicID = topic.TopicID
		}
	}
	return &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 5000, Topics: []kmsg.ProduceRequestTopic{reqTopic}}
}
