package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/nemesis/plans"
	"github.com/assay-project/assay/report"
)

// listNames are what `assay list` knows, in the order of its help.
var listNames = [...]string{"modes", "faults", "workloads", "options", "plans", "targets", "environments"}

func (a *app) listCommand() *cobra.Command {
	var env, mode string
	cmd := &cobra.Command{
		Use:       "list modes|faults|workloads|options|plans|targets|environments",
		Short:     "List modes, faults, workloads, options, plans, targets or environments",
		ValidArgs: listNames[:],
		Example: `  assay list faults                the faults, and the environments in which they are possible
  assay list faults --env docker   the faults that are possible in containers
  assay list options               the keys of --set
  assay list options --mode isr    the keys of one mode
  assay list plans                 scripted faults for --plan, and how to run them`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || !slices.Contains(listNames[:], args[0]) {
				return fmt.Errorf("list needs one of %s (see assay list --help)", harness.OneOf(listNames[:]))
			}
			return nil
		},
		RunE: func(_ *cobra.Command, args []string) error {
			if err := cmp.Or(a.knownEnvironment(env), a.knownMode(mode)); err != nil {
				return err
			}
			return a.list(args[0], env, mode)
		},
	}
	cmd.Flags().StringVar(&env, "env", "", "list only the faults that are possible in this environment")
	cmd.Flags().StringVar(&mode, "mode", "", "list only the options of this mode and those of the workloads")
	return cmd
}

// knownEnvironment returns an error if there is no environment of that name. "" is no error.
func (a *app) knownEnvironment(env string) error {
	if names := a.catalog.EnvironmentNames(); env != "" && !slices.Contains(names, env) {
		return fmt.Errorf("unknown environment %q (want %s)", env, harness.OneOf(names))
	}
	return nil
}

// knownMode returns an error if there is no mode of that name. "" is no error.
func (a *app) knownMode(mode string) error {
	var names []string
	for _, m := range a.catalog.Modes() {
		names = append(names, m.Name)
	}
	if mode != "" && !slices.Contains(names, mode) {
		return fmt.Errorf("unknown mode %q (want %s)", mode, harness.OneOf(names))
	}
	return nil
}

func (a *app) list(what, env, mode string) error {
	w := tabwriter.NewWriter(a.stdout, 0, 0, 2, ' ', 0)
	switch what {
	case "options":
		a.listOptions(mode)
		return nil
	case "plans":
		return a.listPlans()
	case "faults":
		return a.listFaults(w, env)
	}
	entries := map[string]func() []experiment.Entry{
		"modes": a.catalog.Modes, "workloads": a.catalog.WorkloadEntries,
		"targets": a.catalog.TargetEntries, "environments": a.catalog.EnvironmentEntries,
	}
	for _, e := range entries[what]() {
		fmt.Fprintf(w, "%s\t%s\n", e.Name, e.Doc)
	}
	return w.Flush()
}

// listWidth is how wide a list's texts are.
const listWidth = 100

// explain prints a text below what it explains.
func (a *app) explain(text string) {
	for _, line := range report.Wrap(text, listWidth-4) {
		fmt.Fprintln(a.stdout, "    "+line)
	}
}

func (a *app) listOptions(mode string) {
	for _, o := range a.catalog.Options() {
		if load := strings.HasPrefix(o.Modes[0], "workload "); mode != "" && !load && !o.In(mode) {
			continue
		}
		fmt.Fprintf(a.stdout, "%s=%s\n", o.Name, o.Default)
		a.explain(fmt.Sprintf("%s (%s; %s)", o.Doc, o.What(), strings.Join(o.Modes, ", ")))
	}
	fmt.Fprintln(a.stdout, "\nEach option has its default. In brackets: what it may be, and the modes that have it.")
}

// listPlans describes the built-in plans, with the commands that run them.
func (a *app) listPlans() error {
	all, err := plans.All()
	if err != nil {
		return err
	}
	for _, p := range all {
		fmt.Fprintln(a.stdout, p.Name)
		a.explain(p.Doc)
		for _, command := range p.Commands {
			fmt.Fprintln(a.stdout, "    $ "+command)
		}
	}
	return nil
}

// listFaults describes the faults with their roles and shapes.
func (a *app) listFaults(w *tabwriter.Writer, env string) error {
	faults, err := a.catalog.FaultEntries()
	if err != nil {
		return err
	}
	fmt.Fprintln(w, "fault\tkind\tenvironments\twhat it does")
	for _, f := range faults {
		if env != "" && !slices.Contains(f.Envs, env) {
			continue
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", f.Name, f.Kind, strings.Join(f.Envs, ","), f.Doc)
		roles := make([]string, len(f.Roles))
		for i, r := range f.Roles {
			roles[i] = ":" + r
		}
		for _, m := range f.Moments {
			roles = append(roles, "@"+string(m))
		}
		fmt.Fprintf(w, "\t\t\t%s\n", strings.Join(roles, " "))
		if len(f.Shapes) > 0 {
			fmt.Fprintf(w, "\t\t\t/%s\n", strings.Join(f.Shapes, " /"))
		}
	}
	if err := w.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(a.stdout, "\nA fault is written name[:role][/shape] or name@moment. Examples: kill, wipe:leader,\n"+
		"partition:leader/alone/with-clients, kill@led. Without a role or a shape, the first one of the list\n"+
		"counts (promote: the node with the longest log). With a moment, the fault strikes the next node that\n"+
		"reaches it; this is possible in simulations only.")
	return nil
}
