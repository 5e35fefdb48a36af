// Package target describes a system under test: its modes, options and guarantees, how its nodes
// start, and how clients connect to it. Each supported system is a subpackage.
//
// A target neither starts nodes nor checks histories. An environment, such as the simulator or
// Docker, starts the nodes that it describes, and supplies their addresses. A target must connect
// only through the dial functions that it is given, because faults do not affect other connections.
//
// In a swarm run (--nemesis swarm), the seed selects a random configuration and random faults.
package target

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/secret"
	"github.com/assay-project/assay/internal/output/usage"
)

// Target is a system that can be tested. Name, Modes, New and Promise are required.
type Target struct {
	Name string
	Doc  string // one line
	// Modes lists the system's replication modes, with the default first. At least one is required,
	// and it may have any name.
	Modes []Mode
	// Options are the options that --set accepts for the system.
	Options []harness.Option
	// Overrides returns the settings outside Options that the target changes, each with its Name,
	// Default and VendorDefault. c has the effective options. Each run prints these settings, and
	// the Options that have a VendorDefault. If Overrides is nil, the overridden settings are
	// unknown.
	Overrides func(c Config) []harness.Option
	// Configure validates a configuration, and returns the effective options: the given ones plus
	// the defaults of all others. If Configure is nil, only Option.Values are checked.
	Configure func(c Config) (map[string]string, error)
	// Implied names the options whose values follow from those in c, as from a preset. Swarm runs and
	// hunts do not vary them if the user gave that preset. Implied may be nil.
	Implied func(c Config) []string
	// New returns the System that describes one cluster. place provides the addresses of its nodes,
	// which are not running yet. Environments must call Target.System instead.
	New func(c Config, place Place) (*System, error)
	// Promise returns the guarantees of a configuration. c has the effective options, from the
	// manifest. `assay check` may call it long after the run, so it must not depend on the system's
	// code.
	Promise func(c Config) (contract.Promise, error)
	// Exemptions lists the named conditions under which Promise allows an anomaly, for `assay
	// explain`.
	Exemptions []contract.Definition
	// Timeouts returns the timeouts of a configuration, to which fault plans and scenarios scale
	// their timing. c has the effective options. If Timeouts is nil or a timeout is zero, the
	// plan's default applies. A positive Election also tells --nemesis swarm that the system elects
	// its leaders.
	Timeouts func(c Config) harness.Timeouts
	// Functions lists the operations (Op.F) that the clients support. A workload that needs any
	// other is rejected before the run. If Functions is nil, no workload is rejected.
	Functions []string
	// NoScans means that clients cannot read the log of an individual replica. The run then skips
	// its replica scans, which read and compare the replicas' logs. It is implied if Functions has
	// send but not scan.
	NoScans bool
	// Untested returns a warning for each kind of test that a replicated cluster lacks, because a user
	// has left a part of its client out. performs describes the workload. It may be nil.
	Untested func(performs func(function string) bool) []string
	// Partial reports whether each member of a replication group stores only some of the group's
	// partitions in a configuration. If so, replica scans are skipped. If Partial is nil, every
	// member stores all partitions.
	Partial func(c Config) bool
	// Only lists the workload options for which the target's clients support a single value, such
	// as batch=1. That value becomes the default, and others are rejected.
	Only map[string]string
	// Defaults overrides the defaults of some target options, keyed by workload name. For example,
	// short timeouts let a short run of the `group` workload see many rebalances.
	Defaults map[string]map[string]string
	// WorkloadDefaults overrides the defaults of workload options, in every workload that has them.
	// Swarm runs do not vary them. Each has a Name, a Value and the Line of the target's file.
	WorkloadDefaults []Setting
	// WorkloadSwarm replaces the values from which swarm runs choose (Option.Swarm) for workload options,
	// by name.
	WorkloadSwarm map[string][]string
	// Draws lists the values from which swarm runs choose (see Option.Swarm) for options that apply
	// to only one workload. It is keyed by workload name, and then by option name.
	Draws map[string]map[string][]string
	// SwarmOptions returns the values from which swarm runs choose last, such as the sizes and
	// intervals that make Events frequent. c has the effective options so far, including the
	// workload's. A key may be any that --set accepts. A value replaces an earlier random choice,
	// unless it is "" or makes the configuration invalid. SwarmOptions may be nil.
	SwarmOptions func(c Config, workload string) map[string][]string
	// DecisiveOptions has the options without which a decisive episode cannot reach its state, such as
	// dedicated controllers. Each replaces a random choice in such a run, where it is valid.
	DecisiveOptions map[string]string
	// Events lists the server events that a mode and version can reach. c has the effective options,
	// including the workload's. Events may be nil.
	Events func(c Config) []Event
	// Passes reports whether a --set key that is not in Options is passed through to the system
	// unchanged, such as an arbitrary broker property. It requires Configure. If Passes is nil, no
	// key is passed through.
	Passes func(mode, key string) bool
	// Server locates or downloads the server program. It is nil if the target needs no program, or
	// locates it itself.
	Server Server
	// CheckUpgrade rejects a Config.Upgrade for which the vendor has no rolling procedure, or warns
	// of a difference between the versions. c has the effective options. If CheckUpgrade is nil,
	// any newer version is accepted.
	CheckUpgrade func(c Config) (warning string, err error)
	// Attach returns a handle for an existing cluster. c has only the options that the user gave,
	// and no Nodes. Attach is nil if existing clusters are not supported.
	Attach func(ctx context.Context, c Config, r Remote) (*Attached, error)
	// BootstrapPort is the default port of Remote.Bootstrap, which --compose uses to find the
	// cluster. It is 0 if unknown.
	BootstrapPort int
	// ReadSettings parses the system's own configuration files, for `assay contract`. version is
	// the version that the user specified, or empty. ReadSettings is nil if this is not supported.
	ReadSettings func(files []UserFile, version string) (*Settings, error)
	// Assumptions returns the preconditions of a configuration's guarantee that configuration files
	// cannot confirm, for `assay contract`. It returns an error if the guarantee is unknown. It may
	// be nil.
	Assumptions func(Config) ([]Setting, error)
	// Changes lists the changes from which `assay contract` builds remedies, with prerequisites first
	// and the most costly last. It may include changes that are already made. If Changes is nil,
	// no remedies are given.
	Changes func(Config) []Change
	// Transactions assesses the transaction guarantee for `assay contract`, from Settings.Transactions
	// and the options of the command line. It and its result may be nil.
	Transactions func(known []Setting, flags map[string]string) (*Transactions, error)
	// Remedies returns the settings that prevent losses. c has the effective options. If Remedies
	// is nil, reports suggest none.
	Remedies func(c Config) contract.Remedies
	// LogPatterns matches the server log lines that a report may quote, the most informative first.
	// A line needs a time of day (15:04:05.000) near its start. If LogPatterns is nil, reports
	// quote no lines.
	LogPatterns func(q LogQuery) []*regexp.Regexp
}

