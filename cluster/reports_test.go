package cluster_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestProcessedSaysWhatItChecked(t *testing.T) {
	virtual(t, "commits, then unknown IDs", func(t *testing.T) {
		c := orders(t)
		cl := member(t, c, "billing")
		require.NoError(t, send(cl, 0, 2))
		commit(t, cl, read(t, cl, 2))
		passing := &spy{TB: t}
		c.Ledger().MustBeProcessed(passing)
		require.Contains(t, passing.said.String(), "Only offset commits were checked")
		c.Ledger().Handled("0", "1")
		text := failure(t, c.Ledger().MustBeProcessed)
		require.Contains(t, text, `no reported ID matches a message. The test reported "0", and a message has the ID "order-0"`)
		require.NotContains(t, text, "committed before processing")
	})
}

func TestFailureNamesThePrecedingFault(t *testing.T) {
	virtual(t, "rejection, commit, kill", func(t *testing.T) {
		c := orders(t)
		cl := member(t, c, "billing")
		require.NoError(t, send(cl, 0, 1))
		c.Fail("Produce", kerr.InvalidRecord, 1)
		require.Error(t, send(cl, 1, 2))
		commit(t, cl, read(t, cl, 1))
		c.Kill("follower:orders/0")
		c.Ledger().Handled()
		text := failure(t, c.Ledger().MustBeProcessed)
		require.Contains(t, text, "preceded by rejection of Produce with INVALID_RECORD")
		require.NotContains(t, text, "kill")
	})
}

func TestProcessedBeforeCommit(t *testing.T) {
	virtual(t, "no group", func(t *testing.T) {
		c := orders(t)
		require.NoError(t, send(client(t, c), 0, 1))
		c.Ledger().Handled("order-0")
		require.Contains(t, failure(t, c.Ledger().MustBeProcessedBeforeCommit), "no consumer group reads its topic")
	})
	virtual(t, "both orders", func(t *testing.T) {
		c := orders(t)
		cl := member(t, c, "billing")
		require.NoError(t, send(cl, 0, 1))
		first := read(t, cl, 1)
		c.Ledger().Handled("order-0")
		commit(t, cl, first)
		c.Ledger().MustBeProcessedBeforeCommit(t)
		require.NoError(t, send(cl, 1, 2))
		commit(t, cl, read(t, cl, 1))
		c.Ledger().Handled("order-1")
		c.Ledger().MustBeProcessed(t)
		require.Regexp(t, `1 of 2 messages\n  "order-1" .* a crash in between would lose it`, failure(t, c.Ledger().MustBeProcessedBeforeCommit))
	})
}

func TestErrorAfterAppendAppends(t *testing.T) {
	virtual(t, "with and without idempotence", func(t *testing.T) {
		c := orders(t)
		c.Fail("Produce", kerr.NotEnoughReplicasAfterAppend, 1)
		require.NoError(t, send(client(t, c), 0, 1))
		c.Ledger().MustBeStoredOnce(t)
		c.On("orders/0").Fail("Produce", kerr.NotEnoughReplicasAfterAppend, 1)
		require.NoError(t, send(client(t, c, kgo.DisableIdempotentWrite()), 1, 2))
		require.Regexp(t, `"order-1" .* stored 2 times`, failure(t, c.Ledger().MustBeStoredOnce))
	})
}
