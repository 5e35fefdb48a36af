package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/cli/internal/service"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/findings"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/report"
)

// showFlags are the flags of `assay show`.
type showFlags struct {
	message  int64
	anomaly  string
	incident int
	topology bool
	assume   []string
	store    string
	json     bool
	window   windowFlags
	isSet    func(flag string) bool
}

func (a *app) showCommand() *cobra.Command {
	var f showFlags
	cmd := &cobra.Command{
		Use:   "show [RUN]",
		Short: "Show a run, an incident, a time window, a message or an anomaly",
		Example: `  assay show                            the latest run: settings, faults, operations and incidents
  assay show runs/NAME --incident 1     the first incident, its evidence, and what else happened then
  assay show runs/NAME --from 2s --to 4s   faults, operations, events and logs, in time order
  assay show runs/NAME --message 4711   what became of message 4711, why, and all operations on it
  assay show runs/NAME --anomaly 1      the first anomaly, and the operations that prove it
  assay show runs/NAME --anomaly stall  the first anomaly of this class
  assay show runs/NAME --topology       leader changes and final replica contents`,
		Args: optionalArg("one run directory or history file"),
		RunE: func(cmd *cobra.Command, args []string) error {
			f.isSet = cmd.Flags().Changed
			if err := f.validate(len(args) > 0); err != nil {
				return err
			}
			path, err := a.namedOrLatestRun(args, f.store, f.json)
			if err != nil {
				return err
			}
			return a.show(cmd.Context(), path, &f)
		},
	}
	fl := cmd.Flags()
	fl.IntVar(&f.incident, "incident", 0, "show incident number `N`, and the window around it")
	fl.Var((*messageValue)(&f.message), "message", "show the message with this value, or a service's input with this ID")
	fl.StringVar(&f.anomaly, "anomaly", "", "show anomaly number `N` of the report, or the first anomaly of a class")
	fl.BoolVar(&f.topology, "topology", false, "show each partition's leader changes and final replica contents")
	fl.StringVar(&f.store, "store", a.catalog.Default().Store, "without RUN: directory of saved runs")
	fl.BoolVar(&f.json, "json", false, "print a window, an incident or a message as JSON")
	f.window.bind(fl)
	a.bindAssume(cmd, &f.assume)
	return cmd
}

// setAmong returns those of the named flags that are set.
func (f *showFlags) setAmong(names ...string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !f.isSet(name) })
}

// wantsWindow reports whether the flags select a window, alone or around an incident.
func (f *showFlags) wantsWindow() bool {
	return f.isSet("incident") || len(f.setAmong(windowFlagNames()...)) > 0
}

func (f *showFlags) validate(hasRun bool) error {
	views, filters := f.setAmong("incident", "message", "anomaly", "topology"), f.setAmong(windowFlagNames()...)
	switch {
	case len(views) > 1:
		return errors.New("show takes only one of --incident N, --message VALUE, --anomaly N or --topology (see assay show --help)")
	case len(views) == 1 && views[0] != "incident" && len(filters) > 0:
		return fmt.Errorf("--%s applies to a window or to --incident, not to --%s", filters[0], views[0])
	case f.json && !f.wantsWindow() && !f.isSet("message"):
		return errors.New("--json needs --incident, --message, or a window such as --from 2s --to 4s; for the verdict, use assay check --json")
	case hasRun && f.isSet("store"):
		return errors.New("show takes either a run or --store, in which it finds the latest run")
	}
	return f.window.validate(f.isSet)
}

func (a *app) show(ctx context.Context, path string, f *showFlags) error {
	if service.IsRun(path) {
		if f.wantsWindow() {
			return a.showServiceWindow(ctx, path, f)
		}
		if f.json {
			return errors.New("for a service test, --json needs --incident, or a window such as --from 2s --to 4s")
		}
		return a.showService(ctx, path, f.isSet, f.message, f.anomaly)
	}
	defer tuneMemoryForHistory(path)()
	if f.topology {
		return a.showTopology(path)
	}
	assumed, err := parseSet("assume", f.assume)
	switch {
	case err != nil:
		return err
	case f.isSet("incident"):
		return a.showIncident(ctx, path, f, assumed)
	case f.wantsWindow():
		return a.showWindow(ctx, path, f)
	case f.isSet("anomaly"):
		return a.showAnomaly(ctx, path, f.anomaly, assumed)
	case f.isSet("message"):
		return a.showMessage(ctx, path, f, assumed)
	}
	return a.showRun(ctx, path, assumed)
}

