package kafka

// This file derives what an audited topic can lose, and which changes prevent that, from the
// guarantee that also checks runs.

import (
	"slices"
	"strconv"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target"
)

// durability has the facts that decide what a topic can lose.
type durability struct {
	brokers, replicas, minISR           int
	acksAll, unclean, flushed, eligible bool
	combined                            bool // brokers are also controllers
	alone                               bool // a replicated partition now has no in-sync follower
}

// risks returns the answer for each failure scenario.
func (d durability) risks() []contract.Risk {
	s := settings{
		all:     map[string]string{optUnclean: strconv.FormatBool(d.unclean)},
		brokers: max(d.brokers, d.replicas), replicas: d.replicas, inSync: min(d.minISR, d.replicas), flushed: d.flushed,
	}
	if s.client.Acks = 1; d.acksAll {
		s.client.Acks = -1
	}
	if d.eligible {
		s.all[optEligible] = "1"
	}
	if !d.combined {
		s.controllers = 3
	}
	all := s.promise().Risks(d.replicas)
	if !d.alone {
		return all
	}
	// The followers have already left the ISR, so one more failure is enough. Even an eligible
	// leader replica is no guarantee then: it may have lost its data too.
	certain := lossLevel(all, contract.LeaderAlone) == certainLoss
	for i := range all {
		r := &all[i]
		switch {
		case lossLevel(all, r.Accident) == certainLoss:
			continue
		case r.Accident == contract.LeaderLosesDisk, r.Accident == contract.LeaderAlone:
			r.Loses = "up to the whole partition"
		case r.Accident == contract.LeaderLosesPower && !d.flushed:
			r.Loses = "unflushed records"
		default:
			continue
		}
		const reason = "a partition currently has no in-sync follower"
		r.Doubtful, r.Why, r.Reason = !certain, reason, reason
	}
	return all
}

// The results of lossLevel, from the best to the worst.
const (
	noLoss = iota
	doubtfulLoss
	certainLoss
)

func lossLevel(risks []contract.Risk, scenario string) int {
	switch i := slices.IndexFunc(risks, func(r contract.Risk) bool { return r.Accident == scenario }); {
	case i < 0 || risks[i].Loses == "":
		return noLoss
	case risks[i].Doubtful:
		return doubtfulLoss
	}
	return certainLoss
}

// improvement is a change that an operator can make.
type improvement struct {
	text  string
	apply func(*durability)
}

// improvements returns the possible changes, the most costly last.
func (d durability) improvements() []improvement {
	minISR := optInSync + "=2"
	if d.replicas == 2 {
		minISR += " (with a third replica, to stay writable)"
	}
	return []improvement{
		{"restore the ISR", func(d *durability) { d.alone = false }},
		{optAcks + "=all", func(d *durability) { d.acksAll = true }},
		{optUnclean + "=false", func(d *durability) { d.unclean = false }},
		{optReplicas + "=3", func(d *durability) { d.replicas = max(d.replicas, 3) }},
		{minISR, func(d *durability) { d.minISR = max(d.minISR, 2) }},
		{optEligible + "=1 (Kafka 4.0 or newer)", func(d *durability) { d.eligible = true }},
		{"dedicated controllers", func(d *durability) { d.combined = false }},
		{optFlush + "=1", func(d *durability) { d.flushed = true }},
	}
}

// advise returns the risks, each with a minimal set of changes that removes it.
func (d durability) advise() (all []target.AuditRisk) {
	for _, r := range d.risks() {
		prevent := func(changes []improvement) bool {
			changed := d
			for _, c := range changes {
				c.apply(&changed)
			}
			return lossLevel(changed.risks(), r.Accident) == noLoss
		}
		risk := target.AuditRisk{Risk: r}
		if needed := d.improvements(); r.Loses != "" && prevent(needed) {
			for i := len(needed) - 1; i >= 0; i-- {
				if fewer := slices.Concat(needed[:i], needed[i+1:]); prevent(fewer) {
					needed = fewer
				}
			}
			for _, c := range needed {
				risk.Change = append(risk.Change, c.text)
			}
		}
		all = append(all, risk)
	}
	return all
}

// exposure ranks a group: unreplicated topics are the weakest, then those that lose data in the
// most common failures.
func exposure(g *target.AuditGroup) []int {
	rank := []int{noLoss}
	if g.Topics[0].Replicas == 1 {
		rank[0] = certainLoss
	}
	var risks []contract.Risk
	for i := range g.Risks {
		risks = append(risks, g.Risks[i].Risk)
	}
	for _, scenario := range []string{
		contract.LeaderDies, contract.LeaderLosesDisk, contract.LeaderLosesPower, contract.LeaderAlone, contract.AllLosePower,
	} {
		rank = append(rank, lossLevel(risks, scenario))
	}
	return rank
}
