package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/keep"
	"github.com/assay-project/assay/internal/output/text"
)

// cleanTimeout bounds `assay clean`. A busy Docker engine takes seconds to remove each container.
const cleanTimeout = 2 * time.Minute

// retentionSyntax describes the valid retention limits in error messages.
const retentionSyntax = "an age such as 7d or 12h, or a size such as 500MB"

// cleanFlags are the flags of `assay clean`.
type cleanFlags struct {
	env, runs, store string
	force, dryRun    bool
}

// removalVerb returns the verb to print for each removed item.
func (f *cleanFlags) removalVerb() string {
	if f.dryRun {
		return "would remove"
	}
	return "removed"
}

func (a *app) cleanCommand() *cobra.Command {
	var f cleanFlags
	cmd := &cobra.Command{
		Use:   "clean [NAME...]",
		Short: "Remove leftovers of interrupted runs, or delete saved runs",
		Long: `Remove the containers, networks, volumes and node directories left behind by interrupted runs. If no
run is in progress, also remove all node images except the newest. In existing clusters (--bootstrap),
heal the faults injected through --operator and delete the temporary topics of interrupted runs.
Runs in progress, saved runs, and resources that assay did not create are not affected.

With --runs, delete saved runs instead, regardless of their verdict. Runs that you renamed are kept.

What was kept on purpose is listed, and deleted only if you give its NAME: a topic that is evidence,
a stopped canary's topic with its state, or the directory of a run saved with --keep always.`,
		Example: `  assay clean --dry-run             list what interrupted runs left behind
  assay clean --runs 7d --dry-run   list the runs that are older than a week
  assay clean --runs 500MB          remove the oldest runs, down to 500 MB`,
		RunE: func(cmd *cobra.Command, names []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), cleanTimeout)
			defer cancel()
			switch isSet := cmd.Flags().Changed; {
			case len(names) > 0 && (isSet("runs") || isSet("env") || isSet("store")):
				return errors.New("a NAME cannot be combined with --runs, --store or --env")
			case len(names) > 0:
				return a.cleanNamed(ctx, &f, names)
			case isSet("runs") && isSet("env"):
				return errors.New("--runs and --env cannot be combined")
			case isSet("runs"):
				return a.cleanRuns(&f)
			case isSet("store"):
				return errors.New("--store needs --runs to select the saved runs to delete")
			}
			return a.clean(ctx, &f)
		},
	}
	fl := cmd.Flags()
	fl.BoolVar(&f.force, "force", false, "also remove the resources of runs in progress")
	fl.StringVar(&f.env, "env", "", "clean only this environment, such as local on a machine without Docker")
	fl.StringVar(&f.runs, "runs", "", "delete saved runs\nall: every run\nAGE: runs older than AGE, such as 7d or 12h\n"+
		"SIZE: the oldest runs above a total SIZE, such as 500MB")
	fl.StringVar(&f.store, "store", a.catalog.Default().Store, "with --runs: directory of saved runs")
	fl.BoolVar(&f.dryRun, "dry-run", false, "only list what would be removed")
	return cmd
}

// cleanNamed deletes the saved runs, topics and consumer groups with these names.
func (a *app) cleanNamed(ctx context.Context, f *cleanFlags, names []string) error {
	var runs []keep.Run
	var topics []string
	for _, name := range names {
		if run, ok := keep.Open(name); ok {
			runs = append(runs, run)
		} else {
			topics = append(topics, name)
		}
	}
	if len(topics) > 0 {
		f.env = experiment.EnvExternal
		if err := a.clean(ctx, f, topics...); err != nil {
			return err
		}
	}
	_, _, err := a.removeRuns(f, runs)
	return err
}

// printKept lists something that is deleted only by name.
func (a *app) printKept(description, name string) {
	fmt.Fprintf(a.stdout, "kept %s; to delete it:\n  %s clean %s\n", description, a.programName(), text.ShellWord(name))
}

