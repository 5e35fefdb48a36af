package nemesis

import (
	"errors"
	"fmt"
	"hash/fnv"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// Swarm stands in --nemesis for a plan that is drawn entirely from the seed.
const Swarm = "swarm"

// Durations of swarm plans.
const (
	swarmFirst    = 2 * time.Second // of load before the first strike, at most
	swarmClosest  = 2500 * time.Millisecond
	swarmFarthest = 9 * time.Second
	swarmLeast    = 3 * time.Second         // a load that is shorter has no room for a strike
	calmTime      = 2400 * time.Millisecond // without a fault, in which a cluster recovers
)

// SwarmConfig says what a swarm plan is drawn from.
type SwarmConfig struct {
	Seed    uint64
	Cluster harness.Cluster // asked what it supports, but never started
	Time    time.Duration   // of the load
	// Spares says whether the plan must not destroy what a fault of this harm can destroy, at a
	// leader or at a follower. nil: it may destroy everything.
	Spares   func(harm histories.Harm, leader bool) bool
	Interval time.Duration // time between unrelated strikes; 0: drawn from the seed
	// Rate is that of the load, in operations a second. Simulated disks are chosen to keep up with it.
	Rate int
	// Played is called with each scene that the plan has as written: see Scenes. It may be nil.
	Played func(scene string)
	// Consumers: the load has a consumer group. Then in some seeds, what would strike a leader
	// strikes the group's coordinator.
	Consumers bool
}

// Even draws a number from 0 up to 1. It depends on the seed, and on what it is for. Among ten
// consecutive seeds that start at a multiple of ten, each tenth of the range occurs once, and
// likewise each fortieth among forty seeds. So a few dozen consecutive seeds cover everything that
// is not very rare. Numbers for different purposes are independent.
func Even(seed uint64, what string) float64 {
	const block, blocks = 10, 4
	h := fnv.New64a()
	_, _ = h.Write([]byte(what)) // never fails
	tenth := rand.New(rand.NewPCG(seed/block, h.Sum64())).Perm(block)[seed%block]
	quarter := rand.New(rand.NewPCG(seed/(block*blocks), h.Sum64()+1+uint64(tenth))).Perm(blocks)[seed/block%blocks]
	within := rand.New(rand.NewPCG(seed, ^h.Sum64())).Float64()
	return (float64(tenth*blocks+quarter) + within) / (block * blocks)
}

// SwarmPlan draws a plan from the seed: which supported faults strike, which nodes, when, and for
// how long. Lasting faults overlap, and instant ones strike during them. Some strikes belong
// together: see scenes. Equal configurations give equal plans.
func (s *Set) SwarmPlan(cfg SwarmConfig) (harness.Plan, error) {
	plan := harness.Plan{Seed: cfg.Seed, Strikes: []harness.Strike{}, WipesWait: Even(cfg.Seed, "wipes wait") < 0.5}
	if cfg.Time < swarmLeast {
		return plan, fmt.Errorf("--time %v is too short for --nemesis %s (want at least %v)", cfg.Time, Swarm, swarmLeast)
	}
	d := swarmDraw{set: s, cfg: cfg, rng: rand.New(rand.NewPCG(cfg.Seed, 0x737761726d)), plan: &plan, able: make(map[string]bool)}
	d.whim = rand.New(rand.NewPCG(cfg.Seed, 0x76617279))
	if err := d.choose(); err != nil {
		return plan, err
	}
	if has[harness.Simulator](cfg.Cluster) {
		plan.Hardware, plan.Patient = drawHardware(cfg), true
	}
	interval := cfg.Interval
	if interval == 0 {
		interval = harness.LogUniform(d.rng, swarmClosest, swarmFarthest)
	}
	at := time.Duration(d.rng.Int64N(int64(swarmFirst)))
	for step := 0; step == 0 || at < cfg.Time-tail-downMin; step++ {
		at = d.next(at, step) + time.Duration(d.rng.Int64N(int64(interval)+1))
	}
	slices.SortStableFunc(plan.Strikes, func(a, b harness.Strike) int { return int(min(max(a.At-b.At, -1), 1)) })
	plan.Strikes = d.repairable(plan.Strikes)
	for i := range plan.Strikes {
		plan.Strikes[i].ID = i + 1
		if h := plan.Hardware; h != nil && d.whim.Float64() < rushShare {
			plan.Strikes[i].Rush = harness.LogUniform(d.whim, h.LinkMin, 3*h.LinkMax+rushSyncs)
		}
	}
	return plan, nil
}

// A load is thin, so most strikes would meet no write on its way. In a simulation, this share of
// them comes after a rush: within three trips of a packet and the time of some syncs.
const rushShare, rushSyncs = 0.75, 10 * time.Millisecond

// copying is how long a damaged node is taken to need until it has copied the log again.
const copying = 8 * time.Second

// repairable leaves out what would keep a node with flipped bits from its repair: the group would
// stand still from then on, and show nothing. That is a flip near the end of the load or near
// another one, and a wipe near a flip. Flips are rarer than wipes, so they stay.
func (d *swarmDraw) repairable(all []harness.Strike) []harness.Strike {
	var flips, kept []harness.Strike
	nearFlip := func(s harness.Strike) bool {
		return slices.ContainsFunc(flips, func(o harness.Strike) bool { return (o.At - s.At).Abs() < copying })
	}
	for _, s := range all {
		if d.harm(s) == histories.HarmBits {
			if s.At+copying > d.cfg.Time || nearFlip(s) {
				continue
			}
			flips = append(flips, s)
		}
		kept = append(kept, s)
	}
	if len(kept) == 0 {
		return all[:min(1, len(all))] // one strike is better than none
	}
	return slices.DeleteFunc(kept, func(s harness.Strike) bool { return d.harm(s) == histories.HarmDisk && nearFlip(s) })
}

// harm is what a strike can destroy.
func (d *swarmDraw) harm(s harness.Strike) histories.Harm {
	if _, k, err := d.set.parse(s.Fault); err == nil {
		return k.Harm
	}
	return histories.HarmNone
}

// Bounds of the time that a packet travels: within a rack, between cities, and from an operator on
// another continent. What a promote asks and tells is in the nodes' hands for as long.
const (
	shortestLink = 50 * time.Microsecond
	longestLink  = 15 * time.Millisecond
	farOperator  = 60 * time.Millisecond
)

// slowDiskRate is the load, in operations a second, that the slowest disk can carry with the
// smallest segments. A node whose disk is slower falls behind for ever, and is not to blame.
const slowDiskRate = 100

// drawHardware draws what links and disks are like. It has random numbers of its own.
func drawHardware(cfg SwarmConfig) *harness.Hardware {
	rng := rand.New(rand.NewPCG(cfg.Seed, 0x68617264))
	h := &harness.Hardware{LinkMin: harness.LogUniform(rng, shortestLink, longestLink/10)}
	h.LinkMax = harness.LogUniform(rng, h.LinkMin, longestLink)
	for range cfg.Cluster.Nodes() {
		disk := harness.DrawDisk(rng)
		if rate := time.Duration(cfg.Rate); rate > slowDiskRate {
			disk.SyncMin, disk.SyncMax = disk.SyncMin*slowDiskRate/rate, disk.SyncMax*slowDiskRate/rate
		}
		h.Disks = append(h.Disks, disk)
	}
	h.Operator = harness.LogUniform(rng, shortestLink, farOperator)
	return h
}

// swarmDraw is one draw of a swarm plan.
type swarmDraw struct {
	set            *Set
	cfg            SwarmConfig
	rng            *rand.Rand
	whim           *rand.Rand // for variations of scenes
	plan           *harness.Plan
	able           map[string]bool // whether the cluster supports a fault, of those that it was asked for
	faults         []string        // the single strikes are drawn from these
	seldom         [][]string      // the spellings of each kind that meetings have
	ambushes       []string        // the faults that can strike at a rare step
	general, aimed deck
	own            deck          // the aimed scenes that need a rare feature of the seed's configuration
	rests          bool          // the next step waits for a calm
	healed         time.Duration // when the last strike so far ends
}

// choose finds the faults and the scenes of the seed.
func (d *swarmDraw) choose() error {
	chosen := make(map[string]bool)
	kinds := slices.DeleteFunc(slices.Clone(d.set.kinds), func(k Kind) bool { return k.ByName })
	for i := range kinds {
		k := &kinds[i]
		if seldom(k) && len(d.supported(k)) > 0 {
			d.seldom = append(d.seldom, d.supported(k))
		}
		if chosen[k.Name] = Even(d.cfg.Seed, "fault "+k.Name) < share(k); chosen[k.Name] {
			spellings := d.supported(k)
			d.rng.Shuffle(len(spellings), func(i, j int) { spellings[i], spellings[j] = spellings[j], spellings[i] })
			spellings = distinct(spellings)
			d.faults = append(d.faults, spellings[:min(1+d.rng.IntN(3), len(spellings))]...)
		}
		if text := k.Name + "@" + string(harness.MomentRare); (chosen[k.Name] || k.Harm != histories.HarmWrites) && d.supports(text) {
			d.ambushes = append(d.ambushes, text)
		}
	}
	for _, text := range []string{"drop:all/" + harness.KindRare, "hold:all/" + harness.KindRare} {
		if d.supports(text) {
			d.ambushes = append(d.ambushes, text, text)
		}
	}
	if len(d.faults) == 0 {
		var all []string
		for i := range kinds {
			all = append(all, d.supported(&kinds[i])...)
		}
		switch {
		case len(all) > 0:
			d.faults = []string{all[d.rng.IntN(len(all))]}
		case d.cfg.Spares != nil:
			d.cfg.Spares = nil // better what may permit much than nothing
			return d.choose()
		default:
			return errors.New("--nemesis " + Swarm + ": this cluster supports no fault (choose another --env, or --nemesis none)")
		}
	}
	d.deal(chosen)
	return nil
}

// share returns how many of the seeds have a kind of fault among their single strikes. Most seeds
// should have healthy disks: a broker that has given up its disk does nothing else wrong.
func share(k *Kind) float64 {
	switch {
	case k.Name == "configure": // it shows little without the other faults of a scene
		return 0.2
	case k.Name == "unreadable": // most nodes read only when they start, or serve one that lags
		return 0.2
	case k.Harm == histories.HarmDisk, k.Harm == histories.HarmWrites, k.Harm == histories.HarmBits:
		return 0.4
	default:
		return 0.6
	}
}

// forcedShare is how many of the seeds have promotes that are forced: they may lose acknowledged
// messages, and permit much of what is to be found.
const forcedShare = 0.1

// supported returns the spellings of a kind that the cluster supports, those more than once that
// find more: one node at a time leaves others that may do something wrong.
func (d *swarmDraw) supported(k *Kind) []string {
	breaks := k.Harm == histories.HarmDisk || k.Harm == histories.HarmBits || k.Harm == histories.HarmWrites
	shapes := []string{""}
	for _, s := range without(k.Shapes, shapeFlush, shapeElection, shapeLate, shapeBackup, shapeAnytime, shapeWriting) {
		shapes = append(shapes, "/"+s)
		if k.Clients {
			shapes = append(shapes, "/"+s+"/"+withClients)
		}
	}
	var all []string
	for _, role := range k.Roles {
		if breaks && (role == RoleMajority || role == RoleAll || role == RoleInSync) {
			continue // without any copy there is nothing to judge
		}
		if role == RoleCoordinator {
			continue // see redirect
		}
		for _, shape := range shapes {
			text := k.Name + ":" + role + shape
			if role == k.Roles[0] {
				text = k.Name + shape
			}
			if d.supports(text) {
				all = append(all, slices.Repeat([]string{text}, weight(role))...)
			}
		}
	}
	for _, m := range k.Moments {
		// The other moments come only when a scene brings them about.
		if text := k.Name + "@" + string(m); slices.Contains(harness.Moments(), m) && d.supports(text) {
			all = append(all, text)
		}
	}
	return all
}

// weight is how often a role is drawn.
func weight(role string) int {
	switch role {
	case RoleLeader, RoleFollower:
		return 4
	case RoleOne:
		return 2
	default:
		return 1
	}
}

// supports reports whether the cluster supports a fault, and the seed may have it.
func (d *swarmDraw) supports(text string) bool {
	spec, k, err := d.set.parse(text)
	if err != nil || d.cfg.Spares != nil && d.cfg.Spares(k.Harm, spec.Role != RoleFollower) {
		return false
	}
	if spec.Role == RoleHelper || spec.Role == RoleEverything || spec.Role == RoleController && has[harness.Helped](d.cfg.Cluster) {
		return false // only the user names helpers
	}
	if spec.Name == "promote" && spec.Role == RoleFollower && Even(d.cfg.Seed, "forced") >= forcedShare {
		return false
	}
	if spec.Moment == harness.MomentRecorded && has[harness.Partitioned](d.cfg.Cluster) {
		return false // replicas record no roles there, so the strike would wait in vain
	}
	if _, asked := d.able[text]; !asked {
		faults, err := d.set.Faults(text)
		d.able[text] = err == nil && faults[0].Supports(d.cfg.Cluster) == nil
	}
	return d.able[text]
}

// breaks returns the kinds of a scene's faults that break disks.
func (d *swarmDraw) breaks(sc scene) (names []string) {
	for _, b := range sc {
		if _, k, err := d.set.parse(b.fault); err == nil && (k.Harm == histories.HarmWrites || k.Harm == histories.HarmBits) {
			names = append(names, k.Name)
		}
	}
	return names
}

// Shares of the steps of a plan. The other steps are single strikes.
const (
	ownShare     = 0.06 // a part of aimedShare
	aimedShare   = 0.3
	generalShare = 0.44
	meetingShare = 0.21
)

// restShare is how many of the other steps are followed by a calm, as aimed scenes are.
const restShare = 0.25

// next adds an aimed scene, a general one, a meeting or a single strike, from a time on. The first
// step is a scene. The second one tests a rare feature, if the seed has one: few other seeds can.
// It returns when the next step may begin.
func (d *swarmDraw) next(at time.Duration, number int) time.Duration {
	// Steps of the golden ratio give each seed its share of every sort.
	_, step := math.Modf(Even(d.cfg.Seed, "step") + float64(number)*math.Phi)
	from, first := len(d.plan.Strikes), number == 0
	own := !first && !d.own.empty() && (number == 1 || step < ownShare)
	aims := own || !d.aimed.empty() && (first || step < aimedShare)
	if !first && (aims || d.rests) {
		at = max(at, d.healed+calmTime)
		defer d.calm(from)
	}
	d.rests = aims || d.whim.Float64() < restShare
	if !aims {
		defer d.ambush(from)
	}
	switch room := d.cfg.Time - tail - at; {
	case own:
		return d.aim(d.own.next(room), at)
	case aims:
		return d.aim(d.aimed.next(room), at)
	case !d.general.empty() && (first || step < aimedShare+generalShare):
		return at + between(d.rng, 0, d.play(d.general.next(room), at, 0.5))
	case len(d.seldom) > 0 && step < aimedShare+generalShare+meetingShare:
		d.rests = d.rests || d.whim.IntN(2) == 0
		defer d.repeat(from)
		return at + d.meeting(at)
	}
	defer d.repeat(from)
	return at + between(d.rng, 0, d.strike(d.faults[d.rng.IntN(len(d.faults))], at, 0)/2)
}

// calm marks the strike with which a step begins after a calm, if the step found room.
func (d *swarmDraw) calm(first int) {
	if first < len(d.plan.Strikes) {
		d.plan.Strikes[first].Calm = true
	}
}

// aim plays a scene from a time on. It returns when the scene ends.
func (d *swarmDraw) aim(sc scene, at time.Duration) time.Duration {
	from := len(d.plan.Strikes)
	took := d.play(sc, at, 0.25)
	if slices.ContainsFunc(sc, func(b beat) bool { return b.fault == "configure" || b.fault == "configure/"+shapeGrow }) {
		took += spread + time.Second // only a quiet cluster shows that it has lost a setting
	}
	// With one pick, its strikes choose the same partition, and mostly the same follower.
	for i := from; i < len(d.plan.Strikes); i++ {
		d.plan.Strikes[i].Pick = d.plan.Strikes[from].Pick
	}
	return at + took
}

// play adds the strikes of a scene, all of them slower or faster than written by up to a share of
// their times. It returns how long the scene lasts.
func (d *swarmDraw) play(sc scene, at time.Duration, vary float64) (took time.Duration) {
	pace, before := 1+vary*(2*d.rng.Float64()-1), len(d.plan.Strikes)
	cast := d.recast(sc)
	for _, b := range cast {
		after := time.Duration(pace * float64(b.at))
		took = max(took, after+d.strike(b.fault, at+after, time.Duration(pace*float64(b.lasts))))
	}
	if d.cfg.Played != nil && len(d.plan.Strikes) == before+len(sc) && slices.Equal(cast, sc) {
		d.cfg.Played(sc.String())
	}
	d.repeat(before)
	return took
}

// strike adds one strike, if there is time for it. lasts is 0 if it is to be drawn.
func (d *swarmDraw) strike(fault string, at, lasts time.Duration) time.Duration {
	room := d.cfg.Time - tail - at
	if room < downMin/2 {
		return 0
	}
	if lasts == 0 {
		from, to := downMin, downMax
		if _, k, err := d.set.parse(fault); err == nil && k.Kind == Lasting {
			from, to = lastingMin, lastingMax
		}
		lasts = between(d.rng, from, to)
	}
	lasts = min(lasts, room).Truncate(time.Millisecond)
	add(d.plan, d.rng, d.redirect(fault), at, lasts)
	d.healed = max(d.healed, at+lasts)
	return lasts
}

// coordinatorShare is how many of the seeds with a consumer group strike its coordinator.
const coordinatorShare = 0.6

// redirect returns a fault of a leader as one of the coordinator, in the seeds that have those.
func (d *swarmDraw) redirect(fault string) string {
	if !d.cfg.Consumers || Even(d.cfg.Seed, "coordinator") >= coordinatorShare {
		return fault
	}
	if other := strings.Replace(fault, ":"+RoleLeader, ":"+RoleCoordinator, 1); d.supports(other) {
		return other
	}
	return fault
}