// Mode is a replication mode of a system.
type Mode struct {
	Name string
	Doc  string // one line
	// Sizes lists the cluster sizes that --nemesis swarm chooses from. A size that is listed twice
	// is twice as likely. The default is 2 to 5, mostly 2 and 3.
	Sizes []int
	// Setups are the configurations from which --nemesis swarm chooses before it makes any other choice.
	// Their shares add up to at most 1.
	Setups []Setup
	// Recommended has the durability options that the vendor recommends for production, where they
	// differ from the safest. Some runs of a hunt use them, with only the faults that Promise covers.
	Recommended map[string]string
	// Functions, if not nil, overrides Target.Functions in this mode.
	Functions []string
}

// FunctionsIn returns the operations that clients support in a mode, or nil if they are unknown.
func (t *Target) FunctionsIn(mode string) []string {
	for _, m := range t.Modes {
		if m.Name == mode && m.Functions != nil {
			return m.Functions
		}
	}
	return t.Functions
}

// WorkloadDefault returns the value of an option in WorkloadDefaults.
func (t *Target) WorkloadDefault(name string) (value string, ok bool) {
	if i := slices.IndexFunc(t.WorkloadDefaults, func(s Setting) bool { return s.Name == name }); i >= 0 {
		return t.WorkloadDefaults[i].Value, true
	}
	return "", false
}

