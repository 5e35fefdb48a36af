package experiment

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/workloads/log"
)

// mostSettings is the limit of a broker's configuration file.
const mostSettings = 1 << 20

// Risks says what a configuration can lose. `assay contract --json` prints it.
type Risks struct {
	Target  string            `json:"target"`
	Version string            `json:"version,omitempty"`
	Mode    string            `json:"mode"`
	Nodes   int               `json:"nodes"`
	Set     map[string]string `json:"set"`   // the options that were given, or read from files
	Notes   []string          `json:"notes"` // what the files do not say, and what was assumed
	Risks   []Risk            `json:"risks"`
}

// Risk is the answer for one accident, with the command that lets it happen.
type Risk struct {
	contract.Risk
	Command string `json:"command"`
}

// Risks asks the promise of a spec's configuration about common accidents. It runs nothing.
func (c Catalog) Risks(s Spec) (*Risks, error) {
	here := s // to find an environment, Fit would start and probe each
	here.Pinned = append(slices.Clip(s.Pinned), settingEnv)
	fitted, err := c.Fit(here)
	if err != nil {
		return nil, err
	}
	fitted.Pinned = s.Pinned
	p, err := c.choose(fitted)
	if err != nil {
		return nil, err
	}
	r := &Risks{
		Target: p.target.Name, Version: p.options[target.OptVersion], Mode: p.config.Mode, Nodes: p.Nodes,
		Set: maps.Collect(maps.All(s.Options)), Notes: []string{},
	}
	for _, risk := range p.promise.Risks(p.Nodes) {
		r.Risks = append(r.Risks, Risk{risk, p.showing(risk.Accident, s.Env)})
	}
	return r, nil
}

// accidentFlags returns what lets an accident happen to a group of so many nodes: a fault, or else
// the name of a plan.
func (c Catalog) accidentFlags(accident string, nodes int) (fault, plan string) {
	switch {
	case accident == contract.AllLosePower:
		return c.crashFault(histories.HarmUnsynced) + ":all", ""
	case accident == contract.LeaderLosesPower:
		return c.crashFault(histories.HarmUnsynced) + ":leader", ""
	case accident == contract.LeaderAlone:
		return "", fmt.Sprintf("%s-of-%d", accident, min(nodes, 3))
	case nodes == 1 && accident == contract.LeaderDies:
		return c.crashFault(histories.HarmNone), ""
	case nodes == 1:
		return c.crashFault(histories.HarmDisk), ""
	}
	return "", accident
}

// crashFault returns the name of the first fault that only crashes a node, with the given harm. If
// the catalog has none, it names the built-in one.
func (c Catalog) crashFault(harm histories.Harm) string {
	kinds := slices.Concat(c.Faults, nemesis.Stock())
	return kinds[slices.IndexFunc(kinds, func(k nemesis.Kind) bool {
		crashes := k.Downs && !k.Restarts && !k.Freezes
		return crashes && k.Harm == harm && k.Traits&^histories.Crashes == 0
	})].Name
}

// showing returns the command that lets an accident happen to the configuration, in an environment.
func (p *prepared) showing(accident, env string) string {
	s := p.Spec
	s.Env, s.Options = env, maps.Clone(s.Options)
	groups := max(p.promise.Groups, 1)
	fault, plan := p.catalog.accidentFlags(accident, s.Nodes/groups)
	if s.Plan.File, s.Clients = plan, 40; fault != "" { // many clients keep something in flight
		s.Nemesis = []string{fault}
	} else if s.Time = 25 * time.Second; s.Workload == log.Name { // a plan's roles need one leader
		s.Options = with(with(s.Options, log.OptPartitions, "1"), "topics", "1")
	}
	if accident == contract.LeaderAlone {
		// Replicas leave the set in sync only while the controllers have a majority without them.
		apart := s
		apart.Options = with(s.Options, "controllers", "1")
		if _, err := p.catalog.choose(withEnv(apart, p.Env)); err == nil && p.options["controllers"] == "0" {
			s = apart
		}
		s = shrunk(s, 3*groups)
	}
	return strings.TrimSuffix(s.command(p.catalog), " --seed 0")
}

