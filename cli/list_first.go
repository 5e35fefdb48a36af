package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
)

// This file says what `assay list` shows without --all. Parts that another program has added are
// always shown.

// firstNames returns the names of a list that a newcomer needs.
func firstNames(what string) []string {
	return strings.Fields(map[string]string{
		"faults": "kill restart pause partition slow loss power wipe full promote",
		"roles":  "one leader follower minority majority all",
		"plans":  "figure-8 last-in-sync last-replica-standing leader-down one-power-loss power-and-disk unclean-election wrong-follower zombie-leader",
		"options": "acks copies failover flush flush.messages groups idempotence min.insync.replicas partitions replication retries " +
			"unclean.leader.election.enable batch size order disk",
	}[what])
}

// hides reports whether a list leaves out a name, and counts that.
func (f *listFlags) hides(what, name string, ours bool) bool {
	if f.all || !ours || slices.Contains(firstNames(what), name) {
		return false
	}
	f.hidden++
	return true
}

// plainer returns an option without the ladder of acknowledgements, which is for specialists.
func plainer(o harness.Option) harness.Option {
	o.Doc, _, _ = strings.Cut(o.Doc, "; ladder:")
	o.Doc, _, _ = strings.Cut(o.Doc, " or ladder")
	o.Allowed = strings.Replace(o.Allowed, ", 0 or ladder", " or 0", 1)
	return o
}

// overview has the names of every list.
func (a *app) overview(c experiment.Catalog, f *listFlags) error {
	names := func(all []experiment.Entry) (names []string) {
		for _, e := range all {
			names = append(names, e.Name)
		}
		return names
	}
	var targets, faults, options []string
	for _, t := range a.catalog.Targets {
		targets = append(targets, t.Name)
	}
	for i := range c.Faults {
		if name := c.Faults[i].Name; !f.hides("faults", name, isOurFault(name)) {
			faults = append(faults, name)
		}
	}
	for _, o := range listedOptions(c, f) {
		options = append(options, o.Name)
	}
	plans, err := listedPlans(f)
	var schedules []string
	for _, p := range plans {
		schedules = append(schedules, p.Name)
	}
	text := ""
	for _, l := range []struct {
		list, flag string
		names      []string
	}{
		{"targets", "target", targets}, {"modes", "mode", names(c.Modes())}, {"faults", "nemesis", faults},
		{"options", "set", slices.Compact(options)}, {"workloads", "workload", names(c.WorkloadEntries())},
		{"environments", "env", c.EnvironmentNames()}, {"plans", "plan", schedules},
	} {
		text += fmt.Sprintf("%s, for --%s\n%s", l.list, l.flag, hanging("  ", strings.Join(l.names, ", ")))
	}
	return cmp.Or(err, a.printf("%s\nFor descriptions, name a list, as in: %s list faults\n", text, a.program()))
}

func isOurFault(name string) bool {
	for _, k := range experiment.Standard().Faults {
		if k.Name == name {
			return true
		}
	}
	return false
}
