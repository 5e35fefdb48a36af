package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/experiment/hunt"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/internal/trends/memory"
)

// huntFlags are the flags of `assay hunt`. A hunt runs random experiments until its time budget is
// spent, and groups the failing runs by symptom.
type huntFlags struct {
	run     runFlags
	options hunt.Options
	shard   string
}

func (a *app) huntCommand() *cobra.Command {
	f := huntFlags{run: runFlags{spec: a.catalog.Default()}}
	cmd := &cobra.Command{
		Use:   "hunt",
		Short: "Search for bugs within a time budget, and write a report for each",
		Long: `Run a control without faults, a list of decisive episodes in every mode, and then random experiments, with
the target's safest or recommended settings and all its workloads. Group the failures by symptom,
rerun and shrink each new one, and write a bug report and a plan for it. Nothing is posted.
Ctrl-C stops the hunt and keeps the results so far.`,
		Example: `  assay hunt --target nats@2.10.18 --budget 10m --out hunt
  assay hunt --target nats --program ./nats-server --budget 8h --past past.json
  assay hunt --target nats --accept nats-unsynced-directory --junit hunt.xml
  assay hunt --any-settings --mode isr,dledger --shard 2/4`,
		Args: exactArgs(0, "flags only"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cmp.Or(f.resolve(cmd.Flags().Changed), a.resolveRunFlags(cmd, &f.run)); err != nil {
				return err
			}
			return a.hunt(cmd.Context(), &f)
		},
	}
	f.bind(cmd, a.managedEnvironments())
	return cmd
}

func (f *huntFlags) bind(cmd *cobra.Command, environments []string) {
	var run cobra.Command
	f.run.bind(&run, environments)
	f.run.gate.bind(run.Flags())
	o, fl := &f.options, cmd.Flags()
	fl.SortFlags = false
	for _, name := range strings.Fields("target program env set waive nodes time rate clients seed jobs json progress bootstrap compose fail-on") {
		fl.AddFlag(run.Flags().Lookup(name))
	}
	fl.Lookup("bootstrap").Hidden, fl.Lookup("compose").Hidden = true, true // defined only so that the error can explain why they are rejected
	fl.Lookup("nodes").Usage = "number of broker nodes (default: chosen for each run)"
	fl.Lookup("time").Usage = "duration of each random run's load (default: 1m, and 20s in a simulation's short runs; " +
		"less in real time if the budget is under 20m)"
	fl.Lookup("rate").Usage = "operations per second (default: random for each run, and 20 in a simulation's short runs)"
	fl.Lookup("clients").Usage = "number of clients (default: random for each run)"
	fl.Lookup("seed").Usage = "seed of the first run (default: random, printed first)"
	fl.Lookup("jobs").Usage = "number of parallel runs (default: as many as CPU and memory sustain)"
	fl.DurationVar(&o.Budget, "budget", 10*time.Minute, "total time, including downloads, reruns and shrinking; only the default is extended to finish the decisive episodes")
	fl.StringVar(&o.Out, "out", "hunt", "new or empty `DIR` for the results")
	fl.StringSliceVar(&o.Modes, "mode", nil, "comma-separated replication `MODES` (default: all)")
	fl.BoolVar(&o.AnySettings, "any-settings", false, "search with random settings, including unsafe ones")
	fl.StringSliceVar(&o.Workloads, "workload", nil, "comma-separated `WORKLOADS` (default: all that the target supports)")
	fl.IntVar(&o.Seeds, "seeds", 0, "make only this many random runs, and skip the decisive episodes (default: no limit)")
	fl.StringVar(&f.shard, "shard", "", "use only the seeds of part `I/N`, so that N hunts never share one")
	fl.StringSliceVar(&o.Accept, "accept", nil,
		"comma-separated group `IDS` and findings, such as nats-*, that do not fail the hunt; may be repeated")
	fl.StringVar(&o.Past.File, "past", "", "history `FILE` to read and update: rerun its failures first, and report which are new")
	fl.StringVar(&o.Past.Commit, "commit", "", "with --past: the tested `COMMIT` (default: HEAD of the repository with the program or target file)")
	fl.BoolVar(&o.Past.RerunsOnly, "reruns-only", false, "with --past: only rerun the saved plans")
	fl.StringVar(&f.run.gate.junit, "junit", "", "write the verdict and the groups to this `FILE` as JUnit XML")
	groupFlags(fl, commonFlags, "program", "budget", "mode", "any-settings")
	groupFlags(fl, loadFlags, "workload", "time")
	groupFlags(fl, seedFlags, "seed", "seeds", "shard")
	groupFlags(fl, outputFlags, "out")
	groupFlags(fl, pipelineFlags, "fail-on", "accept", "past", "commit", "reruns-only", "junit")
}