// clean removes the leftovers of interrupted runs in each environment, or only the named ones. An
// error in one environment does not stop the cleanup of the others.
func (a *app) clean(ctx context.Context, f *cleanFlags, names ...string) error {
	if err := a.validateEnvironment(f.env); err != nil {
		return err
	}
	var errs []error
	found := 0
	for _, env := range a.catalog.Environments {
		if env.Clean == nil || f.env != "" && env.Name != f.env {
			continue
		}
		clean := env.Clean
		if f.dryRun {
			clean = env.Left
		}
		if clean == nil {
			errs = append(errs, fmt.Errorf("the %s environment does not support --dry-run", env.Name))
			continue
		}
		leftovers, err := clean(ctx, experiment.CleanOptions{Force: f.force, Names: names, Targets: a.catalog.Targets})
		errs = append(errs, err)
		found += len(leftovers)
		for _, l := range leftovers {
			switch {
			case l.DeletedAs != "":
				a.printKept(l.Name, l.DeletedAs)
			case l.Kept && len(names) > 0:
				errs = append(errs, fmt.Errorf("%s is in use: stop its run, or add --force", l.Name))
			case l.Kept:
				fmt.Fprintln(a.stdout, "kept", l.Name, "(its run is in progress, or was started elsewhere)")
			default:
				fmt.Fprintln(a.stdout, f.removalVerb(), l.Kind, l.Name)
			}
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	if found == 0 {
		fmt.Fprintln(a.stdout, "nothing to remove")
	}
	return nil
}

// cleanRuns removes the saved runs that --runs selects.
func (a *app) cleanRuns(f *cleanFlags) error {
	rule, ok := keep.Parse(f.runs)
	if rule.All = f.runs == "all"; !ok && !rule.All {
		return fmt.Errorf("--runs %q (want all, %s)", f.runs, retentionSyntax)
	}
	if f.store == "" {
		return errors.New("--store is empty (want a directory, such as runs)")
	}
	selected, listErr := rule.Named(f.store, time.Now())
	selected = slices.DeleteFunc(selected, func(r keep.Run) bool {
		if r.IsKeptAlways() {
			a.printKept("a run saved with --keep always", r.Dir())
		}
		return r.IsKeptAlways()
	})
	runs, bytes, err := a.removeRuns(f, selected)
	if err = errors.Join(listErr, err); err != nil {
		return err
	}
	if runs == 0 {
		return a.printf("nothing to remove\n")
	}
	return a.printf("%s %d of the runs in %s, %.1f MB\n", f.removalVerb(), runs, f.store, float64(bytes)/1e6)
}

// removeRuns removes saved runs, except those in progress, and returns their number and size.
func (a *app) removeRuns(f *cleanFlags, selected []keep.Run) (runs, bytes int64, err error) {
	for _, r := range selected {
		if r.MayGoOn(time.Now()) && !f.force {
			err = errors.Join(err, a.printWrapped("kept %s (it may be in progress; --force removes it)\n", r.Dir()))
			continue
		}
		size := r.Size()
		if !f.dryRun {
			if removeErr := os.RemoveAll(r.Dir()); removeErr != nil {
				err = errors.Join(err, removeErr)
				continue
			}
		}
		runs, bytes = runs+1, bytes+size
		fmt.Fprintln(a.stdout, f.removalVerb(), r.Dir())
	}
	return runs, bytes, err
}

// parseKeep validates --keep. If it is an age or size limit, such as 7d, parseKeep moves it from
// f.spec to f.retention. The limit applies to the store (the directory of saved runs) rather than
// to the experiment, so it must not appear in the command that reproduces the run.
func (f *runFlags) parseKeep() error {
	var limited bool
	switch f.retention, limited = keep.Parse(f.spec.Keep); {
	case limited:
		f.spec.Keep = experiment.KeepOnFailure
	case f.spec.Keep != experiment.KeepOnFailure && f.spec.Keep != experiment.KeepAlways:
		return fmt.Errorf("--keep %q (want on-failure or always; or %s)", f.spec.Keep, retentionSyntax)
	}
	return nil
}

// pruneStore applies the retention rule to the store before a command adds runs to it. A failure is
// printed as a note, and does not prevent the run.
func (a *app) pruneStore(f *runFlags) {
	if f.spec.Keep == experiment.KeepAlways {
		return
	}
	removed, err := keep.Tidy(f.spec.Store, f.retention, time.Now())
	if removed > 0 {
		fmt.Fprint(a.stderr, wrapLongLines(fmt.Sprintf("note: removed %d of the old runs in %s, according to --keep\n",
			removed, f.spec.Store)))
	}
	if err != nil && !errors.Is(err, syscall.ENOTDIR) { // the run reports ENOTDIR in more detail
		fmt.Fprint(a.stderr, wrapLongLines("note: could not remove old runs: "+oneLine(err)+"\n"))
	}
}
