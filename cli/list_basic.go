package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
)

// This file selects the basic entries that `assay list` shows without --all. Extensions added by a
// custom binary are always shown.

// basicNames returns the entries of a category that a new user needs.
func basicNames(category string) []string {
	return strings.Fields(map[string]string{
		"faults": "kill restart pause partition slow loss power wipe full promote",
		"roles":  "one leader follower minority majority all",
		"plans":  "figure-8 last-in-sync last-replica-standing leader-down one-power-loss power-and-disk unclean-election wrong-follower zombie-leader",
		"options": "acks copies failover flush flush.messages groups idempotence min.insync.replicas partitions preset replication retries " +
			"unclean.leader.election.enable batch size order disk",
	}[category])
}

// hideIfAdvanced reports whether to omit an entry from the list, and counts omitted entries in
// f.hidden.
func (f *listFlags) hideIfAdvanced(category, name string, builtin bool) bool {
	if f.all || !builtin || slices.Contains(basicNames(category), name) {
		return false
	}
	f.hidden++
	return true
}

// withoutLadderValue removes the advanced value acks=ladder, which gives the producers of one run
// different acks settings, from an option's description.
func withoutLadderValue(o harness.Option) harness.Option {
	o.Doc, _, _ = strings.Cut(o.Doc, "; ladder:")
	o.Doc, _, _ = strings.Cut(o.Doc, " or ladder")
	o.Allowed = strings.Replace(o.Allowed, ", 0 or ladder", " or 0", 1)
	return o
}

// printOverview prints the entry names of each category, without descriptions.
func (a *app) printOverview(c experiment.Catalog, f *listFlags) error {
	var targets, faults, options []string
	for _, t := range a.catalog.Targets {
		targets = append(targets, t.Name)
	}
	for i := range c.Faults {
		if name := c.Faults[i].Name; !f.hideIfAdvanced("faults", name, isBuiltinFault(name)) {
			faults = append(faults, name)
		}
	}
	for _, o := range selectOptions(c, f) {
		options = append(options, o.Name)
	}
	plans, err := selectPlans(f)
	var schedules []string
	for _, p := range plans {
		schedules = append(schedules, p.Name)
	}
	text := ""
	for _, l := range []struct {
		list, flag string
		names      []string
	}{
		{"targets", "target", targets}, {"modes", "mode", entryNames(c.Modes())}, {"faults", "nemesis", faults},
		{"options", "set", slices.Compact(options)}, {"workloads", "workload", entryNames(c.WorkloadEntries())},
		{"environments", "env", c.EnvironmentNames()}, {"plans", "plan", schedules},
	} {
		text += fmt.Sprintf("%s, for --%s\n%s", l.list, l.flag, wrapHanging("  ", strings.Join(l.names, ", ")))
	}
	return cmp.Or(err, a.printf("%s\nFor descriptions, name a list, as in: %s list faults\n", text, a.programName()))
}

func entryNames(all []experiment.Entry) []string {
	return convertAll(all, func(e *experiment.Entry) string { return e.Name })
}

func isBuiltinFault(name string) bool {
	for _, k := range experiment.Standard().Faults {
		if k.Name == name {
			return true
		}
	}
	return false
}
