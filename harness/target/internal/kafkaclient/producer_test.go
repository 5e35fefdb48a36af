package kafkaclient

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/kafka/kafkafake"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// ended is how a send ended.
type ended struct {
	op  histories.Op
	err error
}

// begin sends a value by producer 1 from a client of its own, and returns when nothing more happens
// until time goes on.
func (w *world) begin(o Options, part int32, value int64) <-chan ended {
	return w.beginBy(w.client(o), part, value)
}

func (w *world) beginBy(c *Client, part int32, value int64) <-chan ended {
	done := make(chan ended, 1)
	op := histories.New(histories.Invoke, int(value), histories.Send)
	op.Part, op.Value, op.Producer = part, value, 1
	go func() {
		op, err := c.Invoke(w.t.Context(), op)
		done <- ended{op, err}
	}()
	time.Sleep(50 * time.Millisecond) // several round trips
	synctest.Wait()
	return done
}

// numbered is what the brokers were asked to append, by the rules about sequence numbers.
type numbered struct {
	mu   sync.Mutex // guards the rest
	next map[int64]int32
	seen [][2]int64 // as numbers returns them
}

func (n *numbered) check(_ int32, _ string, _ int32, batch []byte) error {
	id, seq := numbers(batch)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.seen = append(n.seen, [2]int64{id, int64(seq)})
	if id >= 0 && seq != n.next[id] {
		return kerr.OutOfOrderSequenceNumber
	}
	n.next[id] = seq + recordsOf(batch)
	return nil
}

func recordsOf(batch []byte) int32 { return int32(batch[60]) }

// Processes that share a producer have their batches in flight at the same time, in one order.
func TestSeveralInFlight(t *testing.T) {
	for _, o := range []Options{idempotent(), {Acks: -1}, {Acks: 1}} {
		inWorld(t, 2, func(t *testing.T, w *world) {
			n := &numbered{next: map[int64]int32{}}
			w.cluster.SetFaults(kafkafake.Faults{BeforeAppend: n.check})
			w.cluster.Hold()
			var all []<-chan ended
			for i := range int64(5) {
				all = append(all, w.begin(o, 0, i))
			}
			require.Equal(t, 5, w.cluster.Appends(), "nobody waits for an answer")
			other := w.begin(o, 1, 100)
			w.cluster.Release()
			for i, done := range all {
				got := <-done
				require.NoError(t, got.err)
				require.EqualValues(t, i, got.op.Offset)
				require.EqualValues(t, i+1, got.op.Seq)
			}
			require.EqualValues(t, 1, (<-other).op.Seq, "each partition counts for itself")
			if o.Idempotence {
				for i := range 5 {
					require.Equal(t, [2]int64{n.seen[0][0], int64(i)}, n.seen[i])
				}
			}
		})
	}
}

// A batch that is refused takes those behind it with it, because a number is missing. Nothing of
// them was stored, and the producer goes on in a new epoch.
func TestRefusedInTheMiddle(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		n := &numbered{next: map[int64]int32{}}
		slow := make(chan struct{})
		w.cluster.SetFaults(kafkafake.Faults{BeforeAppend: func(node int32, topic string, part int32, batch []byte) error {
			if _, seq := numbers(batch); seq == 1 {
				<-slow // so that the others are on their way when the answer comes
				return kerr.NotEnoughReplicas
			}
			return n.check(node, topic, part, batch)
		}})
		var all []<-chan ended
		for i := range int64(4) {
			all = append(all, w.begin(idempotent(), 0, i))
		}
		close(slow)
		for i, want := range []string{"ok", "fail", "fail", "fail"} {
			got := <-all[i]
			require.Equal(t, want, class(got.err), "%d: %v", i, got.err)
		}
		require.EqualValues(t, 1, w.cluster.End("t", 0))
		again := <-w.begin(idempotent(), 0, 9)
		require.NoError(t, again.err)
		require.EqualValues(t, 1, again.op.Offset)
		require.EqualValues(t, 5, again.op.Seq)
		last := n.seen[len(n.seen)-1]
		require.Greater(t, last[0], n.seen[0][0])
		require.Zero(t, last[1])
	})
}

