package cluster_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestProcessedNeedsReportsWithKnownIDs(t *testing.T) {
	runInBubble(t, "commits, then unknown IDs", func(t *testing.T) {
		c := startCluster(t)
		cl := newGroupMember(t, c, "billing")
		require.NoError(t, send(cl, 0, 2))
		commit(t, cl, read(t, cl, 2))
		require.Contains(t, requireFailure(t, c.Ledger().MustBeProcessed), "none was reported as handled")
		c.Ledger().MustBeCommitted(t)
		c.Ledger().Handled("0", "1")
		c.Ledger().MustBeCommitted(t) // it ignores reports
		text := requireFailure(t, c.Ledger().MustBeProcessed)
		require.Contains(t, text, `no reported ID matches a message. The test reported "0", and a message has the ID "order-0"`)
		require.NotContains(t, text, "committed before processing")
	})
}

func TestFailureNamesThePrecedingFault(t *testing.T) {
	runInBubble(t, "rejection, commit, kill", func(t *testing.T) {
		c := startCluster(t)
		cl := newGroupMember(t, c, "billing")
		require.NoError(t, send(cl, 0, 1))
		c.Fail("Produce", kerr.InvalidRecord, 1)
		require.Error(t, send(cl, 1, 2))
		commit(t, cl, read(t, cl, 1))
		c.Kill("follower:orders/0")
		c.Ledger().Handled()
		text := requireFailure(t, c.Ledger().MustBeProcessed)
		require.Contains(t, text, "preceded by rejection of Produce with INVALID_RECORD")
		require.NotContains(t, text, "kill")
	})
}

func TestProcessedBeforeCommit(t *testing.T) {
	runInBubble(t, "no group", func(t *testing.T) {
		c := startCluster(t)
		require.NoError(t, send(newClient(t, c), 0, 1))
		c.Ledger().Handled("order-0")
		require.Contains(t, requireFailure(t, c.Ledger().MustBeProcessedBeforeCommit), "no consumer group reads its topic")
	})
	runInBubble(t, "report before and after the commit", func(t *testing.T) {
		c := startCluster(t)
		cl := newGroupMember(t, c, "billing")
		require.NoError(t, send(cl, 0, 1))
		first := read(t, cl, 1)
		c.Ledger().Handled("order-0")
		commit(t, cl, first)
		c.Ledger().MustBeProcessedBeforeCommit(t)
		require.NoError(t, send(cl, 1, 2))
		commit(t, cl, read(t, cl, 1))
		c.Ledger().Handled("order-1")
		c.Ledger().MustBeProcessed(t)
		require.Regexp(t, `1 of 2 messages\n  "order-1" .* a crash in between would lose it`, requireFailure(t, c.Ledger().MustBeProcessedBeforeCommit))
	})
}

func TestNotEnoughReplicasAfterAppendStoresRecords(t *testing.T) {
	runInBubble(t, "with and without idempotence", func(t *testing.T) {
		c := startCluster(t)
		c.Fail("Produce", kerr.NotEnoughReplicasAfterAppend, 1)
		require.NoError(t, send(newClient(t, c), 0, 1))
		c.Ledger().MustBeStoredOnce(t)
		c.On("orders/0").Fail("Produce", kerr.NotEnoughReplicasAfterAppend, 1)
		require.NoError(t, send(newClient(t, c, kgo.DisableIdempotentWrite()), 1, 2))
		require.Regexp(t, `"order-1" .* stored 2 times`, requireFailure(t, c.Ledger().MustBeStoredOnce))
	})
}