// resolve validates and normalizes the flags that `assay run` does not have.
func (f *huntFlags) resolve(isSet func(flag string) bool) (err error) {
	o := &f.options
	resolveGate := f.run.gate.resolve
	if f.isJUnitInOutputDir() { // the output directory must stay empty until the hunt starts
		resolveGate = f.run.gate.normalize
	}
	if err := resolveGate(isSet); err != nil {
		return err
	}
	for flag, list := range map[string]*[]string{"mode": &o.Modes, "workload": &o.Workloads, "accept": &o.Accept} {
		for i, word := range *list {
			(*list)[i] = strings.TrimSpace(word)
		}
		*list = slices.DeleteFunc(*list, func(word string) bool { return word == "" })
		if isSet(flag) && len(*list) == 0 && flag != "accept" {
			return fmt.Errorf("--%s is empty: specify a name, or omit the flag", flag)
		}
	}
	if isSet("past") && o.Past.File == "" {
		return errors.New("--past is empty: specify a file, or omit the flag")
	}
	o.ExtendForList = !isSet("budget")
	o.Past.URL = gitHubRunURL()
	if isSet("seeds") && o.Seeds < 1 {
		return fmt.Errorf("--seeds %d (want at least 1)", o.Seeds)
	}
	if isSet("shard") {
		o.Shard, err = series.ParseShard(f.shard)
	}
	return err
}

// gitHubRunURL returns the page of the current GitHub Actions run, or "" outside one.
func gitHubRunURL() string {
	parts := []string{os.Getenv("GITHUB_SERVER_URL"), os.Getenv("GITHUB_REPOSITORY"), "actions/runs", os.Getenv("GITHUB_RUN_ID")}
	if slices.Contains(parts, "") {
		return ""
	}
	return strings.Join(parts, "/")
}

func (f *huntFlags) isJUnitInOutputDir() bool {
	file, fileErr := filepath.Abs(f.run.gate.junit)
	out, err := filepath.Abs(f.options.Out)
	return f.run.gate.junit != "" && cmp.Or(fileErr, err) == nil && filepath.Dir(file) == out
}

func (a *app) hunt(ctx context.Context, f *huntFlags) error {
	anomalies, err := readAnomalyTable()
	if err != nil {
		return err
	}
	ignoreSIGPIPE()
	ctx, stop := a.cancelOnSignal(ctx, "stopping all runs; the results so far will be saved")
	defer stop()
	o := f.options
	o.Spec, o.Jobs, o.Hooks, o.Meanings = f.run.spec, f.run.jobs, a.hooks(), anomalies.classMeanings()
	o.Spec.Gate = f.run.gate.Gate
	stopProgress := a.showHuntProgress(f, &o)
	r, err := hunt.Run(ctx, a.catalog, o)
	stopProgress()
	if err != nil {
		return err
	}
	return a.printDespite(f.run.gate.writeJUnitWith(r.JUnit), func() error {
		return a.printResult(f.run.json, r, r.Exit, func() error { return a.printf("%s", wrapHuntText(r)) })
	})
}

// wrapHuntText wraps the long lines of a result, except its bisect commands.
func wrapHuntText(r *hunt.Result) string {
	var b strings.Builder
	for line := range strings.Lines(r.Text()) {
		isCommand := func(e memory.Entry) bool { return e.Bisect == strings.TrimSpace(line) }
		if r.Past == nil || !slices.ContainsFunc(r.Past.New, isCommand) {
			line = wrapLongLines(line)
		}
		b.WriteString(line)
	}
	return b.String()
}

// showHuntProgress prints a hunt's events on standard error. The status is an updating line on a
// terminal, and otherwise a line every minute.
func (a *app) showHuntProgress(f *huntFlags, o *hunt.Options) (stop func()) {
	p := a.newProgress(&f.run, 1, "")
	stderr, start := p.wrapWriter(a.stderr), time.Now()
	printSeed := sync.OnceFunc(func() { a.printSeed(&f.run) }) // deferred until the input has been validated
	o.Hooks.Stderr, o.Status = stderr, p.setText
	o.Log = func(line string) {
		printSeed()
		fmt.Fprint(stderr, wrapHanging(fmt.Sprintf("%7v  ", time.Since(start).Round(time.Second)), line))
	}
	if !f.run.progress && a.errTerm.Width == 0 {
		last := start
		o.Status = func(line string) {
			if time.Since(last) >= time.Minute {
				last = time.Now()
				o.Log(line)
			}
		}
	}
	return p.stop
}
