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
	"github.com/assay-project/assay/internal/text"
)

// command returns the command that runs the experiment again: the seed, and every flag that is not
// at the default of the program with the catalog. extra are further flags, such as --seeds.
func (s *Spec) command(c Catalog, extra ...string) string {
	return s.commandOf(c, "run", extra...)
}

// commandOf is command for another command with the flags of `assay run`.
func (s *Spec) commandOf(c Catalog, name string, extra ...string) string {
	d := c.Default()
	args := []string{cmp.Or(c.Program, "assay"), name}
	add := func(flag, value, byDefault string) {
		// Without --interval, a target's election timeout may extend the default.
		varies := s.swarms() || flag == settingInterval && s.Target != d.Target
		if value != byDefault || varies && slices.Contains(s.Pinned, flag) {
			args = append(args, "--"+flag, text.ShellWord(value))
		}
	}
	if s.Env == EnvExternal { // --bootstrap implies it, and has other defaults
		d.Env, d.Rate, d.Clients, d.Interval, d.Keep = s.Env, 0, 0, 0, KeepAlways
	}
	if s.Remote.Canary {
		d.Time = canaryTime
	}
	add("env", s.Env, d.Env)
	name, options := s.Target, maps.Clone(s.Options)
	if version := options[target.OptVersion]; target.CheckVersion(version) == nil {
		name += "@" + version
		delete(options, target.OptVersion)
	}
	add("target", name, d.Target)
	args = append(args, s.Remote.flags()...)
	add("upgrade-to", s.UpgradeTo, "")
	add("program", s.Program, "")
	add("mode", s.Mode, d.Mode)
	for _, k := range slices.Sorted(maps.Keys(options)) {
		args = append(args, "--set", text.ShellWord(k+"="+s.Options[k]))
	}
	add("nodes", strconv.Itoa(s.Nodes), strconv.Itoa(d.Nodes))
	add("workload", s.Workload, d.Workload)
	add("nemesis", s.NemesisText(), d.NemesisText())
	add("plan", s.Plan.File, "")
	add("time", duration(s.Time), duration(d.Time))
	add("rate", strconv.Itoa(s.Rate), strconv.Itoa(d.Rate))
	add("clients", strconv.Itoa(s.Clients), strconv.Itoa(d.Clients))
	add("interval", duration(s.Interval), duration(d.Interval))
	add("check-timeout", duration(s.CheckTimeout), duration(d.CheckTimeout))
	args = append(args, s.Gate.flags()...)
	add("keep", s.Keep, d.Keep)
	add("store", s.Store, d.Store)
	args = append(args, "--seed", strconv.FormatUint(s.Seed, 10))
	return strings.Join(append(args, extra...), " ")
}

// duration formats whole seconds as people type them: "90s", not "1m30s".
func duration(d time.Duration) string {
	if d%time.Second == 0 {
		return fmt.Sprintf("%ds", d/time.Second)
	}
	return d.String()
}
