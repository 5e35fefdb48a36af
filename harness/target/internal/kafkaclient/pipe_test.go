package kafkaclient

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/histories"
)

// A pipe takes an answer only if it is whole, and to the next request.
func TestPipeChecksAnswers(t *testing.T) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version = listVersion
	answer := func(id uint32) []byte {
		body := req.ResponseKind().AppendTo([]byte{0})
		return append(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, uint32(4+len(body))), id), body...)
	}
	for want, reply := range map[string][]byte{
		"":                            answer(0),
		"out-of-order response":       answer(1),
		"unexpected EOF":              answer(0)[:11],
		"response of 2130706428 byte": {0x7f, 0, 0, 0, 0, 0, 0, 0, 0},
		"did not contain enough data": {0, 0, 0, 5, 0, 0, 0, 0, 0},
	} {
		near, far := net.Pipe()
		go func() {
			defer far.Close()
			far.Read(make([]byte, 1<<10))
			far.Write(reply)
		}()
		p := newPipe(near, nil)
		f, err := p.write(t.Context(), req)
		require.NoError(t, err)
		_, err = p.await(t.Context(), f, time.After(time.Minute))
		if want == "" {
			require.NoError(t, err)
			continue
		}
		require.ErrorContains(t, err, want)
		require.False(t, p.alive())
	}
}

// counted is a connection that counts how many of its kind are open.
type counted struct {
	net.Conn
	open   *atomic.Int32
	closed atomic.Bool
}

func (c *counted) Close() error {
	if !c.closed.Swap(true) {
		c.open.Add(-1)
	}
	return c.Conn.Close()
}

// Close ends an op at once, wherever it is. No connection stays open, and nothing is sent later.
func TestCloseBesideAnOp(t *testing.T) {
	for _, f := range []string{histories.Send, histories.Poll, histories.Final} {
		for after := time.Duration(0); after < 200*time.Millisecond; after += 10 * time.Millisecond {
			inWorld(t, 1, func(t *testing.T, w *world) {
				var open atomic.Int32
				w.breakDial(func(_ context.Context, network, addr string) (net.Conn, error) {
					time.Sleep(20 * time.Millisecond) // a dial that ends although its op has
					nc, err := w.plain(t.Context(), network, addr)
					if err != nil {
						return nil, err
					}
					open.Add(1)
					return &counted{Conn: nc, open: &open}, nil
				})
				w.script("r")
				c := w.client(Options{Acks: -1, Resend: ResendBlind})
				op := histories.New(histories.Invoke, 0, f)
				op.Part, op.Value, op.From = 0, 1, 0
				ended := make(chan time.Time, 1)
				go func() {
					c.Invoke(t.Context(), op)
					ended <- time.Now()
				}()
				time.Sleep(after)
				closed := time.Now()
				require.NoError(t, c.Close())
				require.Less(t, (<-ended).Sub(closed), 30*time.Millisecond, "%s, closed after %v", f, after)
				time.Sleep(10 * time.Millisecond) // what was written arrives
				appends := w.cluster.Appends()
				time.Sleep(time.Minute)
				require.Equal(t, appends, w.cluster.Appends())
				require.Zero(t, open.Load(), "%s, closed after %v", f, after)
			})
		}
	}
}

// abortable is a context like those of the load.
type abortable struct {
	context.Context
	cancel context.CancelFunc
}

func (a abortable) Abort() { a.cancel() }

// Only Close aborts the caller's context, and only if the op has none of its own.
func TestCloseAbortsTheContextOfTheLoad(t *testing.T) {
	for limit, want := range map[time.Duration]error{DefaultTimeout: context.Canceled, 2 * DefaultTimeout: nil} {
		inWorld(t, 1, func(t *testing.T, w *world) {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			c := w.client(idempotent())
			op := histories.New(histories.Invoke, 0, histories.Send)
			op.Part, op.Value = 0, 1
			_, err := c.Invoke(abortable{ctx, cancel}, op)
			require.NoError(t, err)
			require.NoError(t, ctx.Err())
			require.NoError(t, c.Close())
			require.Equal(t, want, ctx.Err())
		})
	}
}

// What a client knows of addresses may be out of date: another broker may be there now, or none.
func TestBrokerHasAnotherAddress(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		c := w.client(idempotent())
		_, err := c.testSend(t, 1, 1)
		require.NoError(t, err)
		outdate := func(addr string) {
			time.Sleep(time.Second)
			c.addrs[2], c.meta[0].routes[1].addr = addr, addr
		}
		outdate("n2:1")
		_, err = c.testRead(t, histories.Scan, "n2", 1, 0)
		require.NoError(t, err, "a node that is named is looked up")
		for _, do := range []func() (histories.Op, error){
			func() (histories.Op, error) { return c.testSend(t, 1, 2) },
			func() (histories.Op, error) { return c.testRead(t, histories.Poll, "", 1, 0) },
		} {
			outdate("n1:9092")
			_, err = do()
			require.Equal(t, "fail", class(err), "n1 does not lead: %v", err)
			_, err = do()
			require.NoError(t, err, "the connection to n1 is not taken for one to n2")
		}
	})
}

// deaf is a connection that swallows what is written once it is told to.
type deaf struct {
	net.Conn
	is *atomic.Bool
}

func (c deaf) Write(p []byte) (int, error) {
	if c.is.Load() {
		return io.Discard.Write(p)
	}
	return c.Conn.Write(p)
}

// A read neither waits its whole time for a silent broker, nor fails on a connection that ended
// while it was idle.
func TestReadsGetNewConnections(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		x, silent := &cutter{w: w}, new(atomic.Bool)
		w.breakDial(func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := x.dial(ctx, network, addr)
			return deaf{nc, silent}, err
		})
		c := w.client(idempotent())
		poll := func() error {
			_, err := c.testRead(t, histories.Poll, "", 0, 0)
			return err
		}
		require.NoError(t, poll())
		x.cut()
		synctest.Wait()
		require.NoError(t, poll())
		silent.Store(true)
		start := time.Now()
		require.Equal(t, "fail", class(poll()))
		require.Equal(t, pollWait+DefaultTimeout/5, time.Since(start))
		silent.Store(false)
		require.NoError(t, poll())
	})
}
