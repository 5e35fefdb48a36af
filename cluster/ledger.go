package cluster

import (
	"context"
	"testing"

	"github.com/assay-project/assay/cluster/testcluster"
)

// Ledger knows what clients have sent, read and committed, from their traffic. Sends with the same
// topic, key and value are tries of one message, but each acknowledgement of them counts.
//
// Its checks wait while your program makes progress (see Patience). They name each message that is
// missing, with times and faults. They also fail if there was no message at all.
type Ledger struct {
	inner  *testcluster.Cluster
	topics []string
}

// Ledger returns the cluster's ledger, for checks of some topics, or of all.
func (c *Cluster) Ledger(topics ...string) Ledger { return Ledger{c.inner, topics} }

// Handled reports that your program has done its work for messages. An id is a message's value, or
// its key if no other message has that, or what the option ID says.
//
// Programs without a consumer group need it. With one, only this shows a commit that came before
// the work. Call it without ids before the program starts: else a check that comes before the first
// report goes by the commits.
func (l Ledger) Handled(ids ...string) { l.inner.Handled(ids...) }

// Expect reports that your program has taken on messages, and so has to send them. Only this shows
// a producer that gave up before it reached any broker.
func (l Ledger) Expect(ids ...string) { l.inner.Expect(ids...) }

// MustBeProcessed fails the test, as t.Fatal does, if a message was acknowledged, expected or sent
// with acks=0, and never processed.
//
// A message is processed if a client has read it, and each group of its topic has then committed an
// offset beyond it. But once the test calls Handled, only what it reports is processed.
func (l Ledger) MustBeProcessed(t testing.TB) {
	t.Helper()
	if v := l.inner.Processed(context.Background(), l.topics...); !v.OK {
		t.Fatal(v.Text)
	}
}

// MustBeStored fails the test, as t.Fatal does, if a message was sent or expected, and the brokers
// do not hold it: its producer gave up, or they lost it. Each partition needs a leader.
func (l Ledger) MustBeStored(t testing.TB) {
	t.Helper()
	if v := l.inner.Stored(context.Background(), l.topics...); !v.OK {
		t.Fatal(v.Text)
	}
}
