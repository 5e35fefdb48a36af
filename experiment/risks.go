package experiment

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/internal/risks"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/workloads/log"
)

// Risks describes the data that a configuration can lose. `assay contract --json` prints it.
type Risks struct {
	Target  string            `json:"target"`
	Version string            `json:"version,omitempty"`
	Mode    string            `json:"mode"`
	Nodes   int               `json:"nodes"`
	Set     map[string]string `json:"set"` // the options that were given, or read from files
	Notes   []string          `json:"notes"`
	Risks   []Risk            `json:"risks"`

	// Catalog.Contract also sets these. Version, Mode, Nodes and Set describe the first configuration.
	Configurations []Evaluated `json:"configurations,omitempty"` // messages before offsets, weakest first
	Offsets        []Risk      `json:"offsets,omitempty"`        // the risks for committed consumer offsets
	// NotEvaluated are the other systems and containers in the files.
	NotEvaluated []target.Unevaluated `json:"not_evaluated,omitempty"`

	// Findings are the known bugs and risky settings that affect one of the configurations.
	Findings []KnownFinding `json:"findings,omitempty"`

	Transactions *TransactionRisks `json:"transactions,omitempty"`
}

// Risk describes the possible data loss in one failure scenario, such as the leader losing its
// disk.
type Risk struct {
	contract.Risk
	Command string `json:"command"`           // injects the failure; empty if assay cannot reproduce the loss
	Weakest string `json:"weakest,omitempty"` // the name of the configuration that loses data
	// Assumed holds the result of Assumptions, or is nil. The pointer keeps Risk comparable.
	Assumed *[]target.Setting `json:"assumptions,omitempty"`
	// Warnings holds the ways to lose data that Loses does not cover, or is nil. Only Catalog.Contract
	// sets it.
	Warnings *Warnings `json:"warnings,omitempty"`
	// Remedy holds the configuration changes that reduce the loss. Only Catalog.Contract sets it,
	// and only if the target defines Changes.
	Remedy *Remedy `json:"remedy,omitempty"`
	// Spec is the experiment that Command runs, or nil.
	Spec *Spec `json:"-"`
}

// Assumptions returns the assumed settings for which another plausible value changes the risk.
func (r *Risk) Assumptions() []target.Setting {
	if r.Assumed == nil {
		return nil
	}
	return *r.Assumed
}

// Risks evaluates the guarantee of a spec's configuration in common failure scenarios. It runs nothing.
func (c Catalog) Risks(s Spec) (*Risks, error) {
	s = c.withDefaults(s)
	p, err := c.resolveConfigOffline(s)
	if err != nil {
		return nil, err
	}
	r := risksHeader(p.riskConfig(), s.Options)
	for _, risk := range p.risks() {
		spec, command := p.reproduction(risk.Accident, s.Env)
		r.Risks = append(r.Risks, Risk{Risk: risk, Command: command, Spec: spec})
	}
	return r, nil
}

// resolveConfigOffline resolves a spec's configuration without probing any environment.
func (c Catalog) resolveConfigOffline(s Spec) (*resolvedSpec, error) {
	pinned := s
	pinned.Pinned = append(slices.Clip(s.Pinned), settingEnv)
	fitted, err := c.Fit(pinned)
	if err != nil {
		return nil, err
	}
	fitted.Pinned = s.Pinned
	return c.resolveConfig(fitted)
}

func (p *resolvedSpec) riskConfig() *risks.Resolved {
	return &risks.Resolved{
		Target: p.target, Config: p.config, Nodes: p.Nodes, Stated: p.Options, Options: p.options, Guarantee: p.guarantee,
	}
}

// risks returns the loss that the configuration allows in each failure scenario.
func (p *resolvedSpec) risks() []contract.Risk { return p.riskConfig().Risks() }

func risksHeader(r *risks.Resolved, set map[string]string) *Risks {
	return &Risks{
		Target: r.Target.Name, Version: r.Options[target.OptVersion], Mode: r.Config.Mode, Nodes: r.Nodes,
		Set: maps.Collect(maps.All(set)), Notes: []string{},
	}
}

