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
		virtual(t, fmt.Sprint("value read: ", valueRead), func(t *testing.T) {
			c := orders(t, cluster.Nodes(1), cluster.Patience(time.Second))
			configure(t, c, map[string]string{
				"cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0.01", "delete.retention.ms": "100",
			})
			producer := client(t, c)
			put := func(key string, value []byte) {
				require.NoError(t, producer.ProduceSync(t.Context(), kgo.KeySliceRecord([]byte(key), value)).FirstErr())
				<-time.After(10 * time.Second)
			}
			consume := func(n int) []*kgo.Record {
				cl := member(t, c, "cache")
				defer cl.Close()
				all := read(t, cl, n)
				commit(t, cl, all)
				return all
			}
			put("apple", []byte("1"))
			if valueRead {
				consume(1)
			}
			put("apple", nil)
			for _, key := range []string{"pear", "plum", "fig"} {
				put(key, []byte("2"))
			}
			require.Equal(t, "pear", string(consume(3)[0].Key), "the tombstone has not expired")
			c.Ledger().MustBeStored(t)
			if valueRead {
				require.Regexp(t, `"apple".* offset 1: .*tombstone expired`, failure(t, c.Ledger().MustBeProcessed))
			} else {
				c.Ledger().MustBeProcessed(t)
			}
		})
	}
}

func TestGroupWithPatternMustProcess(t *testing.T) {
	virtual(t, "KIP-848", func(t *testing.T) {
		c := orders(t, cluster.Nodes(1), cluster.Patience(time.Second))
		cl := client(t, c)
		require.NoError(t, send(cl, 0, 1))
		billing := member(t, c, "billing")
		commit(t, billing, read(t, billing, 1))
		c.Ledger().MustBeProcessed(t)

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
		require.Contains(t, failure(t, c.Ledger().MustBeProcessed), `group "idle" never committed`)
	})
}

func TestProcessedOnceNeedsNoBroker(t *testing.T) {
	virtual(t, "after a kill", func(t *testing.T) {
		c := orders(t, cluster.Nodes(1), cluster.Patience(time.Second))
		require.NoError(t, send(client(t, c), 0, 1))
		c.Ledger().Handled("order-0")
		c.Kill("n1")
		c.Ledger().MustBeProcessedOnce(t)
		c.Ledger().Handled("order-0")
		require.Contains(t, failure(t, c.Ledger().MustBeProcessedOnce), "handled it 2 times")
	})
}
