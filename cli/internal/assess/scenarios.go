package assess

import (
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/target"
)

func failureScenarios() []string {
	return []string{contract.LeaderDies, contract.LeaderLosesDisk, contract.LeaderAlone, contract.LeaderLosesPower, contract.AllLosePower}
}

// riskSet holds one configuration's risk for each failure scenario.
type riskSet []contract.Risk

// risksWithExposures returns the risks that follow from the guarantee, combined with the exposures,
// which are causes of loss that no option describes.
func risksWithExposures(c *experiment.Configured, exposures []target.Exposure) riskSet {
	all := c.Risks()
	for i, r := range all {
		for _, e := range exposures {
			if slices.Contains(e.Scenarios, r.Scenario) && isExposed(c, e) && e.Size > contract.SizeNone {
				exposed := contract.Risk{Scenario: r.Scenario, When: r.When, Size: e.Size, Allowed: e.Size, Why: e.Reason, Reason: e.Reason}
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

func isExposed(c *experiment.Configured, e target.Exposure) bool {
	option, value, conditional := strings.Cut(e.Unless, "=")
	return !conditional || c.EffectiveOptions()[option] != value
}

// forScenario returns the risk in a failure scenario. A single replica has fewer scenarios: it is
// always the only in-sync replica, and its power loss is that of all replicas.
func (rs riskSet) forScenario(scenario string) contract.Risk {
	if i := slices.IndexFunc(rs, func(r contract.Risk) bool { return r.Scenario == scenario }); i >= 0 {
		return rs[i]
	}
	if scenario == contract.LeaderAlone {
		return rs.forScenario(contract.LeaderLosesDisk)
	}
	return rs.forScenario(contract.AllLosePower)
}

func (rs riskSet) differs(other riskSet) bool {
	return slices.ContainsFunc(rs, func(r contract.Risk) bool { return r.Severity() != other.forScenario(r.Scenario).Severity() })
}

func (rs riskSet) weakerThan(other riskSet) bool {
	return slices.ContainsFunc(failureScenarios(), func(scenario string) bool {
		a, b := rs.forScenario(scenario), other.forScenario(scenario)
		return a.Size > b.Size || a.Allowed > b.Allowed
	})
}

// withWipedDisks adds the risk of a lost disk to each failure scenario in which an exposure wipes
// the disk. An exposure is a property of the deployment that can lose data: with ephemeral storage,
// for example, a mere crash also loses the disk.
func withWipedDisks(all riskSet, exposures []target.Exposure) riskSet {
	disk := all.forScenario(contract.LeaderLosesDisk)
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
func wipesDisk(exposures []target.Exposure) bool {
	return slices.ContainsFunc(exposures, func(e target.Exposure) bool { return e.WipesDisk })
}
