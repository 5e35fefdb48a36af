package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/cli/internal/canary"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/keep"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/output/usage"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/nemesis/plans"
	"github.com/assay-project/assay/nemesis/scenarios"
	"github.com/assay-project/assay/report"
)

// runFlags are the flags of `assay run`.
type runFlags struct {
	spec      experiment.Spec
	set       []string
	nemesis   []string
	retention keep.Rule // the store's age or size limit, from --keep
	gate      gateFlags
	symptom   symptomFlag
	seeds     int
	jobs      int
	json      bool
	progress  bool
}

func (a *app) runCommand() *cobra.Command {
	f := runFlags{spec: a.catalog.Default()}
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Test a cluster under load and faults, and print a verdict",
		Long: `Start a cluster, put it under load, inject faults, and record every operation. Then heal the faults,
wait until the cluster has recovered, read all messages back, and check the history.

Without --nemesis or --plan, it runs the standard test, which attacks each promise of the guarantee, and is
UNKNOWN if one stays untested.

A fault is written name[:role][/variant] or name@trigger: see assay list faults. All random choices
are derived from --seed.`,
		Example: `  assay run --mode dledger
  assay run --nemesis kill,partition,pause
  assay run --nodes 2 --set replication=async --nemesis slow:follower,wipe:leader,promote
  assay run --nodes 2 --set replication=sync --nemesis slow:follower,wipe:leader,promote
  assay run --set preset=vendor --nemesis power:leader --seeds 200
  assay run --env docker --nemesis kill,partition:leader/alone --json`,
		Args: exactArgs(0, "flags only"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cmp.Or(a.resolveRunFlags(cmd, &f), f.gate.resolve(cmd.Flags().Changed)); err != nil {
				return err
			}
			if err := f.symptom.resolve(cmd.Flags().Changed("symptom")); err != nil {
				return err
			}
			f.spec.Gate = f.gate.Gate
			resolved, err := a.catalog.Resolve(cmd.Context(), f.spec)
			if err != nil {
				return err
			}
			if err := resolved.Validate(); err != nil {
				return err
			}
			return a.run(cmd.Context(), &f, resolved)
		},
	}
	f.bind(cmd, a.catalog.EnvironmentNames())
	f.gate.bind(cmd.Flags())
	cmd.Flags().StringVar(&f.symptom.id, "symptom", "",
		"exit 3 only if the symptom with this `ID` from a hunt recurs, and 2 on other violations")
	groupFlags(cmd.Flags(), pipelineFlags, "fail-on", "max-unavailable", "symptom", "junit")
	return cmd
}

// resolveRunFlags validates the run flags and fills in f.spec. The catalog checks later whether the
// spec can run.
func (a *app) resolveRunFlags(cmd *cobra.Command, f *runFlags) error {
	isSet := cmd.Flags().Changed
	if err := a.chooseSeed(f, isSet("seed")); err != nil {
		return err
	}
	if isSet("jobs") && f.jobs < 1 {
		return fmt.Errorf("--jobs %d (want at least 1)", f.jobs)
	}
	if isSet("plan") && f.spec.Plan.File == "" {
		return errors.New("--plan is empty: specify a file, or omit the flag")
	}
	if isSet("upgrade-to") && f.spec.UpgradeTo == "" {
		return errors.New("--upgrade-to is empty: specify a version, or omit the flag")
	}
	if isSet("program") {
		if f.spec.Program == "" {
			return errors.New("--program is empty: specify a file or a directory, or omit the flag")
		}
		abs, err := filepath.Abs(f.spec.Program) // a replay may have another working directory
		if err != nil {
			return fmt.Errorf("--program: %w", err)
		}
		f.spec.Program = abs
	}
	f.pinExplicitFlags(isSet)
	if err := f.validateRemote(isSet); err != nil {
		return err
	}
	return f.completeSpec(a.catalog)
}

// pinExplicitFlags marks the flags that the user set, so that they are neither randomized nor
// adjusted to suit the target. It first applies the defaults for an existing cluster.
func (f *runFlags) pinExplicitFlags(isSet func(flag string) bool) {
	f.applyRemoteDefaults(isSet)
	flags := append(experiment.Drawable(), "workload")
	if isSet("target") { // the default target needs no adjustment
		flags = append(flags, "env")
	}
	for _, flag := range flags {
		if isSet(flag) {
			f.spec.Pinned = append(f.spec.Pinned, flag)
		}
	}
}

