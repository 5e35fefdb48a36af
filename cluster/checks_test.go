package cluster_test

import (
	"hash/crc32"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/cluster"
)

func deleteRecords(t *testing.T, c *cluster.Cluster, before int64) {
	req := kmsg.DeleteRecordsRequest{TimeoutMillis: 30000, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: "orders", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: before}}},
	}}
	resp, err := req.RequestWith(t.Context(), newClient(t, c))
	require.NoError(t, err)
	require.Equal(t, before, resp.Topics[0].Partitions[0].LowWatermark)
}

func alterTopicConfig(t *testing.T, c *cluster.Cluster, settings map[string]string) {
	topic := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders"}
	for name, value := range settings {
		topic.Configs = append(topic.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{topic}}
	resp, err := req.RequestWith(t.Context(), newClient(t, c))
	require.NoError(t, err)
	require.Zero(t, resp.Resources[0].ErrorCode)
}

func TestLogCleanupIsDistinguishedFromLoss(t *testing.T) {
	for removal, settings := range map[string]map[string]string{
		"DeleteRecords": nil,
		"retention":     {"retention.ms": "15000", "segment.ms": "100"},
		"compaction":    {"cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0.01"},
	} {
		for _, variant := range []string{"no loss", "acks=0", "loss", "loss and acks=0"} {
			runInBubble(t, removal+", "+variant, func(t *testing.T) {
				c := startCluster(t, cluster.Patience(2*time.Second))
				produce := func(cl *kgo.Client, value string) {
					require.NoError(t, cl.ProduceSync(t.Context(), kgo.KeyStringRecord("apple", value)).FirstErr())
				}
				loss := variant == "loss" || variant == "loss and acks=0"
				if loss {
					leader := c.Leader("orders", 0)
					c.Split(leader)
					produce(newLeaderAckClient(t, c), "lost")
					c.Kill(leader)
					c.Leader("orders", 0)
					c.Heal()
					<-time.After(3 * time.Second)
				}
				cl := newClient(t, c)
				if variant == "acks=0" || variant == "loss and acks=0" {
					produce(newClient(t, c, kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.NoAck())), "unacked")
				}
				produce(cl, "1")
				if settings == nil {
					deleteRecords(t, c, 1)
				} else {
					alterTopicConfig(t, c, settings)
				}
				for _, value := range []string{"2", "3", "4"} {
					<-time.After(10 * time.Second)
					produce(cl, value)
				}
				require.Positive(t, read(t, newClient(t, c, kgo.ConsumeTopics("orders")), 1)[0].Offset, "nothing was removed")
				if loss {
					require.Regexp(t, `"lost" .* offset 0: .*(have|may be) lost`, requireFailure(t, c.Ledger().MustBeStored))
					return
				}
				c.Ledger().MustBeStoredOnce(t)
				c.Ledger().Handled("unacked", "2", "3", "4")
				if removal == "compaction" {
					c.Ledger().MustBeProcessed(t)
				} else if variant == "no loss" {
					require.Contains(t, requireFailure(t, c.Ledger().MustBeProcessed), "removed it before any client read it")
				}
			})
		}
	}
}

