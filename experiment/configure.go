// Derives the options, guarantee and workload of an experiment from its components and settings.

package experiment

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/nemesis"
)

// Configured is a Resolved with its components, effective options and guarantee.
type Configured struct {
	Resolved

	// Set by lookUpComponents.
	env         Environment
	target      *target.Target
	workloadDef Workload
	faults      *nemesis.Set

	// Set by configure.
	config     target.Config     // the target's mode and effective options
	options    map[string]string // effective options of target, workload and environment, with placeholders
	envOptions map[string]string // nil: not in effect, see Environment.OnDemand
	guarantee  contract.Promise
	workload   harness.Workload
}

// Configure derives the effective options and the guarantee. It makes no random choice and no plan.
func (r Resolved) Configure() (*Configured, error) {
	p, err := r.configured()
	if err != nil {
		return nil, err
	}
	return &p.Configured, nil
}

func (r Resolved) configured() (*Prepared, error) {
	p, err := r.lookUpComponents()
	if err != nil {
		return nil, err
	}
	return p, p.configure()
}

// TargetDef returns the target that the spec names.
func (c *Configured) TargetDef() *target.Target { return c.target }

// TargetConfig returns the mode, the node count and the effective options of the target.
func (c *Configured) TargetConfig() target.Config { return c.config }

// EffectiveOptions returns the values of all options of the target, the workload and the
// environment. The caller must not change them.
func (c *Configured) EffectiveOptions() map[string]string { return c.options }

// Guarantee returns what the configuration guarantees.
func (c *Configured) Guarantee() *contract.Promise { return &c.guarantee }

// configure derives the effective options, the guarantee and the workload. For an existing cluster,
// it first reads that cluster's configuration.
func (p *Prepared) configure() (err error) {
	defer func() { err = p.catalog.secrets.MaskError(err) }() // a target may quote an option that it rejects
	defer harness.Guard("a catalog entry", &err)
	defaultMode := p.target.Modes[0].Name
	p.config = target.Config{
		Mode:    cmp.Or(p.Mode, defaultMode),
		Nodes:   p.Nodes,
		Options: make(map[string]string),
		Upgrade: p.upgrade(),
	}
	if p.Mode == defaultMode {
		p.Mode, p.requested.Mode = "", "" // printed commands omit the default mode
	}
	if err := p.attach(); err != nil {
		return err
	}
	if err := cmp.Or(p.setOptions(), p.checkProgram()); err != nil {
		return err
	}
	if err := p.configureUpgrade(); err != nil {
		return err
	}
	if err := p.makeWorkload(); err != nil {
		return err
	}
	p.warnings = append(p.warnings, p.untestedParts()...)
	return nil
}

// UntestedParts returns what no run of the spec can test, because its client lacks a part.
func (r Resolved) UntestedParts() ([]string, error) {
	r.Nemesis = []string{nemesis.Standard}
	p, err := r.Prepare()
	if err != nil {
		return nil, err
	}
	return p.untestedParts(), nil
}

// untestedParts returns target.Target.Untested for the run.
func (p *Prepared) untestedParts() []string {
	if p.target.Untested == nil || p.Nodes == 1 {
		return nil
	}
	return p.target.Untested(p.workloadPerforms)
}

// checkProgram rejects a --program that would not be used.
func (p *Prepared) checkProgram() error {
	switch {
	case p.Program == "" || p.needsServer():
		return nil
	case p.target.Server == nil:
		return fmt.Errorf("--program: target %s has no configurable executable, so omit this flag", p.target.Name)
	}
	return fmt.Errorf("--program: --env %s does not run local executables, so omit one of the two flags", p.Env)
}

// makeWorkload creates the workload, and rejects it if the target's clients lack one of its
// operations.
func (p *Prepared) makeWorkload() (err error) {
	supported := p.target.FunctionsIn(p.config.Mode)
	config := WorkloadConfig{
		Options: p.catalog.revealOptions(p.options), NoScans: !p.target.Scans(p.config), Functions: supported, Queue: p.guarantee.Queue,
		IsExternal: p.Env == EnvExternal,
	}
	if p.workload, err = p.workloadDef.New(config); err != nil {
		return err
	}
	if p.workload == nil {
		return fmt.Errorf("workload %s: New returned nil", p.Workload)
	}
	for _, f := range p.workload.Functions() {
		if p.Remote.Topic != "" && !allowedOnUserTopic(f.Name) {
			return fmt.Errorf("--topic cannot be used with the %s workload: assay performs no %q operation on your topic",
				p.Workload, f.Name)
		}
		if supported != nil && !slices.Contains(supported, f.Name) {
			return fmt.Errorf("workload %s needs the %q operation, but target %s supports only %s: choose another --workload or --target",
				p.Workload, f.Name, p.target.Name, strings.Join(supported, ", "))
		}
	}
	return nil
}
