package experiment

import (
	"fmt"
	"maps"
	"slices"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/usage"
	"github.com/assay-project/assay/workloads/log"
)

// A --set key belongs to the target if the target lists it, else to the workload, else to an
// environment. The target may accept any other key: see Target.Passes.

// ofTarget reports whether a key goes to the target.
func (c Catalog) ofTarget(t *target.Target, w Workload, mode, key string) bool {
	return hasOption(t.Options, mode, key) ||
		t.Passes != nil && !hasOption(w.Options, mode, key) && c.environmentsWith(key) == nil && t.Passes(mode, key)
}

// knows reports whether a key belongs to the target, the workload or any environment.
func (c Catalog) knows(t *target.Target, w Workload, mode, key string) bool {
	return c.ofTarget(t, w, mode, key) || hasOption(w.Options, mode, key) || c.environmentsWith(key) != nil
}

// environmentsWith names the environments that have an option.
func (c Catalog) environmentsWith(key string) (names []string) {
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
func (p *prepared) setOptions() error {
	p.options = make(map[string]string)
	for _, o := range p.kind.Options {
		p.options[o.Name] = o.Default
	}
	for k, only := range p.target.Only {
		if hasOption(p.kind.Options, p.config.Mode, k) {
			p.options[k] = only
		}
	}
	maps.Copy(p.config.Options, p.target.Defaults[p.kind.Name])
	for _, k := range slices.Sorted(maps.Keys(p.Options)) {
		if err := p.setOption(k, p.Options[k]); err != nil {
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
		if !p.catalog.ofTarget(p.target, p.kind, p.config.Mode, k) { // the run could not be judged
			return fmt.Errorf("target %s sets option %q but does not declare it for %s mode: "+
				"add it to the target's options", p.target.Name, k, p.config.Mode)
		}
	}
	maps.Copy(p.options, effective)
	p.config.Options = effective
	p.promise, err = p.target.Promise(target.Config{Mode: p.config.Mode, Nodes: p.Nodes, Options: p.options})
	return err
}

// usesOptions reports whether a run with the given options enables the environment's options.
func (e Environment) usesOptions(set map[string]string) bool {
	return !e.OnDemand || slices.ContainsFunc(e.Options, func(o harness.Option) bool { _, is := set[o.Name]; return is })
}

// useEnvOptions enables the environment's options.
func (p *prepared) useEnvOptions() {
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
func (p *prepared) setOption(key, value string) error {
	others := slices.Concat(p.kind.Options, p.env.Options)
	i := slices.IndexFunc(others, func(o harness.Option) bool { return o.Name == key && o.In(p.config.Mode) })
	only, limited := p.target.Only[key]
	switch envs := p.catalog.environmentsWith(key); {
	case p.catalog.ofTarget(p.target, p.kind, p.config.Mode, key):
		p.config.Options[key] = value
	case i >= 0 && limited && value != only:
		return fmt.Errorf("bad option %s=%q (want %s: the clients of target %s support no other value)", key, value, only, p.target.Name)
	case i >= 0:
		p.options[key] = value
		return others[i].Check(value)
	case envs != nil:
		p.warnings = append(p.warnings, fmt.Sprintf("%s=%s had no effect: it applies only to --env %s", key, value, harness.OneOf(envs)))
	default:
		return p.unknownOption(key)
	}
	return nil
}

// turnOff disables the log workload's features that the cluster does not support, so that the
// manifest records the values in effect.
func (p *prepared) turnOff(c harness.Cluster) {
	off := func(key, value, why string) {
		if given, is := p.asked.Options[key]; is && given != value {
			p.warnings = append(p.warnings, fmt.Sprintf("%s=%s had no effect: target %s %s", key, given, p.target.Name, why))
		}
		p.options[key] = value
	}
	if p.Workload != log.Name {
		return
	}
	if _, ok := harness.Can[harness.TopicMaker](c); !ok {
		off(log.OptTopics, "1", "cannot create topics")
	}
	if can := p.target.FunctionsIn(p.config.Mode); can != nil && (!slices.Contains(can, histories.Create) || !slices.Contains(can, histories.Delete)) {
		off(log.OptRemake, "never", "cannot delete and create topics under load")
	}
}

// unknownOption returns the error for an unknown key. An invalid mode takes precedence.
func (p *prepared) unknownOption(key string) error {
	if _, err := p.target.Effective(target.Config{Mode: p.config.Mode, Nodes: p.Nodes}); err != nil {
		return err
	}
	own := slices.Concat(p.target.Options, p.kind.Options, p.env.Options)
	named := func(o harness.Option) bool { return o.Name == key }
	var workloads []string
	for i := range p.catalog.Workloads {
		if w := &p.catalog.Workloads[i]; slices.ContainsFunc(w.Options, named) {
			workloads = append(workloads, w.Name)
		}
	}
	if workloads != nil && !slices.ContainsFunc(own, named) {
		return fmt.Errorf("the %s workload has no option %q: it applies only to --workload %s",
			p.Workload, key, harness.OneOf(workloads))
	}
	return unknownOption(own, p.config.Mode, key)
}

// unknownOption returns an error that lists the valid options.
func unknownOption(all []harness.Option, mode, key string) error {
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
	return usage.BadName(key, names, "mode %s has no option %q", mode, key)
}
