package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/findings"
	"github.com/assay-project/assay/experiment/fixed"
	"github.com/assay-project/assay/experiment/hunt"
)

// maxFindingSeeds limits --seeds, so that the statistics that compare the bad and fixed sides do
// not overflow a float64.
const maxFindingSeeds = 500

// findingsResult is the output of `assay findings run --json`.
type findingsResult struct {
	Exit     int                `json:"exit"` // 3 after any violation, or else the worst exit code
	Error    string             `json:"error,omitempty"`
	Seed     uint64             `json:"seed"`
	Findings []*findings.Result `json:"findings"`
}

// add records the result of a finding. An error in one finding does not hide a violation in another.
func (res *findingsResult) add(r *findings.Result) {
	res.Findings = append(res.Findings, r)
	res.Exit = judge.WorseExit(res.Exit, r.Exit)
	if slices.ContainsFunc(res.Findings, func(r *findings.Result) bool { return len(r.Violations) > 0 }) {
		res.Exit = judge.ExitInvalid
	}
}

// findingsCommand returns `assay findings`. A finding is a known bug or unsafe setting of a real
// system. It has two sides: a bad version or configuration that fails, and a fixed one that passes.
func (a *app) findingsCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "findings",
		Short: "List and reproduce known bugs in real systems",
		Long: `List known bugs and unsafe settings of real systems. Each finding is an experiment with two sides:
a bad version or configuration that fails, and a fixed one that passes.`,
		Example: `  assay findings
  assay findings show nats-6888
  assay findings run nats-6888`,
		Args: exactArgs(0, "the subcommand show or run, or no arguments"),
		RunE: func(*cobra.Command, []string) error {
			all, err := findings.All()
			if err != nil {
				return err
			}
			return a.printResult(asJSON, map[string]any{"findings": all}, 0, func() error {
				return a.printf("%s", a.findingsListText(all))
			})
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON object on standard output")
	cmd.AddCommand(a.findingsShowCommand(), a.findingsRunCommand())
	return cmd
}

func (a *app) findingsListText(all []findings.Finding) string {
	var b strings.Builder
	writeSection := func(heading string, matches func(f *findings.Finding) bool) {
		for i := range all {
			f := &all[i]
			if !matches(f) {
				continue
			}
			b.WriteString(heading)
			heading = ""
			fmt.Fprintf(&b, "  %s\n", f.Name)
			if f.Tried == "" {
				b.WriteString(wrapIndented(6, fmt.Sprintf("%s (fails: %s; passes: %s)", f.Title, &f.Bad, &f.Fixed)))
			} else {
				b.WriteString(wrapIndented(6, f.Title))
			}
		}
	}
	writeSection("Bugs\n", func(f *findings.Finding) bool { return f.Tried == "" && f.Kind == findings.KindBug })
	writeSection("\nUnsafe settings\n", func(f *findings.Finding) bool { return f.Tried == "" && f.Kind == findings.KindSetting })
	writeSection("\nNot reproduced\n", func(f *findings.Finding) bool { return f.Tried != "" })
	fmt.Fprintf(&b, "\nDetails:   %[1]s findings show NAME\nReproduce: %[1]s findings run NAME\n", a.programName())
	return b.String()
}

func (a *app) findingsShowCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "show NAME",
		Short:   "Describe a finding, with a bug report if it is new",
		Example: "  assay findings show nats-6888",
		Args:    exactArgs(1, "the name of a finding"),
		RunE: func(_ *cobra.Command, args []string) error {
			selected, err := findings.Pick(args)
			for i := range selected {
				err = cmp.Or(err, a.printf("%s", findingText(&selected[i])))
			}
			return err
		},
	}
}

func findingText(f *findings.Finding) string {
	side := func(s *findings.Side) string {
		text := strings.TrimSpace(s.Target + " " + s.Run)
		if s.Label != "" && !strings.Contains(text, s.Label) {
			text += " (" + s.Label + ")"
		}
		if failures, runs, ok := strings.Cut(s.Seen, "/"); ok {
			text += fmt.Sprintf(": reproduced in %s of %s runs", failures, runs)
		}
		return text
	}
	text := wrapIndented(0, f.Name+": "+f.Title) + wrapLabeled("kind", f.Kind) + wrapLabeled("source",
		cmp.Or(f.Source, "found with assay")) +
		wrapLabeled("bad", side(&f.Bad)) + wrapLabeled("fixed", side(&f.Fixed)) + wrapLabeled("flags", f.Run) +
		wrapLabeled("shows", f.Classes()) + wrapLabeled("why", f.Why) +
		wrapLabeled("lesson", f.Taught) + wrapLabeled("tried", f.Tried)
	if f.Page != "" {
		text += "\n" + f.Page
	}
	return text
}

