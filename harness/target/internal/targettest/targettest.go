// Package targettest provides an in-memory server and fault fixtures for testing targets. It starts
// no real system.
package targettest

import (
	"bufio"
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

// Serve talks to one client of a node, until it returns.
type Serve func(n harness.NodeID, in *bufio.Reader, out io.Writer)

// config returns the configuration of three nodes with some options.
func config(t *testing.T, system *target.Target, options map[string]string) target.Config {
	t.Helper()
	c := target.Config{Mode: system.Modes[0].Name, Nodes: 3, Options: maps.Clone(options)}
	var err error
	c.Options, err = system.Effective(c)
	require.NoError(t, err)
	return c
}

// Dial returns a function that connects to serve. The host of an address names the node.
func Dial(t *testing.T, serve Serve) target.DialFunc {
	t.Helper()
	// Unlike a pipe, a socket takes a request while the answer to the one before waits.
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	turn := make(chan struct{}, 1) // so that each dial accepts its own connection
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		turn <- struct{}{}
		defer func() { <-turn }()
		near, err := new(net.Dialer).DialContext(context.WithoutCancel(ctx), network, l.Addr().String())
		if err != nil {
			return nil, err
		}
		far, err := l.Accept()
		if err != nil {
			return nil, errors.Join(err, near.Close())
		}
		host, _, _ := net.SplitHostPort(address)
		go func() {
			defer far.Close()
			serve(harness.NodeID(host), bufio.NewReader(far), far)
		}()
		return near, nil
	}
}

// Fake returns the system of three nodes that serve stands in for, and one of its clients.
func Fake(t *testing.T, system *target.Target, options map[string]string, serve Serve) (*target.System, harness.Client) {
	t.Helper()
	dial := Dial(t, serve)
	s, err := system.System(config(t, system, options), target.Place{Dial: dial, Addr: func(n harness.NodeID, _ string) string { return string(n) + ":1" }})
	require.NoError(t, err)
	c, err := s.Open(t.Context(), 0, dial)
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, c.Close())
		if s.Close != nil {
			require.NoError(t, s.Close())
		}
	})
	return s, c
}

// Op returns an op with the value 7, from the position 0.
func Op(f string) histories.Op {
	op := histories.New(histories.Invoke, 0, f)
	op.Value, op.From = 7, 0
	return op
}

// Type returns how a write ends with this error.
func Type(err error) histories.Type {
	switch {
	case err == nil:
		return histories.OK
	case errors.Is(err, harness.ErrWeak):
		return histories.Weak
	case errors.Is(err, harness.ErrNotApplied):
		return histories.Fail
	}
	return histories.Info
}

// Struck returns the facts of a strike on some of three nodes, of which n1 leads. HarmNone is a
// kill.
func Struck(harm histories.Harm, nodes ...string) contract.Facts {
	const from, until = 2e9, 3e9
	f := contract.Facts{Members: map[int][]string{0: {"n1", "n2", "n3"}}, Strikes: []contract.Strike{{From: from, Until: until, Nodes: nodes}}}
	if harm == histories.HarmNone {
		return f
	}
	for _, n := range nodes {
		f.Damages = append(f.Damages, contract.Damage{Harm: harm, Node: n, Led: n == "n1", From: from, Over: until, Until: until})
	}
	return f
}

// What a promise says of a loss.
const (
	Excluded  = "excluded"
	Doubted   = "doubted"
	Permitted = "permitted"
)

// Loss returns what a configuration says of a message that was acknowledged before f, and is lost.
func Loss(t *testing.T, system *target.Target, options map[string]string, f contract.Facts) string {
	t.Helper()
	promise, err := system.Promise(config(t, system, options))
	require.NoError(t, err)
	k, _ := promise.After(f)
	lost := contract.Case{Began: 1e9, Seen: 60e9, Ack: contract.AckFull}
	if ok, _ := k.Covers(checker.LostWrite, lost); ok {
		return Permitted
	}
	if ok, _ := k.Doubts().Covers(checker.LostWrite, lost); ok {
		return Doubted
	}
	return Excluded
}
