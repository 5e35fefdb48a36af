package nemesis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// This file runs a script: a function that chooses the steps of one episode while it runs.
// script_states.go has its queries and waits.

const (
	warmUpDuration  = time.Second            // how long the load runs before a script starts
	oneShotDuration = 100 * time.Millisecond // from a restart or a leader change until its heal
)

// Script chooses faults while the load runs. It must return soon after ctx ends. The faults that it
// leaves active are then healed.
type Script func(ctx context.Context, d *Director)

// NewScripted returns a nemesis that runs a script instead of a plan. The seed determines the random
// choices of its faults. The load ends shortly after the script: see Nemesis.KeepLoad.
func (s *Set) NewScripted(seed uint64, script Script) *Nemesis {
	n := &Nemesis{plan: harness.Plan{Seed: seed}, nodes: newNodes(), faults: make(map[string]builtFault), set: s, script: script}
	n.nodes.wipesWait = true // otherwise, chance decides whether a wiped leader is replaced before it restarts
	return n
}

// Director performs the steps of a Script. Its methods must not be called concurrently, or after the
// script has returned.
type Director struct {
	episode *episode
	picks   *rand.Rand
	leader  harness.NodeID // of partition 0, as the script last saw it
}

// runScript runs the nemesis's script, and heals its faults. It returns only harness errors.
func (r *runner) runScript(ctx context.Context) (err error) {
	defer harness.Guard("the script", &err)
	d := &Director{episode: &episode{runner: r}, picks: rand.New(rand.NewPCG(r.nemesis.plan.Seed, 0))}
	if harness.Sleep(ctx, warmUpDuration) {
		d.run(ctx)
	}
	if harness.Sleep(ctx, finalLoadDuration) && !r.nemesis.keepLoad {
		r.endLoad()
	}
	return nil
}

func (d *Director) run(ctx context.Context) {
	defer d.episode.healAll()
	d.episode.nemesis.script(ctx, d)
}

// Stage returns the run context, for the script's client ops.
func (d *Director) Stage() harness.Stage { return d.episode.stage }

// Faults returns the distinct faults that the script has injected so far.
func (d *Director) Faults() []string { return d.episode.faults() }

// Inject injects a fault, written as in a plan, and returns when it is active. Without nodes, the
// fault's role selects them. heal returns when the fault is healed, and may be called again.
//
// A restart or a leader change leaves nothing to heal, and is over when Inject returns. A
// promotion or leadership transfer that the system rejects is an error.
func (d *Director) Inject(ctx context.Context, fault string, nodes ...harness.NodeID) (heal func(), err error) {
	return d.InjectLinks(ctx, fault, nodes)
}

// InjectLinks is like Inject, but affects only the links from the fault's nodes to the given nodes or roles.
func (d *Director) InjectLinks(ctx context.Context, fault string, nodes []harness.NodeID, to ...harness.NodeID) (heal func(), err error) {
	e := d.episode
	s, err := d.newStep(fault, nodes, to)
	if err != nil {
		return nil, err
	}
	if err := d.selectNodes(ctx, s); err != nil {
		return nil, fmt.Errorf("fault %s: %w", fault, errors.Join(err, s.resumeDisks(ctx)))
	}
	s.number = e.nextInjectionNumber()
	e.steps = append(e.steps, s)
	e.nemesis.plan.Strikes = append(e.nemesis.plan.Strikes, s.planned) // for the final heals
	if e.stage.Observe != nil {
		e.stage.Observe()
	}
	rejected := make(chan error, 1)
	e.inject(context.WithValue(ctx, rejectionKey{}, rejected), s)
	select {
	case reason := <-rejected:
		return nil, describeRejection(fault, reason)
	default:
	}
	heal = func() {
		s.healDue.fire()
		s.healed.await(ctx)
	}
	if s.kind.Restarts || s.kind.Harm == histories.HarmLeadership {
		if e.stage.Burst != nil { // checkers count a fault only if operations were attempted during it
			e.stage.Burst(s.planned.Pick)
		}
		harness.Sleep(ctx, oneShotDuration)
		heal()
	}
	return heal, ctx.Err()
}

