// The lists that `assay list` prints.

package experiment

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/nemesis"
)

// Entry is a name with its description, as `assay list` prints it.
type Entry struct{ Name, Doc string }

// EnvironmentNames returns the names of the environments.
func (c Catalog) EnvironmentNames() []string {
	return mapSlice(c.Environments, func(e Environment) string { return e.Name })
}

// EnvironmentEntries lists the environments with their descriptions.
func (c Catalog) EnvironmentEntries() []Entry {
	return mapSlice(c.Environments, func(e Environment) Entry { return Entry{e.Name, e.Doc} })
}

// For returns the catalog restricted to one target and the workloads that it supports.
func (c Catalog) For(name string) (Catalog, error) {
	t, err := c.TargetOf(Spec{Target: name})
	if err != nil {
		return c, err
	}
	c.Targets = []*target.Target{t}
	all := c
	c.Workloads = slices.DeleteFunc(slices.Clone(c.Workloads), func(w Workload) bool {
		return !slices.ContainsFunc(t.Modes, func(m target.Mode) bool { return all.workloadFor(t, m.Name, w.Name) == w.Name })
	})
	return c, nil
}

// Modes lists the modes of all targets. The description names the target, except for the first one.
func (c Catalog) Modes() []Entry {
	var all []Entry
	for i, t := range c.Targets {
		for _, m := range t.Modes {
			doc := m.Doc
			if i > 0 {
				doc = fmt.Sprintf("target %s: %s", t.Name, doc)
			}
			all = append(all, Entry{m.Name, doc})
		}
	}
	return all
}

// WorkloadEntries lists the workloads.
func (c Catalog) WorkloadEntries() []Entry {
	return mapSlice(c.Workloads, func(w Workload) Entry { return Entry{w.Name, w.Doc} })
}

// TargetEntries lists the targets, which are the systems that can be tested.
func (c Catalog) TargetEntries() []Entry {
	return mapSlice(c.Targets, func(t *target.Target) Entry { return Entry{t.Name, t.Doc} })
}

// Options lists the keys of --set, sorted by name: the options of the targets, and those of the
// workloads and environments that no target has.
func (c Catalog) Options() []harness.Option {
	var all []harness.Option
	for _, t := range c.Targets {
		for _, o := range t.Options {
			if len(o.Modes) == 0 {
				o.Modes = mapSlice(t.Modes, func(m target.Mode) string { return m.Name })
			}
			all = append(all, o)
		}
	}
	add := func(options []harness.Option, scopes ...string) {
		for _, o := range options {
			if slices.ContainsFunc(all, func(known harness.Option) bool { return known.Name == o.Name }) {
				continue
			}
			if len(c.Targets) == 1 {
				value, _ := c.Targets[0].WorkloadDefault(o.Name)
				o.Default = cmp.Or(value, o.Default)
			}
			if len(c.Targets) == 1 && c.Targets[0].Only[o.Name] != "" {
				o.Default, o.Allowed = c.Targets[0].Only[o.Name], ""
				o.Values = []string{o.Default}
			}
			o.Modes = scopes
			all = append(all, o)
		}
	}
	for _, w := range c.Workloads {
		add(w.Options, "workload "+w.Name)
	}
	for _, e := range c.Environments {
		for _, o := range e.Options {
			add([]harness.Option{o}, mapSlice(c.environmentsWithOption(o.Name), func(name string) string {
				return "environment " + name
			})...)
		}
	}
	slices.SortStableFunc(all, func(a, b harness.Option) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// FaultEntry is a fault with the environments in which it is possible.
type FaultEntry struct {
	nemesis.Info
	Envs []string
}

// FaultEntries lists the faults. A fault is possible in an environment if at least one target
// supports one of its variants there in at least one mode.
func (c Catalog) FaultEntries() ([]FaultEntry, error) {
	set, err := nemesis.NewSet(c.Faults...)
	if err != nil {
		return nil, err
	}
	clusters := make(map[string][]harness.Cluster)
	for _, env := range c.Environments {
		clusters[env.Name] = c.idleClusters(env)
	}
	var all []FaultEntry
	for _, info := range set.Infos() {
		faults, err := set.Faults(append(mapSlice(info.Shapes, func(s string) string { return info.Name + "/" + s }),
			info.Name)...)
		if err != nil {
			return nil, err
		}
		supports := func(cl harness.Cluster) bool {
			return slices.ContainsFunc(faults, func(f harness.Fault) bool { return f.Supports(cl) == nil })
		}
		entry := FaultEntry{Info: withParsableVariants(set, info)}
		for _, env := range c.EnvironmentNames() {
			if slices.ContainsFunc(clusters[env], supports) {
				entry.Envs = append(entry.Envs, env)
			}
		}
		all = append(all, entry)
	}
	return all, nil
}

// idleClusters returns an unstarted cluster for each target and mode, to query its capabilities. It
// skips clusters that cannot be created, because this machine lacks the environment or the target
// does not run in it.
func (c Catalog) idleClusters(env Environment) []harness.Cluster {
	const nodes = 4 // enough for every role and variant
	var all []harness.Cluster
	for _, t := range c.Targets {
		for _, m := range t.Modes {
			p := Prepared{Configured: Configured{
				env:        env,
				envOptions: make(map[string]string),
				target:     t,
				config:     target.Config{Mode: m.Name, Nodes: nodesFor(t, m.Name, nodes)},
			}}
			for _, o := range env.Options {
				p.envOptions[o.Name] = o.Default
			}
			var err error
			if p.config.Options, err = t.Effective(p.config); err != nil {
				continue
			}
			p.config.Upgrade = &target.Location{Version: p.config.Options[target.OptVersion]} // any version shows the capability
			if cl, err := p.idleCluster(); err == nil {
				all = append(all, cl)
			}
		}
	}
	return all
}

// withParsableVariants adjusts a fault's description to the syntax that --nemesis accepts. It
// removes roles that exist only as an implicit default, and adds the with-clients variant if the
// fault supports it.
func withParsableVariants(set *nemesis.Set, info nemesis.Info) nemesis.Info {
	parses := func(text string) bool {
		_, err := set.Parse(text)
		return err == nil
	}
	info.Roles = slices.DeleteFunc(slices.Clone(info.Roles), func(role string) bool { return !parses(info.Name + ":" + role) })
	const withClients = "with-clients"
	if parses(info.Name + "/" + withClients) {
		info.Shapes = append(slices.Clone(info.Shapes), withClients)
	}
	return info
}
