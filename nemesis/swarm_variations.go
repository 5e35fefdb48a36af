package nemesis

import (
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis/planfile"
)

// This file adds random variations to swarm plans. A scenario is a sequence of faults (steps)
// scripted for a known bug, and an unknown bug often needs a slightly different schedule.

const (
	substituteShare = 0.2 // fraction of scenarios in which one outage is replaced by another kind
	restartShare    = 0.2 // fraction of node starts that another restart follows
	triggeredShare  = 0.5 // fraction of general scenarios, pairs and single faults that get a triggered fault
	bridgeShare     = 0.5 // fraction of partitions into halves that get a bridge
)

// outages returns the faults that make a node with the given role, such as leader, unavailable.
// They differ in whether the node keeps its connections, its memory and its unflushed data.
func outages(role string) []string {
	return []string{"pause:" + role, "partition:" + role + "/alone", "kill:" + role, "restart:" + role, "power:" + role}
}

// substituteOutage returns the steps, sometimes with one outage replaced by another kind.
func (b *swarmBuilder) substituteOutage(steps []step) []step {
	if b.variation.Float64() >= substituteShare {
		return steps
	}
	for _, i := range b.variation.Perm(len(steps)) {
		for _, role := range []string{RoleLeader, RoleFollower} {
			others := outages(role)
			if !slices.Contains(others, steps[i].fault) {
				continue
			}
			others = slices.DeleteFunc(others, func(f string) bool { return f == steps[i].fault || !b.allows(f) })
			if len(others) > 0 {
				steps = slices.Clone(steps)
				steps[i].fault = others[b.variation.IntN(len(others))]
				return steps
			}
		}
	}
	return steps
}

// addBridges gives some partitions into halves a bridge, unless a scenario or a wait relies on the isolation.
// It runs last and has its own random stream, so that the rest of a seed's plan is the same without it.
func (b *swarmBuilder) addBridges() {
	var awaited []int
	for i := range b.plan.Strikes {
		for _, w := range conditions(&b.plan.Strikes[i]) {
			awaited = append(awaited, w.Of)
		}
	}
	for i := range b.plan.Strikes {
		s := &b.plan.Strikes[i]
		spec, k, err := b.set.parse(s.Fault)
		isFixed := s.Scenario != "" || s.NodesOf != 0 || slices.Contains(awaited, s.ID)
		if err != nil || !k.cutsLinks || spec.Shape != variantHalves || isFixed {
			continue
		}
		bridge, _, _ := strings.Cut(s.Fault, "/")
		bridge += "/" + variantBridge
		if spec.WithClients {
			bridge += "/" + withClients
		}
		if Random(*s, streamBridge).Float64() < bridgeShare && b.allows(bridge) {
			s.Fault = bridge
		}
	}
}

// isPairable reports whether a fault kind is used in fault pairs: it exercises much code of its
// own, but few scenarios contain it.
func isPairable(k *Kind) bool {
	impacts := []histories.Harm{histories.HarmMembers, histories.HarmWrites, histories.HarmBits, histories.HarmDisk}
	return slices.Contains(impacts, k.Harm) || k.Traits.Has(histories.ChangesConfig|histories.ElectsPreferred)
}

// addPair adds a fault pair: a membership, configuration or disk fault, and an outage or another of
// the seed's faults. The second fault starts before the first, soon after it, or around its heal.
// addPair returns the time until the first fault is healed.
func (b *swarmBuilder) addPair(at time.Duration) time.Duration {
	const s = time.Second
	specs := b.pairable[b.rng.IntN(len(b.pairable))]
	fault, duration := specs[b.rng.IntN(len(specs))], randomDuration(b.rng, s, 5*s)
	role := []string{RoleLeader, RoleFollower, RoleFollower}[b.rng.IntN(3)]
	outage := outages(role)[b.rng.IntN(len(outages(role)))]
	if b.rng.IntN(3) == 0 {
		outage = b.faults[b.rng.IntN(len(b.faults))]
	}
	gap, outageDuration := harness.LogUniform(b.rng, 10*time.Millisecond, 2*s), harness.LogUniform(b.rng, s/2, 4*s)
	faultAt, outageAt := at, at+gap
	switch b.rng.IntN(3) {
	case 0:
		faultAt, outageAt, outageDuration = at+gap, at, outageDuration+gap
	case 1:
		outageAt += duration - s/5
	}
	steps := []step{{fault, faultAt, duration}, {outage, outageAt, outageDuration}}
	if outageAt < faultAt {
		slices.Reverse(steps)
	}
	for _, st := range steps {
		if b.allows(st.fault) {
			b.addFault(st.fault, st.at, st.duration)
		}
	}
	return faultAt + duration - at
}

// addTriggered sometimes adds a fault that waits for a rare protocol event. It is armed at the
// start or the heal of one of plan.Strikes[from:].
func (b *swarmBuilder) addTriggered(from int) {
	injections := b.plan.Strikes[from:]
	if len(injections) == 0 || len(b.triggered) == 0 || b.variation.Float64() >= triggeredShare {
		return
	}
	s := injections[b.variation.IntN(len(injections))]
	fault, at := b.triggered[b.variation.IntN(len(b.triggered))], s.At+time.Duration(b.variation.IntN(2))*s.For
	duration := harness.LogUniform(b.variation, 100*time.Millisecond, 3*time.Second)
	if !strings.Contains(fault, "@") { // hold and drop have no trigger
		duration = rareTriggerTimeout
	}
	if at+rareTriggerTimeout+duration < b.cfg.Time-loadTail {
		addInjection(b.plan, b.variation, fault, at, duration)
		b.lastHeal = max(b.lastHeal, at+duration)
	}
}

// addRestarts sometimes restarts a node that one of plan.Strikes[from:] has just started, or a
// leader that it has just isolated. The results of a recovery must survive the next restart, and a
// leader's unreplicated entries must not appear committed afterwards.
func (b *swarmBuilder) addRestarts(from int) {
	const ms = time.Millisecond
	for _, s := range b.plan.Strikes[from:] {
		spec, k, err := b.set.parse(s.Fault)
		hasElections := slices.Contains(b.features, planfile.Elections)
		restarts := err == nil && k.Downs && spec.Moment == "" && !k.Traits.Has(histories.RemovesMember)
		partitionsLeader := err == nil && k.traits(spec) == histories.CutsNetwork|histories.TargetsLeader
		isolates := hasElections && partitionsLeader && spec.Shape == variantAlone
		if !restarts && !isolates || b.variation.Float64() >= restartShare {
			continue
		}
		role, at := spec.Role, s.At+s.For+harness.LogUniform(b.variation, 20*ms, time.Second)
		if isolates {
			at = s.At + randomDuration(b.variation, 50*ms, 200*ms) // before it steps down
		} else if role == RoleLeader && (hasElections || k.Harm == histories.HarmDisk) {
			role = RoleFollower // the leader has been replaced by then
		}
		fault := []string{"restart:", "restart:", "kill:", "power:"}[b.variation.IntN(4)] + role
		if duration := 100 * ms; b.allows(fault) && at+duration < b.cfg.Time-loadTail-minDowntime {
			addInjection(b.plan, b.variation, fault, at, duration)
			b.plan.Strikes[len(b.plan.Strikes)-1].Pick = s.Pick // usually selects the same node
			b.lastHeal = max(b.lastHeal, at+duration)
		}
	}
}