// cutter dials connections that a test can cut.
type cutter struct {
	w  *world
	mu sync.Mutex // guards all
	on []net.Conn
}

func (x *cutter) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	nc, err := x.w.plain(ctx, network, addr)
	if err == nil {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.on = append(x.on, nc)
	}
	return nc, err
}

func (x *cutter) cut() {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, nc := range x.on {
		_ = nc.Close()
	}
	x.on = nil
}

// When the connection is lost, nobody knows what became of the batches on their way. They are not
// sent again, and the producer goes on in a new epoch.
func TestConnectionIsLostWithSeveralInFlight(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		n := &numbered{next: map[int64]int32{}}
		w.cluster.SetFaults(kafkafake.Faults{BeforeAppend: n.check})
		x := &cutter{w: w}
		w.breakDial(x.dial)
		w.cluster.Hold()
		var all []<-chan ended
		for i := range int64(3) {
			all = append(all, w.begin(idempotent(), 0, i))
		}
		x.cut()
		for _, done := range all {
			got := <-done
			require.Equal(t, "info", class(got.err), "%v", got.err)
		}
		w.cluster.Release()
		got := <-w.begin(idempotent(), 0, 9)
		require.NoError(t, got.err)
		require.EqualValues(t, 3, got.op.Offset)
		require.Equal(t, 4, w.cluster.Appends())
		require.NotEqual(t, n.seen[0][0], n.seen[3][0])
	})
}

// A producer that does so sends lost batches again: in their order, with their numbers, before
// anything new.
func TestSendAgain(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		n := &numbered{next: map[int64]int32{}}
		first := true // what is sent the first time is lost on its way
		w.cluster.SetFaults(kafkafake.Faults{BeforeAppend: func(node int32, topic string, part int32, batch []byte) error {
			if first {
				return kerr.CorruptMessage
			}
			return n.check(node, topic, part, batch)
		}})
		o := idempotent()
		o.Resend = ResendAll
		x := &cutter{w: w}
		w.breakDial(func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := x.dial(ctx, network, addr)
			if first && err == nil {
				return &brokenConn{nc, func(_ net.Conn, p []byte) (int, error) { return len(p), nil }}, nil
			}
			return nc, err
		})
		var all []<-chan ended
		for i := range int64(3) {
			all = append(all, w.begin(o, 0, i))
		}
		require.Zero(t, w.cluster.Appends())
		first = false
		x.cut()
		synctest.Wait()
		all = append(all, w.begin(o, 0, 3))
		for i, done := range all {
			got := <-done
			require.NoError(t, got.err)
			require.EqualValues(t, i, got.op.Offset)
			require.EqualValues(t, i+1, got.op.Seq)
		}
		require.Len(t, n.seen, 4)
		for i, s := range n.seen {
			require.Equal(t, [2]int64{n.seen[0][0], int64(i)}, s)
		}
	})
}

// Of a batch that was sent twice, nobody can say that it was not stored, or only weakly: the first
// one may be elsewhere.
func TestSendAgainClasses(t *testing.T) {
	for _, c := range []struct {
		name          string
		before, after error
		want          string
	}{
		{"acknowledged", nil, nil, "ok"},
		{"weak", nil, kerr.NotEnoughReplicasAfterAppend, "info"},
		{"refused until the time is over", kerr.NotEnoughReplicas, nil, "info"},
		{"a quarrel about numbers", kerr.OutOfOrderSequenceNumber, nil, "info"},
	} {
		t.Run(c.name, func(t *testing.T) {
			inWorld(t, 1, func(t *testing.T, w *world) {
				times := 0
				w.cluster.SetFaults(kafkafake.Faults{
					BeforeAppend: func(int32, string, int32, []byte) error {
						if times++; times == 1 {
							return kerr.RequestTimedOut // it may be stored
						}
						return c.before
					},
					AfterAppend: func(context.Context, int32, string, int32, int64) error { return c.after },
				})
				o := idempotent()
				o.Resend = ResendAll
				start := time.Now()
				got := <-w.begin(o, 0, 1)
				require.Equal(t, c.want, class(got.err), "%v", got.err)
				require.GreaterOrEqual(t, times, 2)
				require.LessOrEqual(t, time.Since(start), DefaultTimeout+time.Second)
			})
		})
	}
}

