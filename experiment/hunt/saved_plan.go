// Turns a plan from the failure history into an experiment. The history is not trusted: the target, its
// program and version, and the environment are always those of the hunt.

package hunt

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/reference"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/trends/memory"
	"github.com/assay-project/assay/nemesis"
)

// specOf returns the experiment of a saved plan, or the reason why this hunt does not run it.
func (h *hunter) specOf(p *memory.Plan) (experiment.Resolved, error) {
	c := find(h.result.Configurations, func(c *Configuration) bool {
		return c.spec.Env == p.Env && c.Mode == p.Mode && c.Workload == p.Workload
	})
	if c == nil {
		return experiment.Resolved{}, fmt.Errorf("its plan needs --env %s --mode %s --workload %s", p.Env, p.Mode, p.Workload)
	}
	s := c.spec
	s.Nemesis = nil
	s.Nodes, s.Time, s.Rate, s.Clients, s.Seed = p.Nodes, p.Time, p.Rate, p.Clients, p.Seed
	s.Pinned = slices.Concat(s.Pinned, []string{"nodes", "time", "rate", "clients"})
	s.Options = maps.Collect(maps.All(h.Spec.Options))
	drawn := h.swarmValues(c, p)
	for _, name := range slices.Sorted(maps.Keys(p.Options)) {
		isDrawn := p.Options[name] != "" && slices.Contains(drawn[name], p.Options[name]) // drawing "" leaves an option unset
		if !isDrawn && !h.maySet(c, name, p.Options[name]) {
			return s, fmt.Errorf("its plan has %s=%s, which this hunt does not use", name, text.Shorten(p.Options[name], 100))
		}
		s.Options[name] = p.Options[name]
	}
	faults, err := nemesis.NewSet(h.catalog.Faults...)
	if err != nil {
		return s, err
	}
	plan, err := faults.ReadPlan(strings.NewReader(p.Faults), p.Time)
	if err == nil {
		s.Plan = experiment.PlanFile{Plan: &plan}
		err = s.Validate()
	}
	if err != nil {
		return s, fmt.Errorf("its plan is not valid: %w", err)
	}
	return s, nil
}

// swarmValues returns the values from which the target draws its sizes and intervals, given the
// plan's other options. It omits the options that the user has set.
func (su *setup) swarmValues(c *Configuration, p *memory.Plan) map[string][]string {
	own, err := su.catalog.For(su.Spec.Target)
	if err != nil || own.Targets[0].SwarmOptions == nil {
		return nil
	}
	config := target.Config{Mode: p.Mode, Nodes: p.Nodes, Options: make(map[string]string)}
	for _, o := range own.Options() {
		config.Options[o.Name] = o.Default
	}
	maps.Copy(config.Options, su.Spec.Options)
	for name, value := range p.Options {
		if su.maySet(c, name, value) {
			config.Options[name] = value
		}
	}
	values := own.Targets[0].SwarmOptions(config, p.Workload)
	for name := range su.Spec.Options {
		delete(values, name)
	}
	return values
}

// maySet reports whether a saved plan may give an option a value. An option can end up in a server's
// command line or name an address, so the user or the target must supply the value. The options of the
// reference broker can do neither.
func (su *setup) maySet(c *Configuration, name, value string) bool {
	if given, ok := su.Spec.Options[name]; ok {
		return value == given
	}
	own, err := su.catalog.For(su.Spec.Target)
	if err != nil || name == target.OptVersion {
		return false
	}
	if fixed, ok := own.Targets[0].WorkloadDefault(name); ok {
		return value == fixed
	}
	isIn := func(options map[string]string) bool { return value != "" && options[name] == value }
	isPreset := slices.ContainsFunc(own.Targets[0].Modes, func(m target.Mode) bool {
		return isIn(m.Recommended) || slices.ContainsFunc(m.Setups, func(s target.Setup) bool { return isIn(s.Options) })
	})
	declared := slices.Clone(own.Options())
	for _, w := range own.Workloads { // several can have an option, with different values
		declared = append(declared, w.Options...)
	}
	isListed := slices.ContainsFunc(declared, func(o harness.Option) bool {
		return o.Name == name && slices.Contains(slices.Concat(o.Values, o.Swarm, o.RealTimeSwarm, []string{o.Default}), value)
	})
	return su.Spec.Target == reference.Name || isIn(c.Set) || isPreset || isListed
}
