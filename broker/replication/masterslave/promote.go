package masterslave

import (
	"context"
	"time"

	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
)

// PromoteOption changes how a promote is carried out.
type PromoteOption func(*remote)

// WithRequestTimeout bounds each request to a node (default 5 s).
func WithRequestTimeout(d time.Duration) PromoteOption { return func(r *remote) { r.timeout = d } }

// WithHoldings makes every answer say what the node has of these topics.
func WithHoldings(topics ...string) PromoteOption {
	return func(r *remote) { r.holdings = topics }
}

// Promote is protocol.Promote over the network.
func Promote(ctx context.Context, req protocol.PromoteRequest, members []replication.Member, dial peer.DialFunc, opts ...PromoteOption) (protocol.PromoteResult, error) {
	r := &remote{dial: dial, timeout: peer.CallTimeout}
	for _, o := range opts {
		o(r)
	}
	return protocol.Promote(ctx, req, members, r, r.holdings...)
}

// remote reaches the nodes of a group for a promoter.
type remote struct {
	dial     peer.DialFunc
	timeout  time.Duration
	holdings []string
}

var _ protocol.Nodes = (*remote)(nil)

// Ask implements protocol.Nodes.
func (r *remote) Ask(ctx context.Context, members []replication.Member, req protocol.Request) []protocol.Reply {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	out := make([]protocol.Reply, len(members))
	done := make(chan struct{}, len(members))
	for i, m := range members {
		go func() {
			out[i].Err = peer.Remote{Addr: m.Peer, Dial: r.dial, Hello: peer.Hello{To: m.ID}}.Call(ctx, req, &out[i].Response)
			done <- struct{}{}
		}()
	}
	for range members {
		<-done
	}
	return out
}

// Rest implements protocol.Nodes.
func (r *remote) Rest(ctx context.Context, d time.Duration) error { return task.Sleep(ctx, d) }
