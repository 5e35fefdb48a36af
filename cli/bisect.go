package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/findings"
	"github.com/assay-project/assay/experiment/fixed"
)

// bisectFlags are the flags of `assay bisect`.
type bisectFlags struct {
	findings.Options
	search          fixed.Search
	target, finding string
	classes         []string
	permitted       bool
	json, progress  bool
}

func (f *bisectFlags) bind(cmd *cobra.Command, store string) {
	fl := cmd.Flags()
	fl.SortFlags = false
	fl.StringVar(&f.target, "target", "", "system to bisect; see assay list targets")
	fl.StringVar(&f.finding, "finding", "", "use the target, run flags and anomaly classes of this finding's bad side")
	fl.Float64Var(&f.search.Confidence, "confidence", 0.99, "required confidence, below 1")
	fl.StringSliceVar(&f.classes, "class", nil, "anomaly classes that count as the failure (default: all violations)")
	fl.BoolVar(&f.permitted, "permitted", false, "with --class: also count allowed anomalies")
	fl.Uint64Var(&f.Seed, "seed", 0, "first seed (default: random, printed first)")
	fl.IntVar(&f.Jobs, "jobs", 1, "number of parallel runs")
	fl.IntVar(&f.search.MaxRuns, "max-runs", 200, "maximum number of runs to classify one version")
	fl.StringVar(&f.Store, "store", store, "directory for saved runs")
	fl.BoolVar(&f.json, "json", false, "print one JSON object on standard output")
	fl.BoolVar(&f.progress, "progress", false, "show progress on standard error even if it is not a terminal")
}

func (a *app) bisectCommand() *cobra.Command {
	var f bisectFlags
	cmd := &cobra.Command{
		Use:   "bisect --target NAME OLD..NEW [flags] -- RUN_FLAGS",
		Short: "Find the version that fixed or introduced a failure",
		Long: `Measure which end of a version range fails, and how often, then bisect the range. One failure marks a
version as bad. Marking it as good takes enough passing runs to reach --confidence.

Specify an inclusive range, or a comma-separated list with the oldest version first. Versions that cannot
be downloaded or run are skipped. The search assumes that the behaviour changed once, and that all bad
versions fail at the same rate.`,
		Example: `  assay bisect --target nats v2.10.18..v2.10.25 -- --nemesis kill:all --time 5s --interval 4s
  assay bisect --finding nats-6888 --jobs 3 2.10.20..2.11.0`,
		Args: func(cmd *cobra.Command, args []string) error {
			if dash := cmd.ArgsLenAtDash(); dash >= 0 {
				args = args[:dash]
			}
			return exactArgs(1, "one version range, such as 2.10.18..2.10.25, and the run flags after --")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			series, err := f.buildSeries(cmd, args[1:])
			if err != nil {
				return err
			}
			if f.search.Versions, err = a.catalog.Versions(cmd.Context(), f.target, args[0]); err != nil {
				return err
			}
			return a.bisect(cmd.Context(), &f, series)
		},
	}
	f.bind(cmd, a.catalog.Default().Store)
	return cmd
}

// buildSeries validates the flags and returns the series to run on each version. A series repeats
// one `assay run` command with different seeds, and counts the runs that fail.
func (f *bisectFlags) buildSeries(cmd *cobra.Command, flags []string) (s fixed.Series, err error) {
	switch {
	case (f.target == "") == (f.finding == ""):
		return s, errors.New("give either --target NAME or --finding NAME")
	case strings.Contains(f.target, "@"):
		return s, fmt.Errorf("--target %s: omit the version, because the range specifies it", f.target)
	case f.permitted && len(f.classes) == 0:
		return s, errors.New("--permitted needs --class to select the allowed anomalies that count as failures")
	}
	if err := errors.Join(validateRunFlags(cmd, flags, f.Jobs, "target", "program"), resolveSeriesOptions(cmd, &f.Options)); err != nil {
		return s, err
	}
	s = fixed.Series{Program: f.Program, Flags: []string{"--store", f.Store}, Jobs: f.Jobs}
	if f.finding != "" {
		picked, err := selectRunnableFindings([]string{f.finding})
		if err != nil {
			return s, err
		}
		if len(picked) > 1 {
			return s, fmt.Errorf("--finding %s matches %d findings (want one)", f.finding, len(picked))
		}
		if s, err = picked[0].Series(findings.SideBad, &f.Options); err != nil {
			return s, err
		}
		f.target = picked[0].System()
	}
	s.Flags = append(s.Flags, flags...)
	if len(f.classes) > 0 {
		s.Failure.Permitted = f.permitted
		s.Failure.Classes, err = parseClasses(f.classes)
	}
	return s, err
}

func (a *app) bisect(ctx context.Context, f *bisectFlags, series fixed.Series) error {
	ignoreSIGPIPE()
	ctx, stop := a.cancelOnSignal(ctx, "stopping; the result so far will be printed")
	defer stop()
	progress := a.newProgress(&runFlags{progress: f.progress}, 1, "")
	defer progress.stop()
	f.search.Seed = f.Seed
	f.search.Say = func(line string) {
		progress.setText("")
		progress.withLineCleared(func() { fmt.Fprint(a.infoWriter(f.json), wrapIndented(0, line)) })
	}
	f.search.Series = func(ctx context.Context, version string) (fixed.Series, error) {
		s, target := series, f.target+"@"+version
		s.Ref, s.Flags = version, slices.Concat(s.Flags, []string{"--target", target}) // the last --target wins
		s.Ended = func(side *fixed.Side) {
			progress.setText(fmt.Sprintf("%s: %d failures in %d runs", version, side.Failed, side.Runs))
		}
		defer s.Ended(&fixed.Side{})
		return s, a.newTargetFetcher(progress)(ctx, target)
	}
	f.search.Say(fmt.Sprintf("seed %d", f.Seed))
	found, err := fixed.Bisect(ctx, f.search)
	progress.stop()
	if err != nil {
		return err
	}
	return a.printResult(f.json, found, found.Exit, func() error {
		if found.Exit == judge.ExitValid {
			return a.printf("%s (confidence %v, %d runs)\n", found.Why, found.Confidence, found.Runs)
		}
		return a.printf("%s", wrapIndented(0, fmt.Sprintf("not found in %d runs: %s", found.Runs, found.Why)))
	})
}
