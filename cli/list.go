package cli

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/output/usage"
	"github.com/assay-project/assay/nemesis/plans"
	"github.com/assay-project/assay/nemesis/scenarios"
)

// listCategories are the valid arguments of `assay list`, in the order of its help.
var listCategories = [...]string{"modes", "faults", "workloads", "options", "plans", "scenarios", "targets", "environments"}

// listFlags are the flags of `assay list`.
type listFlags struct {
	env, target, mode string
	all, json         bool
	hidden            int // number of entries omitted without --all
}

func (a *app) listCommand() *cobra.Command {
	var f listFlags
	cmd := &cobra.Command{
		Use:       "list [modes|faults|workloads|options|plans|scenarios|targets|environments]",
		Short:     "List modes, faults, workloads, options, plans, scenarios, targets or environments",
		ValidArgs: listCategories[:],
		Example: `  assay list                       an overview of the common names
  assay list faults --all          all faults, with their roles and variants
  assay list faults --env docker   the faults supported in containers
  assay list options --mode isr    the --set options of one mode
  assay list targets               the systems, and whether they are installed
  assay list plans                 fault schedules, and how to run them
  assay list plans --all           also the built-in episodes, and their states
  assay list scenarios --all       the swarm scenarios, with their steps`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 1 || len(args) == 1 && !slices.Contains(listCategories[:], args[0]) {
				err := fmt.Errorf("list needs one of %s (see assay list --help)", harness.OneOf(listCategories[:]))
				return &usage.NameError{Name: args[0], Valid: listCategories[:], Err: err}
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.validateEnvironment(f.env); err != nil {
				return err
			}
			f.target, _, _ = strings.Cut(f.target, "@") // the lists are the same for all versions
			if f.json {
				return a.listJSON(cmd.Context(), args, &f)
			}
			if err := a.list(cmd.Context(), strings.Join(args, ""), &f); err != nil || f.hidden == 0 {
				return err
			}
			return a.printf("--all shows %d more.\n", f.hidden)
		},
	}
	cmd.Flags().BoolVar(&f.all, "all", false, "include advanced entries")
	cmd.Flags().StringVar(&f.env, "env", "", "list only the faults and options of this environment")
	cmd.Flags().StringVar(&f.target, "target", "", "list the modes, options, faults or workloads of this target")
	cmd.Flags().StringVar(&f.mode, "mode", "", "list only this mode's options and the workload options")
	cmd.Flags().BoolVar(&f.json, "json", false, "print one JSON object on standard output; implies --all")
	return cmd
}

// validateEnvironment returns an error if env is neither empty nor the name of an environment.
func (a *app) validateEnvironment(env string) error {
	if names := a.catalog.EnvironmentNames(); env != "" && !slices.Contains(names, env) {
		return usage.Unknown("environment", env, names)
	}
	return nil
}

// managedEnvironments returns the names of the environments in which assay starts the nodes itself.
func (a *app) managedEnvironments() []string {
	return slices.DeleteFunc(a.catalog.EnvironmentNames(), func(name string) bool { return name == experiment.EnvExternal })
}

// catalogForList returns the catalog of the target to list. That is the target in --target, or else
// the first target that supports --mode, or else the default target.
func (a *app) catalogForList(f *listFlags) (experiment.Catalog, error) {
	c, err := a.catalog.For(cmp.Or(f.target, a.catalog.Default().Target))
	if err != nil || f.mode == "" || c.Targets[0].CheckMode(f.mode) == nil {
		return c, err
	}
	for _, t := range a.catalog.Targets {
		if f.target == "" && t.CheckMode(f.mode) == nil {
			return a.catalog.For(t.Name)
		}
	}
	var names []string
	for _, m := range c.Modes() {
		names = append(names, m.Name)
	}
	return c, usage.Unknown("mode", f.mode, names)
}

// catalogForCategory returns a catalog with the targets that a category's list covers.
func (a *app) catalogForCategory(category string, f *listFlags) (experiment.Catalog, error) {
	c, err := a.catalogForList(f)
	if err != nil {
		return c, err
	}
	if f.target == "" && (category == "workloads" || category == "targets") {
		c = a.catalog
	} else if f.target == "" && f.mode == "" {
		// Include a custom binary's own targets. Omit downloadable systems, whose many entries
		// would bury them.
		first := c.Targets[0]
		c = a.catalog
		c.Targets = slices.DeleteFunc(slices.Clone(c.Targets), func(t *target.Target) bool {
			return t != first && t.Server != nil
		})
	}
	return c, nil
}

