package nemesis

import (
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis/planfile"
)

// This file adds random variations to swarm plans. A scenario is written for a known bug, and an
// unknown bug often needs a slightly different schedule.

const (
	substituteShare = 0.2 // of scenarios: one outage is replaced by another kind
	restartShare    = 0.2 // of node starts: another restart follows
	triggeredShare  = 0.5 // of episodes that are not targeted: a triggered fault is added
)

// outages returns the faults that make a node unavailable. They differ in whether the node keeps
// its connections, its memory and its unflushed data.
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

// pairable reports whether a fault kind is used in fault pairs: it exercises much code of its own,
// but few scenarios contain it.
func pairable(k *Kind) bool {
	harms := []histories.Harm{histories.HarmMembers, histories.HarmWrites, histories.HarmBits, histories.HarmDisk}
	return slices.Contains(harms, k.Harm) || k.Traits.Has(histories.ChangesConfig|histories.ElectsPreferred)
}

// addPair adds a fault pair: a membership, configuration or disk fault, and an outage or another of
// the seed's faults. The second fault starts before the first, soon after it, or around its heal.
// addPair returns the time until the first fault is healed.
func (b *swarmBuilder) addPair(at time.Duration) time.Duration {
	const s = time.Second
	variants := b.pairable[b.rng.IntN(len(b.pairable))]
	fault, lasts := variants[b.rng.IntN(len(variants))], between(b.rng, s, 5*s)
	role := []string{RoleLeader, RoleFollower, RoleFollower}[b.rng.IntN(3)]
	outage := outages(role)[b.rng.IntN(len(outages(role)))]
	if b.rng.IntN(3) == 0 {
		outage = b.faults[b.rng.IntN(len(b.faults))]
	}
	gap, outageLasts := harness.LogUniform(b.rng, 10*time.Millisecond, 2*s), harness.LogUniform(b.rng, s/2, 4*s)
	begins, outageAt := at, at+gap
	switch b.rng.IntN(3) {
	case 0:
		begins, outageAt, outageLasts = at+gap, at, outageLasts+gap
	case 1:
		outageAt += lasts - s/5
	}
	steps := []step{{fault, begins, lasts}, {outage, outageAt, outageLasts}}
	if outageAt < begins {
		slices.Reverse(steps)
	}
	for _, each := range steps {
		if b.allows(each.fault) {
			b.addFault(each.fault, each.at, each.lasts)
		}
	}
	return begins + lasts - at
}

// addTriggered sometimes adds a fault that waits for a rare protocol event. It is armed at the
// start or the heal of one of plan.Strikes[from:].
func (b *swarmBuilder) addTriggered(from int) {
	strikes := b.plan.Strikes[from:]
	if len(strikes) == 0 || len(b.triggered) == 0 || b.variation.Float64() >= triggeredShare {
		return
	}
	s := strikes[b.variation.IntN(len(strikes))]
	fault, at := b.triggered[b.variation.IntN(len(b.triggered))], s.At+time.Duration(b.variation.IntN(2))*s.For
	lasts := harness.LogUniform(b.variation, 100*time.Millisecond, 3*time.Second)
	if !strings.Contains(fault, "@") { // hold and drop have no trigger
		lasts = ambushTime
	}
	if at+ambushTime+lasts < b.cfg.Time-tail {
		add(b.plan, b.variation, fault, at, lasts)
		b.healed = max(b.healed, at+lasts)
	}
}

// addRestarts sometimes restarts a node that one of plan.Strikes[from:] has just started, or a
// leader that it has just isolated. The results of a recovery must survive the next restart, and a
// leader's unreplicated entries must not appear committed afterwards.
func (b *swarmBuilder) addRestarts(from int) {
	const ms = time.Millisecond
	for _, s := range b.plan.Strikes[from:] {
		spec, k, err := b.set.parse(s.Fault)
		elects := slices.Contains(b.features, planfile.Elections)
		restarts := err == nil && k.Downs && spec.Moment == "" && !k.Traits.Has(histories.RemovesMember)
		cutsLeader := err == nil && k.traits(spec) == histories.CutsNetwork|histories.TargetsLeader
		isolates := elects && cutsLeader && spec.Shape == shapeAlone
		if !restarts && !isolates || b.variation.Float64() >= restartShare {
			continue
		}
		role, at := spec.Role, s.At+s.For+harness.LogUniform(b.variation, 20*ms, time.Second)
		if isolates {
			at = s.At + between(b.variation, 50*ms, 200*ms) // before it steps down
		} else if role == RoleLeader && (elects || k.Harm == histories.HarmDisk) {
			role = RoleFollower // the leader has been replaced by then
		}
		fault := []string{"restart:", "restart:", "kill:", "power:"}[b.variation.IntN(4)] + role
		if lasts := 100 * ms; b.allows(fault) && at+lasts < b.cfg.Time-tail-downMin {
			add(b.plan, b.variation, fault, at, lasts)
			b.plan.Strikes[len(b.plan.Strikes)-1].Pick = s.Pick // mostly the same node
			b.healed = max(b.healed, at+lasts)
		}
	}
}