const jobsDefaultHelp = " (default: one per CPU in a simulation, otherwise 1)"

func (f *runFlags) bind(cmd *cobra.Command, environments []string) {
	s, fl := &f.spec, cmd.Flags()
	fl.SortFlags = false
	fl.StringVar(&s.Env, "env", s.Env, "where the cluster runs; see assay list environments "+
		"(default: the first of sim, linux and docker that suits the target and this machine)\n"+strings.Join(environments, "\n"))
	fl.StringVar(&s.Target, "target", s.Target, "system under test, as NAME, NAME@VERSION or FILE.yaml; see assay list targets")
	fl.StringVar(&s.Program, "program", "", "executable or installation directory of the target (default: "+
		"use an installed one, or download it)")
	bindRemote(fl, &s.Remote)
	fl.StringVar(&s.Mode, "mode", s.Mode, "replication mode (default: the target's first); see assay list modes")
	fl.StringArrayVar(&f.set, "set", nil, "mode, workload or environment option, as `KEY=VALUE`; may be repeated; "+
		"see assay list options")
	fl.IntVar(&s.Nodes, "nodes", s.Nodes, "number of broker nodes")
	fl.StringVar(&s.Workload, "workload", s.Workload, "client workload; see assay list workloads")
	fl.StringSliceVar(&f.nemesis, "nemesis", nil, "faults to inject (default: standard, but none on an existing cluster or with --compose)\n"+
		"standard: an attack on each promise of the guarantee, with the log, register and queue workloads that the target has\n"+
		"FAULT,...: these faults, and then a crash of all nodes; see assay list faults\n"+
		"none: no faults\n"+
		"all: every supported fault except hold, drop, elect, serve, trim, clock and upgrade; "+
		"in docker, power and disk faults only if the nodes are on assay's disk\n"+
		"swarm: faults, configuration and load are chosen at random from the seed; "+
		"swarm/decisive: the episodes that a hunt runs first; "+
		"swarm/crash-steps: a crash at each kind of disk operation")
	fl.StringSliceVar(&s.Waive, "waive", nil, "comma-separated `PROMISES` that need not be tested, such as failed-sync")
	fl.StringVar(&s.UpgradeTo, "upgrade-to", "",
		"upgrade the nodes to this `VERSION` one at a time under load, then roll them back")
	fl.StringVar(&s.Plan.File, "plan", "", "fault schedule: a plan file, a manifest.json, a run directory, "+
		"or the name of a built-in plan or scenario, such as figure-8")
	fl.DurationVar(&s.Time, "time", s.Time,
		"duration of the load and faults, excluding setup, recovery and final reads; late faults extend it, and the standard test takes what it needs")
	fl.IntVar(&s.Rate, "rate", s.Rate, "operations per second, split evenly between sends and reads; the standard test has 60")
	fl.IntVar(&s.Clients, "clients", s.Clients, "number of clients; the standard test has 20")
	fl.Uint64Var(&s.Seed, "seed", 0, "seed for all random choices (default: random, printed first)")
	fl.IntVar(&f.seeds, "seeds", 1, "number of consecutive seeds to run, starting at --seed")
	fl.IntVar(&f.jobs, "jobs", 0, "number of parallel runs"+jobsDefaultHelp)
	fl.DurationVar(&s.Interval, "interval", s.Interval, "time between faults")
	fl.DurationVar(&s.CheckTimeout, "check-timeout", s.CheckTimeout, "time limit for checking, "+
		"after which undecided results are unknown; the default is per million operations")
	fl.StringVar(&s.Store, "store", s.Store, "directory for saved runs")
	fl.StringVar(&s.Keep, "keep", s.Keep, "which runs to keep\n"+
		"on-failure: runs with anomalies; failed or inconclusive runs are kept for a week\n"+
		"always: all runs\n"+
		"AGE: like on-failure, but delete the runs older than AGE, such as 7d or 12h, except those saved with always\n"+
		"SIZE: like on-failure, but delete the oldest runs above a total SIZE, such as 500MB, except those saved with always")
	fl.BoolVar(&f.json, "json", false, "print one JSON object on standard output")
	fl.BoolVar(&f.progress, "progress", false, "show progress on standard error even if it is not a terminal")
	groupFlags(fl, commonFlags, "target", "mode", "nodes", "set", "nemesis", "env", "time", "seed")
	groupFlags(fl, loadFlags, "workload", "rate", "clients", "waive", "plan", "upgrade-to", "interval")
	groupFlags(fl, seedFlags, "seeds", "jobs")
	groupFlags(fl, outputFlags, "store", "keep", "json", "progress")
	groupFlags(fl, existingClusterFlags, "bootstrap", "compose", "compose-allow-host", "client-config", "topic", "topic-prefix",
		"operator", "keeps-disks", "canary", "metrics")
}

