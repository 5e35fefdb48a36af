package nemesis

import (
	"context"
	"slices"

	"github.com/assay-project/assay/harness"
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
	if !ok || !slices.Contains(i.Intercepts(), f.Spec.Shape) {
		return Unsupported(f.Spec, "intercept messages of type "+f.Spec.Shape)
	}
	return f.Victims.Supports(c)
}

func newIntercept(v Victims, drop bool) harness.Fault {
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