func TestHandledReportsAreScopedByGroupAndTopic(t *testing.T) {
	runInBubble(t, "every group must report", func(t *testing.T) {
		c := startCluster(t, cluster.Nodes(1), cluster.Patience(time.Second))
		require.NoError(t, send(newClient(t, c), 0, 2))
		for _, group := range []string{"billing", "shipping"} {
			cl := newGroupMember(t, c, group)
			commit(t, cl, read(t, cl, 2))
		}
		all := c.Ledger()
		require.Contains(t, requireFailure(t, all.MustBeProcessedOnce), "Report each handled message")
		all.Handled("order-0", "order-1")
		require.Contains(t, requireFailure(t, all.MustBeProcessed), "Specify the group")
		all.Handled("order-0", "order-1") // these may be billing's duplicates
		require.Contains(t, requireFailure(t, all.MustBeProcessed), "Specify the group")
	})
	runInBubble(t, "groups are checked separately", func(t *testing.T) {
		c := startCluster(t, cluster.Nodes(1), cluster.Patience(time.Second))
		require.NoError(t, send(newClient(t, c), 0, 2))
		cl := newGroupMember(t, c, "shipping")
		commit(t, cl, read(t, cl, 2))
		all, billing, shipping := c.Ledger(), c.Ledger().Group("billing"), c.Ledger().Group("shipping")
		billing.Handled("order-0", "order-1")
		require.Contains(t, requireFailure(t, all.MustBeProcessed), `group "shipping" committed offset 2`)
		shipping.Handled("order-1", "order-0")
		all.MustBeProcessedOnce(t)
		require.Regexp(t, `"order-1" .* group "shipping" handled it first`, requireFailure(t, all.MustBeOrdered))
		billing.Handled("order-0")
		billing.MustBeOrdered(t)
		shipping.MustBeProcessedOnce(t)
		require.Contains(t, requireFailure(t, all.MustBeProcessedOnce), `group "billing" handled it 2 times`)
	})
	runInBubble(t, "a report covers retry topics only", func(t *testing.T) {
		c := cluster.Start(t, cluster.Nodes(1), cluster.Patience(time.Second),
			cluster.Topic("orders", 1), cluster.Topic("orders-retry-0", 1), cluster.Topic("invoices", 1))
		forward := func(topic string) { require.NoError(t, send(newClient(t, c, kgo.DefaultProduceTopic(topic)), 0, 1)) }
		forward("orders")
		forward("orders-retry-0")
		c.Ledger("orders").Handled("order-0")
		c.Ledger().MustBeProcessedOnce(t)
		forward("invoices")
		require.Contains(t, requireFailure(t, c.Ledger().MustBeProcessed), "1 of 3 messages\n  \"order-0\" at invoices")
		c.Ledger("invoices").Handled("order-0")
		c.Ledger().MustBeProcessedOnce(t)
	})
}

func TestProducerBugsAreDetected(t *testing.T) {
	runInBubble(t, "duplicate", func(t *testing.T) {
		c := startCluster(t, cluster.Nodes(1))
		c.Drop("Produce", 1)
		require.NoError(t, send(newClient(t, c), 0, 1))
		c.Ledger().MustBeStoredOnce(t)
		cl := newLeaderAckClient(t, c)
		require.NoError(t, send(cl, 1, 2))
		c.Drop("Produce", 1)
		require.NoError(t, send(cl, 2, 3))
		c.Ledger().MustBeOrdered(t)
		require.Regexp(t, `"order-2" .* stored 2 times`, requireFailure(t, c.Ledger().MustBeStoredOnce))
		deleteRecords(t, c, 4)
		require.Regexp(t, `"order-2" .* stored 2 times`, requireFailure(t, c.Ledger().MustBeStoredOnce))
	})
	runInBubble(t, "reordering", func(t *testing.T) {
		c := startCluster(t, cluster.Nodes(1))
		cl := newLeaderAckClient(t, c)
		overtake := func(order int, overtaker *kgo.Client) {
			c.Fail("Produce", kerr.TopicAuthorizationFailed, 1)
			require.Error(t, send(cl, order, order+1))
			require.NoError(t, send(overtaker, order+1, order+2))
			require.NoError(t, send(cl, order, order+1))
		}
		overtake(0, newLeaderAckClient(t, c))
		c.Ledger().MustBeOrdered(t)
		overtake(2, cl)
		require.Regexp(t, `"order-2" .* stored after "order-3"`, requireFailure(t, c.Ledger().MustBeOrdered))
	})
	runInBubble(t, "reused sequence number", func(t *testing.T) {
		c := startCluster(t, cluster.Nodes(1), cluster.Patience(time.Second))
		cl := newClient(t, c)
		req := newIdempotentProduceRequest(t, cl)
		partition := &req.Topics[0].Partitions[0]
		var batch kmsg.RecordBatch
		require.NoError(t, batch.ReadFrom(partition.Records))
		batch.Length++
		for _, value := range []string{"a", "b"} {
			batch.Records = (&kmsg.Record{Length: 7, Value: []byte(value)}).AppendTo(nil)
			batch.CRC = int32(crc32.Checksum(batch.AppendTo(nil)[21:], crc32.MakeTable(crc32.Castagnoli)))
			partition.Records = batch.AppendTo(nil)
			_, err := req.RequestWith(t.Context(), cl.Broker(1))
			require.NoError(t, err)
		}
		const want = `"b" .* its producer .* reused the sequence number of "a"`
		require.Regexp(t, want, requireFailure(t, c.Ledger().MustBeStored))
		require.Regexp(t, want, requireFailure(t, c.Ledger().MustBeProcessed))
		deleteRecords(t, c, 1)
		require.Regexp(t, want, requireFailure(t, c.Ledger().MustBeStored))
	})
}