// A batch for another broker waits until nothing is on its way to the old one: else a leader that
// comes back might store the older ones behind it.
func TestLeaderMovesWithSeveralInFlight(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		w.cluster.Hold()
		old := w.client(idempotent())
		before := w.beginBy(old, 0, 1)
		time.Sleep(time.Second)
		w.cluster.Lead("t", 0, 2)
		next := w.begin(idempotent(), 0, 2) // a new client knows the new leader
		require.Equal(t, 1, w.cluster.Appends())
		w.cluster.Release()
		first, second := <-before, <-next
		require.NoError(t, first.err)
		require.NoError(t, second.err)
		require.Equal(t, []int64{1, 2}, []int64{first.op.Seq, second.op.Seq})
		require.Equal(t, []string{"n1", "n2"}, []string{first.op.Node, second.op.Node})
		late := <-w.beginBy(old, 0, 3)
		require.Equal(t, "fail", class(late.err), "n1 does not lead any more: %v", late.err)
		require.NoError(t, (<-w.beginBy(old, 0, 4)).err)
	})
}

// The process whose connection it was ends: what others have in flight there is lost.
func TestProcessOfAProducerEnds(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		w.cluster.Hold()
		c := w.client(idempotent())
		op := histories.New(histories.Invoke, 0, histories.Send)
		op.Value, op.Producer = 1, 1
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		died := make(chan error, 1)
		go func() {
			_, err := c.Invoke(ctx, op)
			died <- err
		}()
		synctest.Wait()
		other := w.begin(idempotent(), 0, 2)
		require.Equal(t, "info", class(<-died))
		require.Equal(t, "info", class((<-other).err))
		w.cluster.Release()
		require.NoError(t, c.Close())
		got := <-w.begin(idempotent(), 0, 3)
		require.NoError(t, got.err)
		require.EqualValues(t, 2, got.op.Offset)
	})
}

// A topic that is deleted and made again has other partitions. Nothing that is meant for the old
// ones reaches the new ones.
func TestLivesOfATopic(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		c, other := w.client(idempotent()), w.client(idempotent())
		do := func(f string, first int32) error {
			op := histories.New(histories.Invoke, 0, f)
			op.Topic, op.Part, op.Value = "u", first, 2
			_, err := c.Invoke(t.Context(), op)
			return err
		}
		require.Equal(t, "fail", class(do(histories.Delete, 4)), "nobody knows it")
		require.NoError(t, do(histories.Create, 4))
		require.NoError(t, do(histories.Create, 4), "it is there")
		for i, cl := range []*Client{c, other} {
			got, err := cl.testSend(t, 5, int64(10+i))
			require.NoError(t, err)
			require.EqualValues(t, i, got.Offset)
		}
		require.Equal(t, "fail", class(do(histories.Create, 6)), "its earlier life is there")
		require.Equal(t, "fail", class(do(histories.Create, 1)), "these partitions belong to another topic")
		require.NoError(t, do(histories.Delete, 4))
		require.Equal(t, "fail", class(do(histories.Delete, 4)), "it is gone")
		require.NoError(t, do(histories.Create, 6))
		for _, f := range []string{histories.Poll, histories.Final, histories.List} {
			_, err := other.testRead(t, f, "", 5, 0)
			require.Equal(t, "fail", class(err), "%s: %v", f, err)
		}
		for _, cl := range []*Client{other, c} { // one knows the old topic still
			_, err := cl.testSend(t, 5, 12)
			require.Equal(t, "fail", class(err))
		}
		_, err := other.testRead(t, histories.Scan, "n2", 5, 0)
		require.ErrorIs(t, err, kerr.UnknownTopicID)
		got, err := other.testSend(t, 7, 13)
		require.NoError(t, err)
		require.Zero(t, got.Offset)
		got, err = other.testRead(t, histories.Poll, "", 7, 0)
		require.NoError(t, err)
		require.Equal(t, []histories.Message{{Offset: 0, Value: 13}}, got.Msgs)

		list := histories.New(histories.Invoke, 0, histories.List)
		list.Part, list.Stamp = 7, histories.Latest
		got, err = other.Invoke(t.Context(), list)
		require.NoError(t, err)
		require.Equal(t, "n2", got.Node)
		w.astray.Store(true)
		_, err = other.Invoke(t.Context(), list)
		require.ErrorContains(t, err, "n2 has a different incarnation of topic u")
	})
}

