package experiment

import (
	"slices"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
)

// swarmPlan generates the random fault plan of a run with --nemesis swarm. onScenario, if not nil,
// is called for each scenario (a predefined sequence of faults) that the generator includes in
// full.
func (p *Prepared) swarmPlan(onScenario func(scenario string)) (harness.Plan, error) {
	c, err := p.idleCluster()
	if err != nil {
		return harness.Plan{}, err
	}
	timeouts, err := p.planTimeouts()
	if err != nil {
		return harness.Plan{}, err
	}
	transactions := p.workloadPerforms(histories.CommitTxn)
	consumers := p.Workload == histories.ConsumerGroup || transactions && p.options["members"] != "0"
	cfg := nemesis.SwarmConfig{
		Seed: p.Seed, Cluster: c, Time: p.Time, Interval: p.Interval, Rate: p.Rate, Spares: p.faultsToAvoid(),
		Played: onScenario, Consumers: consumers, Transactions: transactions, Timeouts: timeouts,
	}
	if p.usesEpisodes() {
		return p.episodePlan(cfg)
	}
	plan, err := p.faults.SwarmPlan(cfg)
	if isExcluded := p.excludedExemptions(); err == nil && isExcluded != nil {
		plan.Strikes = p.newForecast(c).restrictToGuarantee(plan.Strikes, isExcluded)
	}
	return plan, err
}

// faultsToAvoid returns a predicate that tells the plan generator which faults to leave out, given
// their impact and whether they affect the leader. Three of four seeds avoid the faults under which
// the configuration may lose acknowledged messages, because a run that allows every loss finds no
// bug. For the other seeds, it returns nil.
func (p *Prepared) faultsToAvoid() func(impact histories.Harm, leader bool) bool {
	if nemesis.Even(p.Seed, "spares") >= 0.75 {
		return nil
	}
	mayLose := func(f contract.Facts) bool {
		exemptions, _ := p.guarantee.After(f)
		return slices.ContainsFunc(exemptions.List(), func(p contract.Permit) bool {
			// If only messages with a weak acknowledgement, such as acks=1, may be lost, the others
			// are still checked.
			return p.Class.IsLoss() && !p.NeedsRead() && p.UpTo == 0
		})
	}
	shouldAvoid := func(impact histories.Harm, leader bool) bool {
		switch impact {
		case histories.HarmUnsynced, histories.HarmBits:
			return mayLose(contract.Facts{Damages: []contract.Damage{{
				Harm: impact, Node: "n1", Led: leader, From: 1, Over: 2, Until: 3,
			}}})
		case histories.HarmLeadership:
			return mayLose(contract.Facts{Promotions: []contract.Promotion{{
				Leader: "n2", Epoch: 2, Safe: true, Moved: true, From: 1, Done: 2,
			}}})
		case histories.HarmDisk:
			return leader && p.guarantee.Copies <= 1
		}
		return false
	}
	cache := map[bool]map[histories.Harm]bool{false: {}, true: {}} // the predicate is called for every step of every scenario
	return func(impact histories.Harm, leader bool) bool {
		if _, cached := cache[leader][impact]; !cached {
			cache[leader][impact] = shouldAvoid(impact, leader)
		}
		return cache[leader][impact]
	}
}
