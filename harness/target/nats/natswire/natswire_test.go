package natswire

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReader(t *testing.T) {
	var out strings.Builder
	stream := "PING\r\nINFO " + strings.Repeat("x", 10_000) + "\r\nMSG a 1 b 4\r\nx\r\ny\r\n" +
		"HMSG c 1  16 16\r\nNATS/1.0 503\r\n\r\n\r\n-ERR 'Stale Connection'\r\n"
	r := Reader{In: bufio.NewReader(strings.NewReader(stream)), Out: &out}
	for _, want := range []string{`{"a" "b" "" "" "x\r\ny"}`, `{"c" "" "503" "NATS/1.0 503\r\n\r\n" ""}`} {
		m, err := r.Next()
		require.NoError(t, err)
		require.Equal(t, want, fmt.Sprintf("%q", m))
	}
	_, err := r.Next()
	require.EqualError(t, err, "Stale Connection")
	require.Equal(t, "PONG\r\n", out.String())
}

func TestMalformedMessages(t *testing.T) {
	for _, bad := range []string{"MSG a 1", "MSG a 1 x", "MSG a 1 -1", "MSG a 1 999999999", "HMSG a 1 3 2", "MSG a 1 5\r\nx"} {
		r := Reader{In: bufio.NewReader(strings.NewReader(bad + "\r\n"))}
		m, err := r.Next()
		require.Error(t, err, bad)
		require.NotErrorIs(t, err, io.EOF, bad)
		require.Zero(t, m, "a partial message must not pass for a response")
	}
}
