package contract

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

// The failure scenarios that Promise.Risks evaluates.
const (
	LeaderDies       = "leader-dies"
	LeaderLosesDisk  = "leader-loses-disk"
	LeaderAlone      = "leader-alone"
	LeaderLosesPower = "leader-loses-power"
	AllLosePower     = "all-lose-power"
)

// Risk says whether a configuration may lose acknowledged messages in a failure scenario.
type Risk struct {
	Scenario string `json:"accident"` // the scenario's name, such as AllLosePower
	When     string `json:"when"`     // a description of the scenario
	// Loses describes the data that may be lost, and is empty if there is none. Why is the reason.
	Loses string `json:"loses"`
	Why   string `json:"why,omitempty"`
	// Reason is Why without its references to test cases in the verification matrix.
	Reason string `json:"-"`
	// Doubtful means that the system leaves this loss unspecified.
	Doubtful bool `json:"doubtful,omitempty"`

	// Size is the largest loss that the guarantee does not rule out, and Allowed the largest that it
	// explicitly allows: Allowed <= Size. Loses and Doubtful are derived from them.
	Size    Size `json:"size"`
	Allowed Size `json:"allowed_size"`
	// UnflushedSeconds is about how long a message may stay unflushed, or 0 if that is unknown.
	UnflushedSeconds float64 `json:"unflushed_seconds,omitempty"`
	// UnlessPromoted means that the loss exceeds Allowed only if a leader restarts with an empty disk
	// before the operator has promoted a follower.
	UnlessPromoted bool `json:"unless_promoted,omitempty"`
}

// Severity orders risks by Size, and then by Allowed. It is 0 if nothing can be lost.
func (r Risk) Severity() int { return int(r.Size)*int(SizeEverything+1) + int(r.Allowed) }

// With merges two possible losses in r's failure scenario, and returns a Risk that covers both.
// other need not name a scenario. If the losses are equally severe, r's reason is kept.
func (r Risk) With(other Risk) Risk {
	larger, smaller := r, other
	if other.Severity() > r.Severity() {
		larger, smaller = other, r
	}
	larger.Scenario, larger.When = r.Scenario, r.When
	if smaller.Allowed > larger.Allowed {
		larger.Allowed = smaller.Allowed
		if !strings.Contains(larger.Reason, smaller.Reason) {
			larger.Why, larger.Reason = smaller.Why+"; "+larger.Why, smaller.Reason+"; "+larger.Reason
		}
	}
	longer := smaller.UnflushedSeconds == 0 || smaller.UnflushedSeconds > larger.UnflushedSeconds
	if smaller.Size == larger.Size && larger.UnflushedSeconds > 0 && longer {
		larger.UnflushedSeconds = smaller.UnflushedSeconds
	}
	larger.Loses = larger.Size.describe(larger.UnflushedSeconds)
	larger.Doubtful = larger.Size > SizeNone && larger.Allowed == SizeNone
	if larger.Allowed > SizeNone && larger.Allowed < larger.Size {
		larger.Loses = larger.Allowed.describe(0) + ", and perhaps " + larger.Loses
	}
	return larger
}

// Risks evaluates the guarantees for common failure scenarios in a cluster with the given number of
// brokers. It uses synthetic facts, so the results match those of a run without event logs.
func (p Promise) Risks(brokers int) []Risk {
	var group []string
	for i := range brokers / max(p.Groups, 1) {
		group = append(group, fmt.Sprintf("n%d", i+1))
	}
	leader, followers := group[:1], group[1:]
	var all []Risk
	evaluate := func(id, when string, s *scenario) {
		all = append(all, Risk{Scenario: id, When: when}.With(p.riskWithManualFailover(s)))
	}
	evaluate(LeaderDies, "one broker crashes", newScenario(group).inject(histories.HarmNone, 10, 16, leader))
	evaluate(LeaderLosesDisk, "the leader loses its disk", newScenario(group).inject(histories.HarmDisk, 10, 16, leader))
	if len(followers) > 0 {
		leaderAlone := newScenario(group).inject(histories.HarmNone, 2, 12, followers).inject(histories.HarmDisk, 10, 16, leader)
		evaluate(LeaderAlone, "the followers crash and then the leader loses its disk", leaderAlone)
		evaluate(LeaderLosesPower, "the leader loses power", newScenario(group).inject(histories.HarmUnsynced, 10, 12, leader))
	}
	evaluate(AllLosePower, "all nodes lose power", newScenario(group).inject(histories.HarmUnsynced, 10, 12, group))
	return all
}

