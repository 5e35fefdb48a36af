package experiment

import (
	"fmt"
	"maps"
	"slices"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/usage"
	"github.com/assay-project/assay/workloads/log"
)

// A --set key belongs to the target if the target lists it, else to the workload, else to an
// environment. The target may accept any other key: see Target.Passes.

// isTargetOption reports whether a --set key belongs to the target.
func (c Catalog) isTargetOption(t *target.Target, w Workload, mode, key string) bool {
	return hasOption(t.Options, mode, key) ||
		t.Passes != nil && !hasOption(w.Options, mode, key) && c.environmentsWithOption(key) == nil && t.Passes(mode, key)
}

// isKnownOption reports whether a key belongs to the target, the workload or any environment.
func (c Catalog) isKnownOption(t *target.Target, w Workload, mode, key string) bool {
	return c.isTargetOption(t, w, mode, key) || hasOption(w.Options, mode, key) || c.environmentsWithOption(key) != nil
}

// environmentsWithOption names the environments that have an option.
func (c Catalog) environmentsWithOption(key string) (names []string) {
	for _, e := range c.Environments {
		if slices.ContainsFunc(e.Options, func(o harness.Option) bool { return o.Name == key }) {
			names = append(names, e.Name)
		}
	}
	return names
}

func hasOption(all []harness.Option, mode, name string) bool {
	return slices.ContainsFunc(all, func(o harness.Option) bool { return o.Name == name && o.In(mode) })
}

// setOptions assigns each option to its owner, and derives the effective options and guarantee.
func (p *Prepared) setOptions() error {
	p.options = make(map[string]string)
	for _, o := range p.workloadDef.Options {
		p.options[o.Name] = o.Default
	}
	if p.Env == EnvExternal {
		maps.Copy(p.options, p.workloadDef.ExternalDefaults)
	}
	for k, fixedValue := range p.target.Only {
		if hasOption(p.workloadDef.Options, p.config.Mode, k) {
			p.options[k] = fixedValue
		}
	}
	maps.Copy(p.config.Options, p.target.Defaults[p.workloadDef.Name])
	for i := range p.target.WorkloadDefaults {
		s := &p.target.WorkloadDefaults[i]
		if _, given := p.Options[s.Name]; given || !hasOption(p.workloadDef.Options, p.config.Mode, s.Name) {
			continue
		}
		if err := p.setOption(s.Name, s.Value); err != nil {
			return fmt.Errorf("%s: line %d: %w", p.target.Name, s.Line, err)
		}
	}
	for _, k := range slices.Sorted(maps.Keys(p.Options)) {
		if err := p.setOption(k, p.catalog.secrets.Expand(p.Options[k])); err != nil {
			return err
		}
	}
	if p.env.usesOptions(p.Options) {
		p.useEnvOptions()
	}
	effective, err := p.target.Effective(p.config)
	if err != nil {
		return err
	}
	for _, k := range slices.Sorted(maps.Keys(effective)) {
		if !p.catalog.isTargetOption(p.target, p.workloadDef, p.config.Mode, k) { // the run could not be checked afterwards
			return fmt.Errorf("target %s sets option %q but does not declare it for %s mode: "+
				"add it to the target's options", p.target.Name, k, p.config.Mode)
		}
	}
	maps.Copy(p.options, effective)
	p.config.Options = effective
	p.hideEffectiveOptions()
	p.guarantee, err = p.target.Promise(target.Config{Mode: p.config.Mode, Nodes: p.Nodes, Options: p.options})
	if err != nil {
		return err
	}
	return p.chooseDisk()
}

// usesOptions reports whether a run with the given options enables the environment's options.
func (e Environment) usesOptions(set map[string]string) bool {
	return !e.OnDemand || slices.ContainsFunc(e.Options, func(o harness.Option) bool { _, ok := set[o.Name]; return ok })
}

