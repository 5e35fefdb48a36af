package nemesis

import (
	"context"
	"fmt"
	"slices"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// intercept keeps back the messages of one kind that its victims send, or ends their connections
// before them. A plan can say to whom.
type intercept struct{ simple[harness.Interceptor] }

var _ harness.Fault = (*intercept)(nil)

func newHold(s Spec, n *Nodes) harness.Fault { return newIntercept(Victims{s, n}, false) }

func newDrop(s Spec, n *Nodes) harness.Fault { return newIntercept(Victims{s, n}, true) }

// Supports implements harness.Fault.
func (f *intercept) Supports(c harness.Cluster) error {
	i, ok := harness.Can[harness.Interceptor](c)
	if !ok && has[harness.RequestInterceptor](c) {
		return fmt.Errorf("fault %s: outside the simulation, it needs a request type, as in %s/Produce or %[2]s/Fetch/%s: %w",
			f.Spec, f.Spec.Name, response, harness.ErrUnsupported)
	}
	if !ok || !slices.Contains(i.Intercepts(), f.Spec.Shape) {
		return Unsupported(f.Spec, "intercept messages of type "+f.Spec.Shape)
	}
	return f.Victims.Supports(c)
}

func newIntercept(v Victims, drop bool) harness.Fault {
	if v.Spec.traits.Has(histories.SelectsClients) {
		return requestFault{v, drop}
	}
	return &intercept{using(v, "intercept messages by type", func(ctx context.Context, i harness.Interceptor, _ harness.Stage, at harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
		to := at.To
		if len(to) == 0 {
			to = []harness.NodeID{""}
		}
		var rules []harness.MessageRule
		for _, a := range nodes {
			for _, b := range to {
				rules = append(rules, harness.MessageRule{From: a, To: b, Kind: v.Spec.Shape, Drop: drop})
			}
		}
		return i.Intercept(ctx, rules)
	})}
}