// findingsFlags are the flags of `assay findings run`.
type findingsFlags struct {
	findings.Options
	all, json, progress bool
}

func (a *app) findingsRunCommand() *cobra.Command {
	var f findingsFlags
	cmd := &cobra.Command{
		Use:   "run NAME...",
		Short: "Run the bad and fixed sides of findings",
		Long: `Run the bad and fixed sides of each finding. NAME may be a glob pattern or your own .yaml file.
Each system is downloaded once. Runs with anomalies are saved.

A finding is confirmed (AS STATED) if the bad side reproduces it, not significantly less often than
recorded, and the fixed side never does. Any violation that no known finding explains fails it.
Inconclusive runs are replaced. A bad side that has not reproduced it gets up to 100 runs.`,
		Example: `  assay findings run nats-6888
  assay findings run 'etcd-*' --side bad --seeds 3
  assay findings run --all --seeds 1 --json`,
		RunE: func(cmd *cobra.Command, args []string) error {
			selected, err := f.resolve(cmd, args)
			if err != nil {
				return err
			}
			return a.runFindings(cmd.Context(), &f, selected)
		},
	}
	fl := cmd.Flags()
	fl.SortFlags = false
	fl.BoolVar(&f.all, "all", false, "run every finding that was reproduced")
	fl.StringVar(&f.Side, "side", "", "run only one side\n"+
		"bad: the version or configuration that fails\n"+
		"fixed: the version or configuration that passes")
	fl.IntVar(&f.Seeds, "seeds", 10, "number of runs per side; the bad side gets more until it first fails")
	fl.Uint64Var(&f.Seed, "seed", 0, "first seed (default: random, printed first)")
	fl.IntVar(&f.Jobs, "jobs", 1, "number of parallel runs")
	fl.StringVar(&f.Store, "store", a.catalog.Default().Store, "directory for saved runs")
	fl.BoolVar(&f.json, "json", false, "print one JSON object on standard output")
	fl.BoolVar(&f.progress, "progress", false, "show progress on standard error even if it is not a terminal")
	return cmd
}

// resolve validates the flags, fills in defaults, and returns the findings to run.
func (f *findingsFlags) resolve(cmd *cobra.Command, args []string) (selected []findings.Finding, err error) {
	switch {
	case f.all == (len(args) > 0):
		return nil, fmt.Errorf("specify findings, such as nats-6888, or use --all (see %s)", cmd.Parent().CommandPath())
	case !slices.Contains([]string{"", findings.SideBad, findings.SideFixed}, f.Side):
		return nil, fmt.Errorf("unknown side %q (want bad or fixed)", f.Side)
	case f.Seeds < 1 || f.Seeds > maxFindingSeeds:
		return nil, fmt.Errorf("--seeds %d (want 1 to %d)", f.Seeds, maxFindingSeeds)
	case f.all:
		args = []string{"*"}
	}
	if err := resolveSeriesOptions(cmd, &f.Options); err != nil {
		return nil, err
	}
	return selectRunnableFindings(args)
}

// resolveSeriesOptions validates the options that `findings run` and `bisect` share, and fills in
// the seed and the executable.
func resolveSeriesOptions(cmd *cobra.Command, o *findings.Options) (err error) {
	switch {
	case o.Jobs < 1:
		return fmt.Errorf("--jobs %d (want at least 1)", o.Jobs)
	case o.Store == "":
		return errors.New("--store is empty: specify a directory, such as runs")
	case !cmd.Flags().Changed("seed"):
		if o.Seed, err = experiment.DrawSeed(); err != nil {
			return err
		}
	}
	o.Program, err = os.Executable()
	return err
}

// selectRunnableFindings is like findings.Pick, but rejects findings that were never reproduced.
func selectRunnableFindings(patterns []string) ([]findings.Finding, error) {
	selected, err := findings.Pick(patterns)
	for i := range selected {
		if f := &selected[i]; f.Tried != "" {
			return nil, fmt.Errorf("%s was not reproduced, so there is nothing to run: %s", f.Name, f.Tried)
		}
	}
	return selected, err
}