func (a *app) list(ctx context.Context, category string, f *listFlags) error {
	c, err := a.catalogForCategory(category, f)
	if err != nil {
		return err
	}
	switch category {
	case "":
		return a.printOverview(c, f)
	case "plans":
		return a.listPlans(f)
	case "scenarios":
		return a.listScenarios(f)
	case "environments":
		return a.listEntries(c.EnvironmentEntries())
	case "workloads":
		return a.listEntries(c.WorkloadEntries())
	case "targets":
		return a.listTargets(ctx, c)
	case "modes":
		err = a.listEntries(c.Modes())
	case "options":
		a.listOptions(c, f)
	case "faults":
		err = a.listFaults(c, f)
	}
	if err != nil || f.target != "" || len(a.catalog.Targets) == len(c.Targets) {
		return err
	}
	var others []string
	for _, t := range a.catalog.Targets {
		if !slices.Contains(c.Targets, t) {
			others = append(others, t.Name)
		}
	}
	return a.printf("\n%s", wrapHanging("", fmt.Sprintf("For the %s of other targets, add --target %s.",
		category, harness.OneOf(others))))
}

func (a *app) listEntries(all []experiment.Entry) error { return a.printf("%s", entriesText("", all)) }

// entriesText formats entries as two columns.
func entriesText(indent string, all []experiment.Entry) string {
	width, text := 0, ""
	for _, e := range all {
		width = max(width, len(e.Name))
	}
	for _, e := range all {
		text += wrapHanging(fmt.Sprintf("%s%-*s  ", indent, width, e.Name), e.Doc)
	}
	return text
}

// listTargets describes each target, including where it is installed or would be downloaded from.
func (a *app) listTargets(ctx context.Context, c experiment.Catalog) error {
	var all []experiment.Entry
	for _, t := range c.Targets {
		all = append(all, experiment.Entry{Name: t.Name, Doc: t.Doc})
		if t.Server != nil {
			all = append(all, experiment.Entry{Doc: describeLocation(t.Server.Locate(ctx, target.Wanted{}))})
		}
	}
	return a.listEntries(all)
}

// describeLocation formats the result of target.Server.Locate.
func describeLocation(loc target.Location, err error) string {
	switch {
	case err != nil:
		return oneLine(err)
	case loc.Path != "":
		return fmt.Sprintf("%s is installed: %s", loc.Version, loc.From)
	case loc.Bytes == 0:
		return fmt.Sprintf("%s will be downloaded from %s", loc.Version, loc.From)
	}
	return fmt.Sprintf("%s will be downloaded from %s, about %d MB", loc.Version, loc.From, max(1, loc.Bytes>>20))
}

// printIndented prints a wrapped, indented description under a list entry.
func (a *app) printIndented(text string) { fmt.Fprint(a.stdout, wrapHanging("    ", text)) }

// selectOptions returns the options that match the flags.
func selectOptions(c experiment.Catalog, f *listFlags) (all []harness.Option) {
	if f.env != "" {
		c.Environments = slices.DeleteFunc(slices.Clone(c.Environments),
			func(e experiment.Environment) bool { return e.Name != f.env })
	}
	standard := experiment.Standard().Options()
	for _, o := range c.Options() {
		if appliesToAllModes := strings.HasPrefix(o.Modes[0], "workload ") || strings.HasPrefix(o.Modes[0], "environment "); f.mode != "" && !appliesToAllModes && !o.In(f.mode) {
			continue
		}
		builtin := slices.ContainsFunc(standard, func(s harness.Option) bool { return s.Name == o.Name && s.Doc == o.Doc })
		if f.hideIfAdvanced("options", o.Name, builtin) {
			continue
		}
		if builtin && !f.all {
			o = withoutLadderValue(o)
		}
		all = append(all, o)
	}
	return all
}

// valueClausePattern matches the start of a "VALUE: meaning" clause in an option's description.
var valueClausePattern = regexp.MustCompile(`[;.] ([\w.-]+: )`)

// optionText describes an option, with each value that it explains on its own line.
func optionText(o *harness.Option) string {
	text := o.Name + "=" + o.Default + "\n"
	for line := range strings.Lines(valueClausePattern.ReplaceAllString(o.Doc, "\n$1")) {
		indent := "    "
		if word, _, _ := strings.Cut(line, " "); strings.HasSuffix(word, ":") {
			indent += "- "
		}
		text += wrapHanging(indent, line)
	}
	return text + wrapHanging("    ", fmt.Sprintf("(%s; %s)", o.What(), strings.Join(o.Modes, ", ")))
}