// completeSpec turns the flags into a complete spec.
func (f *runFlags) completeSpec(catalog experiment.Catalog) error {
	if f.seeds < 1 {
		return fmt.Errorf("--seeds %d (want at least 1)", f.seeds)
	}
	options, err := parseSet("set", f.set)
	if err != nil {
		return err
	}
	f.spec.Options = options
	if f.nemesis != nil {
		if f.spec.Nemesis, err = parseNemesis(f.nemesis); err != nil {
			return err
		}
	}
	if f.spec.Plan.File != "" { // read it only once, because it may be a pipe
		path := f.spec.Plan.File
		if f.spec.Plan, err = catalog.ReadPlan(path); errors.Is(err, os.ErrNotExist) {
			known := append(plans.Names(), scenarios.Names()...)
			return &usage.NameError{Name: strings.TrimSuffix(filepath.Base(path), ".yaml"), Valid: known, Err: err}
		}
	}
	return cmp.Or(err, f.parseKeep())
}

// chooseSeed picks a random seed unless --seed is set. It runs before validation, so that an error
// result can include the seed.
func (a *app) chooseSeed(f *runFlags, isSet bool) (err error) {
	if !isSet {
		f.spec.Seed, err = experiment.DrawSeed()
	}
	a.seed = f.spec.Seed
	return errors.Join(err, a.notifySupervisor(fmt.Sprintf("%d\n", a.seed)))
}

// parseSet parses the values of a repeatable key=value flag.
func parseSet(flag string, set []string) (map[string]string, error) {
	options := make(map[string]string, len(set))
	for _, kv := range set {
		key, value, ok := strings.Cut(kv, "=")
		if !ok || key == "" {
			return nil, fmt.Errorf("--%s %q (want key=value, such as --%s replication=sync)", flag, kv, flag)
		}
		if old, exists := options[key]; exists && old != value {
			return nil, fmt.Errorf("--%s %s is given twice, as %q and as %q: remove one", flag, key, old, value)
		}
		options[key] = value
	}
	return options, nil
}

// parseNemesis returns the faults in --nemesis. "none" and "standard" cannot be combined with others. An
// empty value is an error, because it most likely comes from an unset shell variable.
func parseNemesis(faults []string) (list []string, err error) {
	if strings.TrimSpace(strings.Join(faults, "")) == "" {
		return nil, errors.New("--nemesis is empty: specify faults, or none")
	}
	for _, f := range faults {
		f = strings.TrimSpace(f)
		if standsAlone := f == nemesis.None || f == nemesis.Standard; f == "" || standsAlone && len(faults) > 1 {
			return nil, fmt.Errorf("--nemesis %q mixes faults with none, standard or an empty name (want comma-separated "+
				"faults, or only one of those words)", strings.Join(faults, ","))
		}
		list = append(list, f)
	}
	return list, nil
}