// useEnvOptions enables the environment's options.
func (p *Prepared) useEnvOptions() {
	p.envOptions = make(map[string]string)
	for _, o := range p.env.Options {
		if _, set := p.options[o.Name]; !set {
			p.options[o.Name] = o.Default
		}
		p.envOptions[o.Name] = p.options[o.Name]
	}
}

// setOption applies one --set option. An option of another environment is only a warning, so that
// an experiment can be repeated in any environment.
func (p *Prepared) setOption(key, value string) error {
	others := slices.Concat(p.workloadDef.Options, p.env.Options)
	i := slices.IndexFunc(others, func(o harness.Option) bool { return o.Name == key && o.In(p.config.Mode) })
	fixedValue, limited := p.target.Only[key]
	switch envs := p.catalog.environmentsWithOption(key); {
	case p.catalog.isTargetOption(p.target, p.workloadDef, p.config.Mode, key):
		p.config.Options[key] = value
	case i >= 0 && limited && value != fixedValue:
		return fmt.Errorf("bad option %s=%q (want %s: the clients of target %s support no other value)",
			key, value, fixedValue, p.target.Name)
	case i >= 0:
		p.options[key] = value
		return others[i].Check(value)
	case envs != nil:
		p.warnings = append(p.warnings, fmt.Sprintf("%s=%s had no effect: it applies only to --env %s",
			key, p.Options[key], harness.OneOf(envs)))
	default:
		return p.explainUnknownOption(key)
	}
	return nil
}

// disableUnsupportedFeatures disables the log workload's features that the cluster does not
// support, so that the manifest records the values in effect.
func (p *Prepared) disableUnsupportedFeatures(c harness.Cluster) {
	disable := func(key, value, reason string) {
		if given, ok := p.requested.Options[key]; ok && given != value {
			p.warnings = append(p.warnings, fmt.Sprintf("%s=%s had no effect: target %s %s", key, given, p.target.Name, reason))
		}
		p.options[key] = value
	}
	if p.Workload != log.Name {
		return
	}
	if _, ok := harness.Can[harness.TopicMaker](c); !ok {
		disable(log.OptTopics, "1", "cannot create topics")
	}
	if supported := p.target.FunctionsIn(p.config.Mode); supported != nil &&
		(!slices.Contains(supported, histories.Create) || !slices.Contains(supported, histories.Delete)) {
		disable(log.OptRemake, "never", "cannot delete and create topics under load")
	}
}

// explainUnknownOption returns the error for an unknown key. An invalid mode takes precedence.
func (p *Prepared) explainUnknownOption(key string) error {
	if _, err := p.target.Effective(target.Config{Mode: p.config.Mode, Nodes: p.Nodes}); err != nil {
		return err
	}
	available := slices.Concat(p.target.Options, p.workloadDef.Options, p.env.Options)
	named := func(o harness.Option) bool { return o.Name == key }
	var workloads []string
	for i := range p.catalog.Workloads {
		if w := &p.catalog.Workloads[i]; slices.ContainsFunc(w.Options, named) {
			workloads = append(workloads, w.Name)
		}
	}
	if workloads != nil && !slices.ContainsFunc(available, named) {
		return fmt.Errorf("the %s workload has no option %q: it applies only to --workload %s",
			p.Workload, key, harness.OneOf(workloads))
	}
	return unknownOptionError(available, p.config.Mode, key)
}

// unknownOptionError returns an error that suggests the closest options, or else lists them all.
func unknownOptionError(all []harness.Option, mode, key string) error {
	var names []string
	for _, o := range all {
		if o.In(mode) && !slices.Contains(names, o.Name) {
			names = append(names, o.Name)
		}
		if o.Name == key && len(o.Modes) > 0 {
			return fmt.Errorf("mode %s has no option %q: it applies only to %s mode", mode, key, harness.OneOf(o.Modes))
		}
	}
	slices.Sort(names)
	if suggestion := usage.Suggestion(key, names); suggestion != "" {
		return fmt.Errorf("mode %s has no option %q%s", mode, key, suggestion)
	}
	return usage.BadName(key, names, "mode %s has no option %q", mode, key)
}
