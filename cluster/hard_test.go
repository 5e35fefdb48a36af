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
	"github.com/assay-project/assay/internal/trials"
)

// hasty returns a client that waits for the leader alone.
func hasty(t testing.TB, c *cluster.Cluster) *kgo.Client {
	return client(t, c, kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()))
}

// loseEqual sends order-0 twice. The brokers lose the second.
func loseEqual(t testing.TB) *cluster.Cluster {
	c := orders(t)
	require.NoError(t, send(client(t, c), 0, 1))
	leader := c.Leader("orders", 0)
	c.Split(leader)
	require.NoError(t, send(hasty(t, c), 0, 1))
	c.Kill(leader)
	return c
}

// hidden has losses that something else could hide, by what the failure has to say.
func hidden() map[string]func(t testing.TB) {
	return map[string]func(t testing.TB){
		`not stored: 1 of 2 messages\n  "order-0" at orders/0 offset 1: .* the brokers have lost it`: func(t testing.TB) {
			loseEqual(t).Ledger().MustBeStored(t)
		},
		`not stored: 1 of 3 messages\n  "order-0" at orders/0 offset 1: .* the brokers have lost it`: func(t testing.TB) {
			c := loseEqual(t)
			require.NoError(t, send(client(t, c), 0, 1)) // an equal one gets its offset
			c.Ledger().MustBeStored(t)
		},
		`1 of 3 messages\n  "order-0" at orders/0 offset 1: .* the brokers lost it before any client read it`: func(t testing.TB) {
			c := loseEqual(t)
			require.NoError(t, send(client(t, c), 0, 1))
			c.Heal()
			cl := member(t, c, "billing")
			commit(t, cl, read(t, cl, 2))
			c.Ledger().MustBeProcessed(t)
		},
		`1 of 2 messages\n  "order-0" .* one of the groups \["audit" "billing"\] has skipped it`: func(t testing.TB) {
			c := orders(t)
			require.NoError(t, send(client(t, c), 0, 2))
			billing, audit := member(t, c, "billing"), member(t, c, "audit", kgo.ConsumeResetOffset(kgo.NewOffset().At(1)))
			commit(t, billing, read(t, billing, 2))
			commit(t, audit, read(t, audit, 1))
			c.Ledger().MustBeProcessed(t)
		},
		`"order-0" .* it committed before processing`: func(t testing.TB) {
			c := orders(t)
			cl := member(t, c, "billing")
			require.NoError(t, send(cl, 0, 1))
			commit(t, cl, read(t, cl, 1))
			c.Ledger().Handled() // nothing was
			c.Ledger().MustBeProcessed(t)
		},
		`1 of 2 messages\n  "order-1" at orders/0 offset 1`: func(t testing.TB) {
			c := orders(t)
			cl := member(t, c, "billing")
			require.NoError(t, send(cl, 0, 1))
			commit(t, cl, read(t, cl, 1))
			c.Delay("Produce", 3*time.Second, 1)
			cl.Produce(context.Background(), kgo.StringRecord("order-1"), nil)
			<-time.After(time.Second) // the check starts before the answer
			c.Ledger().MustBeProcessed(t)
		},
		`1 of 2 messages\n  "order-1" for orders: it was sent with acks=0 .* and is stored, but was not processed`: func(t testing.TB) {
			c := orders(t)
			cl := member(t, c, "billing")
			require.NoError(t, send(cl, 0, 1))
			require.NoError(t, send(client(t, c, kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.NoAck())), 1, 2))
			commit(t, cl, read(t, cl, 2)[:1])
			c.Ledger().MustBeProcessed(t)
		},
	}
}