// shrunk returns a spec with at most so many nodes. Options that count more replicas than a group
// has then are lowered.
func shrunk(s Spec, nodes int) Spec {
	had := s.Nodes
	if had <= nodes {
		return s
	}
	s.Nodes = nodes
	counts := regexp.MustCompile(`(?i)replicas$|replication.factor$|copies$|in-sync$`)
	for key, value := range s.Options {
		if n, _ := strconv.Atoi(value); n > 3 && n <= had && counts.MatchString(key) {
			s.Options = with(s.Options, key, "3")
		}
	}
	return s
}

func withEnv(s Spec, env string) Spec {
	s.Env = env
	return s
}

// notPromised returns the accidents that a promise does not cover, for a run that was valid.
func (c Catalog) notPromised(p *contract.Promise, m *harness.Manifest) []judge.NotPromised {
	all := []judge.NotPromised{}
	for _, r := range p.Risks(m.Nodes) {
		if r.Loses == "" {
			continue
		}
		try := "--nemesis "
		fault, plan := c.accidentFlags(r.Accident, m.Nodes/max(p.Groups, 1))
		if fault == "" {
			try = "--plan "
		}
		risk := judge.NotPromised{Accident: r.Accident, When: r.When}
		if c.canInject(m, fault, plan) {
			risk.Try = try + fault + plan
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
	s := c.Default()
	s.Env, s.Target, s.Mode, s.Nodes, s.Workload = m.Env, m.Target, m.Mode, m.Nodes, m.Workload
	s.Options, s.Pinned = maps.Clone(m.Options), []string{settingEnv, settingNodes}
	var err error
	if fault != "" {
		s.Nemesis = []string{fault}
	} else {
		s.Plan, err = c.ReadPlan(plan)
	}
	return err == nil && c.Validate(s) == nil
}

// ReadSettings completes a spec from the configuration files of a real system, such as Kafka's
// server.properties. What the spec says wins: its options, and the settings in Pinned. notes say
// what the files leave open.
func (c Catalog) ReadSettings(s Spec, paths []string) (_ Spec, notes []string, err error) {
	defer harness.Guard("a part of the catalog", &err)
	var files []target.UserFile
	for _, path := range paths {
		text, err := readSmall(path)
		if err != nil {
			return s, nil, err
		}
		files = append(files, target.UserFile{Path: path, Text: text})
	}
	name, version, _ := strings.Cut(s.Target, "@")
	given := slices.Contains(s.Pinned, "target")
	var readers []string
	for _, t := range c.Targets {
		if t.ReadSettings == nil || given && t.Name != name {
			continue
		}
		readers = append(readers, t.Name)
		found, err := t.ReadSettings(files, cmp.Or(version, s.Options[target.OptVersion]))
		if errors.Is(err, target.ErrOtherSystem) {
			continue
		}
		if err != nil {
			return s, nil, err
		}
		if !given {
			s.Target = t.Name
		}
		if !slices.Contains(s.Pinned, settingNodes) {
			s.Nodes, s.Pinned = found.Nodes, append(slices.Clip(s.Pinned), settingNodes)
		}
		maps.Copy(found.Options, s.Options)
		s.Mode, s.Options = cmp.Or(s.Mode, found.Mode), found.Options
		return s, found.Notes, nil
	}
	if len(readers) == 0 {
		return s, nil, fmt.Errorf("target %s cannot read configuration files: give its options with --set", name)
	}
	return s, nil, fmt.Errorf("%s has no setting of a broker of %s (want a file such as server.properties or broker.conf)", strings.Join(paths, ", "), harness.OneOf(readers))
}

func readSmall(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, mostSettings+1))
	if len(text) > mostSettings {
		return nil, fmt.Errorf("%s has more than %d MiB, so it is no configuration file", path, mostSettings>>20)
	}
	return text, err
}
