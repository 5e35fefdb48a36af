// Package assess implements `assay contract`. It predicts the data loss of each configuration in a
// user's files under common failure scenarios, such as a leader crash, and reports the weakest one
// with its assumptions and remedies. It runs nothing.
package assess

import (
	"maps"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/experiment"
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

	// Contract also sets these. Version, Mode, Nodes and Set describe the first configuration.
	Configurations []Evaluated `json:"configurations,omitempty"` // messages before offsets, weakest first
	Offsets        []Risk      `json:"offsets,omitempty"`        // the risks for committed consumer offsets
	// NotEvaluated are the other systems and containers in the files.
	NotEvaluated []target.Unevaluated `json:"not_evaluated,omitempty"`

	// Findings are the known bugs and risky settings that affect one of the configurations.
	Findings []KnownFinding `json:"findings,omitempty"`

	Transactions *TransactionRisks `json:"transactions,omitempty"`
}

// Evaluated is one of the configurations that a Risks report covers, such as a topic with its
// broker and producer.
type Evaluated struct {
	Name     string           `json:"name"`
	Offsets  bool             `json:"offsets,omitempty"` // it stores consumer offsets, and not messages
	Settings []target.Setting `json:"settings"`
	Loses    []string         `json:"loses"` // the failure scenarios in which it can lose data
}

// TransactionRisks describes the failures that can break the atomicity of a configuration's
// transactions.
type TransactionRisks struct {
	target.Transactions
	// Log has the results for the transaction log, and Logs its configurations. Both are set only
	// if files were given and transactions are used.
	Log  []Risk      `json:"log,omitempty"`
	Logs []Evaluated `json:"logs,omitempty"`
}

// Risk describes the possible data loss in one failure scenario, such as the leader losing its
// disk.
type Risk struct {
	contract.Risk
	Command string `json:"command"`           // injects the failure; empty if assay cannot reproduce the loss
	Weakest string `json:"weakest,omitempty"` // the name of the configuration that loses data
	// Assumed has the assumed settings for which another plausible value changes the risk.
	Assumed []target.Setting `json:"assumptions,omitempty"`
	// Warnings holds the ways to lose data that Loses does not cover, or is nil. Only Contract
	// sets it.
	Warnings *Warnings `json:"warnings,omitempty"`
	// Remedy holds the configuration changes that reduce the loss. Only Contract sets it,
	// and only if the target defines Changes.
	Remedy *Remedy `json:"remedy,omitempty"`
	// Spec is the experiment that Command runs, or nil.
	Spec *experiment.Spec `json:"-"`
}

// Of evaluates the guarantee of a spec's configuration in common failure scenarios. It runs nothing.
func Of(catalog experiment.Catalog, s experiment.Spec) (*Risks, error) {
	c, err := configure(catalog, s)
	if err != nil {
		return nil, err
	}
	r := risksHeader(c, s.Options)
	for _, risk := range c.Risks() {
		spec, command := reproduction(c, risk.Scenario)
		r.Risks = append(r.Risks, Risk{Risk: risk, Command: command, Spec: spec})
	}
	return r, nil
}

// configure returns the effective configuration of a spec, or an error if it is invalid.
func configure(c experiment.Catalog, s experiment.Spec) (*experiment.Configured, error) {
	r, err := c.ResolveOffline(s)
	if err != nil {
		return nil, err
	}
	return r.Configure()
}

func risksHeader(c *experiment.Configured, set map[string]string) *Risks {
	return &Risks{
		Target: c.TargetDef().Name, Version: c.EffectiveOptions()[target.OptVersion], Mode: c.TargetConfig().Mode, Nodes: c.Nodes,
		Set: maps.Collect(maps.All(set)), Notes: []string{},
	}
}
