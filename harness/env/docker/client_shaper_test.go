package docker

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
)

// fakeConn is a connection whose other end is the test.
type fakeConn struct {
	net.Conn
	incoming chan []byte
	sent     bytes.Buffer
}

func (raw *fakeConn) Read(p []byte) (int, error) {
	data, ok := <-raw.incoming
	if !ok {
		return 0, io.EOF
	}
	return copy(p, data), nil
}

func (raw *fakeConn) Write(p []byte) (int, error)      { return raw.sent.Write(p) }
func (raw *fakeConn) Close() error                     { return nil }
func (raw *fakeConn) SetDeadline(time.Time) error      { return nil }
func (raw *fakeConn) SetReadDeadline(time.Time) error  { return nil }
func (raw *fakeConn) SetWriteDeadline(time.Time) error { return nil }

// newShapedTestConn returns a shaper, a fake connection from client process 1 to n1, and its shaped
// wrapper.
func newShapedTestConn() (*clientShaper, *fakeConn, *shapedConn) {
	shaper, raw := newClientShaper(), &fakeConn{incoming: make(chan []byte, 10)}
	return shaper, raw, newShapedConn(raw, shaper, link{process: 1, node: "n1"})
}

func clientToNodeRule(change func(*harness.Rule)) harness.Rule {
	r := harness.Rule{From: harness.Endpoint{Process: 1}, To: harness.Endpoint{Node: "n1"}}
	change(&r)
	return r
}

func nodeToClientRule(change func(*harness.Rule)) harness.Rule {
	r := harness.Rule{From: harness.Endpoint{Node: "n1"}, To: harness.Endpoint{Process: 1}}
	change(&r)
	return r
}

func delay50ms(r *harness.Rule) { r.DelayMin, r.DelayMax = 50*time.Millisecond, 50*time.Millisecond }

// elapsed returns the virtual time that fn takes.
func elapsed(fn func()) time.Duration {
	begin := time.Now()
	fn()
	return time.Since(begin)
}

func TestLinkDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shaper, raw, c := newShapedTestConn()
		shaper.addRules("s1", []harness.Rule{clientToNodeRule(delay50ms), nodeToClientRule(delay50ms)})
		shaper.addRules("s2", []harness.Rule{clientToNodeRule(delay50ms)})
		require.Equal(t, 100*time.Millisecond, elapsed(func() {
			_, err := c.Write([]byte("abc"))
			require.NoError(t, err)
		}), "delays add up")
		require.Equal(t, "abc", raw.sent.String())

		raw.incoming <- []byte("defg")
		require.Equal(t, 50*time.Millisecond, elapsed(func() {
			for range 2 { // data that arrived together is delayed only once
				n, err := c.Read(make([]byte, 2))
				require.NoError(t, err)
				require.Equal(t, 2, n)
			}
		}))
		require.Equal(t, int64(2), shaper.removeRules("s1"))
		require.Equal(t, int64(1), shaper.removeRules("s2"))
		require.Zero(t, elapsed(func() { _, _ = c.Write([]byte("h")) }))
	})
}

func TestLinkLossAddsRetransmitDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shaper, raw, c := newShapedTestConn()
		shaper.addRules("s1", []harness.Rule{clientToNodeRule(func(r *harness.Rule) { r.Loss = 1 })})
		require.Equal(t, retransmitTimeout, elapsed(func() { _, _ = c.Write([]byte("abc")) }))
		require.Equal(t, "abc", raw.sent.String(), "TCP sends it again")
	})
}

func TestLinkIgnoresUnrelatedRules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shaper, _, c := newShapedTestConn()
		otherClient := clientToNodeRule(drop)
		otherClient.From.Process = 2
		otherNode := clientToNodeRule(drop)
		otherNode.To.Node = "n2"
		shaper.addRules("s1", []harness.Rule{otherClient, otherNode, nodeToClientRule(drop), {From: harness.Endpoint{Node: "n1"}, To: harness.Endpoint{Node: "n2"}, Drop: true}})
		require.Zero(t, elapsed(func() {
			_, err := c.Write([]byte("abc"))
			require.NoError(t, err)
		}))
		require.Zero(t, shaper.removeRules("s1"))
	})
}

func TestLinkObeysRuleForEveryClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shaper, _, c := newShapedTestConn()
		rule := clientToNodeRule(drop)
		rule.From.Process = harness.EveryClient
		shaper.addRules("s1", []harness.Rule{rule})
		require.NoError(t, c.SetDeadline(time.Now().Add(time.Second)))
		_, err := c.Write([]byte("abc"))
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	})
}

func TestLinkPartitionBlocksUntilHealed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shaper, raw, c := newShapedTestConn()
		shaper.addRules("s1", []harness.Rule{clientToNodeRule(drop), nodeToClientRule(drop)})
		raw.incoming <- []byte("abc")
		require.NoError(t, c.SetReadDeadline(time.Now().Add(time.Second)))
		require.Equal(t, time.Second, elapsed(func() {
			_, err := c.Read(make([]byte, 8))
			require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		}))
		require.NoError(t, c.SetDeadline(time.Now().Add(time.Second)))
		require.Equal(t, time.Second, elapsed(func() {
			_, err := c.Write([]byte("x"))
			require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		}))
		require.NoError(t, c.SetDeadline(time.Time{}))
		go func() {
			time.Sleep(3 * time.Second)
			shaper.removeRules("s1")
		}()
		require.Equal(t, 3*time.Second, elapsed(func() {
			p := make([]byte, 8)
			n, err := c.Read(p)
			require.NoError(t, err)
			require.Equal(t, "abc", string(p[:n]), "data held by the partition is delivered after the heal")
		}))
		require.Empty(t, raw.sent.String(), "a write that timed out is never sent")
	})
}

func TestLinkCloseUnblocksWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, closeFn := range []func(*clientShaper, *shapedConn){
			func(_ *clientShaper, c *shapedConn) { assert.NoError(t, errors.Join(c.Close(), c.Close())) },
			func(shaper *clientShaper, _ *shapedConn) { shaper.close() },
		} {
			shaper, raw, c := newShapedTestConn()
			shaper.addRules("s1", []harness.Rule{clientToNodeRule(drop)})
			go func() {
				time.Sleep(time.Second)
				closeFn(shaper, c)
			}()
			_, err := c.Write([]byte("x"))
			require.ErrorIs(t, err, net.ErrClosed)
			require.Empty(t, raw.sent.String())
		}
	})
}

func TestLinkDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lnk := link{process: 1, node: "n1"}
		opened := 0
		open := func(context.Context) (net.Conn, error) {
			opened++
			return &fakeConn{}, nil
		}
		shaper := newClientShaper()
		shaper.addRules("s1", []harness.Rule{clientToNodeRule(delay50ms), nodeToClientRule(delay50ms)})
		require.Equal(t, 100*time.Millisecond, elapsed(func() {
			_, err := shaper.dial(t.Context(), lnk, open)
			require.NoError(t, err)
		}))
		for _, rule := range []harness.Rule{clientToNodeRule(drop), nodeToClientRule(drop)} {
			shaper := newClientShaper()
			shaper.addRules("s1", []harness.Rule{rule})
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			require.Equal(t, time.Second, elapsed(func() {
				_, err := shaper.dial(ctx, lnk, open)
				require.ErrorIs(t, err, context.DeadlineExceeded)
			}))
		}
		require.Equal(t, 2, opened, "the node sees the connection even if its reply is dropped")
		_, err := newClientShaper().dial(t.Context(), lnk, func(context.Context) (net.Conn, error) { return nil, io.EOF })
		require.ErrorIs(t, err, io.EOF)
	})
}

func TestDeadlineCanBeReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDeadline()
		expired := func() bool {
			synctest.Wait()
			select {
			case <-d.done():
				return true
			default:
				return false
			}
		}
		d.set(time.Now().Add(time.Second))
		time.Sleep(500 * time.Millisecond)
		require.False(t, expired())
		d.set(time.Now().Add(time.Second)) // extend it
		time.Sleep(600 * time.Millisecond)
		require.False(t, expired())
		time.Sleep(600 * time.Millisecond)
		require.True(t, expired())
		d.set(time.Now().Add(time.Second)) // reset it after expiry
		require.False(t, expired())
		d.set(time.Now().Add(-time.Second)) // in the past
		require.True(t, expired())
		d.set(time.Time{}) // clear it
		time.Sleep(time.Hour)
		require.False(t, expired())
	})
}