// namedOrLatestRun returns the run that a command's argument names. Without an argument, it returns
// the latest run in store, and prints its path.
func (a *app) namedOrLatestRun(args []string, store string, asJSON bool) (string, error) {
	if len(args) > 0 {
		return args[0], checkPathExists(args[0])
	}
	path, err := latestRun(store)
	if err == nil {
		fmt.Fprintf(a.infoWriter(asJSON), "latest run: %s\n", path)
	}
	return path, err
}

// latestRun returns the run or service test below a store that started last.
func latestRun(store string) (latest string, err error) {
	paths, err := runsBelow(store)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", fmt.Errorf("listing the runs: %w", err)
	}
	var latestStart time.Time
	for _, path := range paths {
		if start, isRun := startOfRun(path); isRun && !start.Before(latestStart) {
			latest, latestStart = path, start
		}
	}
	if latest == "" {
		return "", fmt.Errorf("there is no saved run in %s: name a run, or another directory with --store "+
			"(a valid run is saved only with --keep always)", store)
	}
	return latest, nil
}

// runsBelow returns the paths of the runs that `assay serve` lists for a directory, oldest first.
func runsBelow(dir string) (paths []string, err error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	found, err := findRuns(root)
	for _, run := range slices.Backward(found.runs) {
		paths = append(paths, filepath.Join(dir, run.dir))
	}
	return paths, err
}

// startOfRun returns the start time in a run's manifest, or else when its directory last changed.
func startOfRun(path string) (start time.Time, isRun bool) {
	run, err := histories.OpenRun(path)
	if err != nil && !service.IsRun(path) {
		return start, false
	}
	var manifest struct{ Start time.Time }
	if err == nil && run.ReadJSON(histories.ManifestFile, &manifest) == nil && !manifest.Start.IsZero() {
		return manifest.Start, true
	}
	info, err := os.Stat(path)
	if err != nil {
		return start, false
	}
	return info.ModTime(), true
}

// openRun opens a run for a view, and prints its note.
func (a *app) openRun(ctx context.Context, path string, assume map[string]string, asJSON bool) (*experiment.Result, error) {
	res, err := a.catalog.Open(ctx, path, experiment.JudgeOptions{Assume: assume})
	if err == nil && res.Note != "" {
		fmt.Fprintln(a.infoWriter(asJSON), text.Printable(res.Note))
	}
	return res, err
}

func recordingOf(res *experiment.Result) *report.Recording {
	recording := report.NewRecording(&res.Document, res.Recorded(), res.Files())
	recording.KnownLines = findings.LogTexts(res.Summary.Target)
	return recording
}

func (a *app) showMessage(ctx context.Context, path string, f *showFlags, assume map[string]string) error {
	res, err := a.openRun(ctx, path, assume, f.json)
	if err != nil {
		return err
	}
	trace, err := a.catalog.TraceMessage(ctx, res, f.message)
	if trace == nil {
		return err
	}
	if err != nil {
		fmt.Fprintf(a.stderr, "warning: %s\n", oneLine(err))
	}
	return a.printResult(f.json, trace.View(), 0, func() error { return trace.Text(a.stdout, a.term) })
}

// showRun prints the details of a run.
func (a *app) showRun(ctx context.Context, path string, assume map[string]string) error {
	res, err := a.openRun(ctx, path, assume, false)
	if err != nil {
		return err
	}
	d := &res.Document
	d.Summary.Reproduce = report.ReproduceFromAnywhere(&d.Summary)
	return report.DetailsText(a.stdout, d, &res.Stats, a.term)
}

func (a *app) showTopology(path string) error {
	t, err := experiment.ReadTopology(path)
	if err != nil {
		return err
	}
	return report.TopologyText(a.stdout, t, a.term)
}

// showAnomaly prints one anomaly. selector is an anomaly number or class.
func (a *app) showAnomaly(ctx context.Context, path, selector string, assume map[string]string) error {
	res, err := a.openRun(ctx, path, assume, false)
	if err != nil {
		return err
	}
	n, err := strconv.Atoi(selector)
	if err != nil {
		n = 1 + slices.IndexFunc(res.Findings, func(f report.Finding) bool { return string(f.Class) == selector })
		if n == 0 {
			return fmt.Errorf("bad --anomaly %q (want an anomaly number or class from this run)", selector)
		}
	}
	return recordingOf(res).WriteAnomaly(a.stdout, n, a.term)
}
