package nemesis

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/usage"
	"github.com/assay-project/assay/internal/records/crashsteps"
)

// This file plans the decisive episodes: a short list in which no healthy replica can repair the
// damage before a client sees it. decisive_episodes.go has their steps.

// Variants of Swarm. The seed chooses the settings, but not the faults. Swarm + "/" + NAME selects one
// decisive episode, and several of those can be listed.
const (
	SwarmDecisive = Swarm + "/decisive" // every decisive episode that applies
	SwarmControl  = Swarm + "/control"  // no fault, with quiet periods
)

// IsSwarm reports whether a value of --nemesis is Swarm or one of its variants.
func IsSwarm(value string) bool { return value == Swarm || strings.HasPrefix(value, Swarm+"/") }

// DecisiveConfig is the input of DecisivePlan. It uses Seed, Cluster, Rate and Timeouts of SwarmConfig.
type DecisiveConfig struct {
	SwarmConfig
	Selected []string // variants of Swarm
	Copies   int      // the replicas that have an acknowledged write
	// StrictDisk means that a power loss keeps only what POSIX guarantees.
	StrictDisk bool
	// Buffered means that messages survive only a clean shutdown, which then replaces a crash that the
	// guarantee does not cover.
	Buffered bool
	HasQueue bool // the workload is a queue
	// Covers reports whether the guarantee forbids losses under a plan's steps. With andDivergence,
	// replicas must also stay identical.
	Covers func(steps []harness.Strike, andDivergence bool) bool

	leadTime time.Duration // replaces decisiveLeadTime
}

// DecisiveEpisode describes a selected episode.
type DecisiveEpisode struct {
	Name, Why string
	// Omitted says why the plan does not have the episode, or is empty.
	Omitted string
	// Weakened says why the episode has kills instead of power losses, or is empty.
	Weakened string
	// StopsCleanly means that it has clean shutdowns instead of even those kills.
	StopsCleanly bool
	// OnlyPauses means that it stops no node.
	OnlyPauses bool
	// Duration is an estimate. It excludes the time for Restarts, which follow one another.
	Duration time.Duration
	Restarts int
	// IsFinal means that it runs after the others, because its consequences may last until the end of the run.
	IsFinal bool
}

// DecisivePlan returns a plan with the selected episodes that the cluster supports and the guarantee
// covers. It describes all selected episodes, the most important first.
func (s *Set) DecisivePlan(cfg DecisiveConfig) (harness.Plan, []DecisiveEpisode, error) {
	plan := harness.Plan{Seed: cfg.Seed, Strikes: []harness.Strike{}, Quiet: slices.Equal(cfg.Selected, []string{SwarmControl})}
	selected, err := selectDecisive(cfg.Selected, cfg.HasQueue)
	if err != nil {
		return plan, nil, err
	}
	selected = slices.DeleteFunc(selected, func(d decisiveDefinition) bool {
		return d.appliesTo != nil && !d.appliesTo(cfg.Cluster) && !slices.Contains(cfg.Selected, Swarm+"/"+d.name)
	})
	if hasCapability[harness.Simulator](cfg.Cluster) {
		plan.Hardware, plan.Scans = randomHardware(cfg.SwarmConfig), true
	}
	described := make([]DecisiveEpisode, len(selected))
	for _, isFinal := range []bool{false, true} {
		for i, definition := range selected {
			if definition.isFinal == isFinal {
				described[i] = s.addDecisive(&plan, &cfg, definition)
			}
		}
	}
	return plan, described, nil
}

// DecisiveEpisodes returns the name and purpose of each built-in decisive episode, the most important first.
func DecisiveEpisodes() (all []DecisiveEpisode) {
	for _, d := range decisiveDefinitions() {
		all = append(all, DecisiveEpisode{Name: d.name, Why: d.why})
	}
	return all
}

// selectDecisive returns the selected built-in episodes in their own order, and then those with disk steps.
func selectDecisive(variants []string, hasQueue bool) ([]decisiveDefinition, error) {
	all, valid := decisiveDefinitions(), []string{SwarmDecisive, SwarmControl, SwarmCrashSteps}
	for _, d := range all {
		valid = append(valid, Swarm+"/"+d.name)
	}
	var crashes []string
	for _, v := range variants {
		switch name := strings.TrimPrefix(v, Swarm+"/"); {
		case v == SwarmCrashSteps:
			crashes = append(crashes, crashsteps.Surveys()...)
		case crashsteps.IsName(name):
			crashes = append(crashes, name)
		case !slices.Contains(valid, v):
			return nil, usage.Unknown("swarm variant", v, valid)
		}
	}
	if !slices.Contains(variants, SwarmDecisive) {
		all = slices.DeleteFunc(all, func(d decisiveDefinition) bool { return !slices.Contains(variants, Swarm+"/"+d.name) })
	}
	if !hasQueue && !slices.Contains(variants, Swarm+"/"+OfflineConsumer) {
		all = slices.DeleteFunc(all, func(d decisiveDefinition) bool { return d.name == OfflineConsumer })
	}
	for _, name := range distinct(crashes) {
		d, err := crashDefinition(name)
		if err != nil {
			return nil, err
		}
		all = append(all, d)
	}
	return all, nil
}

var errNotCovered = errors.New("the guarantee allows a loss in it")

