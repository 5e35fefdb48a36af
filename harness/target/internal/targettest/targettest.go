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

// ConnHandler serves one client connection to a node. The connection is closed when it returns.
type ConnHandler func(n harness.NodeID, in *bufio.Reader, out io.Writer)

// threeNodeConfig returns a three-node configuration with the given options.
func threeNodeConfig(t *testing.T, system *target.Target, options map[string]string) target.Config {
	t.Helper()
	c := target.Config{Mode: system.Modes[0].Name, Nodes: 3, Options: maps.Clone(options)}
	var err error
	c.Options, err = system.Effective(c)
	require.NoError(t, err)
	return c
}

// NewDialer returns a dial function whose connections are served by handler. The host part of an
// address is the node ID.
func NewDialer(t *testing.T, handler ConnHandler) target.DialFunc {
	t.Helper()
	// Unlike a pipe, a socket buffers a request while the previous response is still unread.
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	dialLock := make(chan struct{}, 1) // so that each dial accepts its own connection
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		dialLock <- struct{}{}
		defer func() { <-dialLock }()
		clientConn, err := new(net.Dialer).DialContext(context.WithoutCancel(ctx), network, l.Addr().String())
		if err != nil {
			return nil, err
		}
		serverConn, err := l.Accept()
		if err != nil {
			return nil, errors.Join(err, clientConn.Close())
		}
		host, _, _ := net.SplitHostPort(address)
		go func() {
			defer serverConn.Close()
			handler(harness.NodeID(host), bufio.NewReader(serverConn), serverConn)
		}()
		return clientConn, nil
	}
}

// NewFakeSystem returns a three-node system whose nodes are simulated by handler, and a client of
// that system.
func NewFakeSystem(t *testing.T, system *target.Target, options map[string]string, handler ConnHandler) (*target.System, harness.Client) {
	t.Helper()
	dial := NewDialer(t, handler)
	s, err := system.System(threeNodeConfig(t, system, options), target.Place{
		Dial: dial, Addr: func(n harness.NodeID, _ string) string { return string(n) + ":1" },
	})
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

// NewOp returns an invocation of the function f with Value 7 and From 0.
func NewOp(f string) histories.Op {
	op := histories.New(histories.Invoke, 0, f)
	op.Value, op.From = 7, 0
	return op
}

// OutcomeOf returns the completion type (ok, weak, fail or info) of a write that returned err.
func OutcomeOf(err error) histories.Type {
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

// FaultFacts returns the facts of one fault injection on the given nodes of a three-node cluster
// whose leader is n1. HarmNone represents a kill without disk damage.
func FaultFacts(impact histories.Harm, nodes ...string) contract.Facts {
	const from, until = 2e9, 3e9
	f := contract.Facts{
		Members: map[int][]string{0: {"n1", "n2", "n3"}},
		Strikes: []contract.Strike{{From: from, Until: until, Nodes: nodes}},
	}
	if impact == histories.HarmNone {
		return f
	}
	for _, n := range nodes {
		f.Damages = append(f.Damages, contract.Damage{
			Harm: impact, Node: n, Led: n == "n1", From: from, Over: until, Until: until,
		})
	}
	return f
}

// The results of ClassifyLoss.
const (
	Forbidden   = "excluded"
	Unspecified = "doubted"
	Allowed     = "permitted"
)

// ClassifyLoss returns how a configuration's guarantee treats the loss of a message that was
// acknowledged before the faults in f.
func ClassifyLoss(t *testing.T, system *target.Target, options map[string]string, f contract.Facts) string {
	t.Helper()
	guarantee, err := system.Promise(threeNodeConfig(t, system, options))
	require.NoError(t, err)
	k, _ := guarantee.After(f)
	lost := contract.Case{Began: 1e9, Seen: 60e9, Ack: contract.AckFull}
	if ok, _ := k.Covers(checker.LostWrite, lost); ok {
		return Allowed
	}
	if ok, _ := k.Unspecified().Covers(checker.LostWrite, lost); ok {
		return Unspecified
	}
	return Forbidden
}
