package assess

import (
	"maps"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/risks"
	"github.com/assay-project/assay/harness/target"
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
	Spec *experiment.Spec `json:"-"`
}

// Assumptions returns the assumed settings for which another plausible value changes the risk.
func (r *Risk) Assumptions() []target.Setting {
	if r.Assumed == nil {
		return nil
	}
	return *r.Assumed
}

// Of evaluates the guarantee of a spec's configuration in common failure scenarios. It runs nothing.
func Of(c experiment.Catalog, s experiment.Spec) (*Risks, error) {
	s = c.WithDefaults(s)
	p, err := c.ResolveConfigOffline(s)
	if err != nil {
		return nil, err
	}
	r := risksHeader(p.RiskConfig(), s.Options)
	for _, risk := range p.Risks() {
		spec, command := p.Reproduction(risk.Scenario, s.Env)
		r.Risks = append(r.Risks, Risk{Risk: risk, Command: command, Spec: spec})
	}
	return r, nil
}

func risksHeader(r *risks.Resolved, set map[string]string) *Risks {
	return &Risks{
		Target: r.Target.Name, Version: r.Options[target.OptVersion], Mode: r.Config.Mode, Nodes: r.Nodes,
		Set: maps.Collect(maps.All(set)), Notes: []string{},
	}
}