// addDecisive adds an episode with the hardest crash that the guarantee covers. An exemption can last until
// the end of the run, so only a final episode may allow replicas to diverge.
func (s *Set) addDecisive(plan *harness.Plan, cfg *DecisiveConfig, definition decisiveDefinition) DecisiveEpisode {
	described := DecisiveEpisode{Name: definition.name, Why: definition.why, IsFinal: definition.isFinal}
	var omitted error
	crashes := []string{"power", "kill"}
	if cfg.Buffered {
		crashes = append(crashes, "restart")
	}
	if definition.name == OfflineConsumer { // the backlog is worth testing even if no restart keeps it
		crashes = append(crashes, "pause")
	}
	for _, crash := range crashes {
		d := s.newDraft(plan, cfg, definition.name, crash)
		definition.write(d)
		steps := slices.Concat(plan.Strikes, d.injections())
		withPowerLoss := omitted
		if omitted = d.err; omitted == nil && !cfg.Covers(steps, !definition.isFinal) {
			omitted = errNotCovered
		}
		if omitted == nil {
			plan.Strikes = steps
			described.Duration, described.Restarts = d.now+d.waits, d.restarts
			if withPowerLoss != nil {
				described.Weakened, described.StopsCleanly = withPowerLoss.Error(), crash == "restart"
				described.OnlyPauses = crash == "pause"
			}
			return described
		}
	}
	described.Omitted = omitted.Error()
	return described
}

// episodeDraft is a decisive episode that is being written.
type episodeDraft struct {
	*DecisiveConfig
	set      *Set
	rng      *rand.Rand
	crash    string         // power, kill, restart or pause
	template harness.Strike // has the fields that all steps share, and the ID before the first
	size     int            // the voters of the largest replication group
	steps    []*harness.Strike

	now      time.Duration // on the episode's clock
	waits    time.Duration // expected, in addition to now
	restarts int
	err      error // the first reason why the cluster cannot run the episode
}

// Each episode begins with decisiveLeadTime of load, and the cluster is expected to recover from it within
// decisiveRecoveryTime.
const decisiveLeadTime, decisiveRecoveryTime = 1500 * time.Millisecond, 3 * time.Second

func (s *Set) newDraft(plan *harness.Plan, cfg *DecisiveConfig, name, crash string) *episodeDraft {
	d := &episodeDraft{
		DecisiveConfig: cfg, set: s, crash: crash, size: largestGroupSize(votersOf(cfg.Cluster)),
		rng: rand.New(rand.NewPCG(cfg.Seed, uint64(Even(cfg.Seed, name)*(1<<53)))),
		now: cmp.Or(cfg.leadTime, decisiveLeadTime), waits: decisiveRecoveryTime,
	}
	// With one Pick, all steps prefer the same partition.
	d.template = harness.Strike{ID: len(plan.Strikes), Episode: 1, Scenario: name, Pick: uint64(d.rng.Uint32())}
	if n := len(plan.Strikes); n > 0 {
		d.template.Episode = plan.Strikes[n-1].Episode + 1
	}
	return d
}

func (d *episodeDraft) injections() (all []harness.Strike) {
	for _, s := range d.steps {
		all = append(all, *s)
	}
	return all
}

func (d *episodeDraft) checkSupport(fault string) error {
	built, err := d.set.Faults(fault)
	if err != nil {
		return err
	}
	return built[0].Supports(d.Cluster)
}

func (d *episodeDraft) supports(fault string) bool { return d.checkSupport(fault) == nil }

func (d *episodeDraft) require(condition bool, need string) {
	if !condition {
		d.err = cmp.Or(d.err, fmt.Errorf("it needs %s", need))
	}
}

// inject adds a step with the first supported fault. It avoids the nodes of the steps in except.
func (d *episodeDraft) inject(except []*harness.Strike, faults ...string) *harness.Strike {
	i := max(0, slices.IndexFunc(faults, d.supports))
	d.err = cmp.Or(d.err, d.checkSupport(faults[i]))
	d.now += minGap
	s := d.template
	s.ID, s.Fault, s.At = s.ID+len(d.steps)+1, faults[i], d.now
	for _, other := range except {
		s.Except = append(s.Except, other.ID)
	}
	d.steps = append(d.steps, &s)
	return &s
}

// injectOn adds a step on the nodes of an earlier one.
func (d *episodeDraft) injectOn(earlier *harness.Strike, fault string) *harness.Strike {
	s := d.inject(nil, fault)
	s.NodesOf = earlier.ID
	return s
}

// heal ends steps at the same time.
func (d *episodeDraft) heal(steps ...*harness.Strike) {
	d.now += minGap
	for _, s := range steps {
		s.For = d.now - s.At
	}
	if slices.ContainsFunc(steps, d.restartsNodes) {
		d.restarts++
	}
}

func (d *episodeDraft) restartsNodes(s *harness.Strike) bool {
	_, k, err := d.set.parse(s.Fault)
	isManualFailover := err == nil && k.Harm == histories.HarmLeadership && d.hasManualFailover() // it may restart brokers
	return isManualFailover || err == nil && k.Downs
}

// await returns a wait for a state that the cluster is expected to reach in the given time. If the cluster
// does not report the state, the episode pauses for that time instead, and the result is nil.
func (d *episodeDraft) await(w harness.When, expected time.Duration) *harness.When {
	if !isObservable(d.Cluster, w.Moment) {
		d.now += expected + w.Later
		return nil
	}
	d.waits += expected + w.Later
	return &w
}

// role returns a role of a single node, or RoleOne if the cluster does not report its leaders.
func (d *episodeDraft) role(role string) string {
	if !hasCapability[harness.Groups](d.Cluster) {
		return RoleOne
	}
	return role
}

func (d *episodeDraft) hasManualFailover() bool { return hasCapability[harness.Promoter](d.Cluster) }

func (d *episodeDraft) hasElections() bool {
	return d.Timeouts.Election > 0 || hasCapability[harness.Transferrer](d.Cluster)
}

// electionTime is a second if the target states no timeout, as in a plan's relative times.
func (d *episodeDraft) electionTime() time.Duration { return cmp.Or(d.Timeouts.Election, time.Second) }