// newTargetFetcher returns a function that downloads a target if necessary. The function clears the
// progress line first, because the download writes to standard error.
func (a *app) newTargetFetcher(p *progress) func(context.Context, string) error {
	return func(ctx context.Context, target string) error {
		p.setText("")
		p.withLineCleared(func() {})
		return a.catalog.Fetch(ctx, target, a.stderr)
	}
}

// newRecognizer returns a function that names the findings that explain a stored run. It still works
// after an interruption, because the result so far is printed.
func (a *app) newRecognizer(ctx context.Context, p *progress) func(run string) []string {
	return func(run string) []string {
		names, err := hunt.KnownFindings(context.WithoutCancel(ctx), a.catalog, run)
		if err != nil { // the violation then counts as unexplained
			p.withLineCleared(func() { a.printError("comparing " + run + " with the findings: " + judge.OneLine(err)) })
		}
		return names
	}
}

func (a *app) runFindings(ctx context.Context, f *findingsFlags, selected []findings.Finding) error {
	ignoreSIGPIPE()
	ctx, stop := a.cancelOnSignal(ctx, "stopping; the result so far will be printed")
	defer stop()
	fmt.Fprintf(a.infoWriter(f.json), "seed %d\n", f.Seed)
	progress := a.newProgress(&runFlags{progress: f.progress}, 1, "")
	defer progress.stop()
	f.Progress, f.Fetch = progress.setText, a.newTargetFetcher(progress)
	f.Recognize = a.newRecognizer(ctx, progress)
	res := findingsResult{Seed: f.Seed}
	var writeErr error
	confirmed := 0
	for i := range selected {
		r := selected[i].Measure(ctx, &f.Options)
		res.add(r)
		if r.Exit == judge.ExitValid {
			confirmed++
		}
		progress.setText("")
		if !f.json {
			progress.withLineCleared(func() {
				writeErr = cmp.Or(writeErr, a.printf("\n%s", a.findingResultText(&selected[i], r)))
			})
		} else if r.Exit == judge.ExitError {
			progress.withLineCleared(func() { a.printError(r.Name + ": " + r.Why) })
		}
		if ctx.Err() != nil {
			break
		}
	}
	progress.stop()
	return a.printResult(f.json, res, res.Exit, func() error {
		if len(selected) == 1 || writeErr != nil {
			return writeErr
		}
		return a.printf("\n%d of %d findings are as stated (exit %d)\n", confirmed, len(selected), res.Exit)
	})
}

// findingResultText formats the result of running a finding. It ends with the failure rates and the
// verdict.
func (a *app) findingResultText(f *findings.Finding, r *findings.Result) string {
	text := wrapIndented(0, f.Name+": "+f.Title) + wrapLabeled("source", f.Source)
	label := "example"
	for _, line := range r.Story {
		text, label = text+wrapLabeled(label, line), ""
	}
	if r.Bad != nil && r.Bad.Failed > 0 {
		text += fmt.Sprintf("          %s show %s\n", a.programName(), r.Bad.Failures[0].Run) + wrapLabeled("why", f.Why)
	}
	for _, v := range r.Violations {
		text += wrapLabeled("invalid", fmt.Sprintf("%s on the %s side, in %s", v.Class, v.Side, v.Run))
	}
	for _, v := range r.KnownViolations {
		text += wrapLabeled("known", fmt.Sprintf("%s on the %s side resembles %s, in %s",
			v.Class, v.Side, strings.Join(v.Resembles, ", "), v.Run))
	}
	for _, s := range []*fixed.Side{r.Bad, r.Fixed} {
		if s != nil && s.Silent > 0 && r.Exit != judge.ExitUnknown {
			text += wrapLabeled("note", fmt.Sprintf("%d more runs of %s were inconclusive, such as %s",
				s.Silent, s.Ref, s.SilentWhy))
		}
	}
	verdict := map[int]string{
		judge.ExitValid:   "AS STATED",
		judge.ExitInvalid: "NOT AS STATED: ",
		judge.ExitUnknown: "UNKNOWN: ",
		judge.ExitError:   "ERROR: ",
	}
	return text + wrapIndented(0, r.Rates(f.Symptom)) + wrapIndented(0, verdict[r.Exit]+r.Why)
}
