package nemesis

import (
	"context"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

func trimKind() Kind {
	return Kind{
		Info: Info{
			Name: "trim", Kind: Instant, Roles: []string{RoleAll},
			Doc: "delete the records of some partitions (DeleteRecords), so that a lagging follower must reset its log",
		},
		Harm:   histories.HarmNone,
		ByName: true,
		Build:  func(s Spec, n *Nodes) harness.Fault { return trimFault{Victims{s, n}} },

		replaceable: true,
	}
}

// trimFault advances the log start offset of some partitions. It has no impact of its own: the
// history records each request, and only the records below its offset may be missing.
type trimFault struct{ Victims }

// Supports implements harness.Fault.
func (f trimFault) Supports(c harness.Cluster) error {
	if d, ok := harness.Can[harness.IntrusiveAdmin](c); !ok || !d.CanDeleteRecords() {
		return Unsupported(f.Spec, "delete this workload's records")
	}
	return requireOwnProcesses(c, f.Spec)
}

// Draw implements harness.Fault. The fault disturbs no node.
func (trimFault) Draw(context.Context, harness.Cluster, harness.Strike) ([]harness.NodeID, error) {
	return nil, nil
}

// Inject implements harness.Fault.
func (trimFault) Inject(ctx context.Context, s harness.Stage, _ harness.Strike, _ []harness.NodeID) (_ harness.Undo, err error) {
	var effect harness.Effect
	if s.DeleteRecords != nil {
		effect.Count, err = s.DeleteRecords(ctx)
	}
	effect.Text = "the log start offset advanced in " + text.Count(effect.Count, "partition")
	return func(context.Context) (harness.Effect, error) { return effect, nil }, err
}
