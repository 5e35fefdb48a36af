package peer

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/netsim"
)

type question struct {
	Text string `json:"text"`
}

// echo answers questions with what they say.
func echo(c *Conn) error {
	for {
		_, body, err := c.Read(Only(Request, MaxJSON))
		if err != nil {
			return err
		}
		var q question
		if err := DecodeJSON(body, &q); err != nil {
			return err
		}
		if err := c.SendJSON(Response, q); err != nil {
			return err
		}
	}
}

// withPort runs f beside node 1 of cluster "c", which echoes at n1:1.
func withPort(t *testing.T, most int, f func(t *testing.T, p *Port, dial DialFunc)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		network := netsim.New(1, netsim.Config{})
		defer network.Close()
		host := network.Host("n1")
		l, err := host.Listen("tcp", ":1")
		require.NoError(t, err)
		p := New(Config{Cluster: "c", Node: 1, Most: most, Dial: host.Dial, Logger: slog.New(slog.DiscardHandler), Serve: echo})
		p.Listen(l)
		defer p.Close()
		f(t, p, network.Host("n2").Dial)
	})
}

// A node answers whoever means it, and tells everybody else that it is another one: what it says
// must not count as that one's answer.
func TestBothEndsAreNamed(t *testing.T) {
	withPort(t, 10, func(t *testing.T, _ *Port, dial DialFunc) {
		for _, c := range []struct {
			hello   Hello
			refused string
		}{
			{hello: Hello{}},
			{hello: Hello{To: 1}},
			{hello: Hello{Cluster: "c", From: 2, To: 1}},
			{hello: Hello{Cluster: "c", From: 2, To: 3}, refused: "this is node 1 (want 3)"},
			{hello: Hello{Cluster: "d", From: 2, To: 1}, refused: `node 1 belongs to cluster "c" (want "d")`},
		} {
			var got question
			err := Remote{Addr: "n1:1", Dial: dial, Hello: c.hello}.Call(context.Background(), question{"hi"}, &got)
			if c.refused == "" {
				require.NoError(t, err)
				require.Equal(t, "hi", got.Text)
				continue
			}
			require.ErrorIs(t, err, ErrRefused)
			require.ErrorContains(t, err, c.refused)
			require.Empty(t, got.Text)
		}
	})
}

// What breaks the protocol closes its connection, and nothing else.
func TestGarbage(t *testing.T) {
	hello := message(typeHello, []byte("{}"))
	other := message(Request, []byte("{}"))
	other[4] = 9
	withPort(t, 10, func(t *testing.T, _ *Port, dial DialFunc) {
		for name, b := range map[string][]byte{
			"not ours":             []byte("GET / HTTP/1.1\r\n\r\n"),
			"huge":                 {0xff, 0xff, 0xff, 0xff, version, typeHello},
			"shorter than a head":  {0, 0, 0, 1, version, typeHello},
			"no hello":             message(Request, []byte("{}")),
			"a hello that is none": message(typeHello, []byte("hello")),
			"another version":      append(bytes.Clone(hello), other...),
			"an unexpected type":   append(bytes.Clone(hello), message(Protocol, []byte("x"))...),
			"bad JSON":             append(bytes.Clone(hello), message(Request, []byte("{"))...),
			"nothing":              nil,
		} {
			conn, err := dial(context.Background(), "tcp", "n1:1")
			require.NoError(t, err)
			_, err = conn.Write(b)
			require.NoError(t, err)
			start := time.Now()
			require.NoError(t, conn.SetReadDeadline(start.Add(time.Minute)))
			_, err = io.Copy(io.Discard, conn)
			require.NotErrorIs(t, err, os.ErrDeadlineExceeded, "%s: the connection stays open", name)
			require.Less(t, time.Since(start), IdleTimeout+time.Second, name)
			require.NoError(t, conn.Close())
		}
		var got question
		require.NoError(t, Remote{Addr: "n1:1", Dial: dial}.Call(context.Background(), question{"still there"}, &got))
	})
}

// Connections are bounded, and the ones over the bound are closed at once; silent ones go.
func TestConnectionsAreBounded(t *testing.T) {
	withPort(t, 3, func(t *testing.T, _ *Port, dial DialFunc) {
		for range 3 {
			_, err := dial(context.Background(), "tcp", "n1:1")
			require.NoError(t, err)
		}
		synctest.Wait()
		conn, err := dial(context.Background(), "tcp", "n1:1")
		require.NoError(t, err)
		start := time.Now()
		_, _ = io.Copy(io.Discard, conn)
		require.Less(t, time.Since(start), time.Second)
		time.Sleep(2 * IdleTimeout)
		require.NoError(t, Remote{Addr: "n1:1", Dial: dial}.Call(context.Background(), question{}, &question{}))
	})
}

