// Rolling upgrades: the second version of an experiment, and its steps in the fault plan.

package experiment

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/trends/semver"
	"github.com/assay-project/assay/nemesis"
)

const (
	upgradeDowntime    = time.Second     // how long each node is down
	minUpgradeInterval = 2 * time.Second // between the restarts of two nodes
)

// configureUpgrade validates --upgrade-to. The guarantee remains that of the initial version: see
// target.Upgrades.
func (p *Prepared) configureUpgrade() error {
	if p.UpgradeTo == "" {
		return nil
	}
	if err := target.CheckVersion(p.UpgradeTo); err != nil {
		return fmt.Errorf("--upgrade-to: %w", err)
	}
	from, to := p.config.Options[target.OptVersion], p.config.Upgrade.Version
	// The version of an installed program is known only after fetch, which checks it again.
	known := p.Options[target.OptVersion] != "" || !p.needsServer()
	switch {
	case p.Env == EnvExternal:
		return fmt.Errorf("--upgrade-to %s: assay cannot upgrade an existing cluster", to)
	case from == "":
		return fmt.Errorf("--upgrade-to %s: target %s has no versions", to, p.target.Name)
	case known:
		if err := p.checkUpgradeOrder(to); err != nil {
			return err
		}
	}
	upgraded := p.config
	upgraded.Options = withOption(upgraded.Options, target.OptVersion, to)
	if _, err := p.target.Effective(upgraded); err != nil {
		return fmt.Errorf("--upgrade-to %s: %w", to, err)
	}
	if p.target.CheckUpgrade == nil {
		return nil
	}
	warning, err := p.target.CheckUpgrade(p.config)
	if err != nil {
		return fmt.Errorf("--upgrade-to %s: %w", to, err)
	}
	if warning != "" {
		p.warnings = append(p.warnings, warning)
	}
	return nil
}

// upgrade returns the version of --upgrade-to, or nil. A target's valid options may depend on it.
func (s *Spec) upgrade() *target.Location {
	if s.UpgradeTo == "" {
		return nil
	}
	return &target.Location{Version: strings.TrimPrefix(s.UpgradeTo, "v")}
}

// checkUpgradeOrder rejects a version that is not newer than the initial one. A cluster that was
// created by a newer version may use formats that the older one cannot read.
func (p *Prepared) checkUpgradeOrder(to string) error {
	from := strings.TrimPrefix(p.config.Options[target.OptVersion], "v")
	if from == to || semver.Compare(to, from) < 0 {
		return fmt.Errorf("--upgrade-to %s is not newer than the initial version %s: name the older one with --target %s@VERSION",
			to, from, p.target.Name)
	}
	return nil
}

// fetchUpgrade locates or downloads the newer version's executable, if that is still necessary.
func (p *Prepared) fetchUpgrade(ctx context.Context, hooks Hooks) (err error) {
	if p.config.Upgrade == nil || p.config.Upgrade.Path != "" || !p.needsServer() {
		return nil
	}
	defer harness.Guard("a catalog entry", &err)
	if err := p.checkUpgradeOrder(p.config.Upgrade.Version); err != nil {
		return err
	}
	wanted := target.Wanted{Version: p.config.Upgrade.Version, Clock: p.shiftsClocks()}
	location, err := p.target.Server.Fetch(ctx, wanted, cmp.Or(hooks.Stderr, io.Discard))
	if err != nil {
		return fmt.Errorf("--upgrade-to %s: %w", p.UpgradeTo, err)
	}
	p.config.Upgrade = &location
	return nil
}

func isUpgrade(fault string) bool {
	name, _, _ := histories.SplitFault(fault)
	return name == nemesis.Upgrade
}

// randomFaults returns the faults of --nemesis that are scheduled at random. planUpgrade schedules
// the upgrade.
func (p *Prepared) randomFaults() []string {
	return slices.DeleteFunc(slices.Clone(p.Nemesis), func(f string) bool { return p.UpgradeTo != "" && f == nemesis.Upgrade })
}

// planUpgrade spreads the restarts of a rolling upgrade and its rollback over the run, unless the
// plan already has upgrade steps.
func (p *Prepared) planUpgrade(c harness.Cluster) error {
	if p.UpgradeTo == "" {
		return nil
	}
	u, ok := harness.Can[harness.Upgrader](c)
	if !ok {
		return fmt.Errorf("--upgrade-to %s: target %s does not support upgrades in --env %s", p.UpgradeTo, p.target.Name, p.Env)
	}
	steps := 2 * len(c.Nodes())
	if !u.CanRollBack() {
		steps /= 2
		p.warnings = append(p.warnings, fmt.Sprintf("the upgrade was not rolled back: assay only replaces the binary, "+
			"which is not enough to downgrade %s from %s to %s",
			p.target.Name, p.UpgradeTo, p.config.Options[target.OptVersion]))
	}
	if slices.ContainsFunc(nemesis.FaultsOf(p.plan), isUpgrade) {
		return nil
	}
	slots := time.Duration(steps + 1)
	if p.Time < slots*minUpgradeInterval {
		return fmt.Errorf("--time %v is too short for the %d restarts of --upgrade-to (want at least %v)",
			p.Time, steps, slots*minUpgradeInterval)
	}
	p.plan.Strikes = withUpgrade(p.plan.Strikes, steps, (p.Time / slots).Truncate(2*time.Millisecond), p.Seed)
	if p.Plan.Plan == nil {
		p.Nemesis = append(p.randomFaults(), nemesis.Upgrade)
	}
	return nil
}

// withUpgrade appends the steps of an upgrade to a copy of injections. Later steps are relative to the
// first, so that a delayed one is not skipped at the planned end of the faults.
func withUpgrade(injections []harness.Strike, steps int, gap time.Duration, seed uint64) []harness.Strike {
	first := 1
	for i := range injections {
		first = max(first, injections[i].ID+1)
	}
	injections = slices.Clone(injections)
	rng := rand.New(rand.NewPCG(seed, 0x75706772616465))
	for i := range steps {
		step := harness.Strike{ID: first + i, Fault: nemesis.Upgrade, At: gap / 2, For: upgradeDowntime, Pick: rng.Uint64()}
		if i > 0 {
			step.After, step.At = first, time.Duration(i)*gap
		}
		injections = append(injections, step)
	}
	return injections
}

// nodeVersions returns the version changes that a history records.
func nodeVersions(notes []histories.Noted) (all []judge.NodeVersion) {
	for i := range notes {
		if n := &notes[i]; n.Version != nil {
			all = append(all, judge.NodeVersion{
				Node: n.Node(), AtMS: time.Duration(n.Time).Milliseconds(), VersionChange: *n.Version,
			})
		}
	}
	return all
}

// lateVersionChanges returns a warning for each node that changed its version only after the
// workload had ended.
func lateVersionChanges(notes []histories.Noted) (warnings []string) {
	end := slices.IndexFunc(notes, func(n histories.Noted) bool { return n.Note == histories.NoteLoad })
	if end < 0 {
		return nil
	}
	for _, v := range nodeVersions(notes[end:]) {
		warnings = append(warnings, fmt.Sprintf("%s changed to %s only after the load had ended: use a longer --time", v.Node, v.To))
	}
	return warnings
}
