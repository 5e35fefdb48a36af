package nemesis

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis/planfile"
)

// Swarm is the --nemesis value for a plan that is generated entirely from the seed.
const Swarm = "swarm"

// Durations of swarm plans.
const (
	maxFirstDelay  = 2 * time.Second // longest delay before the first fault
	minInterval    = 2500 * time.Millisecond
	maxInterval    = 9 * time.Second
	minSwarmTime   = 3 * time.Second         // a shorter load has no time for a fault
	minQuietPeriod = 2400 * time.Millisecond // fault-free time for the cluster to recover
)

// SwarmConfig is the input of SwarmPlan.
type SwarmConfig struct {
	Seed    uint64
	Cluster harness.Cluster // queried for its capabilities, but never started
	Time    time.Duration   // duration of the load (the clients' traffic)
	// Spares reports whether the plan must avoid faults with this impact on a leader, or on a
	// follower. nil: all faults are allowed.
	Spares   func(harm histories.Harm, leader bool) bool
	Interval time.Duration // time between unrelated faults; 0: derived from the seed
	// Rate is the load in operations per second. Simulated disks are made fast enough for it.
	Rate int
	// Played is called for each scenario (scripted fault schedule) that the plan contains in full
	// and without a substituted fault. The argument is an element of Scenes. Played may be nil.
	Played func(description string)
	// Consumers is true if the load has a consumer group. Some seeds then direct the faults for a
	// leader at the group coordinator.
	Consumers bool
	// Transactions is true if the load has transactions. The plan then includes their scenarios, and
	// some seeds direct the faults for a leader at a transaction coordinator.
	Transactions bool
	// Timeouts are the target's timeouts, to which scenarios are scaled. A timeout that is zero, or
	// longer than half of Time, leaves the scenarios' default times in effect.
	Timeouts harness.Timeouts
}

// Even returns a stratified random number in [0, 1) for a seed and a purpose. Ten consecutive seeds
// starting at a multiple of ten cover each tenth of the range once, and forty cover each fortieth.
// A few dozen seeds therefore cover all but very rare choices. Numbers for different purposes are
// independent.
func Even(seed uint64, purpose string) float64 {
	const block, blocks = 10, 4
	h := fnv.New64a()
	_, _ = h.Write([]byte(purpose)) // never fails
	tenth := rand.New(rand.NewPCG(seed/block, h.Sum64())).Perm(block)[seed%block]
	quarter := rand.New(rand.NewPCG(seed/(block*blocks), h.Sum64()+1+uint64(tenth))).Perm(blocks)[seed/block%blocks]
	within := rand.New(rand.NewPCG(seed, ^h.Sum64())).Float64()
	return (float64(tenth*blocks+quarter) + within) / (block * blocks)
}

// SwarmPlan generates a plan from the seed: which supported faults are injected, where, when and
// for how long. The plan is a sequence of episodes: named scenarios, fault pairs and single faults.
// Unlike those of EpisodePlan, they have fixed times, may overlap, and leave harness.Strike.Episode
// unset. Equal configurations give equal plans.
func (s *Set) SwarmPlan(cfg SwarmConfig) (harness.Plan, error) {
	plan := harness.Plan{Seed: cfg.Seed, Strikes: []harness.Strike{}, WipesWait: Even(cfg.Seed, "wipes wait") < 0.5}
	b, err := s.newSwarmBuilder(cfg, &plan)
	if err != nil {
		return plan, err
	}
	if hasCapability[harness.Simulator](cfg.Cluster) {
		plan.Hardware, plan.Patient = randomHardware(cfg), true
	}
	interval := cfg.Interval
	if interval == 0 {
		interval = harness.LogUniform(b.rng, minInterval, maxInterval)
	}
	at := b.addLongOutages(time.Duration(b.rng.Int64N(int64(maxFirstDelay))))
	for n := 0; n == 0 || at < cfg.Time-loadTail-minDowntime; n++ {
		at = b.addEpisode(at, n) + time.Duration(b.rng.Int64N(int64(interval)+1))
	}
	b.addClockJumps()
	b.addBridges()
	slices.SortStableFunc(plan.Strikes, func(x, y harness.Strike) int { return cmp.Compare(x.At, y.At) })
	plan.Strikes = b.dropUnrepairable(plan.Strikes)
	for i := range plan.Strikes {
		plan.Strikes[i].ID = i + 1
		if h := plan.Hardware; h != nil && b.variation.Float64() < burstShare {
			plan.Strikes[i].Burst = harness.LogUniform(b.variation, h.LinkMin, 3*h.LinkMax+burstSyncTime)
		}
	}
	return plan, nil
}

// Under a light load, most faults would find no write in flight. In a simulation, the fraction
// burstShare of them therefore follows a request burst, within three network delays plus
// burstSyncTime.
const burstShare, burstSyncTime = 0.75, 10 * time.Millisecond

