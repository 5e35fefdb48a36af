package risks

import (
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target"
)

func FailureScenarios() []string {
	return []string{contract.LeaderDies, contract.LeaderLosesDisk, contract.LeaderAlone, contract.LeaderLosesPower, contract.AllLosePower}
}

// riskSet holds one configuration's risk for each failure scenario.
type RiskSet []contract.Risk

// riskSet returns the risks that follow from the guarantee, combined with the exposures, which are
// causes of loss that no option describes.
func (p *Resolved) RiskSet(exposures []target.Exposure) RiskSet {
	loss := func(size contract.Size, reason string) contract.Risk {
		return contract.Risk{Size: size, Allowed: size, Why: reason, Reason: reason}
	}
	all := p.Guarantee.Risks(p.Nodes)
	for i, r := range all {
		if p.Guarantee.NoAcks {
			r = r.With(loss(contract.SizeInFlight, "producers do not wait for an acknowledgement"))
		}
		for _, e := range exposures {
			if slices.Contains(e.Scenarios, r.Scenario) && p.isExposed(e) && e.Size > contract.SizeNone {
				exposed := loss(e.Size, e.Reason)
				exposed.Scenario, exposed.When = r.Scenario, r.When
				r = exposed.With(r)
				if e.Size == contract.SizeUnreplicated && r.Size > e.Size && r.Size < contract.SizeWholeLog {
					// A replica can lag by any amount, so the flush interval does not bound the loss.
					r.UnflushedSeconds = 0
					r.Reason += "; " + e.Reason
					r = r.With(contract.Risk{}) // describes the loss again
				}
			}
		}
		all[i] = r
	}
	return withWipedDisks(all, exposures)
}

func (p *Resolved) isExposed(e target.Exposure) bool {
	option, value, conditional := strings.Cut(e.Unless, "=")
	return !conditional || p.Options[option] != value
}

// forScenario returns the risk in a failure scenario. A single replica has fewer scenarios: it is
// always the only in-sync replica, and its power loss is that of all replicas.
func (rs RiskSet) ForScenario(scenario string) contract.Risk {
	if i := slices.IndexFunc(rs, func(r contract.Risk) bool { return r.Scenario == scenario }); i >= 0 {
		return rs[i]
	}
	if scenario == contract.LeaderAlone {
		return rs.ForScenario(contract.LeaderLosesDisk)
	}
	return rs.ForScenario(contract.AllLosePower)
}

func (rs RiskSet) Differs(other RiskSet) bool {
	return slices.ContainsFunc(rs, func(r contract.Risk) bool { return r.Severity() != other.ForScenario(r.Scenario).Severity() })
}

func (rs RiskSet) WeakerThan(other RiskSet) bool {
	return slices.ContainsFunc(FailureScenarios(), func(scenario string) bool {
		a, b := rs.ForScenario(scenario), other.ForScenario(scenario)
		return a.Size > b.Size || a.Allowed > b.Allowed
	})
}

// withWipedDisks adds the risk of a lost disk to each failure scenario in which an exposure wipes
// the disk. An exposure is a property of the deployment that can lose data: with ephemeral storage,
// for example, a mere crash also loses the disk.
func withWipedDisks(all RiskSet, exposures []target.Exposure) RiskSet {
	disk := all.ForScenario(contract.LeaderLosesDisk)
	for _, e := range exposures {
		for i, r := range all {
			if e.WipesDisk && slices.Contains(e.Scenarios, r.Scenario) {
				wiped := disk
				wiped.Why, wiped.Reason = e.Reason, e.Reason
				all[i] = r.With(wiped)
			}
		}
	}
	return all
}

// wipesDisk reports whether a server with the exposures restarts empty.
func WipesDisk(exposures []target.Exposure) bool {
	return slices.ContainsFunc(exposures, func(e target.Exposure) bool { return e.WipesDisk })
}