// scenarioFaultOrPlan returns either the fault or the built-in plan that produces a failure
// scenario in a replication group of the given size.
func (c Catalog) scenarioFaultOrPlan(scenario string, nodes int) (fault, plan string) {
	switch {
	case scenario == contract.AllLosePower:
		return c.crashFault(histories.HarmUnsynced) + ":all", ""
	case scenario == contract.LeaderLosesPower:
		return c.crashFault(histories.HarmUnsynced) + ":leader", ""
	case scenario == contract.LeaderAlone:
		return "", fmt.Sprintf("%s-of-%d", scenario, min(nodes, 3))
	case nodes == 1 && scenario == contract.LeaderDies:
		return c.crashFault(histories.HarmNone), ""
	case nodes == 1:
		return c.crashFault(histories.HarmDisk), ""
	}
	return "", scenario
}

// crashFault returns the name of the first fault that only crashes a node, with the given impact. If
// the catalog has none, it names the built-in one.
func (c Catalog) crashFault(impact histories.Harm) string {
	kinds := slices.Concat(c.Faults, nemesis.Stock())
	return kinds[slices.IndexFunc(kinds, func(k nemesis.Kind) bool {
		crashes := k.Downs && !k.Restarts && !k.Freezes
		return crashes && k.Harm == impact && k.Traits&^histories.Crashes == 0
	})].Name
}

// reproduction returns the experiment that injects a failure scenario in an environment, and its
// command.
func (p *resolvedSpec) reproduction(scenario, env string) (*Spec, string) {
	s := p.Spec
	s.Env, s.Options = env, maps.Clone(s.Options)
	groups := max(p.guarantee.Groups, 1)
	fault, plan := p.catalog.scenarioFaultOrPlan(scenario, s.Nodes/groups)
	s.Nemesis, s.Plan, s.Clients = nil, PlanFile{File: plan}, 40
	if fault != "" { // many clients keep writes in flight
		s.Nemesis = []string{fault}
	} else {
		s.Time = 25 * time.Second
		if s.Workload == log.Name { // one partition, so that "the leader" is unambiguous
			s.Options = withOption(withOption(s.Options, log.OptPartitions, "1"), "topics", "1")
		}
	}
	if scenario == contract.LeaderAlone {
		// Replicas leave the ISR only while the controllers have a majority without them, so use a
		// dedicated controller.
		dedicated := s
		dedicated.Options = withOption(s.Options, "controllers", "1")
		if _, err := p.catalog.resolveConfig(withEnv(dedicated, p.Env)); err == nil && p.options["controllers"] == "0" {
			s = dedicated
		}
		s = withMaxNodes(s, 3*groups)
	}
	return &s, strings.TrimSuffix(s.command(p.catalog), " --seed 0")
}

// withMaxNodes limits a spec's node count. If it removes nodes, it also lowers replica-count
// options to 3, the resulting size of a replication group.
func withMaxNodes(s Spec, nodes int) Spec {
	originalNodes := s.Nodes
	if originalNodes <= nodes {
		return s
	}
	s.Nodes = nodes
	replicaCountKey := regexp.MustCompile(`(?i)replicas$|replication.factor$|copies$|in-sync$`)
	for key, value := range s.Options {
		if n, _ := strconv.Atoi(value); n > 3 && n <= originalNodes && replicaCountKey.MatchString(key) {
			s.Options = withOption(s.Options, key, "3")
		}
	}
	return s
}

func withEnv(s Spec, env string) Spec {
	s.Env = env
	return s
}

// uncoveredScenarios returns the failure scenarios in which the guarantee allows data loss. They
// are reported with a valid verdict.
func (c Catalog) uncoveredScenarios(p *contract.Promise, m *harness.Manifest) []judge.NotPromised {
	all := []judge.NotPromised{}
	for _, r := range p.Risks(m.Nodes) {
		if r.Loses == "" {
			continue
		}
		flag := "--nemesis "
		fault, plan := c.scenarioFaultOrPlan(r.Accident, m.Nodes/max(p.Groups, 1))
		if fault == "" {
			flag = "--plan "
		}
		risk := judge.NotPromised{Accident: r.Accident, When: r.When}
		if c.canInject(m, fault, plan) {
			risk.Try = flag + fault + plan
		}
		all = append(all, risk)
	}
	return all
}

// canInject reports whether the environment of a run supports a fault, or else a built-in plan.
func (c Catalog) canInject(m *harness.Manifest, fault, plan string) bool {
	if m.Env == EnvSim || m.Env == EnvExternal { // validation would connect to an external cluster
		return m.Env == EnvSim
	}
	s := c.faultlessSpec(m)
	var err error
	if fault != "" {
		s.Nemesis = []string{fault}
	} else {
		s.Plan, err = c.ReadPlan(plan)
	}
	return err == nil && c.Validate(s) == nil
}
