package nemesis

import (
	"time"

	"github.com/assay-project/assay/harness"
)

// This file composes the end of an episode, in which the affected nodes serve clients.

const (
	// serveTime is the shortest duration of a serve step, in which the load writes to the node.
	serveTime = 500 * time.Millisecond
	// lostResponseTime is how long responses are dropped before the leader change.
	lostResponseTime = 400 * time.Millisecond
)

// addServeSteps makes one or two affected nodes the leader once the cluster has recovered.
func (c *composer) addServeSteps() {
	if c.groupSize < 2 || !c.allowsBuiltIn("serve") {
		return
	}
	restartsNodes := c.restartCost() > 1 && !hasCapability[harness.Transferrer](c.cfg.Cluster) // as a manual failover of RocketMQ does
	if restartsNodes && c.rng.IntN(4) > 0 {
		return
	}
	faults := len(c.steps)
	// Transactional producers retry a request whose response is lost, and so repeat it at the new
	// leader or coordinator.
	drop := "drop/" + randomChoice(c.rng, "EndTxn", "EndTxn", "Produce") + "/" + responseSuffix
	if c.cfg.Transactions && c.allows(drop) {
		c.addTimedStep(drop, lostResponseTime).For += serveTime + 2*minGap
	}
	first := c.addTimedStep("serve", serveTime)
	c.steps[faults].When = &harness.When{Moment: harness.StateRecovered}
	c.now += minGap
	if faults > 1 && c.rng.IntN(3) == 0 {
		c.addTimedStep("serve", serveTime).Except = []int{first.ID}
	}
	if c.allows("elect") && c.rng.IntN(2) == 0 { // spreads the leaders again
		c.addTimedStep("elect", minGap)
	}
}

// addTimedStep adds a step and its heal.
func (c *composer) addTimedStep(fault string, duration time.Duration) *draftStep {
	d := c.addDraft(fault, c.now+minGap)
	_, d.kind, _ = c.set.parse(fault) // the caller has checked it
	d.For = duration
	c.now = d.At + duration
	return d
}