// addClockJumps overlays the episodes of some seeds with clock jumps, because transaction
// coordinators store wall times. Real servers would need another build or a C compiler for that.
// The last jump ends with the load, so that no restart hides its consequences.
func (b *swarmBuilder) addClockJumps() {
	const share, period, duration = 0.3, 10 * time.Second, time.Second
	const fault = "clock:" + RoleTxnCoordinator
	if !b.cfg.Transactions || !hasCapability[harness.Simulator](b.cfg.Cluster) || Even(b.cfg.Seed, "clock jumps") >= share {
		return
	}
	if spec, k, err := b.set.parse(fault); err != nil || !b.available(spec, k) {
		return
	}
	for at := b.cfg.Time - loadTail - duration; at > 0; at -= period {
		b.addFault(fault, at, duration)
	}
}

// repairGap is the time that a damaged node is assumed to need to replicate the log again.
const repairGap = 8 * time.Second

// dropUnrepairable removes faults that would prevent the repair of a corrupt node, because its
// group would be unavailable for the rest of the run: a corruption near the end of the load or near
// another corruption, and a wipe near a corruption. Corruptions are rarer, so they take priority.
func (b *swarmBuilder) dropUnrepairable(all []harness.Strike) []harness.Strike {
	var corruptions, kept []harness.Strike
	nearCorruption := func(s harness.Strike) bool {
		return slices.ContainsFunc(corruptions, func(o harness.Strike) bool { return (o.At - s.At).Abs() < repairGap })
	}
	for _, s := range all {
		if b.impactOf(s) == histories.HarmBits {
			if s.At+repairGap > b.cfg.Time || nearCorruption(s) {
				continue
			}
			corruptions = append(corruptions, s)
		}
		kept = append(kept, s)
	}
	if len(kept) == 0 {
		return all[:min(1, len(all))] // one injection is better than none
	}
	return slices.DeleteFunc(kept, func(s harness.Strike) bool {
		return b.impactOf(s) == histories.HarmDisk && nearCorruption(s)
	})
}

// impactOf returns the impact of a fault.
func (b *swarmBuilder) impactOf(s harness.Strike) histories.Harm {
	if _, k, err := b.set.parse(s.Fault); err == nil {
		return k.Harm
	}
	return histories.HarmNone
}

// Bounds of the network delay: within a rack, between cities, and to an operator on another
// continent.
const (
	minLinkDelay     = 50 * time.Microsecond
	maxLinkDelay     = 15 * time.Millisecond
	maxOperatorDelay = 60 * time.Millisecond
)

// slowDiskRate is the load, in operations per second, that the slowest disk can sustain with the
// smallest segments. A node with a slower disk would fall behind permanently, even without a bug.
const slowDiskRate = 100

// randomHardware chooses link and disk latencies from a separate random stream.
func randomHardware(cfg SwarmConfig) *harness.Hardware {
	rng := rand.New(rand.NewPCG(cfg.Seed, 0x68617264))
	h := &harness.Hardware{LinkMin: harness.LogUniform(rng, minLinkDelay, maxLinkDelay/10)}
	h.LinkMax = harness.LogUniform(rng, h.LinkMin, maxLinkDelay)
	for range cfg.Cluster.Nodes() {
		disk := harness.DrawDisk(rng)
		if rate := time.Duration(cfg.Rate); rate > slowDiskRate {
			disk.SyncMin, disk.SyncMax = disk.SyncMin*slowDiskRate/rate, disk.SyncMax*slowDiskRate/rate
		}
		h.Disks = append(h.Disks, disk)
	}
	h.Operator = harness.LogUniform(rng, minLinkDelay, maxOperatorDelay)
	return h
}

// swarmBuilder builds one swarm plan. The order in which it consumes random numbers defines the
// plan of each seed.
type swarmBuilder struct {
	set       *Set
	cfg       SwarmConfig
	features  []harness.Feature
	rng       *rand.Rand
	variation *rand.Rand // a separate stream for variations of the schedule
	plan      *harness.Plan

	supported map[string]bool // caches whether the cluster supports a fault
	faults    []string        // candidates for single faults
	pairable  [][]string      // candidates for fault pairs, by kind
	triggered []string        // candidates for triggered faults

	// Targeted scenarios run while no other fault is active. General ones may overlap with others.
	general, targeted rotation
	rare              rotation // targeted scenarios that need a rare feature
	transactional     rotation // scenarios that need transactions

	quietNext bool          // a quiet period precedes the next episode
	lastHeal  time.Duration // when the last fault so far ends
}