// newStep builds and validates the injection of a fault.
func (d *Director) newStep(fault string, nodes, to []harness.NodeID) (*episodeStep, error) {
	e, n := d.episode, d.episode.nemesis
	built, known := n.faults[fault]
	if !known {
		var err error
		if built, err = n.set.build(fault, n.nodes); err != nil {
			return nil, err
		}
	}
	toErr := cmp.Or(checkTo(built.kind, built.spec, &harness.Strike{Fault: fault, Nodes: nodes, To: to}), checkOtherEnds(e.stage.Cluster, to))
	if err := errors.Join(d.CheckNodes(nodes...), checkScripted(e.stage.Cluster, built, nodes), toErr); err != nil {
		return nil, fmt.Errorf("fault %s: %w", fault, err)
	}
	if err := built.Supports(e.stage.Cluster); err != nil {
		return nil, err
	}
	n.faults[fault] = built
	return e.newStep(harness.Strike{
		ID: len(e.steps) + 1, Fault: fault, Nodes: distinct(nodes), To: to, Pick: d.picks.Uint64(),
		At:  time.Since(e.stage.Start),
		For: n.servers.stateTimeout(), // limits the retries of an operator's request
	}), nil
}

// checkScripted returns an error if a script cannot inject a fault into the named nodes.
func checkScripted(c harness.Cluster, f builtFault, nodes []harness.NodeID) error {
	_, promotes := f.Fault.(*promoteFault)
	shiftsRealClock := f.spec.traits.Has(histories.ShiftsClock) && !hasCapability[harness.Simulator](c)
	switch {
	case shiftsRealClock, f.spec.traits.Has(histories.SelectsClients):
		return errors.New("the cluster must be prepared for it before it starts, so it needs a plan instead of a script")
	case f.spec.Moment != "":
		return errors.New("a script cannot use a trigger (wait for a state, and then inject the fault)")
	case len(nodes) > 0 && f.spec.Role == RoleLeader: // the history would claim that they were leaders
		return errors.New("the nodes are named, so remove the role")
	case len(nodes) > 1 && (promotes || f.kind.reassigns()):
		return errors.New("it takes one node")
	}
	return nil
}

// CheckNodes returns an error if the cluster lacks one of the nodes.
func (d *Director) CheckNodes(nodes ...harness.NodeID) error {
	all := d.episode.stage.Cluster.Nodes()
	if i := slices.IndexFunc(nodes, func(n harness.NodeID) bool { return !slices.Contains(all, n) }); i >= 0 {
		return fmt.Errorf("unknown node %q (want %s)", nodes[i], joinNodes(all))
	}
	return nil
}

// selectNodes selects the nodes of a step. It waits for a node with the fault's role, but not for a
// named node, which only the script can restart.
func (d *Director) selectNodes(ctx context.Context, s *episodeStep) error {
	if err := s.watchDisks(ctx); err != nil {
		return err
	}
	if s.spec.diskStep != "" {
		return d.Retry(ctx, "the disk step "+s.spec.diskStep, s.trySelectNodes)
	}
	if len(s.planned.Nodes) == 0 {
		return d.Retry(ctx, "a node with the role "+s.spec.Role, s.trySelectNodes)
	}
	if d.namesLeader(ctx, s) {
		s.spec.Role = RoleLeader // for the traits in the history
	}
	if slices.ContainsFunc(s.planned.To, func(end harness.NodeID) bool { return isRole(s.stage.Cluster, end) }) {
		return d.Retry(ctx, "the roles "+joinNodes(s.planned.To), s.trySelectNodes)
	}
	if err := s.trySelectNodes(ctx); err != nil {
		return errors.New(reasonOf(err))
	}
	return nil
}

// namesLeader reports whether a step is aimed at the leader that the script last saw, and that node is
// still the leader. Checkers then treat it like a fault with the leader role.
func (d *Director) namesLeader(ctx context.Context, s *episodeStep) bool {
	if !slices.Equal(s.planned.Nodes, []harness.NodeID{d.leader}) {
		return false
	}
	view, err := d.episode.fetchView(ctx)
	return err == nil && view[0].Leader == d.leader
}

// rejectionKey is the context key of a buffered channel that receives the reason for a rejected
// promotion.
type rejectionKey struct{}

// reportRejection tells a script, if there is one, that its promotion was rejected.
func reportRejection(ctx context.Context, reason error) {
	if rejected, ok := ctx.Value(rejectionKey{}).(chan error); ok {
		rejected <- reason
	}
}

func describeRejection(fault string, reason error) error {
	if errors.Is(reason, harness.ErrUnsafePromote) {
		return fmt.Errorf("fault %s was rejected (promote:follower forces a promotion): %w", fault, reason)
	}
	return fmt.Errorf("fault %s was rejected: %w", fault, reason)
}
