package netsim_test

import (
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/netsim"
)

// letters takes each letter for a message of its own kind.
type letters struct{}

// Split implements netsim.Splitter.
func (letters) Split(_ bool, p []byte, each func(at int, kind string)) {
	for i, b := range p {
		each(i, string(b))
	}
}

// lettered connects two hosts whose messages are letters.
func lettered(t *testing.T) (n *netsim.Network, client, server net.Conn) {
	t.Helper()
	n = netsim.New(1, netsim.Config{})
	n.SplitBy(func(netsim.Addr) netsim.Splitter { return letters{} })
	l, err := n.Host("b").Listen("tcp", ":1")
	require.NoError(t, err)
	client, err = n.Host("a").Dial(t.Context(), "tcp", "b:1")
	require.NoError(t, err)
	server, err = l.Accept()
	require.NoError(t, err)
	return n, client, server
}

func reads(t *testing.T, c net.Conn, want string) {
	t.Helper()
	got := make([]byte, len(want))
	_, err := io.ReadFull(c, got)
	require.NoError(t, err)
	require.Equal(t, want, string(got))
}

// silent reads nothing for a second.
func silent(t *testing.T, c net.Conn) {
	t.Helper()
	require.NoError(t, c.SetReadDeadline(time.Now().Add(time.Second)))
	_, err := c.Read(make([]byte, 1))
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	require.NoError(t, c.SetReadDeadline(time.Time{}))
}

// TestHeldMessage: a message that is held waits, and so does what follows it, in one direction and
// between two hosts only. When the rule ends, everything arrives in its order.
func TestHeldMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, client, server := lettered(t)
		defer n.Close()
		undo := n.Intercept([]netsim.Message{{From: "a", To: "b", Kind: "x"}, {From: "b", To: "c", Kind: "y"}})
		_, err := client.Write([]byte("abxcx"))
		require.NoError(t, err)
		reads(t, server, "ab")
		silent(t, server)
		_, err = server.Write([]byte("xy"))
		require.NoError(t, err)
		reads(t, client, "xy")
		require.Equal(t, netsim.Intercepted{Held: 1}, undo())
		reads(t, server, "xcx")
		_, err = client.Write([]byte("x"))
		require.NoError(t, err)
		reads(t, server, "x")
		require.Equal(t, netsim.Intercepted{Held: 1}, undo(), "once more")
	})
}

// TestDroppedMessage: the connection ends before a message that is dropped, for both sides.
func TestDroppedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, client, server := lettered(t)
		defer n.Close()
		undo := n.Intercept([]netsim.Message{{Kind: "x", Drop: true}})
		_, err := client.Write([]byte("abxc"))
		require.NoError(t, err)
		reads(t, server, "ab")
		for _, c := range []net.Conn{server, client} {
			_, err = c.Read(make([]byte, 1))
			require.ErrorIs(t, err, syscall.ECONNRESET)
		}
		require.Equal(t, netsim.Intercepted{Dropped: 1}, undo())
	})
}

// A rule that goes on holding what an earlier one held has an effect, too.
func TestMessageHeldTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, client, server := lettered(t)
		defer n.Close()
		first, second := n.Intercept([]netsim.Message{{Kind: "x"}}), n.Intercept([]netsim.Message{{Kind: "x"}})
		_, err := client.Write([]byte("x"))
		require.NoError(t, err)
		require.Equal(t, netsim.Intercepted{Held: 1}, first())
		silent(t, server)
		require.Equal(t, netsim.Intercepted{Held: 1}, second())
		reads(t, server, "x")
	})
}

func TestRetryOvertakesHeldMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, client, server := lettered(t)
		defer n.Close()
		undo := n.Intercept([]netsim.Message{{Kind: "x", FirstConn: true}})
		_, err := client.Write([]byte("x"))
		require.NoError(t, err)
		require.NoError(t, client.Close())
		l, err := n.Host("b").Listen("tcp", ":2")
		require.NoError(t, err)
		retry, err := n.Host("a").Dial(t.Context(), "tcp", "b:2")
		require.NoError(t, err)
		accepted, err := l.Accept()
		require.NoError(t, err)
		_, err = retry.Write([]byte("x"))
		require.NoError(t, err)
		reads(t, accepted, "x")
		silent(t, server)
		require.Equal(t, netsim.Intercepted{Held: 1}, undo())
		reads(t, server, "x")
	})
}
