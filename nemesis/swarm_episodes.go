package nemesis

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// This file generates the swarm plan for a run in real time. The plan consists of episodes: short
// sequences of fault injections (steps), each followed by a wait for the cluster to recover. An
// episode is either a scripted scenario, or is built at random by compose.go.

const (
	newTopicShare      = 0.3  // fraction of seeds whose first fault comes right after topic creation
	logResetShare      = 0.6  // fraction of seeds whose first episode makes a follower reset its log
	lastReplicaShare   = 0.6  // fraction of seeds whose second episode has a fault on the last in-sync replica
	scenarioShare      = 0.15 // fraction of episodes that are built-in scenarios
	transactionShare   = 0.35 // fraction of episodes that are transaction scenarios, if the load has transactions
	maxEpisodeAttempts = 40   // candidates per episode; the first accepted one is used
	// leadTime is the longest time from a recovery to the next fault.
	leadTime = 400 * time.Millisecond
)

// EpisodeConfig is the input of EpisodePlan. It does not use Interval, Rate and Played.
type EpisodeConfig struct {
	SwarmConfig
	// Reached counts how often earlier runs reached each combination of state and fault.
	Reached map[string]int
	// Admits filters candidate episodes. It gets the plan's steps, ending with the candidate, and
	// reports whether to accept it. If it rejects every candidate for the first episode, it is
	// ignored. nil accepts all.
	Admits func(steps []harness.Strike) bool
}

// goal is a coverage goal: a fault kind injected in a cluster situation, such as "kill during a
// catch-up".
type goal struct {
	situation situation
	kind      *Kind
}

func (g goal) String() string { return g.situation.label(g.kind.Name) }

// episodePlanner builds one plan.
type episodePlanner struct {
	*swarmBuilder
	groupSize int            // size of the largest replication group
	kinds     []*Kind        // fault kinds that this seed uses
	goals     []goal         // goals that this seed may choose
	reached   map[string]int // how often earlier runs reached each goal
	planned   map[string]int // how often this plan attempts each goal
}

// EpisodePlan generates a plan of short episodes for a run in real time, with enough of them to fill
// cfg.Time. Equal configurations give equal plans. It also returns the combinations of state and
// fault that plans for this cluster can attempt.
func (s *Set) EpisodePlan(cfg EpisodeConfig) (plan harness.Plan, reachable []string, err error) {
	plan = harness.Plan{Seed: cfg.Seed, TimeLimit: cfg.Time}
	b, err := s.newSwarmBuilder(cfg.SwarmConfig, &plan)
	if err != nil {
		return plan, nil, err
	}
	p := episodePlanner{
		swarmBuilder: b,
		groupSize:    largestGroupSize(harness.GroupsOf(cfg.Cluster)),
		reached:      cfg.Reached,
		planned:      make(map[string]int),
	}
	reachable = p.chooseGoals()
	for number, planned := 1, time.Duration(0); planned < cfg.Time; number++ {
		c := p.nextEpisode(number, cfg.Admits)
		if c == nil && number == 1 {
			cfg.Admits = nil // faults that may lose data are better than none
			c = p.nextEpisode(number, nil)
		}
		if c == nil {
			break
		}
		for _, g := range c.chosenGoals {
			p.planned[g.String()]++
		}
		plan.Strikes = append(plan.Strikes, c.injections()...)
		planned += c.now
	}
	p.addBridges()
	return plan, reachable, nil
}

// chooseGoals chooses the seed's faults and goals, and returns the goals of all seeds.
func (p *episodePlanner) chooseGoals() (reachable []string) {
	for i := range p.set.kinds {
		k := &p.set.kinds[i]
		if k.ByName || !p.supports(k.Name) {
			continue
		}
		used := !k.breaksDisk() || Even(p.cfg.Seed, "fault "+k.Name) < enabledShare(k)
		if used {
			p.kinds = append(p.kinds, k)
		}
		for _, s := range situations() {
			g := goal{s, k}
			if !p.canArrange(s) || !isUsefulGoal(g) {
				continue
			}
			reachable = append(reachable, g.String())
			if used {
				p.goals = append(p.goals, g)
			}
		}
	}
	slices.Sort(reachable)
	return reachable
}

// supports reports whether the cluster supports a fault, even if the seed avoids it.
func (p *episodePlanner) supports(fault string) bool {
	spec, k, err := p.set.parse(fault)
	return err == nil && p.available(spec, k)
}

// allowsBuiltIn is like allows for a replaceable fault, and false if a custom fault has its name.
func (p *episodePlanner) allowsBuiltIn(name string) bool {
	k, err := p.set.kind(name)
	return err == nil && k.replaceable && p.allows(name)
}

// canAwaitElections reports whether the run is long enough to wait for elections.
func (p *episodePlanner) canAwaitElections() bool {
	return p.cfg.usableTimeouts().Election > 0 && p.groupSize >= 3
}

// canArrange reports whether an episode can bring the cluster into a situation, and observe that.
func (p *episodePlanner) canArrange(s situation) bool {
	if state := s.state(); state != "" && (!isObservable(p.cfg.Cluster, state) || p.groupSize < 2) {
		return false
	}
	switch s {
	case onMajority:
		return p.groupSize >= 3
	case afterFailover:
		return p.canAwaitElections() || p.supports("promote") || p.supports("transfer")
	case afterQuorumRecovery:
		return p.canAwaitElections()
	case withShrunkISR:
		return p.cfg.usableTimeouts().Lag == p.cfg.Timeouts.Lag
	case onLastReplica: // dedicated controllers keep their quorum while the brokers are unavailable
		dedicated := len(harness.HelpersOf(p.cfg.Cluster)) > 0
		return dedicated && slices.Contains(p.features, harness.FeatureEligible) && p.canAwaitElections()
	case duringReassignment, afterReassignment:
		return p.supports("reassign")
	}
	return true
}

