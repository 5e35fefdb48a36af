// The command line that reproduces a Spec.

package experiment

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/output/text"
)

// Command returns the command line that runs the experiment. extra are further flags, such as
// --seeds.
func (r Resolved) Command(extra ...string) string { return r.command(r.catalog, extra...) }

// command returns the command line that reproduces the experiment. It has the seed, and every flag
// that differs from the catalog's default. extra are further flags, such as --seeds.
func (s *Spec) command(c Catalog, extra ...string) string {
	return s.subcommand(c, "run", extra...)
}

// subcommand is like command, for any subcommand that takes the flags of `assay run`.
func (s *Spec) subcommand(c Catalog, name string, extra ...string) string {
	defaults := c.Default()
	args := []string{cmp.Or(c.Program, "assay"), name}
	add := func(flag, value, defaultValue string) {
		standardChooses := s.isStandard() && slices.Contains([]string{settingWorkload, settingTime, settingRate, settingClients}, flag)
		electionMayExtend := flag == settingInterval && s.Target != defaults.Target
		varies := s.isSwarm() || standardChooses || electionMayExtend
		if value != defaultValue || varies && slices.Contains(s.Pinned, flag) {
			args = append(args, "--"+flag, text.ShellWord(value))
		}
	}
	if s.Env == EnvExternal { // --bootstrap implies it, and has other defaults
		defaults.Env, defaults.Rate, defaults.Clients, defaults.Interval, defaults.Keep = s.Env, 0, 0, 0, KeepAlways
	}
	if s.Remote.Canary {
		defaults.Time = unlimitedCanaryTime
	}
	add("env", s.Env, defaults.Env)
	name, options := s.Target, maps.Clone(s.Options)
	if version := options[target.OptVersion]; target.CheckVersion(version) == nil {
		name += "@" + version
		delete(options, target.OptVersion)
	}
	add("target", name, defaults.Target)
	args = append(args, s.Remote.flags()...)
	add("upgrade-to", s.UpgradeTo, "")
	add("program", s.Program, "")
	add("mode", s.Mode, defaults.Mode)
	for _, k := range slices.Sorted(maps.Keys(options)) {
		args = append(args, "--set", text.ShellWord(k+"="+s.Options[k]))
	}
	add("nodes", strconv.Itoa(s.Nodes), strconv.Itoa(defaults.Nodes))
	add("workload", s.Workload, defaults.Workload)
	add("nemesis", strings.Join(s.Nemesis, ","), "")
	add("waive", strings.Join(s.Waive, ","), "")
	add("plan", cmp.Or(s.Plan.File, s.Plan.Scenario), "")
	add("time", formatDuration(s.Time), formatDuration(defaults.Time))
	add("rate", strconv.Itoa(s.Rate), strconv.Itoa(defaults.Rate))
	add("clients", strconv.Itoa(s.Clients), strconv.Itoa(defaults.Clients))
	add("interval", formatDuration(s.Interval), formatDuration(defaults.Interval))
	add("check-timeout", formatDuration(s.CheckTimeout), formatDuration(defaults.CheckTimeout))
	args = append(args, s.Gate.flags()...)
	add("keep", s.Keep, defaults.Keep)
	add("store", s.Store, defaults.Store)
	args = append(args, "--seed", strconv.FormatUint(s.Seed, 10))
	return strings.Join(append(args, extra...), " ")
}

// formatDuration formats whole seconds as people type them: "90s", not "1m30s".
func formatDuration(d time.Duration) string {
	if d%time.Second == 0 {
		return fmt.Sprintf("%ds", d/time.Second)
	}
	return d.String()
}