func (a *app) listOptions(c experiment.Catalog, f *listFlags) {
	for _, o := range selectOptions(c, f) {
		fmt.Fprint(a.stdout, optionText(&o))
	}
	fmt.Fprintln(a.stdout, "\nOptions are shown with their defaults. "+
		"Parentheses give the allowed values and\nwhere the option applies.")
	if c.Targets[0].Passes != nil {
		fmt.Fprintf(a.stdout, "Other %s settings can be set by their native names.\n", c.Targets[0].Name)
	}
}

// selectPlans returns the built-in plans that match the flags.
func selectPlans(f *listFlags) ([]plans.Plan, error) {
	all, err := plans.All()
	return slices.DeleteFunc(all, func(p plans.Plan) bool { return f.hideIfAdvanced("plans", p.Name, true) }), err
}

// listPlans describes the built-in plans (fixed fault schedules), with the commands that run them.
// With --all it also describes the built-in episodes.
func (a *app) listPlans(f *listFlags) error {
	all, err := selectPlans(f)
	for _, p := range all {
		fmt.Fprintln(a.stdout, p.Name)
		a.printIndented(p.Doc)
		for _, command := range p.Commands {
			fmt.Fprintln(a.stdout, "    $ "+command)
		}
	}
	if err != nil || !f.all {
		return err
	}
	ref, err := readListReference()
	if err != nil {
		return err
	}
	return a.printf("%s", ref.episodesText())
}

// listScenarios describes the built-in scenarios: the short fault sequences from which --nemesis
// swarm builds a random schedule. With --all it includes their steps.
func (a *app) listScenarios(f *listFlags) error {
	for _, s := range scenarios.All() {
		fmt.Fprintln(a.stdout, s.Name)
		a.printIndented(s.Why)
		if len(s.Needs) > 0 {
			a.printIndented("Needs: " + strings.Join(plainStrings(s.Needs), ", "))
		}
		if f.all {
			fmt.Fprintln(a.stdout, "    - "+strings.Join(s.Steps(), "\n    - "))
		}
	}
	footer := "--nemesis swarm chooses among these scenarios, and --plan NAME runs one."
	if !f.all {
		footer += " --all lists their steps."
	}
	return a.printf("\n%s", wrapHanging("", footer))
}

// selectFaults returns the faults that match the flags.
func selectFaults(c experiment.Catalog, flags *listFlags) ([]experiment.FaultEntry, error) {
	all, err := c.FaultEntries()
	return slices.DeleteFunc(all, func(f experiment.FaultEntry) bool {
		envLacksIt := flags.env != "" && !slices.Contains(f.Envs, flags.env)
		targetLacksIt := flags.target != "" && len(f.Envs) == 0
		return envLacksIt || targetLacksIt || flags.hideIfAdvanced("faults", f.Name, isBuiltinFault(f.Name))
	}), err
}

// listFaults prints each fault's kind, environments and description, and the suffixes that it
// accepts. A role selects the nodes (kill:leader), a variant selects the form of the fault
// (partition/alone), and a trigger selects the node event at which it is injected (kill@led).
func (a *app) listFaults(c experiment.Catalog, flags *listFlags) error {
	faults, err := selectFaults(c, flags)
	if err != nil {
		return err
	}
	ref, err := readListReference()
	if err != nil {
		return err
	}
	for _, f := range faults {
		var suffixes []string
		for _, r := range f.Roles {
			if flags.all || !isBuiltinFault(f.Name) || slices.Contains(basicNames("roles"), r) {
				suffixes = append(suffixes, ":"+r)
			}
		}
		for _, s := range f.Shapes {
			suffixes = append(suffixes, "/"+s)
		}
		for _, m := range f.Moments {
			if flags.all {
				suffixes = append(suffixes, "@"+string(m))
			}
		}
		fmt.Fprintf(a.stdout, "%-10s  %-9s  %s\n", f.Name, timingName(f.Kind), cmp.Or(strings.Join(f.Envs, ","), "not on this target"))
		a.printIndented(f.Doc)
		if len(suffixes) > 0 {
			a.printIndented(strings.Join(suffixes, " "))
		}
		if flags.all {
			fmt.Fprint(a.stdout, ref.faultDetails(c.Faults, f.Name))
		}
	}
	footer := "A fault is written name[:role][/variant], as in kill, wipe:leader or partition:leader/alone. " +
		"The default role and variant are the first ones listed (for promote, the node with the longest log)."
	if flags.all {
		fmt.Fprint(a.stdout, ref.faultLegend())
		footer += " In simulations, name@trigger, such as kill@led, injects the fault into the next node that reaches the trigger." +
			" kill and power can also wait for a disk step, as in kill@rename=snapshot.tmp."
	}
	return a.printf("\n%s", wrapHanging("", footer))
}
