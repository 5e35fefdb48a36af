package experiment

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
)

// Catalog lists the parts that an experiment can choose from. To add your own, append them to the
// lists of Standard. A catalog is a value: nothing is registered globally.
type Catalog struct {
	// Program is the name of the binary in the commands that are printed. "": assay.
	Program      string
	Targets      []*target.Target
	Workloads    []Workload
	Faults       []nemesis.Kind
	Environments []Environment
	// Packed lets long runs be judged in a third of the memory, and checkers run at the same time.
	// Checkers then get a run of recorded.ReadPacked, whose node events only NodeLog has, and
	// Result.History is nil. All parts that come with assay can do that.
	Packed bool
}

// Workload is a kind of load, with the rules by which its histories are judged.
type Workload struct {
	Name string
	Doc  string // one line
	// Options are the keys of --set that the workload has, beside those of the target. If both have
	// a key, the target decides which values are allowed.
	Options []harness.Option
	// New makes the workload of one run.
	New func(c WorkloadConfig) (harness.Workload, error)
	// Judging returns the rules for judging a history. The terms say what the configuration still
	// promises after the faults of the run.
	Judging func(t contract.Terms) judge.Rules
}

// WorkloadConfig is the input of Workload.New.
type WorkloadConfig struct {
	Options map[string]string // all effective options, of the target and of the workload
	NoScans bool              // the target cannot tell what one replica holds
	// Functions are the ops that the target's clients support; nil: unknown.
	Functions []string
}

// Environment is a place where a cluster can run.
type Environment struct {
	Name string
	Doc  string // one line
	// Virtual says that a cluster runs in a synctest bubble: in a child process, or within a test.
	Virtual bool
	// NoProgram says that its nodes run no program of this machine: they come from images, or run
	// already. So nothing is fetched for them.
	NoProgram bool
	// Options are the keys of --set that the environment has. In other environments they have no
	// effect.
	Options []harness.Option
	// OnDemand says that Options switch on abilities that have a price. They are in force only if
	// the run sets one of them, or names a fault that is impossible without them.
	OnDemand bool
	// New returns a cluster that is not started, and a function that closes what New opened. The
	// function may be nil.
	New func(c ClusterConfig) (harness.Cluster, func() error, error)
	// Available returns an error if no cluster can be started now. nil: one always can.
	Available func(ctx context.Context) error
	// Lacks tries what only some faults need, and returns one sentence for each thing that this
	// machine lacks. nil: an available environment can do all that it offers.
	Lacks func(ctx context.Context) ([]string, error)
	// Clean removes what runs left behind when their process ended early. nil: they leave nothing.
	Clean func(ctx context.Context, opts CleanOptions) ([]Leftover, error)
	// Left returns what Clean would, and changes nothing. opts.PID is 0. nil: that cannot be told.
	Left func(ctx context.Context, opts CleanOptions) ([]Leftover, error)
}

// ClusterConfig is the input of Environment.New.
type ClusterConfig struct {
	Target *target.Target
	Config target.Config
	// Options has all options of the environment, with the values in force. It is empty if
	// they are not: see Environment.OnDemand.
	Options map[string]string
	Seed    uint64
	// Run is where the logs go. nil: the cluster is never started, only asked for its abilities.
	Run *histories.Run
	// Trace asks for more detailed logs of the nodes. It must not change what the nodes do.
	Trace bool
}

// CleanOptions say what Environment.Clean removes.
type CleanOptions struct {
	PID   int  // remove only what this process made; 0: any process
	Force bool // also remove what belongs to processes that are alive or cannot be inspected
	// Targets are those of the catalog. They remove topics from clusters that run already.
	Targets []*target.Target
}

// Leftover is something that a run left behind, such as a container.
type Leftover struct {
	Kind string // container, directory, ...
	Name string
	Kept bool // not removed: its run is going on, or was started elsewhere
}

// Entry is a name with its description, as `assay list` prints it.
type Entry struct{ Name, Doc string }

// IsVirtual reports whether an environment runs in a synctest bubble. It is false for an unknown
// environment.
func (c Catalog) IsVirtual(env string) bool {
	e, err := c.environment(env)
	return err == nil && e.Virtual
}

// EnvironmentNames returns the names of the environments.
func (c Catalog) EnvironmentNames() []string {
	return each(c.Environments, func(e Environment) string { return e.Name })
}

// EnvironmentEntries lists the environments with their descriptions.
func (c Catalog) EnvironmentEntries() []Entry {
	return each(c.Environments, func(e Environment) Entry { return Entry{e.Name, e.Doc} })
}

