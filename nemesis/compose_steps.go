package nemesis

import (
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// This file adds steps (fault injections) and their heals to an episode: a short sequence of faults
// after which the cluster gets time to recover. A step is active until its heal is scheduled. Its
// role, such as leader or majority, selects its nodes.

func (c *composer) randomGap() time.Duration {
	return harness.LogUniform(c.rng, minGap, maxGap).Round(minGap)
}

func (c *composer) activeSteps() []*draftStep {
	return slices.DeleteFunc(slices.Clone(c.steps), func(d *draftStep) bool { return d.For > 0 })
}

// disablesNodes reports whether a step may keep its nodes from replicating.
func (d *draftStep) disablesNodes() bool {
	return d.kind.isOutage() || d.kind.breaksDisk() || d.kind.Traits.Has(histories.RemovesMember)
}

// unavailableCount returns how many nodes the active steps may have disabled.
func (c *composer) unavailableCount() (count int) {
	for _, d := range c.activeSteps() {
		if d.disablesNodes() {
			count += d.nodeCount
		}
	}
	return count
}

// restoreQuorum heals faults until a majority would survive the loss of another node.
func (c *composer) restoreQuorum() {
	for _, d := range c.activeSteps() {
		if d.kind.isAdminRequest() ||
			d.disablesNodes() && (c.unavailableCount() >= minority(c.groupSize) || !c.canAwaitElections()) {
			c.heal(d, nil)
		}
	}
}

// addOutage makes a node completely unreachable, with a random fault that passes the optional
// filter.
func (c *composer) addOutage(role string, filter func(*Kind) bool) *draftStep {
	var faults []string
	for _, fault := range outages(role) {
		if _, k, _ := c.set.parse(fault); c.allows(fault) && (filter == nil || filter(k)) {
			weight := 1
			if !k.Downs {
				weight = c.restartCost()
			}
			if k.Traits.Has(histories.CutsNetwork) && c.groupSize > 1 { // only an isolated node keeps accepting requests
				weight *= 3
			}
			faults = append(faults, slices.Repeat([]string{fault}, weight)...)
		}
	}
	if len(faults) == 0 {
		return c.markInfeasible()
	}
	return c.excludeAffectedNodes(c.addStep(randomChoice(c.rng, faults...), nil))
}

// inject adds a random variant of a fault, on nodes that no active step has disabled.
func (c *composer) inject(k *Kind, role string, when *harness.When) *draftStep {
	fault := k.Name
	if role != k.Roles[0] {
		fault += ":" + role
	}
	if k.Traits.Has(histories.CutsNetwork) && (role == RoleAll || role == RoleMajority) {
		return c.excludeAffectedNodes(c.addStep(fault+"/"+variantAlone, when)) // the other variants isolate at most half
	}
	fault = c.randomVariant(fault, k)
	if len(c.activeSteps()) == 0 && c.rng.IntN(2) == 0 {
		fault = c.redirectToCoordinator(fault)
	}
	return c.excludeAffectedNodes(c.addStep(fault, when))
}

func (c *composer) injectOnNodesOf(earlier *draftStep, k *Kind, when *harness.When) {
	d := c.addStep(c.randomVariant(k.Name, k, variantRing), when)
	d.NodesOf, d.role, d.nodeCount = earlier.ID, earlier.role, earlier.nodeCount
}

// randomVariant appends a supported variant to a fault, or leaves the default.
func (c *composer) randomVariant(fault string, k *Kind, except ...string) string {
	all := []string{fault}
	for _, variant := range without(k.Shapes[min(1, len(k.Shapes)):],
		append(except, variantFlush, variantElection, variantBackup, variantBridge, variantPages)...) {
		for _, text := range []string{fault + "/" + variant, fault + "/" + variant + "/" + withClients} {
			if c.allows(text) {
				all = append(all, text)
			}
		}
	}
	return randomChoice(c.rng, all...)
}

// excludeAffectedNodes keeps step d from selecting the nodes of the active outages and
// reassignments.
func (c *composer) excludeAffectedNodes(d *draftStep) *draftStep {
	if d.kind.changesConfig() || d.kind.Traits.Has(histories.Promotes) {
		return d // these faults do not select an individual node
	}
	free := c.groupSize
	for _, other := range without(c.activeSteps(), d) {
		c.failed = c.failed || other.kind == d.kind && !d.kind.isOutage()
		if other.disablesNodes() || other.kind.reassigns() && d.role == RoleOne {
			d.Except, free = append(d.Except, other.ID), free-other.nodeCount
		}
	}
	if d.role == RoleAll {
		d.nodeCount = free
	}
	// Selecting a follower requires a leader on another node. Without elections, the leader may be
	// among the disabled nodes.
	needsLeader := d.role == RoleFollower || d.role == RoleLeader || d.kind.isAdminRequest()
	mayLackLeader := needsLeader && free < c.groupSize && (free < 2 || !c.canAwaitElections() && d.When == nil)
	c.failed = c.failed || free < 1 || mayLackLeader
	return d
}

// addStep adds a step after a random gap, or as soon as a state is observed.
func (c *composer) addStep(fault string, when *harness.When) *draftStep {
	if !c.allows(fault) {
		return c.markInfeasible()
	}
	if when != nil {
		c.now += minGap
	} else if len(c.steps) > 0 {
		c.now += c.randomGap()
	}
	spec, k, _ := c.set.parse(fault) // allows has parsed it
	d := c.addDraft(fault, c.now)
	d.When, d.kind, d.role, d.nodeCount = when, k, spec.Role, 1
	d.fullOutage = k.isOutage() && spec.Shape != variantOneWay && spec.Shape != variantRing
	switch {
	case spec.Role == RoleAll || spec.Shape == variantRing:
		d.nodeCount = c.groupSize
	case spec.Role == RoleMajority:
		d.nodeCount = majority(c.groupSize)
	case spec.Role == RoleMinority || spec.Shape == variantHalves:
		d.nodeCount = max(1, c.groupSize/2)
	case spec.Shape == variantSwap:
		d.nodeCount = 2
	}
	return d
}

// markInfeasible marks the episode as failed, and returns a placeholder so that callers need no
// checks.
func (c *composer) markInfeasible() *draftStep {
	d := c.addDraft("", c.now)
	c.failed, d.kind = true, &Kind{}
	return d
}

// heal ends a step after a random gap, but not before it can have had an effect.
func (c *composer) heal(d *draftStep, when *harness.When) {
	minDuration := time.Second
	switch {
	case d.kind.isAdminRequest() || d.kind.Harm == histories.HarmBits:
		minDuration = 2 * time.Second
	case d.kind.Downs:
		minDuration = minGap
	}
	c.now = max(c.now+c.randomGap(), d.At+minDuration)
	d.For, d.HealWhen = c.now-d.At, when
}

// healAll heals the active steps in random order, which decides which nodes return first. A heal
// may wait until the cluster has reacted to the fault.
func (c *composer) healAll() {
	for active := c.activeSteps(); len(active) > 0; active = c.activeSteps() {
		d := randomChoice(c.rng, active...)
		var when *harness.When
		if len(active) == 1 && c.rng.IntN(3) == 0 {
			when = c.outageDetectedCondition(d)
		}
		c.heal(d, when)
	}
}
