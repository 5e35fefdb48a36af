package masterslave

import (
	"context"
	"fmt"
	"time"

	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
)

// callTimeout bounds a request that writes nothing, also over slow links.
const callTimeout = 2 * time.Second

// call asks another node.
func (b *Broker) call(ctx context.Context, m replication.Member, req protocol.Request) (resp protocol.Response, err error) {
	err = b.port.Call(ctx, m.ID, m.Peer, req, &resp)
	return resp, err
}

// QueryStatus asks a node for its status, and for what it has of the given topics.
func QueryStatus(ctx context.Context, dial peer.DialFunc, addr string, topics ...string) (protocol.Status, error) {
	var resp protocol.Response
	err := peer.Remote{Addr: addr, Dial: dial}.Call(ctx, protocol.Request{Op: protocol.OpStatus, Holds: topics}, &resp)
	if err == nil && resp.Status == nil {
		err = fmt.Errorf("%w: no status in the answer: %s", peer.ErrProtocol, resp.Error)
	}
	if err != nil {
		return protocol.Status{}, fmt.Errorf("status of %s: %w", addr, err)
	}
	return *resp.Status, nil
}
