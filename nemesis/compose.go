package nemesis

import (
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// This file composes an episode (a short sequence of fault injections, called steps) from one to
// three goals. A goal is a fault in a cluster situation, such as "kill during a catch-up". For each
// goal, the composer arranges the situation with random faults, reusing the active ones, and then
// injects the goal's fault. A step's role, such as leader or majority, selects its nodes.

const (
	stepThreshold = 3 // an episode with this many steps gets no further goal
	minGap        = 10 * time.Millisecond
	maxGap        = 1500 * time.Millisecond
	// rareLogWait bounds the wait for a rare log line. It is short, because many servers log
	// nothing new for most faults.
	rareLogWait = 5 * time.Second
)

// composer builds one episode.
type composer struct {
	*episodePlanner
	episode       int
	selectionSeed uint64 // shared, so that all steps prefer the same partition
	now           time.Duration
	steps         []*draftStep
	chosenGoals   []goal
	guided        bool // prefer the goals that earlier runs covered least
	resetsLog     bool // the next catch-up needs records that were deleted
	failed        bool // a step was impossible, so the episode is discarded
}

// draftStep is a step of an episode that is being composed. Its duration, For, is 0 until its heal
// is scheduled.
type draftStep struct {
	harness.Strike
	kind       *Kind
	role       string
	nodeCount  int  // number of nodes that the step may affect
	fullOutage bool // the nodes are certainly unreachable from the other nodes
}

func (c *composer) injections() (all []harness.Strike) {
	for _, d := range c.steps {
		all = append(all, d.Strike)
	}
	return all
}

func (c *composer) addDraft(fault string, at time.Duration) *draftStep {
	d := &draftStep{Strike: harness.Strike{
		ID:      len(c.plan.Strikes) + len(c.steps) + 1,
		Episode: c.episode,
		Fault:   fault,
		At:      at,
		Pick:    c.selectionSeed,
	}}
	c.steps = append(c.steps, d)
	return d
}

// addScenarioSteps fills the episode with the steps of a scenario (a scripted fault schedule).
func (c *composer) addScenarioSteps(name string, steps []step) {
	for _, s := range steps {
		d := c.addDraft(c.redirectToCoordinator(s.fault), c.now+s.at)
		d.For, d.Scenario = s.duration, name
	}
	c.now += endOf(steps)
}

// compose builds the episode and reports whether it is feasible. If first is not empty, the first
// goal is in one of those situations.
func (c *composer) compose(first []situation) bool {
	candidates := without(situations(), afterTopicCreation)
	if len(first) > 0 {
		candidates = first
	}
	for goals := randomChoice(c.rng, 1, 2, 2, 3); goals > 0 && len(c.steps) < stepThreshold; goals-- {
		g, ok := c.nextGoal(candidates...)
		if !ok {
			break
		}
		c.addGoal(g)
		c.chosenGoals = append(c.chosenGoals, g)
		candidates = without(situations(), afterTopicCreation, whenHealthy, afterQuorumRecovery, onLastReplica)
		if c.activeSwap() != nil && len(c.activeSteps()) == 2 {
			candidates, goals = []situation{afterReassignment}, 2 // add a fault to each of the swap's two reassignments
		}
	}
	if swap := c.activeSwap(); swap != nil && c.rng.IntN(2) == 0 {
		c.heal(swap, nil) // one more reassignment under the active faults
	}
	c.healAll()
	return !c.failed && len(c.steps) > 0
}

// addGoal arranges a goal's situation, and injects its fault.
func (c *composer) addGoal(g goal) {
	switch g.situation {
	case onMajority:
		c.healAll()
		c.inject(g.kind, RoleMajority, nil)
		return
	case onLastReplica:
		c.failLastReplica(g.kind)
		return
	case onAll:
		c.healAll()
		c.injectGoal(g.kind, RoleAll, nil)
		return
	}
	cause := c.arrange(g.situation)
	var when *harness.When
	if state := g.situation.state(); state != "" {
		when = c.waitCondition(state, cause)
	}
	roles := []string{RoleLeader, RoleLeader, RoleFollower, RoleOne}
	allowsAllNodes := isUsefulGoal(goal{onAll, g.kind})
	switch {
	case g.situation == afterRareLogLine, c.unavailableCount() > minority(c.groupSize):
		roles = []string{RoleOne}
	case g.situation == withoutLeader:
		roles = []string{RoleOne, RoleOne, RoleAll}
	case g.situation == afterReassignment:
		roles = []string{RoleOne, RoleLeader}
	case g.situation == afterTopicCreation:
		roles = append(roles, RoleAll, RoleAll, RoleMajority, RoleController)
	case allowsAllNodes && g.kind.Downs:
		roles = append(roles, RoleAll)
	}
	if len(c.activeSteps()) == 0 && g.situation != afterRareLogLine {
		roles = append(roles, randomChoice(c.rng, RoleController, RoleMinority))
	}
	canShare := cause != nil && g.situation != afterRareLogLine && !g.kind.isAdminRequest() && c.canShareNode(cause, g.kind)
	if canShare && c.rng.IntN(5) < 2 {
		c.injectOnNodesOf(cause, g.kind, when)
		return
	}
	roles = slices.DeleteFunc(roles, func(role string) bool { return !c.allows(g.kind.Name + ":" + role) })
	if len(roles) == 0 || g.kind.Traits.Has(histories.Promotes) {
		roles = g.kind.Roles[:1]
	}
	c.injectGoal(g.kind, randomChoice(c.rng, roles...), when)
}

// canShareNode reports whether a fault can have an effect on the node of an earlier step.
func (c *composer) canShareNode(earlier *draftStep, k *Kind) bool {
	if earlier.nodeCount != 1 || earlier.kind.Harm == histories.HarmLeadership || !slices.Contains(k.Roles, earlier.role) {
		return false
	}
	return !slices.ContainsFunc(c.activeSteps(), func(d *draftStep) bool {
		return d.kind.Downs || d.kind == k || d.kind.Freezes && (!k.Downs || k.Restarts)
	})
}

// arrange brings the cluster into a situation, and returns the step that causes it, if any.
func (c *composer) arrange(s situation) *draftStep {
	switch s {
	case duringFault:
		if active := c.activeSteps(); len(active) > 0 {
			return active[len(active)-1]
		}
		k := randomChoice(c.rng, c.kinds...)
		return c.inject(k, randomChoice(c.rng, k.Roles[:min(3, len(k.Roles))]...), nil)
	case afterFault:
		if len(c.steps) == 0 {
			c.addOutage(randomChoice(c.rng, RoleLeader, RoleOne), nil)
		}
		c.healAll()
		return c.steps[len(c.steps)-1]
	case afterRareLogLine:
		c.restoreQuorum()
		cause := c.addOutage(randomChoice(c.rng, RoleLeader, RoleOne), nil)
		if cause.kind.Downs { // a stopped server logs nothing until its recovery
			c.heal(cause, nil)
		}
		return cause
	case afterFailover:
		return c.arrangeFailover()
	case withoutLeader:
		c.restoreQuorum()
		return c.addOutage(RoleLeader, func(k *Kind) bool { return k.Freezes || k.Downs && !k.Restarts })
	case afterQuorumRecovery:
		return c.arrangeQuorumRecovery()
	case withShrunkISR:
		return c.ensureLaggingNode()
	case duringCatchUp, afterCatchUp:
		if c.resetsLog {
			return c.arrangeLogReset()
		}
		return c.arrangeCatchUp()
	case duringReassignment, afterReassignment:
		return c.arrangeReassignment(s)
	}
	return nil
}

func (c *composer) arrangeFailover() *draftStep {
	c.restoreQuorum()
	if c.allows("transfer") && (c.rng.IntN(4) == 0 || !c.canAwaitElections()) { // few promotions are safe without the old leader
		return c.addStep("transfer", nil)
	}
	leaderOutage := c.addOutage(RoleLeader, nil)
	if !c.canAwaitElections() {
		c.heal(c.addStep("promote", nil), nil)
	}
	return leaderOutage
}

// arrangeQuorumRecovery stops the nodes one after another, so that their logs differ, and starts a
// random majority of them.
func (c *composer) arrangeQuorumRecovery() (last *draftStep) {
	c.healAll()
	for i := range c.groupSize {
		role := RoleOne
		if i == 0 {
			role = randomChoice(c.rng, RoleLeader, RoleFollower)
		}
		c.addOutage(role, func(k *Kind) bool { return k.Downs })
	}
	for range majority(c.groupSize) {
		last = randomChoice(c.rng, c.activeSteps()...)
		c.heal(last, nil)
	}
	return last
}

// ensureLaggingNode returns an active outage of one node during which the other nodes accept
// writes. It adds one if necessary.
func (c *composer) ensureLaggingNode() *draftStep {
	for _, d := range c.activeSteps() {
		if d.fullOutage && d.nodeCount == 1 && c.unavailableCount() == 1 && (c.canAwaitElections() || d.role == RoleFollower) {
			return d
		}
	}
	c.restoreQuorum()
	if c.canAwaitElections() && c.rng.IntN(2) == 0 {
		return c.addOutage(RoleLeader, nil)
	}
	return c.addOutage(RoleFollower, nil)
}

// arrangeCatchUp lets a node fall behind and return. Sometimes the others restart meanwhile: servers
// that compact their Raft log at shutdown must then send a snapshot.
func (c *composer) arrangeCatchUp() *draftStep {
	lagging := c.ensureLaggingNode()
	detected := c.outageDetectedCondition(lagging)
	c.now += time.Second
	if k, err := c.set.kind("restart"); err == nil && c.allows(k.Name) && c.rng.IntN(3*c.restartCost()) == 0 {
		c.heal(c.inject(k, RoleAll, detected), nil)
		detected = nil
	}
	c.heal(lagging, detected)
	return lagging
}

// arrangeLogReset deletes the records that a stopped node needs for its catch-up. Isolating the node
// would not do: as a leader, it would keep appending beyond the new log start offset.
func (c *composer) arrangeLogReset() *draftStep {
	const writeTime = 2500 * time.Millisecond // for the log to grow, with and then without the node
	c.resetsLog = false
	c.now = max(c.now, writeTime)
	away := c.addOutage(randomChoice(c.rng, RoleLeader, RoleFollower), func(k *Kind) bool { return k.Downs || k.Freezes })
	c.addTimedStep("trim", minGap).When = &harness.When{Moment: harness.StateShrunkISR, Of: away.ID, Later: writeTime}
	c.heal(away, nil)
	return away
}

func (c *composer) arrangeReassignment(s situation) *draftStep {
	if swap := c.activeSwap(); swap != nil && s == afterReassignment {
		if last := c.steps[len(c.steps)-1]; last.fullOutage && last.For == 0 && last.nodeCount == 1 {
			swap.SwapWhen = c.waitCondition(harness.StateShrunkISR, last)
		}
		c.now += c.now - swap.At + maxGap // advance past the swap's second reassignment
		return swap
	}
	c.healAll()
	if s == afterReassignment {
		return c.addStep(randomChoice(c.rng, "reassign", "reassign:leader", "reassign/swap", "reassign/swap"), nil)
	}
	// Removing a replica is instantaneous. Adding it back takes time, because the node replicates
	// the whole log.
	move := c.addStep(randomChoice(c.rng, "reassign", "reassign:leader"), nil)
	c.heal(move, c.waitCondition(harness.StateReassigned, move))
	return move
}

// activeSwap returns the active reassign/swap step, or nil. A swap moves all partitions off one
// node, and then back and off another.
func (c *composer) activeSwap() *draftStep {
	for _, d := range c.activeSteps() {
		if d.kind.reassigns() && d.nodeCount == 2 {
			return d
		}
	}
	return nil
}

// outageDetectedCondition returns a condition that holds once the cluster has detected an outage,
// or nil if there is none.
func (c *composer) outageDetectedCondition(d *draftStep) *harness.When {
	switch {
	case !d.fullOutage || c.unavailableCount() > minority(c.groupSize):
		return nil
	case d.role == RoleLeader && d.NodesOf == 0 && c.canAwaitElections():
		return c.waitCondition(harness.StateNewLeader, d)
	case c.canArrange(withShrunkISR) && d.role != RoleController:
		return c.waitCondition(harness.StateShrunkISR, d)
	}
	return nil
}

// waitCondition returns a condition that waits for the cluster state that results from the step
// cause.
func (c *composer) waitCondition(state harness.Moment, cause *draftStep) *harness.When {
	w := &harness.When{Moment: state, Of: cause.ID}
	switch state {
	case harness.StateNewLeader, harness.StateLeader, harness.StateShrunkISR: // vary the delay, so that new writes may or may not arrive first
		w.Later = randomChoice(c.rng, 0, c.randomGap(), randomDuration(c.rng, minGap, maxGap))
	case harness.StateRareLog:
		w.Within = rareLogWait + c.cfg.usableTimeouts().Election/2
	}
	return w
}