// SurvivesFailedSync reports whether no message may be lost if the syncs of a whole replication group
// fail for a moment, and it then loses power.
func (p Promise) SurvivesFailedSync(group []string) bool {
	s := newScenario(group).inject(histories.HarmWrites, 8, 9, group).inject(histories.HarmUnsynced, 10, 12, group)
	return p.scenarioRisk(&s.Facts).Size == SizeNone
}

// SurvivesShutdown reports whether no message may be lost in a clean shutdown of a whole replication group.
func (p Promise) SurvivesShutdown(group []string) bool {
	s := newScenario(group).inject(histories.HarmNone, 10, 12, group)
	s.Strikes[0].Crashes, s.Strikes[0].Clean = false, true
	return p.scenarioRisk(&s.Facts).Size == SizeNone
}

// riskWithManualFailover evaluates both orders of events after a leader loses its disk: the
// promotion first, or the old leader's restart first. A loss that needs the early restart is
// unspecified, because the operator can prevent it.
func (p *Promise) riskWithManualFailover(s *scenario) Risk {
	restarted := p.scenarioRisk(&s.Facts)
	wiped := slices.ContainsFunc(s.Damages, func(d Damage) bool { return d.Harm == histories.HarmDisk })
	if !p.Promoted || !wiped || len(s.Members[0]) == 1 {
		return restarted
	}
	promoted := p.scenarioRisk(&s.promote(p).Facts)
	const condition = "if no follower was promoted first, "
	restarted.Why, restarted.Reason = condition+restarted.Why, condition+restarted.Reason
	restarted.Allowed, restarted.UnlessPromoted = SizeNone, promoted.Size == promoted.Allowed
	return promoted.With(restarted)
}

// scenarioRisk combines the largest allowed loss of a failure scenario with the largest unspecified
// one.
func (p *Promise) scenarioRisk(f *Facts) Risk {
	var allowed, unspecified Risk
	contract, _ := p.After(*f)
	for i := range contract.permits {
		permit := &contract.permits[i]
		if permit.Class != checker.LostWrite {
			continue
		}
		exemption := Exemption{Reason: permit.Reason, Rows: permit.Rows}
		r := Risk{Size: p.sizeOf(permit, f), Why: exemption.String(), Reason: exemption.Reason}
		if r.Size == SizeUnflushed || r.Size == SizeUnflushedOnward {
			r.UnflushedSeconds = p.Unflushed.Seconds()
		}
		if permit.Doubtful {
			unspecified = unspecified.With(r)
		} else {
			r.Allowed = r.Size
			allowed = allowed.With(r)
		}
	}
	return allowed.With(unspecified)
}

// scenario builds the synthetic facts of a failure scenario. The first member of its group is the
// leader.
type scenario struct{ Facts }

func newScenario(group []string) *scenario {
	return &scenario{Facts{Members: map[int][]string{0: group}}}
}

// inject adds a fault that keeps nodes down between two times, given in seconds. The nodes then
// take one second to catch up.
func (s *scenario) inject(harm histories.Harm, from, to time.Duration, nodes []string) *scenario {
	from, to = from*time.Second, to*time.Second
	leader := s.Members[0][0]
	s.Strikes = append(s.Strikes, Strike{
		From: int64(from), Until: int64(to), Nodes: nodes, Crashes: true, Led: slices.Contains(nodes, leader),
	})
	for _, n := range nodes {
		if harm != histories.HarmNone {
			s.Damages = append(s.Damages, Damage{
				Harm:  harm,
				Node:  n,
				Led:   n == leader,
				From:  int64(from),
				Over:  int64(to),
				Until: int64(to + time.Second),
			})
		}
	}
	return s
}

// promote adds a manual failover before the old leader restarts. The replica with the longest log
// is chosen, which is safe if each acknowledgement waited for a follower.
func (s *scenario) promote(p *Promise) *scenario {
	last, safe := s.Strikes[len(s.Strikes)-1], p.Copies > 1
	s.Operated = true
	s.Promotions = []Promotion{{
		Leader: s.Members[0][1],
		Epoch:  2,
		Safe:   safe,
		Forced: !safe,
		Moved:  true,
		From:   last.From,
		Done:   last.Until - 1,
	}}
	return s
}
