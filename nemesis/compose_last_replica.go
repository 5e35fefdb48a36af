package nemesis

import (
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// This file composes the episodes in which the last in-sync replica fails, so that the controller
// must decide which of the other replicas may lead.

// electionMargin is how long an election may take after its timeout.
const electionMargin = 1500 * time.Millisecond

// failLastReplica shrinks the ISR to the leader, and injects a fault there. Usually the replicas
// then return in the order in which they left: the most outdated one gets the first chance to be
// elected, and the old leader returns only once it has a successor.
func (c *composer) failLastReplica(k *Kind) {
	c.healAll()
	departures := c.shrinkISRToLeader()
	fault := k.Name + ":" + RoleLeader
	if k.Traits.Has(histories.CutsNetwork) {
		fault += "/" + variantAlone
	}
	leader := c.addStep(fault, c.waitCondition(harness.StateSoleISR, departures[0]))
	if c.rng.IntN(6) == 0 {
		c.healAll()
		return
	}
	c.heal(departures[0], nil)
	c.now += c.cfg.Timeouts.Election + electionMargin
	for _, d := range departures[1:] {
		c.heal(d, nil)
	}
	c.heal(leader, c.waitCondition(harness.StateNewLeader, leader))
}

// shrinkISRToLeader removes all replicas but one from the ISR, and returns the steps in order. The
// first may be a reassignment. The outages stop no process, because a replica that has crashed is
// not eligible.
func (c *composer) shrinkISRToLeader() []*draftStep {
	keepsRunning := func(k *Kind) bool { return !k.Downs }
	var reassigned *draftStep
	followers := c.groupSize - 1
	if c.allows("reassign") && c.rng.IntN(2) == 0 {
		reassigned = c.addStep("reassign", nil)
		followers--
	}
	for i := range followers {
		outage := c.addOutage(RoleOne, keepsRunning)
		if i == 0 && reassigned != nil {
			outage.When = c.waitCondition(harness.StateReassigned, reassigned)
		}
	}
	return c.activeSteps()
}
