package cluster

import (
	"context"
	"testing"

	"github.com/assay-project/assay/cluster/testcluster"
)

// Ledger tracks produced messages, fetches and offset commits by observing client traffic. Sends
// with the same topic, key and value are treated as attempts to send one message, but every
// acknowledged send must be accounted for.
//
// Its checks wait as long as your program makes progress (see [Patience]). If a group member was
// killed, the timeout starts when its session expires. A failed check lists the missing messages
// with the relevant times and faults, and names a producer that lost a message by reusing a
// sequence number. A check also fails if there are no messages.
//
// # Removed records
//
// Records removed by DeleteRecords, retention or compaction count as stored, and a loss before the
// removal still fails. A record that was deleted unread fails [Ledger.MustBeProcessed], unless
// compaction removed it. A tombstone that expires unread fails if a client read the key's earlier
// value.
//
// # Transactions
//
// The ledger takes a transaction's outcome from the responses that its producer received:
//
//   - Committed: its messages and offsets count as usual. One that is missing or invisible is lost.
//     If others are visible, the failure says that the transaction is torn.
//   - Aborted or fenced: its messages and offsets do not count. Every check fails if a message is
//     visible or was processed, or if an offset took effect. [Ledger.MustBeProcessed] fails if the
//     group commits past its inputs without a retry (KAFKA-17582).
//   - A failed commit is checked as aborted, and [Ledger.MustBeStored] also requires a retry.
//   - A commit without a definite response is checked as committed if any part took effect, and as
//     a failed commit otherwise.
//   - Left open: every check waits, and then fails. A transaction that timed out passes after a
//     retry.
//
// A later committed transaction counts as a retry if it has the same messages, if the inputs were
// fetched again before it, or if it commits the same offsets and has at least as many messages.
//
// A busy producer always has an open transaction, so a check ignores one that began after it,
// unless an input or an expected message depends on it.
type Ledger struct {
	inner *testcluster.Cluster
	scope testcluster.Scope
}

// Ledger returns a ledger whose checks and reports (calls to [Ledger.Handled]) cover the given
// topics, or all if none are given.
func (c *Cluster) Ledger(topics ...string) Ledger {
	return Ledger{c.inner, testcluster.Scope{Topics: topics}}
}

// Group returns a ledger whose reports and checks cover only one consumer group.
func (l Ledger) Group(name string) Ledger {
	l.scope.Group = name
	return l
}

// Handled reports that your program has finished processing the given messages. An ID is a
// message's value, its key if the key is unique, or the result of the [ID] function. Every consumer
// group of the topic must report the message; see [Ledger.Group]. A report also covers the
// message's copies in Spring's retry topics, such as orders-retry-0.
//
// [Ledger.MustBeProcessed] needs these reports. [Ledger.MustBeOrdered] uses them if there are any, so
// call Handled once without IDs if that check may run before the first report.
//
// With transactions, call it after the commit. If a commit with output takes effect but gets no
// definite response, its inputs need no report.
func (l Ledger) Handled(ids ...string) { l.inner.Handled(l.scope, ids...) }

// Expect declares messages that your program has accepted and must send. It is the only way to
// detect a producer that gave up before reaching any broker.
func (l Ledger) Expect(ids ...string) { l.inner.Expect(ids...) }

// MustBeProcessed calls t.Fatal if a message was acknowledged, expected or sent with acks=0, but
// never reported with [Ledger.Handled].
func (l Ledger) MustBeProcessed(t testing.TB) {
	t.Helper()
	if v := l.inner.Processed(context.Background(), l.scope); !v.OK {
		t.Fatal(v.Text)
	}
}

// MustBeCommitted is like [Ledger.MustBeProcessed], but needs no reports: a client must read each
// message, and every consumer group of its topic must then commit an offset past it. It cannot tell
// whether your program did any work.
func (l Ledger) MustBeCommitted(t testing.TB) {
	t.Helper()
	if v := l.inner.Committed(context.Background(), l.scope); !v.OK {
		t.Fatal(v.Text)
	}
}

// MustBeStored calls t.Fatal if a sent or expected message is not in the brokers' logs, because
// either its producer gave up or the brokers lost it. Giving up includes a failed commit of a
// transaction that is not retried. Every partition must have a leader.
func (l Ledger) MustBeStored(t testing.TB) {
	t.Helper()
	if v := l.inner.Stored(context.Background(), l.scope); !v.OK {
		t.Fatal(v.Text)
	}
}

// MustBeStoredOnce is like [Ledger.MustBeStored], but also fails if a topic has stored a message
// more than once.
func (l Ledger) MustBeStoredOnce(t testing.TB) {
	t.Helper()
	if v := l.inner.StoredOnce(context.Background(), l.scope); !v.OK {
		t.Fatal(v.Text)
	}
}

// MustBeProcessedOnce is like [Ledger.MustBeProcessed], but also fails if a group reported a
// message more than once.
func (l Ledger) MustBeProcessedOnce(t testing.TB) {
	t.Helper()
	if v := l.inner.ProcessedOnce(context.Background(), l.scope); !v.OK {
		t.Fatal(v.Text)
	}
}

// MustBeProcessedBeforeCommit is like [Ledger.MustBeProcessed], but also fails if a group committed
// past a message before reporting it, unless it did so in a transaction.
func (l Ledger) MustBeProcessedBeforeCommit(t testing.TB) {
	t.Helper()
	if v := l.inner.ProcessedBeforeCommit(context.Background(), l.scope); !v.OK {
		t.Fatal(v.Text)
	}
}

// MustBeOrdered is like [Ledger.MustBeStored], but also fails if a partition does not store a
// producer's messages in the order in which they were first sent. A producer is one connection or
// producer ID. With [Ledger.Handled], every group must also handle all messages of each key in log
// order. Duplicates are ignored.
func (l Ledger) MustBeOrdered(t testing.TB) {
	t.Helper()
	if v := l.inner.Ordered(context.Background(), l.scope); !v.OK {
		t.Fatal(v.Text)
	}
}