// mistaken has failures whose reason could be taken for another.
func mistaken() map[string]func(t testing.TB) {
	return map[string]func(t testing.TB){
		`"order-0" for orders: its producer has not succeeded after \d+ attempts`: func(t testing.TB) {
			c := orders(t)
			c.Fail("Produce", kerr.NotEnoughReplicas, cluster.Always)
			client(t, c).Produce(context.Background(), kgo.StringRecord("order-0"), nil)
			c.Ledger().MustBeStored(t)
		},
		`"order-0" .* with acks=1 .* its leader has not committed that offset`: func(t testing.TB) {
			c := orders(t)
			c.Split(c.Follower("orders", 0))
			c.Split(c.Leader("orders", 0)) // no majority is left to replace it
			require.NoError(t, send(hasty(t, c), 0, 1))
			c.Ledger().MustBeStored(t)
		},
		`"order-0": the test expected it at .*, but it never reached a broker for invoices`: func(t testing.TB) {
			c := orders(t)
			c.Ledger().Expect("order-0")
			require.NoError(t, send(client(t, c), 0, 1))
			c.Ledger("invoices").MustBeStored(t)
		},
	}
}

func TestHardCases(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	for _, all := range []map[string]func(testing.TB){hidden(), mistaken()} {
		for want, test := range all {
			virtual(t, want, func(t *testing.T) { require.Regexp(t, want, failure(t, test)) })
		}
	}
}

func TestCorrectProgramsPass(t *testing.T) {
	virtual(t, "tries with one id differ", func(t *testing.T) {
		c := orders(t, cluster.ID(func(key, _ []byte) string { return string(key) }))
		cl := member(t, c, "billing")
		c.Ledger().Expect("a")
		c.Fail("Produce", kerr.TopicAuthorizationFailed, 1)
		require.Error(t, cl.ProduceSync(t.Context(), kgo.KeyStringRecord("a", "at noon")).FirstErr())
		require.NoError(t, cl.ProduceSync(t.Context(), kgo.KeyStringRecord("a", "at one")).FirstErr())
		commit(t, cl, read(t, cl, 1))
		c.Ledger().MustBeProcessed(t)
		c.Ledger().MustBeStored(t)
	})
	virtual(t, "an idempotent repeat gets the same offset", func(t *testing.T) {
		c := orders(t)
		cl := client(t, c)
		req := idempotentBatch(t, cl)
		for range 2 {
			resp, err := req.RequestWith(t.Context(), cl.Broker(int(c.Leader("orders", 0)[1]-'0')))
			require.NoError(t, err)
			require.Zero(t, resp.Topics[0].Partitions[0].ErrorCode)
			require.Zero(t, resp.Topics[0].Partitions[0].BaseOffset)
		}
		c.Ledger().MustBeStored(t)
	})
	virtual(t, "two groups read all", func(t *testing.T) {
		c := orders(t)
		require.NoError(t, send(client(t, c), 0, 2))
		for _, group := range []string{"billing", "audit"} {
			cl := member(t, c, group)
			commit(t, cl, read(t, cl, 2))
		}
		c.Ledger().MustBeProcessed(t)
	})
	virtual(t, "a producer never stops", func(t *testing.T) {
		c := orders(t, cluster.Nodes(1), cluster.Patience(time.Second))
		cl := client(t, c, kgo.ProducerLinger(0))
		require.NoError(t, send(cl, 0, 1))
		go func() {
			next := time.Tick(300 * time.Millisecond)
			for i := 1; send(cl, i, i+1) == nil; i++ {
				c.Ledger().Handled(fmt.Sprint("order-", i-1)) // the work is always one behind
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

// idempotentBatch returns the first request of an idempotent producer, with one empty message.
func idempotentBatch(t *testing.T, cl *kgo.Client) *kmsg.ProduceRequest {
	id, epoch, err := cl.ProducerID(t.Context())
	require.NoError(t, err)
	topics, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), cl)
	require.NoError(t, err)
	record := (&kmsg.Record{Length: 6}).AppendTo(nil)
	batch := kmsg.RecordBatch{Length: int32(49 + len(record)), Magic: 2, ProducerID: id, ProducerEpoch: epoch, NumRecords: 1, Records: record}
	batch.CRC = int32(crc32.Checksum(batch.AppendTo(nil)[21:], crc32.MakeTable(crc32.Castagnoli)))
	to := kmsg.ProduceRequestTopic{Topic: "orders", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.AppendTo(nil)}}}
	for _, topic := range topics.Topics {
		if *topic.Topic == to.Topic {
			to.TopicID = topic.TopicID
		}
	}
	return &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 5000, Topics: []kmsg.ProduceRequestTopic{to}}
}