// What an operator makes again, because every disk was lost, is the same life under another id.
func TestTopicsAreMadeAgain(t *testing.T) {
	var known Topics
	first, second := harness.Topic{Name: "u", First: 0, Partitions: 2}, harness.Topic{Name: "u", First: 4, Partitions: 2}
	a, b, c := [16]byte{1}, [16]byte{2}, [16]byte{3}
	require.NoError(t, known.begin(first))
	require.True(t, known.learn(first, a))
	require.True(t, known.learn(first, b))
	require.Equal(t, []harness.Topic{first}, known.Living())
	known.end(first)
	require.Empty(t, known.Living())
	require.False(t, known.learn(first, c), "a late request has made it")
	require.NoError(t, known.begin(second))
	require.False(t, known.learn(second, a))
	require.True(t, known.learn(second, c))
	require.Equal(t, []harness.Topic{second}, known.Living())
	part, ok := known.Number(c, 1)
	require.True(t, ok)
	require.EqualValues(t, 5, part)
	require.Equal(t, []string{"u"}, known.Names())
	require.False(t, known.latest(1))
	require.True(t, known.latest(5))
}

// The offsets of times, from the leader or the node that is named.
func TestList(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		c := w.client(idempotent())
		var stamps []int64
		for i := range int64(3) {
			op, err := c.testSend(t, 0, i)
			require.NoError(t, err)
			require.Equal(t, time.Now().Truncate(time.Second).UnixMilli()/1000, op.Stamp/1000)
			stamps = append(stamps, op.Stamp)
			time.Sleep(time.Second)
		}
		for _, x := range []struct{ asked, offset, stamp int64 }{
			{histories.Earliest, 0, histories.Unset},
			{histories.Latest, 3, histories.Unset},
			{stamps[0], 0, stamps[0]},
			{stamps[0] + 1, 1, stamps[1]},
			{stamps[2] + 1, histories.Unset, histories.Unset},
		} {
			op := histories.New(histories.Invoke, 0, histories.List)
			op.Stamp = x.asked
			got, err := c.Invoke(t.Context(), op)
			require.NoError(t, err)
			require.Equal(t, []int64{x.offset, x.stamp, x.asked}, []int64{got.Offset, got.Value, got.Stamp})
			require.Equal(t, "n1", got.Node)
			op.Node = "n2"
			_, err = c.Invoke(t.Context(), op)
			require.ErrorIs(t, err, kerr.NotLeaderForPartition)
		}
	})
}

// Batches of several partitions share a request, and each gets its own answer. A second batch of a
// partition begins the next request.
func TestLinger(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		w.cluster.Lead("t", 1, 1)
		o := idempotent()
		o.Linger = 200 * time.Millisecond
		first, other := w.begin(o, 0, 1), w.begin(o, 1, 2)
		require.Zero(t, w.cluster.Appends())
		second := w.begin(o, 0, 3)
		require.Equal(t, 2, w.cluster.Appends())
		for done, offset := range map[<-chan ended]int64{first: 0, other: 0, second: 1} {
			got := <-done
			require.NoError(t, got.err)
			require.Equal(t, offset, got.op.Offset)
		}
	})
}
