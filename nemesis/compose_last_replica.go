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
		if swap := c.activeSwap(); swap != nil { // its second move is at half time, and must precede the fault
			c.heal(swap, nil)
		}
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
	// The seeds that prescribe this situation are divided evenly, so that a short hunt tries each way.
	moves := []string{"reassign/swap", "reassign", ""}
	move := moves[int(c.lastReplicaDraw()/lastReplicaShare*float64(len(moves)))%len(moves)]
	if !c.allows(move) {
		for range c.groupSize - 1 {
			c.addOutage(RoleOne, keepsRunning)
		}
		return c.activeSteps()
	}
	moved := c.addStep(move, nil)
	first := c.addOutage(RoleOne, keepsRunning)
	first.When = c.waitCondition(harness.StateReassigned, moved)
	last := first
	for range c.groupSize - 3 {
		last = c.addOutage(RoleOne, keepsRunning)
	}
	if c.activeSwap() != nil {
		moved.SwapWhen = c.waitCondition(harness.StateShrunkISR, last)
		c.now += c.now - moved.At + maxGap // advance past the swap's second reassignment
	}
	return c.activeSteps()
}

func (p *episodePlanner) lastReplicaDraw() float64 { return Even(p.cfg.Seed, "last replica") }
