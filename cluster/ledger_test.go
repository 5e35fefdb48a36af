package cluster_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/cluster"
)

// loseOrder makes the brokers lose order-1, which an isolated leader acknowledges with acks=1.
// order-2 reuses its offset.
func loseOrder(t testing.TB) *cluster.Cluster {
	c := startCluster(t)
	cl := newClient(t, c, kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()))
	require.NoError(t, send(newClient(t, c), 0, 1))
	leader := c.Leader("orders", 0)
	c.Split(leader)
	require.NoError(t, send(cl, 1, 2))
	c.Kill(leader)
	require.NoError(t, send(cl, 2, 3))
	return c
}

// missingMessageCases returns faulty programs, keyed by a pattern for the expected failure. Each
// has a correct counterpart in TestLedgerHasNoFalsePositives or TestLeaderFailoverLosesNoMessages.
func missingMessageCases() map[string]func(t testing.TB) {
	return map[string]func(t testing.TB){
		`never processed: 1 of 3 messages\n  "order-2" at orders/0 offset 2: n\d acknowledged it at .*group "billing" never committed past it`: func(t testing.TB) {
			c := startCluster(t)
			cl := newGroupMember(t, c, "billing")
			require.NoError(t, send(cl, 0, 3))
			commit(t, cl, read(t, cl, 3)[:2])
			c.Ledger().MustBeProcessed(t)
		},
		`"order-1" .* committed offset 2 at .*: it committed before processing`: func(t testing.TB) {
			c := startCluster(t)
			cl := newGroupMember(t, c, "billing")
			require.NoError(t, send(cl, 0, 2))
			commit(t, cl, read(t, cl, 2))
			c.Ledger().Handled("order-0")
			c.Ledger().MustBeProcessed(t)
		},
		`group "billing" never committed past it; followed by rejection of OffsetCommit with OFFSET_METADATA_TOO_LARGE`: func(t testing.TB) {
			c := startCluster(t)
			cl := newGroupMember(t, c, "billing")
			require.NoError(t, send(cl, 0, 1))
			c.Fail("OffsetCommit", kerr.OffsetMetadataTooLarge, 1)
			require.Error(t, cl.CommitRecords(context.Background(), read(t, cl, 1)...))
			c.Ledger().MustBeProcessed(t)
		},
		`group "audit" never committed`: func(t testing.TB) {
			c := startCluster(t)
			billing, audit := newGroupMember(t, c, "billing"), newGroupMember(t, c, "audit")
			require.NoError(t, send(billing, 0, 1))
			commit(t, billing, read(t, billing, 1))
			read(t, audit, 1)
			c.Ledger().MustBeProcessed(t)
		},
		`1 of 2 messages\n  "order-0" .* no client read it, but group "billing" skipped to offset 2`: func(t testing.TB) {
			c := startCluster(t)
			require.NoError(t, send(newClient(t, c), 0, 2))
			cl := newGroupMember(t, c, "billing", kgo.ConsumeResetOffset(kgo.NewOffset().At(1)))
			commit(t, cl, read(t, cl, 1))
			c.Ledger().MustBeProcessed(t)
		},
		`1 of 3 messages\n  "order-1" .* with acks=1 at .*, after split n\d .* the brokers lost it before any client read it; followed by kill`: func(t testing.TB) {
			c := loseOrder(t)
			cl := newGroupMember(t, c, "billing")
			c.Heal()
			commit(t, cl, read(t, cl, 2))
			c.Ledger().MustBeProcessed(t)
		},
		`not stored: 1 of 3 messages\n  "order-1" .* the brokers have lost it`: func(t testing.TB) { loseOrder(t).Ledger().MustBeStored(t) },
		`"order-0" for orders: its producer gave up after 2 attempts; the last got NOT_LEADER_FOR_PARTITION from n\d at .*, after rejection of Produce`: func(t testing.TB) {
			c := startCluster(t)
			c.Fail("Produce", kerr.NotLeaderForPartition, 3)
			require.Error(t, send(newClient(t, c, kgo.RecordRetries(1)), 0, 1))
			c.Ledger().MustBeStored(t)
		},
		`"order-0": the test expected it at .*, after kill n1, n2, n3 .*, but it never reached a broker`: func(t testing.TB) {
			c := startCluster(t)
			c.Kill(cluster.All)
			c.Ledger().Expect("order-0")
			require.Error(t, send(newClient(t, c, kgo.RecordDeliveryTimeout(time.Second)), 0, 1))
			c.Ledger().MustBeProcessed(t)
		},
		`its partition cannot be read`: func(t testing.TB) {
			c := startCluster(t)
			require.NoError(t, send(newClient(t, c), 0, 1))
			c.Kill(cluster.All)
			c.Ledger().MustBeStored(t)
		},
		`(?s)"\\x1b\[2J" \(key "anna"\).*The reported ID "anna" matches 2 messages`: func(t testing.TB) {
			c := startCluster(t)
			cl := newClient(t, c)
			require.NoError(t, cl.ProduceSync(context.Background(), kgo.KeyStringRecord("anna", "1"), kgo.KeyStringRecord("anna", "\x1b[2J")).FirstErr())
			c.Ledger().Handled("anna")
			c.Ledger().MustBeProcessed(t)
		},
		`and 5 more\nNo consumer group reads topic "orders"`: func(t testing.TB) {
			c := startCluster(t)
			require.NoError(t, send(newClient(t, c), 0, 25))
			c.Ledger().MustBeProcessed(t)
		},
	}
}