// Close ends connections from both sides, and no new one comes.
func TestClose(t *testing.T) {
	withPort(t, 3, func(t *testing.T, p *Port, dial DialFunc) {
		taken, err := Remote{Addr: "n1:1", Dial: dial}.Open(context.Background())
		require.NoError(t, err)
		opened, err := p.Dial(context.Background(), 1, "n1:1")
		require.NoError(t, err)
		var got question
		require.NoError(t, opened.Call(context.Background(), question{"me"}, &got))
		require.Equal(t, "me", got.Text)
		p.Close()
		for _, c := range []*Conn{taken, opened} {
			_, _, err := c.Read(Only(Response, MaxJSON))
			require.Error(t, err)
			require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
		}
		_, err = p.Dial(context.Background(), 1, "n1:1")
		require.Error(t, err)
		_, err = dial(context.Background(), "tcp", "n1:1")
		require.Error(t, err)
	})
}

// The caller's context ends a request, whatever the other end does.
func TestCallEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := netsim.New(1, netsim.Config{})
		defer network.Close()
		l, err := network.Host("mute").Listen("tcp", ":1")
		require.NoError(t, err)
		defer l.Close()
		dial := network.Host("n2").Dial

		start := time.Now()
		err = Remote{Addr: "mute:1", Dial: dial}.Call(context.Background(), question{}, &question{})
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.Equal(t, CallTimeout, time.Since(start))

		c, err := Remote{Addr: "mute:1", Dial: dial}.Open(context.Background())
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(context.Background())
		time.AfterFunc(time.Second, cancel)
		start = time.Now()
		require.ErrorIs(t, c.Call(ctx, question{}, &question{}), context.Canceled)
		require.Equal(t, time.Second, time.Since(start))

		require.ErrorContains(t, c.SendJSON(Request, make([]int, MaxJSON)), "want at most 1048576")
	})
}

// A slow link that moves goes on, however long a message takes; one that stands still ends.
func TestPatience(t *testing.T) {
	a, b := net.Pipe()
	got := make(chan error, 1)
	body := bytes.Repeat([]byte("x"), 1<<20)
	go func() {
		r := newConn(b)
		r.Patience(time.Minute, time.Minute)
		_, back, err := r.Read(Only(Protocol, 2<<20))
		if !bytes.Equal(body, back) {
			err = errors.Join(err, errors.New("another body"))
		}
		got <- err
	}()
	c := newConn(a)
	c.Patience(time.Minute, time.Minute)
	require.NoError(t, c.Send(Protocol, body[:10], nil, body[10:]))
	require.NoError(t, <-got)
	c.Patience(time.Millisecond, time.Millisecond)
	require.ErrorIs(t, c.Send(Protocol, body), os.ErrDeadlineExceeded)
	_, _, err := c.Read(Only(Protocol, 1))
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
}

func FuzzMessage(f *testing.F) {
	f.Add(message(Request, []byte(`{"op":"status"}`)))
	f.Add([]byte{0xff, 0xff, 0xff, 0xff, version, 4})
	f.Fuzz(func(t *testing.T, b []byte) {
		typ, body, err := readMessage(bufio.NewReader(bytes.NewReader(b)), nil, func(byte) int { return 64 << 20 })
		if err != nil {
			require.True(t, errors.Is(err, ErrProtocol) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF), "%v", err)
			return
		}
		again := message(typ, body)
		again[4] = b[4] // a refusal may be of a later version
		require.Equal(t, b[:len(again)], again)
		if !json.Valid(body) {
			require.ErrorIs(t, DecodeJSON(body, new(any)), ErrProtocol)
		}
	})
}

// On a real socket, large parts go out from where they are. A borrowed body has nothing of the one
// before it, and a body that was read is never written to again.
func TestLargeMessagesOnASocket(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	a, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	defer a.Close()
	b, err := l.Accept()
	require.NoError(t, err)
	defer b.Close()
	from, to := newConn(a), newConn(b)
	var owned, first []byte
	for i, size := range []int{600_000, 500_000, 10, 3 << 20, 40_000} {
		parts := [][]byte{[]byte("head"), bytes.Repeat([]byte{byte(i)}, size), nil, []byte("tail")}
		sent := make(chan error, 1)
		go func() { sent <- from.Send(Protocol, parts...) }()
		read := to.Borrow
		if i == 0 {
			read = to.Read
		}
		_, body, err := read(Only(Protocol, 4<<20))
		require.NoError(t, errors.Join(err, <-sent))
		require.True(t, bytes.Equal(bytes.Join(parts, nil), body), "message %d", i)
		if i == 0 {
			owned, first = body, bytes.Clone(body)
		}
	}
	require.True(t, bytes.Equal(first, owned))

	from.Patience(0, time.Millisecond)
	for err = nil; err == nil; { // until the buffers are full: nobody reads
		err = from.Send(Protocol, first)
	}
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
}
