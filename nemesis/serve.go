package nemesis

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// serveTimeout bounds each of the leader change, the coordinator change and the retries.
const serveTimeout = 5 * time.Second

func serveKind() Kind {
	return Kind{
		Info: Info{
			Name: "serve", Kind: Instant, Roles: []string{RoleOne, RoleLeader, RoleFollower},
			Doc: "make the node the leader and coordinator, retry recent requests against it, and reread the partitions",
		},
		Harm:   histories.HarmLeadership,
		ByName: true,
		Build:  func(s Spec, n *Nodes) harness.Fault { return &serveFault{newTransfer(s, n), s} },

		replaceable: true,
	}
}

// serveFault makes a node serve clients. Until it does, no client sees a wrong index, producer state
// or transaction state on that node.
type serveFault struct {
	harness.Fault // the leadership transfer
	spec          Spec
}

// requireOwnProcesses rejects simulations, and clusters that assay has not started.
func requireOwnProcesses(c harness.Cluster, s Spec) error {
	if hasCapability[harness.Simulator](c) || hasCapability[harness.External](c) {
		return fmt.Errorf("fault %s: it needs real processes that assay starts: %w", s, harness.ErrUnsupported)
	}
	return nil
}

// Supports implements harness.Fault.
func (f *serveFault) Supports(c harness.Cluster) error {
	return cmp.Or(requireOwnProcesses(c, f.spec), f.Fault.Supports(c))
}

// Inject implements harness.Fault. The retries precede the reads, because a producer's next batch
// may overwrite its damaged state.
func (f *serveFault) Inject(ctx context.Context, s harness.Stage, planned harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	coordinators := moveCoordinators(ctx, s.Cluster, nodes[0])
	planned.For = max(planned.For, serveTimeout)
	undo, err := f.Fault.Inject(ctx, s, planned, nodes)
	if err != nil {
		return undo, err
	}
	summary := joinText(coordinators, retryRequests(ctx, s.Cluster, nodes[0]))
	if s.Reread != nil {
		var messages int64
		messages, err = s.Reread(ctx)
		summary = joinText(summary, text.Count(messages, "message")+" reread")
	}
	return func(ctx context.Context) (harness.Effect, error) {
		effect, err := undo(ctx)
		return appendEffectText(effect, summary), err
	}, err
}

func retryRequests(ctx context.Context, c harness.Cluster, n harness.NodeID) (summary string) {
	r, ok := harness.Can[harness.IntrusiveAdmin](c)
	if !ok {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, serveTimeout)
	defer cancel()
	return r.RetryRequests(ctx, n).Text
}

func moveCoordinators(ctx context.Context, c harness.Cluster, n harness.NodeID) (summary string) {
	m, ok := harness.Can[harness.IntrusiveAdmin](c)
	if !ok {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, serveTimeout)
	defer cancel()
	roles, err := m.MoveCoordinators(ctx, n)
	switch {
	case err != nil:
		return "no new coordinator: " + err.Error()
	case roles > 0:
		return "it has " + text.Count(roles, "coordinator role")
	}
	return ""
}

// mostAffectedNode returns the data node that an episode's faults so far are most likely to have
// damaged, or "". A fault counts more if it has few nodes, or makes them rebuild their state.
func (e *episode) mostAffectedNode(except []harness.NodeID) harness.NodeID {
	scores := make(map[harness.NodeID]float64)
	var affected []harness.NodeID
	for _, s := range e.steps {
		if !s.started || s.kind.Harm == histories.HarmLeadership {
			continue
		}
		weight := 1.0
		if s.kind.Downs || s.kind.erasesEvidence() {
			weight = 2
		}
		for _, n := range without(s.nodes, slices.Concat(except, harness.HelpersOf(e.stage.Cluster))...) {
			scores[n] += weight / float64(len(s.nodes))
			affected = append(affected, n)
		}
	}
	if len(affected) == 0 {
		return ""
	}
	return slices.MaxFunc(affected, func(a, b harness.NodeID) int { return cmp.Compare(scores[a], scores[b]) })
}