// isUsefulGoal reports whether the goal's fault can reveal a bug in its situation.
func isUsefulGoal(g goal) bool {
	k := g.kind
	switch g.situation {
	case onMajority, onAll: // with no intact replica there is nothing to check
		return !k.isAdminRequest() && !k.breaksDisk() && slices.Contains(k.Roles, RoleAll)
	case withoutLeader, afterQuorumRecovery, afterRareLogLine, afterTopicCreation, onLastReplica:
		return k.isOutage()
	case duringReassignment, afterReassignment:
		return !k.reassigns()
	}
	return true
}

// nextEpisode returns the first candidate episode that is accepted, or nil.
func (p *episodePlanner) nextEpisode(number int, accept func([]harness.Strike) bool) *composer {
	for attempt := range maxEpisodeAttempts {
		c := &composer{
			episodePlanner: p,
			episode:        number,
			selectionSeed:  uint64(p.rng.Uint32()),
			now:            randomDuration(p.rng, leadTime/2, leadTime),
		}
		// Only some episodes are coverage-guided. Some goals are never accepted or never reached on
		// this system, and over many runs they would crowd out all others.
		c.guided = number%2 == 1 && attempt < maxEpisodeAttempts/2
		afterCreation := number == 1 && Even(p.cfg.Seed, "opening") < newTopicShare
		if afterCreation {
			c.now = randomDuration(p.rng, 0, newTopicWindow/2) * time.Duration(p.rng.IntN(2))
		} else if number == 1 {
			c.now = randomDuration(p.rng, newTopicWindow, min(4*time.Second, p.cfg.Time/5))
		}
		var first []situation
		if afterCreation {
			first = []situation{afterTopicCreation}
		} else if attempt < maxEpisodeAttempts/2 {
			first = c.chooseRareSituations()
		}
		switch sc := p.nextScenario(); {
		case attempt == maxEpisodeAttempts-1: // custom faults may fit no goal
			c.addScenarioSteps("", []step{{randomChoice(p.rng, p.faults...), 0, minDowntime}})
		case sc != nil && len(first) == 0:
			c.addScenarioSteps(sc.Name, sc.steps)
		case !c.compose(first):
			continue
		}
		accepted := func() bool { return accept == nil || accept(append(p.plan.Strikes, c.injections()...)) }
		if !accepted() {
			continue
		}
		faultsOnly := *c
		c.addServeSteps()
		if !accepted() {
			return &faultsOnly
		}
		return c
	}
	return nil
}

// chooseRareSituations returns the situations that the seed prescribes for the episode, if any. A run
// has only a few episodes, so a hunt could otherwise miss them. Records are deleted only in the first
// episode, where they hold no evidence of earlier faults.
func (c *composer) chooseRareSituations() []situation {
	canTrim := c.allowsBuiltIn("trim") && c.canArrange(withShrunkISR)
	switch {
	case c.episode == 1 && canTrim && Even(c.cfg.Seed, "opening") >= 1-logResetShare:
		c.resetsLog = true
		return []situation{duringCatchUp, afterCatchUp}
	case c.episode == 2 && c.canArrange(onLastReplica) && Even(c.cfg.Seed, "last replica") < lastReplicaShare:
		return []situation{onLastReplica}
	}
	return nil
}

// restartCost returns the factor by which faults that restart a node become less likely. The start
// of a JVM takes as much CPU time as several other faults.
func (p *episodePlanner) restartCost() int {
	if harness.StartTimeOf(p.cfg.Cluster) >= time.Minute {
		return 2
	}
	return 1
}

// nextScenario sometimes returns a built-in scenario that takes at most a quarter of the run.
func (p *episodePlanner) nextScenario() *scenario {
	pool, chance := randomChoice(p.rng, &p.general, &p.targeted), scenarioShare
	if !p.rare.empty() && p.rng.IntN(3) == 0 {
		pool = &p.rare
	}
	if !p.transactional.empty() && p.rng.Float64() < transactionShare {
		pool, chance = &p.transactional, 1
	}
	if pool.empty() || p.rng.Float64() >= chance {
		return nil
	}
	if sc := pool.next(p.cfg.Time / 4); endOf(sc.steps) <= p.cfg.Time/4 {
		return sc
	}
	return nil
}

// nextGoal randomly chooses a goal in one of the candidate situations. It strongly prefers the
// least covered goals.
func (c *composer) nextGoal(candidates ...situation) (chosen goal, ok bool) {
	total := 0.0
	for _, g := range c.goals {
		if !slices.Contains(candidates, g.situation) {
			continue
		}
		count := float64(1 + c.planned[g.String()])
		if c.guided {
			count += float64(c.reached[g.String()])
		}
		weight := 1 / (count * count)
		if g.kind.isOutage() { // outages exercise failover and recovery
			weight *= 4
		}
		if g.situation == afterFailover || g.situation == afterReassignment { // replicas discard data in these situations
			weight *= 2
		}
		if g.kind.Downs || g.kind.breaksDisk() {
			weight /= float64(c.restartCost())
		}
		restartsMany := g.situation == afterQuorumRecovery || g.kind.Downs && (g.situation == onAll || g.situation == onMajority)
		if restartsMany {
			weight /= float64(c.restartCost())
		}
		total += weight
		if c.rng.Float64()*total < weight {
			chosen, ok = g, true
		}
	}
	return chosen, ok
}

func randomChoice[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

// isOutage reports whether a fault makes a node unavailable, and leaves its disk usable.
func (k *Kind) isOutage() bool {
	return (k.Downs || k.Freezes || k.Traits.Has(histories.CutsNetwork)) && !k.breaksDisk()
}
