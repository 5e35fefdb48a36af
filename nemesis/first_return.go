package nemesis

// This file plans the crashes of all nodes after which one node returns before the others. A node that
// takes over alone may lack acknowledged writes, or acknowledge new ones that the others later discard.

import (
	"cmp"
	"fmt"
	"time"

	"github.com/assay-project/assay/harness"
)

const (
	// firstReturnShare is the fraction of a swarm plan's crashes of all nodes after which one returns first.
	firstReturnShare = 0.6
	// maxWaitForFirst bounds the wait for that node's start, which may itself wait for the others.
	maxWaitForFirst = 30 * time.Second
	// maxFirstReturns bounds the repetitions for a cluster that does not report its leader.
	maxFirstReturns = 3
)

// afterTimeAlone returns the wait until the node of a step has had the time to start, to take over and to
// acknowledge writes. A correct node may do none of that.
func afterTimeAlone(c harness.Cluster, first *harness.Strike, election time.Duration) *harness.When {
	alone := election + electionMargin + writeTime
	return &harness.When{
		Moment: harness.StateRestarted, Of: first.ID, Later: alone,
		Within: min(harness.StartTimeOf(c), maxWaitForFirst) + alone, Optional: true,
	}
}

// returnFollowerFirst is the decisive episode. If the cluster does not report its leader, the nodes take turns.
func (d *episodeDraft) returnFollowerFirst() {
	d.require(d.size > 1, "a second replica")
	if hasCapability[harness.Groups](d.Cluster) {
		leader := d.inject(nil, d.crash+":"+RoleLeader) // a follower that crashed earlier would only lag
		d.crashRestAndReturnFirst(d.inject([]*harness.Strike{leader}, d.crash), leader)
		return
	}
	var earlier []*harness.Strike
	for range min(d.size, maxFirstReturns) {
		first := d.inject(earlier, d.crash)
		if len(earlier) > 0 {
			first.When = d.await(harness.When{Moment: harness.StateRecovered, Later: writeTime}, decisiveRecoveryTime)
		}
		d.crashRestAndReturnFirst(first)
		earlier = append(earlier, first)
	}
}

// crashRestAndReturnFirst crashes the brokers that neither first nor others have crashed, and heals first before
// the rest. Auxiliary nodes keep running, because a node may need them to take over.
func (d *episodeDraft) crashRestAndReturnFirst(first *harness.Strike, others ...*harness.Strike) {
	if crashed := append([]*harness.Strike{first}, others...); len(crashed) < len(dataNodes(d.Cluster)) {
		others = append(others, d.inject(crashed, d.crash+":"+RoleAll))
	}
	if len(others) == 0 {
		return
	}
	d.now += briefDowntime
	d.heal(first)
	others[0].HealWhen = d.await(*afterTimeAlone(d.Cluster, first, d.electionTime()), 0)
	d.heal(others...)
}

// injectGoal is inject for the fault of a goal. After most crashes of all nodes, a random node returns first.
func (c *composer) injectGoal(k *Kind, role string, when *harness.When) {
	crashesAll := k.crashes && role == RoleAll && c.groupSize > 1 && len(c.activeSteps()) == 0
	if !crashesAll || Even(c.cfg.Seed, fmt.Sprint("first return ", c.episode)) >= firstReturnShare {
		c.inject(k, role, when)
		return
	}
	first := c.addStep(k.Name, when)
	rest := c.excludeAffectedNodes(c.addStep(k.Name+":"+RoleAll, nil))
	rest.At = first.At + minGap
	c.heal(first, nil)
	c.heal(rest, afterTimeAlone(c.cfg.Cluster, &first.Strike, cmp.Or(c.cfg.usableTimeouts().Election, time.Second)))
}