func (a *app) run(ctx context.Context, f *runFlags, resolved experiment.Resolved) error {
	ignoreSIGPIPE()
	a.printSeed(f)
	a.pruneStore(f)
	ctx, stop := a.cancelOnSignal(ctx, f.interruptMessage())
	defer stop()
	progress := a.newProgress(f, f.seeds, "seeds")
	defer progress.stop()
	if f.spec.Env == experiment.EnvExternal {
		resolved.Remote.Seen = progress.printClusterChange
	}
	if f.seeds > 1 {
		return a.runSeeds(ctx, f, resolved, progress)
	}
	shown := false
	show := func(res *experiment.Result) error {
		progress.stop()
		shown = true
		return a.printRunResult(f, res)
	}
	var writeErr error
	hooks := a.hooks()
	progress.setActivity("starting")
	hooks.Started, hooks.Stderr = progress.followRun, progress.wrapWriter(a.stderr)
	if f.spec.Remote.Canary {
		defer reduceHeapGrowth()()
		// A canary (continuous monitoring of a live cluster) has no growing history file to follow.
		hooks.Started = func(*histories.Run) { progress.setActivity("canary") }
	}
	if !slices.Contains(f.spec.Nemesis, nemesis.SwarmCrashSteps) { // only the end of a series has its result
		hooks.Removing = func(res *experiment.Result) error { writeErr = show(res); return writeErr }
	}
	res, err := resolved.Run(ctx, hooks)
	progress.stop()
	if err != nil {
		return a.reportHarnessFailure(f, res, err)
	}
	if !shown {
		writeErr = show(res)
	}
	if errors.Is(writeErr, syscall.EPIPE) {
		a.printError("the output was closed; the run was saved to " + res.Summary.Run)
		writeErr = nil
	}
	return cmp.Or(writeErr, exitWith(f.symptom.result(&res.Summary).Exit))
}

// hooks returns the hooks that are common to all runs of this process.
func (a *app) hooks() experiment.Hooks {
	return experiment.Hooks{
		Cluster: a.clusters.add, Monitor: canary.NewMonitor, Stderr: a.stderr, Version: buildVersion(), Command: os.Args,
	}
}

// infoWriter returns the writer for informational lines. With --json it is standard error, because
// standard output must contain only the result.
func (a *app) infoWriter(asJSON bool) io.Writer {
	if asJSON {
		return a.stderr
	}
	return a.stdout
}

// printSeed prints the seed, which is the first line of a run's output.
func (a *app) printSeed(f *runFlags) {
	fmt.Fprintf(a.infoWriter(f.json), "seed %d\n", f.spec.Seed)
}

// printRunResult prints the result of a run, and writes the JUnit file if one was requested.
func (a *app) printRunResult(f *runFlags, res *experiment.Result) error {
	f.symptom.addRun(res)
	return a.printDespite(f.gate.writeJUnit(&res.Summary), func() error {
		if f.json {
			a.printWarnings(res)
			return a.printJSON(f.symptom.result(&res.Summary))
		}
		return cmp.Or(report.Text(a.stdout, &res.Document, &res.Stats, a.term), a.printSymptom(&f.symptom, &res.Summary))
	})
}

// printWarnings writes a result's warnings to standard error, because its JSON omits them.
func (a *app) printWarnings(res *experiment.Result) {
	for _, w := range res.Warnings {
		fmt.Fprint(a.stderr, wrapLongLines("note: "+text.Printable(w, '\n', '\t')+"\n"))
	}
}

// reportHarnessFailure prints a harness error and the partial result, which names the run
// directory. If no run was saved, it just returns err.
func (a *app) reportHarnessFailure(f *runFlags, res *experiment.Result, err error) error {
	if res == nil || res.Summary.Run == "" {
		return err
	}
	return a.printDespite(err, func() error { return a.printRunResult(f, res) })
}

func (a *app) runSeeds(ctx context.Context, f *runFlags, resolved experiment.Resolved, p *progress) error {
	hooks := a.hooks()
	hooks.Finished, hooks.Stderr = p.recordVerdict, p.wrapWriter(a.stderr)
	summary, err := resolved.RunSeeds(ctx, experiment.Seeds{N: f.seeds, Jobs: f.jobs}, hooks)
	p.stop()
	if err != nil {
		return err
	}
	return a.printDespite(cmp.Or(f.gate.writeJUnit(&summary), f.symptom.addSeeds(ctx, a.catalog, &summary)), func() error {
		result := f.symptom.result(&summary)
		return a.printResult(f.json, result, result.Exit, func() error {
			return cmp.Or(report.SeedsText(a.stdout, &summary, a.term), a.printSymptom(&f.symptom, &summary))
		})
	})
}

// checkPathExists returns a helpful error if path does not exist. Other errors are left to the code
// that opens it.
func checkPathExists(path string) error {
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		if _, err := os.Stat(path + histories.PackedSuffix); err == nil {
			return fmt.Errorf("%s is compressed: use %[1]s%s", path, histories.PackedSuffix)
		}
		return fmt.Errorf("%s does not exist (want a run directory, by default in runs/, or a history file)", path)
	}
	return nil
}
