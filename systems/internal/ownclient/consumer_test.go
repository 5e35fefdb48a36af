package ownclient

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/payload"
)

// pushBroker is a cluster whose nodes each push their messages to their latest subscriber. Its
// protocol has the lines "sub", "pub" and "ok", and payloads.
type pushBroker struct {
	mu          sync.Mutex
	listening   map[string]bool
	subscribers map[string]net.Conn // by node, while they are connected
	// isSilent omits the response to a subscription.
	isSilent      bool
	ackErr        error
	subscriptions int
}

func (b *pushBroker) with(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
}

func (b *pushBroker) dial(_ context.Context, _, address string) (conn net.Conn, err error) {
	node, _, _ := strings.Cut(address, ":")
	b.with(func() {
		if !b.listening[node] {
			err = errors.New("connection refused")
			return
		}
		client, server := net.Pipe()
		conn = client
		go b.serve(node, server)
	})
	return conn, err
}

func (b *pushBroker) serve(node string, conn net.Conn) {
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		responds := true
		if lines.Text() == "sub" {
			b.with(func() { b.subscribers[node], b.subscriptions, responds = conn, b.subscriptions+1, !b.isSilent })
		}
		if responds {
			_, _ = fmt.Fprintln(conn, "ok")
		}
	}
	b.with(func() {
		if b.subscribers[node] == conn {
			delete(b.subscribers, node)
		}
	})
}

func (b *pushBroker) subscriber(node string) (conn net.Conn) {
	synctest.Wait()
	b.with(func() { conn = b.subscribers[node] })
	return conn
}

func (b *pushBroker) push(t *testing.T, node string, value int64) {
	_, err := fmt.Fprintf(b.subscriber(node), "%s\n", payload.Encode(value, 0))
	require.NoError(t, err)
}

