package testcluster

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"syscall"

	"github.com/assay-project/assay/internal/kafkaproxy"
)

// DialDirect connects to one of Brokers without TLS, SASL, injected responses or the Interceptor. The
// ledger still records the requests.
func (c *Cluster) DialDirect(ctx context.Context, network, address string) (net.Conn, error) {
	i := slices.Index(c.Brokers(), address)
	if i < 0 || c.condition(c.fronts[i].node).down {
		return nil, socketError("connect", &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED})
	}
	f := c.fronts[i]
	broker, err := f.dial(ctx)
	if err != nil {
		return nil, socketError("connect", err)
	}
	caller, client := net.Pipe()
	handle := func(r kafkaproxy.Request) kafkaproxy.Action {
		return kafkaproxy.Action{Settle: c.ledger.asked(f.node, client, r.Body), Rewrite: c.advertise}
	}
	c.relays.Go(func() { c.proxy.Relay(c.ctx, kafkaproxy.Link{Client: client, Broker: broker, Handle: handle}) })
	return memoryConn{caller, asReset}, nil
}

// asReset reports the end of a pipe as a reset socket, which clients retry.
func asReset(call string, err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrClosedPipe) {
		return socketError(call, &net.OpError{Op: call, Net: "tcp", Err: syscall.ECONNRESET})
	}
	return err
}
