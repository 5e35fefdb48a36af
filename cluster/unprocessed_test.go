package cluster_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/cluster"
)

// A consumer that read a key's value, but not its tombstone, keeps the deleted key forever.
func TestTombstoneExpiresUnread(t *testing.T) {
	for _, valueRead := range []bool{false, true} {
		runInBubble(t, fmt.Sprint("value read: ", valueRead), func(t *testing.T) {
			c := startCluster(t, cluster.Nodes(1), cluster.Patience(time.Second))
			alterTopicConfig(t, c, map[string]string{
				"cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0.01", "delete.retention.ms": "100",
			})
			producer := newClient(t, c)
			produce := func(key string, value []byte) {
				require.NoError(t, producer.ProduceSync(t.Context(), kgo.KeySliceRecord([]byte(key), value)).FirstErr())
				<-time.After(10 * time.Second)
			}
			consume := func(n int) []*kgo.Record {
				cl := newGroupMember(t, c, "cache")
				defer cl.Close()
				records := read(t, cl, n)
				commit(t, cl, records)
				return records
			}
			produce("apple", []byte("1"))
			if valueRead {
				consume(1)
				<-time.After(10 * time.Second) // or the closed consumer's last fetch may still return the tombstone
			}
			produce("apple", nil)
			for _, key := range []string{"pear", "plum", "fig"} {
				produce(key, []byte("2"))
			}
			require.Equal(t, "pear", string(consume(3)[0].Key), "the tombstone has not expired")
			c.Ledger().MustBeStored(t)
			if valueRead {
				require.Regexp(t, `"apple".* offset 1: .*tombstone expired`, requireFailure(t, c.Ledger().MustBeProcessed))
			} else {
				c.Ledger().MustBeCommitted(t)
			}
		})
	}
}

func TestGroupWithRegexSubscriptionIsChecked(t *testing.T) {
	runInBubble(t, "KIP-848", func(t *testing.T) {
		c := startCluster(t, cluster.Nodes(1), cluster.Patience(time.Second))
		cl := newClient(t, c)
		require.NoError(t, send(cl, 0, 1))
		billing := newGroupMember(t, c, "billing")
		commit(t, billing, read(t, billing, 1))
		c.Ledger().MustBeCommitted(t)

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		join := kmsg.ConsumerGroupHeartbeatRequest{
			Group: "idle", MemberID: "m", RebalanceTimeoutMillis: 30000, SubscribedTopicRegex: new("ord.*"),
			Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
		}
		resp, err := join.RequestWith(ctx, cl)
		require.NoError(t, err)
		require.Zero(t, resp.ErrorCode)
		require.NotEmpty(t, resp.Assignment.Topics)
		require.Contains(t, requireFailure(t, c.Ledger().MustBeProcessed), `group "idle" never committed`)
	})
}

func TestProcessedOnceNeedsNoBroker(t *testing.T) {
	runInBubble(t, "after a kill", func(t *testing.T) {
		c := startCluster(t, cluster.Nodes(1), cluster.Patience(time.Second))
		require.NoError(t, send(newClient(t, c), 0, 1))
		c.Ledger().Handled("order-0")
		c.Kill("n1")
		c.Ledger().MustBeProcessedOnce(t)
		c.Ledger().Handled("order-0")
		require.Contains(t, requireFailure(t, c.Ledger().MustBeProcessedOnce), "handled it 2 times")
	})
}