func (s *Set) newSwarmBuilder(cfg SwarmConfig, plan *harness.Plan) (*swarmBuilder, error) {
	if cfg.Time < minSwarmTime {
		return nil, fmt.Errorf("--time %v is too short for --nemesis %s (want at least %v)", cfg.Time, Swarm, minSwarmTime)
	}
	b := &swarmBuilder{
		set: s, cfg: cfg, plan: plan, supported: make(map[string]bool),
		features:  planfile.FeaturesOf(cfg.Cluster, cfg.Timeouts),
		rng:       rand.New(rand.NewPCG(cfg.Seed, 0x737761726d)),
		variation: rand.New(rand.NewPCG(cfg.Seed, 0x76617279)),
	}
	if cfg.Transactions {
		b.features = append(b.features, planfile.Transactions)
	}
	return b, b.chooseFaults()
}

// Shares of a plan's episodes. The remaining episodes are single faults.
const (
	rareShare     = 0.06 // part of targetedShare
	targetedShare = 0.3
	generalShare  = 0.44
	pairShare     = 0.21
)

// quietShare is the share of untargeted episodes that a quiet period follows.
const quietShare = 0.25

// quietPeriod returns how long the cluster gets to recover. A slow target gets time for an
// election, up to a tenth of the run.
func (b *swarmBuilder) quietPeriod() time.Duration {
	return max(minQuietPeriod, min(b.cfg.Timeouts.Election, b.cfg.Time/10))
}

// addEpisode adds episode n of the plan: a scenario, a fault pair or a single fault. It starts no
// earlier than at. The result is the earliest start of the next episode.
func (b *swarmBuilder) addEpisode(at time.Duration, n int) (next time.Duration) {
	// A golden-ratio sequence gives every seed its share of each type of episode.
	_, choice := math.Modf(Even(b.cfg.Seed, "step") + float64(n)*math.Phi)
	if n == 0 && (!b.targeted.empty() || !b.general.empty()) {
		choice = 0 // a plan starts with a scenario
	}
	from, targeted := len(b.plan.Strikes), b.targetedPool(choice, n)
	quiet := n > 0 && (targeted != nil || b.quietNext)
	if quiet {
		at = max(at, b.lastHeal+b.quietPeriod())
	}
	b.quietNext = targeted != nil || b.variation.Float64() < quietShare
	if targeted != nil {
		next = b.addTargeted(targeted.next(b.cfg.Time-loadTail-at), at)
	} else {
		next = at + b.addUntargeted(at, choice)
		b.addTriggered(from)
	}
	if quiet && from < len(b.plan.Strikes) {
		b.plan.Strikes[from].Calm = true
	}
	return next
}

// targetedPool returns the rotation for episode n, or nil if it is not a targeted scenario. The
// second episode tests a rare feature if the seed has one, because few other seeds can. With
// transactions, every other episode tests those.
func (b *swarmBuilder) targetedPool(choice float64, n int) *rotation {
	switch {
	case n%2 == 0 && !b.transactional.empty():
		return &b.transactional
	case n > 0 && !b.rare.empty() && (n == 1 || choice < rareShare):
		return &b.rare
	case !b.targeted.empty() && choice < targetedShare:
		return &b.targeted
	}
	return nil
}

// addUntargeted adds a general scenario, a fault pair or a single fault. It returns the delay until
// the next episode, which may overlap with this one.
func (b *swarmBuilder) addUntargeted(at time.Duration, choice float64) (delay time.Duration) {
	from := len(b.plan.Strikes)
	switch {
	case !b.general.empty() && choice < targetedShare+generalShare:
		return randomDuration(b.rng, 0, b.addScenario(b.general.next(b.cfg.Time-loadTail-at), at, generalJitter))
	case len(b.pairable) > 0 && choice < targetedShare+generalShare+pairShare:
		b.quietNext = b.quietNext || b.variation.IntN(2) == 0
		delay = b.addPair(at)
	default:
		delay = randomDuration(b.rng, 0, b.addFault(b.faults[b.rng.IntN(len(b.faults))], at, 0)/2)
	}
	b.addRestarts(from)
	return delay
}

// addFault adds one fault if the run has time for it, and returns its duration. A duration of 0
// selects a random one.
func (b *swarmBuilder) addFault(fault string, at, duration time.Duration) time.Duration {
	remaining := b.cfg.Time - loadTail - at
	if remaining < minDowntime/2 {
		return 0
	}
	if duration == 0 {
		from, to := minDowntime, maxDowntime
		if _, k, err := b.set.parse(fault); err == nil && k.Kind == Lasting {
			from, to = minSustained, maxSustained
		}
		duration = randomDuration(b.rng, from, to)
	}
	duration = min(duration, remaining).Truncate(time.Millisecond)
	addInjection(b.plan, b.rng, b.redirectToCoordinator(fault), at, duration)
	b.lastHeal = max(b.lastHeal, at+duration)
	return duration
}