// Setup is a combination of cluster size and options that independent random choices
// would rarely produce. The other options are chosen as usual. A setup that conflicts with the
// command line is skipped.
type Setup struct {
	Share   float64 // fraction of seeds that use the setup, from 0 to 1
	Nodes   int     // if 0, the size is chosen at random as usual
	Options map[string]string
	// Evenly chooses the size and the other options uniformly, so that rare values are combined.
	Evenly bool
}

// Config is a configuration of a target, as on the command line.
type Config struct {
	Mode  string
	Nodes int
	// Options maps option names to values. Configure receives only the options given with --set.
	// New receives the target's effective options, and Promise also the workload's.
	Options map[string]string
	// Program is Location.Path of the target's Server. It is empty for a cluster that is never
	// started, and where nodes run from an image.
	Program string
	// Upgrade is the version that the upgrade fault installs, or nil. See ForNode.
	Upgrade *Location `json:",omitempty"`
	// ProxyClients routes clients through a proxy, which System.Requests needs.
	ProxyClients bool `json:",omitempty"`
	// Workload is the name of the run's workload, if there is one. Only New receives it.
	Workload string `json:"-"`
	// SingleConsumer means that at most one connection may consume a queue. Only New receives it.
	SingleConsumer bool `json:"-"`
	// Secrets, if set, are masked in the nodes' output. Add each password that New or a node's start
	// reads or makes up.
	Secrets *secret.Set `json:"-"`

	rollout *rollout // set by Target.System
}

// Scans reports whether the replicas of a configuration are scanned at the end of a run.
func (t *Target) Scans(c Config) bool {
	functions := t.FunctionsIn(c.Mode)
	lacksScan := slices.Contains(functions, histories.Send) && !slices.Contains(functions, histories.Scan)
	return !t.NoScans && !lacksScan && (t.Partial == nil || !t.Partial(c))
}

// CheckMode returns an error, with the valid modes, if the target has no mode of that name.
func (t *Target) CheckMode(name string) error {
	names := make([]string, len(t.Modes))
	for i, m := range t.Modes {
		names[i] = m.Name
		if m.Name == name {
			return nil
		}
	}
	return usage.BadName(name, names, "unknown mode %q of target %s", name, t.Name)
}

// Effective validates a configuration, and returns the effective options.
func (t *Target) Effective(c Config) (map[string]string, error) {
	if err := t.CheckMode(c.Mode); err != nil {
		return nil, err
	}
	if v, given := c.Options[OptVersion]; given && t.Server != nil {
		if err := CheckVersion(v); err != nil {
			return nil, err
		}
	}
	if t.Configure != nil {
		return t.Configure(c)
	}
	options := make(map[string]string)
	for _, o := range t.Options {
		if o.In(c.Mode) {
			options[o.Name] = o.Default
		}
	}
	for k, v := range c.Options {
		i := slices.IndexFunc(t.Options, func(o harness.Option) bool { return o.Name == k && o.In(c.Mode) })
		if i < 0 {
			return nil, fmt.Errorf("target %s has no option %q in mode %s", t.Name, k, c.Mode)
		}
		if err := t.Options[i].Check(v); err != nil {
			return nil, err
		}
		options[k] = v
	}
	return options, nil
}

// Check returns an error if the target is not complete.
func (t *Target) Check() error {
	switch {
	case t.Name == "":
		return errors.New("no name")
	case len(t.Modes) == 0:
		return errors.New("no modes (want at least one)")
	case t.New == nil || t.Promise == nil:
		return errors.New("it needs both New and Promise")
	case t.Passes != nil && t.Configure == nil:
		return errors.New("it has Passes, so it needs Configure")
	case t.Server != nil && !slices.ContainsFunc(t.Options, func(o harness.Option) bool { return o.Name == OptVersion }):
		return fmt.Errorf("it has a Server, so it needs the option %q", OptVersion)
	}
	for i, m := range t.Modes {
		if m.Name == "" || slices.ContainsFunc(t.Modes[:i], func(other Mode) bool { return other.Name == m.Name }) {
			return fmt.Errorf("invalid mode name %q (want a unique, non-empty name)", m.Name)
		}
	}
	return nil
}
