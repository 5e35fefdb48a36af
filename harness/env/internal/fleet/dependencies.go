package fleet

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// AwaitAuxiliaryNodes delays the first start of broker n until all auxiliary nodes (sys.Helpers)
// are ready. These run the services that brokers depend on, such as ZooKeeper. If n is one of them,
// it does not wait for them. Any node then waits for sys.AwaitTurn.
func AwaitAuxiliaryNodes(ctx context.Context, sys *target.System, n harness.NodeID) (err error) {
	defer harness.Guard("node "+string(n), &err)
	if err := awaitHelpers(ctx, sys, n); err != nil || sys.AwaitTurn == nil {
		return err
	}
	return sys.AwaitTurn(ctx, n)
}

func awaitHelpers(ctx context.Context, sys *target.System, n harness.NodeID) error {
	if slices.ContainsFunc(sys.Helpers, func(h target.Helper) bool { return h.Node == n }) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(sys.StartTime, ListenTimeout))
	defer cancel()
	for _, h := range sys.Helpers {
		if err := (&target.System{Ready: h.Ready}).Await(ctx, ReadyPollInterval); err != nil {
			return fmt.Errorf("auxiliary node %s: %w", h.Node, err)
		}
	}
	return nil
}
