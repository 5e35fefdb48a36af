package reference

import (
	"context"
	"errors"
	"net"
	"slices"

	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/harness"
)

// errUnreachable is the dial error for a node that the operator cannot reach.
var errUnreachable = errors.New("unreachable for the operator")

// dialForStatus dials for a status query. It fails immediately if ctx marks the node as
// unresponsive.
func (a *Admin) dialForStatus(ctx context.Context, network, address string) (net.Conn, error) {
	if unresponsive := harness.Silent(ctx); len(unresponsive) > 0 {
		return a.withUnreachable(unresponsive).Dial(ctx, network, address)
	}
	return a.Dial(ctx, network, address)
}

// withUnreachable returns a copy of a that cannot dial the peer ports of the given nodes.
func (a *Admin) withUnreachable(unreachable []harness.NodeID) *Admin {
	var blocked []string
	for _, m := range a.Members() {
		if slices.Contains(unreachable, NodeName(m.ID)) {
			blocked = append(blocked, m.Peer)
		}
	}
	restricted := *a
	restrict := func(dial peer.DialFunc) peer.DialFunc {
		if dial == nil {
			return nil
		}
		return func(ctx context.Context, network, address string) (net.Conn, error) {
			if slices.Contains(blocked, address) {
				return nil, &net.OpError{Op: "dial", Net: network, Err: errUnreachable}
			}
			return dial(ctx, network, address)
		}
	}
	restricted.Dial, restricted.Far = restrict(a.Dial), restrict(a.Far)
	return &restricted
}