func TestMissingMessagesAreExplained(t *testing.T) {
	for want, test := range missingMessageCases() {
		runInBubble(t, "program", func(t *testing.T) {
			output := requireFailure(t, test)
			require.Regexp(t, want, output)
			require.Regexp(t, `run this test again: ASSAY_SEED=\d+ go test -run '\^TestMissingMessagesAreExplained\$/\^program.*\$' .*-count=1 github.com/assay-project/assay/cluster\n$`, output)
		})
	}
}

// With its defaults, franz-go can take 14 s to find a new coordinator. The default check timeout
// must be longer.
func TestDefaultCheckTimeoutExceedsClientBackoff(t *testing.T) {
	runInBubble(t, "program", func(t *testing.T) {
		c := startCluster(t)
		require.NoError(t, send(newClient(t, c), 0, 1))
		c.Ledger().Handled()
		time.AfterFunc(15*time.Second, func() { c.Ledger().Handled("order-0") })
		c.Ledger().MustBeProcessed(t)
	})
}

func TestClusterPowerLossLosesUnflushedMessages(t *testing.T) {
	t.Setenv("ASSAY_SEED", "1")
	program := func(t testing.TB, options ...cluster.Option) {
		c := startCluster(t, options...)
		cl := newClient(t, c, kgo.DisableIdempotentWrite())
		for i := range 200 {
			require.NoError(t, send(cl, i, i+1))
		}
		c.PowerLoss(cluster.All)
		c.Heal()
		c.Ledger().MustBeStored(t)
	}
	runInBubble(t, "default", func(t *testing.T) { program(t) })
	runInBubble(t, "vendor", func(t *testing.T) {
		failure := requireFailure(t, func(t testing.TB) { program(t, cluster.Set("preset", "vendor")) })
		require.Contains(t, failure, "the brokers have lost it; followed by power loss n1, n2, n3")
	})
}

func TestLedgerHasNoFalsePositives(t *testing.T) {
	runInBubble(t, "the check waits for a slow program", func(t *testing.T) {
		c := startCluster(t, cluster.Patience(time.Second), cluster.ID(func(_, value []byte) string { return strings.TrimPrefix(string(value), "order-") }))
		cl := newClient(t, c, kgo.ProducerBatchCompression(kgo.GzipCompression()))
		require.NoError(t, send(cl, 0, 5))
		go func() {
			work := time.Tick(900 * time.Millisecond)
			for _, id := range []string{"0", "1", "2", "3", "4"} {
				<-work
				c.Ledger().Handled(id)
			}
		}()
		c.Ledger().MustBeProcessed(t)
		synctest.Wait()
	})
	runInBubble(t, "only the named topic counts", func(t *testing.T) {
		c := startCluster(t, cluster.Topic("invoices", 2))
		cl := newGroupMember(t, c, "billing")
		require.NoError(t, send(cl, 0, 1))
		require.NoError(t, send(newClient(t, c, kgo.DefaultProduceTopic("invoices")), 0, 1))
		commit(t, cl, read(t, cl, 1))
		c.Ledger("orders").MustBeCommitted(t)
	})
	runInBubble(t, "a send with acks=0 may be processed", func(t *testing.T) {
		c := startCluster(t)
		c.Ledger().Expect("order-0")
		require.NoError(t, send(newClient(t, c, kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.NoAck())), 0, 1))
		cl := newGroupMember(t, c, "billing")
		commit(t, cl, read(t, cl, 1))
		c.Ledger().MustBeCommitted(t)
		c.Ledger().MustBeStored(t)
	})
	runInBubble(t, "a rejected send need not be processed", func(t *testing.T) {
		c := startCluster(t)
		cl := newGroupMember(t, c, "billing")
		c.Fail("Produce", kerr.TopicAuthorizationFailed, 1)
		require.Error(t, send(cl, 0, 1))
		require.NoError(t, send(cl, 1, 2))
		commit(t, cl, read(t, cl, 1))
		c.Ledger().MustBeCommitted(t)
	})
}