// For returns the catalog with only one target, and the workloads that its clients can do. Its
// lists then have only what goes with that target.
func (c Catalog) For(name string) (Catalog, error) {
	t, err := c.target(name)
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
	return each(c.Workloads, func(w Workload) Entry { return Entry{w.Name, w.Doc} })
}

// TargetEntries lists the targets, which are the systems that can be tested.
func (c Catalog) TargetEntries() []Entry {
	return each(c.Targets, func(t *target.Target) Entry { return Entry{t.Name, t.Doc} })
}

// Options lists the keys of --set, sorted by name: the options of the targets, and those of the
// workloads and environments that no target has.
func (c Catalog) Options() []harness.Option {
	var all []harness.Option
	for _, t := range c.Targets {
		for _, o := range t.Options {
			if len(o.Modes) == 0 {
				o.Modes = each(t.Modes, func(m target.Mode) string { return m.Name })
			}
			all = append(all, o)
		}
	}
	add := func(options []harness.Option, of ...string) {
		for _, o := range options {
			if slices.ContainsFunc(all, func(known harness.Option) bool { return known.Name == o.Name }) {
				continue
			}
			if len(c.Targets) == 1 && c.Targets[0].Only[o.Name] != "" {
				o.Default, o.Allowed = c.Targets[0].Only[o.Name], ""
				o.Values = []string{o.Default}
			}
			o.Modes = of
			all = append(all, o)
		}
	}
	for _, w := range c.Workloads {
		add(w.Options, "workload "+w.Name)
	}
	for _, e := range c.Environments {
		for _, o := range e.Options {
			add([]harness.Option{o}, each(c.environmentsWith(o.Name), func(name string) string { return "environment " + name })...)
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
// supports it there in at least one mode.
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
		faults, err := set.Faults(info.Name)
		if err != nil {
			return nil, err
		}
		entry := FaultEntry{Info: spellable(set, info)}
		for _, env := range c.EnvironmentNames() {
			if slices.ContainsFunc(clusters[env], func(cl harness.Cluster) bool { return faults[0].Supports(cl) == nil }) {
				entry.Envs = append(entry.Envs, env)
			}
		}
		all = append(all, entry)
	}
	return all, nil
}

// idleClusters are clusters of all targets and modes that live in an environment. What cannot be
// made there (an environment that this machine lacks, a target that does not run in it) has no
// abilities.
func (c Catalog) idleClusters(env Environment) []harness.Cluster {
	const nodes = 4 // enough for every role and shape
	var all []harness.Cluster
	for _, t := range c.Targets {
		for _, m := range t.Modes {
			p := prepared{env: env, envOptions: make(map[string]string), target: t, config: target.Config{Mode: m.Name, Nodes: nodesFor(t, m.Name, nodes)}}
			for _, o := range env.Options {
				p.envOptions[o.Name] = o.Default
			}
			var err error
			if p.config.Options, err = t.Effective(p.config); err != nil {
				continue
			}
			if cl, err := p.idleCluster(); err == nil {
				all = append(all, cl)
			}
		}
	}
	return all
}

// spellable leaves what can be written: a role may be there only as the default of a fault without
// one, and a shape may be combined.
func spellable(set *nemesis.Set, info nemesis.Info) nemesis.Info {
	can := func(text string) bool {
		_, err := set.Parse(text)
		return err == nil
	}
	info.Roles = slices.DeleteFunc(slices.Clone(info.Roles), func(role string) bool { return !can(info.Name + ":" + role) })
	const withClients = "with-clients"
	if can(info.Name + "/" + withClients) {
		info.Shapes = append(slices.Clone(info.Shapes), withClients)
	}
	return info
}

// each returns what f makes of each element.
func each[T, R any](all []T, f func(T) R) []R {
	var results []R
	for _, one := range all {
		results = append(results, f(one))
	}
	return results
}

// find returns the entry of a name. what is what is looked for, for the error.
func find[T any](all []T, what, wanted string, name func(T) string) (T, error) {
	if i := slices.IndexFunc(all, func(t T) bool { return name(t) == wanted }); i >= 0 {
		return all[i], nil
	}
	var none T
	return none, fmt.Errorf("unknown %s %q (want %s)", what, wanted, harness.OneOf(each(all, name)))
}

func (c Catalog) target(name string) (*target.Target, error) {
	return find(c.Targets, "target", name, func(t *target.Target) string { return t.Name })
}

// workload returns a workload whose rules include those that hold for every workload.
func (c Catalog) workload(name string) (Workload, error) {
	w, err := find(c.Workloads, "workload", name, func(w Workload) string { return w.Name })
	if w.Judging != nil {
		w.Judging = withImpossible(w.Judging)
	}
	return w, err
}

func (c Catalog) environment(name string) (Environment, error) {
	return find(c.Environments, "environment", name, func(e Environment) string { return e.Name })
}
