package nemesis

// This file plans the standard test and the closing crash from the decisive episodes.

import (
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
)

// Values of --nemesis that name no fault.
const (
	Standard = "standard" // the standard test, which is the default
	None     = "none"     // no fault
)

// ClosingCrash is the Scenario of the steps in harness.Plan.Closing.
const ClosingCrash = "closing-crash"

const (
	// minControl is the shortest harness.Plan.Control of a standard test.
	minControl = 3 * time.Second
	// briefLeadTime is the load before each episode of a standard test, and before a closing crash.
	briefLeadTime = 300 * time.Millisecond
)

// StandardPlan returns a plan with a period without faults, followed by the decisive episodes that
// cfg.Selected names. It may name one several times. The period takes what they leave of the load's duration.
// The plan has only the episodes that the cluster supports and the guarantee covers, but all are described.
func (s *Set) StandardPlan(cfg DecisiveConfig, load time.Duration) (plan harness.Plan, described []DecisiveEpisode) {
	plan = harness.Plan{Seed: cfg.Seed, Strikes: []harness.Strike{}, Scans: hasCapability[harness.Simulator](cfg.Cluster)}
	cfg.leadTime = briefLeadTime
	// The most important of the final episodes comes last, where it also tests the writes after the others.
	final := slices.DeleteFunc(decisiveDefinitions(), func(d decisiveDefinition) bool { return !d.isFinal })
	slices.Reverse(final)
	others := slices.DeleteFunc(decisiveDefinitions(), func(d decisiveDefinition) bool { return d.isFinal })
	for _, definition := range append(others, final...) {
		for _, name := range cfg.Selected {
			if name != definition.name {
				continue
			}
			cfg.Seed++ // a repeated episode makes other random choices
			e := s.addDecisive(&plan, &cfg, definition)
			described, load = append(described, e), load-e.Duration
		}
	}
	plan.Control = max(minControl, load)
	return plan, described
}

// ClosingSteps returns the value of harness.Plan.Closing: the hardest crash of all nodes that the guarantee
// covers, or nil if it covers none.
func (s *Set) ClosingSteps(cfg DecisiveConfig) []harness.Strike {
	var plan harness.Plan
	cfg.leadTime = briefLeadTime
	s.addDecisive(&plan, &cfg, decisiveDefinition{name: ClosingCrash, write: (*episodeDraft).crashAll, isFinal: true})
	return slices.Clip(plan.Strikes)
}

// NewClosing returns the nemesis for harness.Test.Closing.
func (s *Set) NewClosing(plan harness.Plan, servers Servers) (*Nemesis, error) {
	n, err := s.New(harness.Plan{Seed: plan.Seed, Strikes: plan.Closing})
	if err != nil {
		return nil, err
	}
	n.servers = servers
	n.numberOffset = 1_000_000 // more than a day of injections
	return n, nil
}