// connect is like a vendor's library: it reads in the background, and hides a lost connection.
func (b *pushBroker) connect(ctx context.Context, addr string, dial target.DialFunc) (Queue, any, error) {
	conn, err := dial(ctx, "tcp", addr)
	if err != nil {
		return Queue{}, nil, err
	}
	responses, messages := make(chan string, 10), make(chan string, 10)
	go func() {
		for lines := bufio.NewScanner(conn); lines.Scan(); {
			if lines.Text() == "ok" {
				responses <- ""
			} else {
				messages <- lines.Text()
			}
		}
	}()
	next := func(ctx context.Context, from chan string) (string, error) {
		select {
		case line := <-from:
			return line, nil
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
	subscribe := sync.OnceFunc(func() { _, _ = fmt.Fprintln(conn, "sub") })
	return Queue{
		Publish: func(ctx context.Context, _ string) error {
			if _, err := fmt.Fprintln(conn, "pub"); err != nil {
				return err
			}
			_, err := next(ctx, responses)
			return err
		},
		Receive: func(ctx context.Context) (string, error) { subscribe(); return next(ctx, messages) },
		Ack: func(context.Context) (confirmed bool, err error) {
			b.with(func() { err = b.ackErr })
			return false, err
		},
	}, nil, nil
}

// queueTest runs a test in virtual time, with a ready cluster in which only n3 listens.
func queueTest(t *testing.T, isSilent bool, test func(*testing.T, *pushBroker, *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		b := &pushBroker{listening: map[string]bool{"n3": true}, subscribers: make(map[string]net.Conn), isSilent: isSilent}
		c := newCluster(Protocol{Queue: b.connect})
		c.place.Dial = b.dial
		require.NoError(t, c.ready(t.Context()))
		require.Nil(t, b.subscriber("n3"), "the check must not keep a consumer")
		require.Equal(t, 1, b.subscriptions, "a durable subscription must precede the first message")
		test(t, b, c)
	})
}

func openQueue(t *testing.T, c *cluster) *client {
	opened := c.newClient(c.place.Dial)
	t.Cleanup(func() { require.NoError(t, opened.Close()) })
	return opened
}

func invokeQueue(t *testing.T, c *client, f, acks string) (histories.Op, error) {
	ctx, cancel := context.WithTimeout(t.Context(), harness.DefaultOpTimeout)
	defer cancel()
	op := newOp(f)
	op.Acks = acks
	return c.Invoke(ctx, op)
}

func requireEmpty(t *testing.T, c *client) {
	t.Helper()
	got, err := invokeQueue(t, c, histories.Dequeue, "")
	require.NoError(t, err)
	require.EqualValues(t, histories.Unset, got.Value)
}

func TestDeliveryIsNeverIndeterminate(t *testing.T) {
	for name, c := range map[string]struct {
		acks           string
		ackErr         error
		code           histories.Code
		staysConnected bool
	}{
		"unconfirmed": {"", nil, histories.CodeUnconfirmed, true},
		"held":        {histories.AcksHold, nil, histories.CodeUnconfirmed, true},
		"abandoned":   {histories.AcksAbandon, nil, histories.CodeAbandoned, false},
		"failed":      {"", errBroken, histories.CodeOther, false},
	} {
		queueTest(t, false, func(t *testing.T, b *pushBroker, cluster *cluster) {
			b.ackErr = c.ackErr
			consumer := openQueue(t, cluster)
			requireEmpty(t, consumer)
			b.push(t, "n3", 7) // between two dequeues
			got, err := invokeQueue(t, consumer, histories.Dequeue, c.acks)
			require.ErrorIs(t, err, harness.ErrWeak, name)
			require.NotContains(t, err.Error(), "stored", name)
			require.Equal(t, c.code, harness.CodeOf(err), name)
			require.EqualValues(t, 7, got.Value, name)
			require.Equal(t, c.staysConnected, b.subscriber("n3") != nil, name)
		})
	}
}

func TestHangingSubscriptionIsNoEmptyQueue(t *testing.T) {
	queueTest(t, false, func(t *testing.T, b *pushBroker, c *cluster) {
		b.isSilent = true
		_, err := invokeQueue(t, openQueue(t, c), histories.Dequeue, "")
		require.ErrorIs(t, err, errNotSubscribed)
		require.ErrorIs(t, err, harness.ErrNotApplied)
	})
}

func TestSilentSubscriptionConfirmsNoEmptyQueue(t *testing.T) {
	queueTest(t, true, func(t *testing.T, b *pushBroker, c *cluster) {
		consumer := openQueue(t, c)
		_, err := invokeQueue(t, consumer, histories.Dequeue, "")
		require.ErrorIs(t, err, errNotSubscribed)
		time.AfterFunc(time.Second, func() { b.push(t, "n3", 7) })
		got, _ := invokeQueue(t, consumer, histories.Dequeue, "")
		require.EqualValues(t, 7, got.Value)
		for _, consumer := range []*client{consumer, openQueue(t, c)} {
			got, err = invokeQueue(t, consumer, histories.Dequeue, "")
			require.EqualError(t, err, "the broker does not confirm a subscription")
			require.Equal(t, histories.CodeUnconfirmed, harness.CodeOf(err))
			require.EqualValues(t, histories.Unset, got.Value)
			require.NotNil(t, consumer.consumer.subscription, "reconnecting would hide a hang")
		}
	})
}

func TestConsumerFollowsATakeover(t *testing.T) {
	queueTest(t, false, func(t *testing.T, b *pushBroker, c *cluster) {
		consumer := openQueue(t, c)
		requireEmpty(t, consumer)
		b.listening = map[string]bool{"n2": true}
		require.NoError(t, b.subscriber("n3").Close())
		_, err := invokeQueue(t, consumer, histories.Dequeue, "")
		require.ErrorIs(t, err, harness.ErrNotApplied, "another node must not hide that it may never have subscribed")
		require.EqualError(t, err, "Receive: the node closed the connection")
		requireEmpty(t, consumer)
		require.NotNil(t, b.subscriber("n2"))
	})
}

func TestSplitBrainGetsWritesAndConsumers(t *testing.T) {
	queueTest(t, false, func(t *testing.T, b *pushBroker, c *cluster) {
		process, ackers, consumed := openQueue(t, c), make(map[string]bool), make(map[string]bool)
		for i := range 60 {
			b.with(func() { b.listening["n1"] = i > 5 })
			written, err := invokeQueue(t, process, histories.Enqueue, "")
			require.NoError(t, err)
			read, err := invokeQueue(t, process, histories.Dequeue, "")
			require.NoError(t, err)
			ackers[written.Node], consumed[read.Node] = true, true
		}
		both := map[string]bool{"n1": true, "n3": true}
		require.Equal(t, both, ackers)
		require.Equal(t, both, consumed)
	})
}

func TestDrainReadsEveryNodeThatAcknowledged(t *testing.T) {
	queueTest(t, false, func(t *testing.T, b *pushBroker, c *cluster) {
		b.listening = map[string]bool{"n1": true, "n2": true, "n3": true}
		c.node("n1").complete(time.Now(), nil, false)
		c.node("n3").complete(time.Now(), nil, false)
		drain, op := openQueue(t, c), newOp(histories.Dequeue)
		for _, want := range []string{"n1", "n1", "n3", "n3", "n1"} { // a broker may be slow to serve a new consumer
			time.Sleep(idleTimeout * 2 / 3)
			got, err := drain.Invoke(t.Context(), op)
			require.NoError(t, err)
			require.Equal(t, want, got.Node)
		}
	})
}

func TestIdleConsumerReconnectsOnlyAfterAFailure(t *testing.T) {
	queueTest(t, false, func(t *testing.T, b *pushBroker, c *cluster) {
		consumer := openQueue(t, c)
		requireEmpty(t, consumer)
		first := b.subscriber("n3")
		time.Sleep(time.Minute)
		requireEmpty(t, consumer)
		require.Same(t, first, b.subscriber("n3"), "reconnecting would hide a stalled subscription")
		c.node("n3").complete(time.Now(), errBroken, true)
		requireEmpty(t, consumer)
		require.NotSame(t, first, b.subscriber("n3"), "the node may have lost power")
	})
}

func TestSingleConsumerReplacesTheEarlierConnection(t *testing.T) {
	queueTest(t, false, func(t *testing.T, b *pushBroker, c *cluster) {
		c.queue.onlyConsumer = newConsumer()
		load, drain := openQueue(t, c), openQueue(t, c)
		requireEmpty(t, load)
		first := b.subscriber("n3")
		requireEmpty(t, drain)
		_, err := first.Write([]byte{0})
		require.Error(t, err, "the first consumer is still connected")
		require.NoError(t, load.Close())
		require.NotNil(t, b.subscriber("n3"), "a late Close must not disconnect the drain")
	})
}

func TestAbandonsStayBelowADeliveryLimit(t *testing.T) {
	var q queueState
	q.published.Store(100)
	abandons := 0
	for range 100 { // one message's way through a constant backlog
		if q.mayAbandon() {
			q.recordAbandon()
			abandons++
		}
		q.published.Add(1)
		q.delivered.Add(1)
	}
	require.InDelta(t, abandonsPerBacklog, abandons, 1)
}
