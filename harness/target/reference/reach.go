package reference

import (
	"context"
	"errors"
	"net"
	"slices"

	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/harness"
)

var _ harness.SidedPromoter = (*Admin)(nil)

// errAway is what an operator gets from a node that he cannot reach.
var errAway = errors.New("unreachable for the operator")

// Without implements harness.SidedPromoter: connections to the nodes that are away fail at once.
func (a *Admin) Without(away []harness.NodeID) harness.Promoter { return a.without(away) }

// asking dials for a question about a node's state. It fails at once if the node is known to be
// silent.
func (a *Admin) asking(ctx context.Context, network, address string) (net.Conn, error) {
	if silent := harness.Silent(ctx); len(silent) > 0 {
		return a.without(silent).Dial(ctx, network, address)
	}
	return a.Dial(ctx, network, address)
}

func (a *Admin) without(away []harness.NodeID) *Admin {
	var closed []string
	for _, m := range a.Members() {
		if slices.Contains(away, NodeName(m.ID)) {
			closed = append(closed, m.Peer)
		}
	}
	side := *a
	unless := func(dial peer.DialFunc) peer.DialFunc {
		if dial == nil {
			return nil
		}
		return func(ctx context.Context, network, address string) (net.Conn, error) {
			if slices.Contains(closed, address) {
				return nil, &net.OpError{Op: "dial", Net: network, Err: errAway}
			}
			return dial(ctx, network, address)
		}
	}
	side.Dial, side.Far = unless(a.Dial), unless(a.Far)
	return &side
}
