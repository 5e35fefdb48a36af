package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/shrink"
	"github.com/assay-project/assay/report"
)

func (a *app) shrinkCommand() *cobra.Command {
	opts := shrink.Options{Replay: 20}
	asJSON := false
	cmd := &cobra.Command{
		Use:   "shrink [RUN]",
		Short: "Find the smallest run that shows the same anomaly",
		Long: `Minimize a run, by default the latest one, while preserving its most serious anomaly. The search
removes faults, operations, clients, nodes and random settings, and shortens the remaining experiment.
A run without an anomaly is rejected, unless it failed --fail-on nonlinearizable.

Real-time runs are not deterministic. For them, a candidate is accepted if --need out of --runs runs
show the anomaly, and the load is not reduced.

The result is an ordinary run: assay run --plan repeats its faults, including in other environments.
Ctrl-C stops the search and saves the smallest run so far.`,
		Example: `  assay shrink                               shrink the latest run
  assay shrink runs/NAME --json
  assay shrink runs/NAME --need 1 --runs 6   for a rare anomaly in real time`,
		Args: optionalArg("one run directory"),
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, flag := range []struct {
				name, minimum string
				bad           bool
			}{{"within", "1s", opts.Within < time.Second}, {"jobs", "1", opts.Jobs < 1}, {"runs", "1", opts.Runs < 1}, {"need", "1", opts.Need < 1}} {
				if cmd.Flags().Changed(flag.name) && flag.bad {
					return fmt.Errorf("--%s %s (want at least %s)", flag.name, cmd.Flag(flag.name).Value, flag.minimum)
				}
			}
			path, err := a.namedOrLatestRun(args, cmp.Or(opts.Store, a.catalog.Default().Store), asJSON)
			if err != nil {
				return err
			}
			return a.shrink(cmd.Context(), path, opts, asJSON)
		},
	}
	cmd.Flags().SortFlags = false
	cmd.Flags().DurationVar(&opts.Within, "within", 0, "time limit for the search and the final replays (default: 2m; "+
		"in real time, 20 times the run's duration and at least 10m)")
	cmd.Flags().IntVar(&opts.Jobs, "jobs", 0, "number of parallel runs (default: 2; in real time 4)")
	cmd.Flags().IntVar(&opts.Runs, "runs", 0, "in real time: maximum runs per candidate (default: 3)")
	cmd.Flags().IntVar(&opts.Need, "need", 0, "in real time: runs that must show the anomaly (default: more than half)")
	cmd.Flags().StringVar(&opts.Store, "store", "",
		"directory for the smallest run (default: next to the run); without RUN, also where to find the latest run")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON object on standard output")
	return cmd
}

// shrinkResult is the output of `assay shrink --json`: the output of `assay run --json` for the
// smallest run, plus statistics of the search.
type shrinkResult struct {
	judge.Summary
	Before           runSize `json:"before"`
	After            runSize `json:"after"`
	Interrupted      bool    `json:"interrupted"` // the search stopped early, so a smaller run may exist
	Attempts         int     `json:"tries"`
	Reproduced       *int    `json:"reproduced,omitempty"` // replays that showed the failure; nil if there was no time to replay
	Replays          int     `json:"replays,omitempty"`
	RequiredFailures int     `json:"need"` // a smaller candidate is accepted if it fails this often in at most Runs runs
	Runs             int     `json:"runs"`
	OtherEnvCommand  string  `json:"elsewhere,omitempty"` // runs the plan in another environment
}

// runSize holds the quantities that shrinking tries to reduce. It is the JSON form of
// shrink.Size.
type runSize struct {
	Injections            int   `json:"strikes"`
	Sends                 int   `json:"sends"`
	SendsBetweenWitnesses int   `json:"between"` // sends between the first and last operations that prove the anomaly
	Clients               int   `json:"clients"`
	Nodes                 int   `json:"nodes"`
	LoadMS                int64 `json:"load_ms"`
}

func newRunSize(s shrink.Size) runSize {
	return runSize{
		Injections: s.Strikes, Sends: s.Sends, SendsBetweenWitnesses: s.Between, Clients: s.Clients, Nodes: s.Nodes,
		LoadMS: s.Time.Milliseconds(),
	}
}

func (a *app) shrink(ctx context.Context, path string, opts shrink.Options, asJSON bool) error {
	ctx, stop := a.cancelOnSignal(ctx, "stopping; the smallest run so far will be saved")
	defer stop()
	opts.Hooks = a.hooks()
	start, last := time.Now(), ""
	opts.Smaller = func(s shrink.Size, attempts int) {
		if text := s.String(); text != last {
			last = text
			fmt.Fprint(a.stderr, wrapHanging(fmt.Sprintf("%3.0f s, %3d runs: ", time.Since(start).Seconds(), attempts), text))
		}
	}
	s, err := shrink.Run(ctx, a.catalog, path, opts)
	if s == nil {
		return err
	}
	if asJSON {
		r := shrinkResult{
			Summary: normalizeSummary(s.Summary), Before: newRunSize(s.Before), After: newRunSize(s.After),
			Interrupted: s.Interrupted, Attempts: s.Tries, RequiredFailures: s.Need, Runs: s.Runs, OtherEnvCommand: s.Elsewhere,
		}
		if s.Replays != nil {
			r.Reproduced, r.Replays = &s.Replays.Same, s.Replays.Runs
		}
		err = errors.Join(err, a.printJSON(r))
	} else {
		err = errors.Join(err, a.printShrinkResult(s))
	}
	if err != nil {
		return err
	}
	return exitWith(s.Summary.Exit)
}

// printShrinkResult prints a summary of the search, and then the report of the smallest run, so
// that the verdict comes last.
func (a *app) printShrinkResult(s *shrink.Shrunk) error {
	fmt.Fprint(a.stdout, wrapHanging("", fmt.Sprintf("the smallest of %d runs with this failure: %v", s.Tries, s.Failure)),
		wrapHanging("  before  ", s.Before.String()), wrapHanging("  after   ", s.After.String()))
	if s.Runs > 1 {
		fmt.Fprintf(a.stdout, "  each step had to reproduce the failure in %d of %d runs\n", s.Need, s.Runs)
	}
	if s.Replays != nil {
		fmt.Fprintf(a.stdout, "  reproduces %d of %d\n", s.Replays.Same, s.Replays.Runs)
	} else {
		fmt.Fprintln(a.stdout, "  the failure rate was not measured")
	}
	if s.Interrupted {
		fmt.Fprintln(a.stdout, "  the search stopped early: there may be a smaller run")
	}
	switch virtual := a.catalog.IsVirtual(s.Summary.Env); {
	case s.Elsewhere != "" && virtual:
		fmt.Fprintf(a.stdout, "  in real time: %s\n", s.Elsewhere)
	case s.Elsewhere != "":
		fmt.Fprintf(a.stdout, "  simulated: %s\n", s.Elsewhere)
	case virtual && s.Bound != "": // omitted for real systems, which obviously cannot be simulated
		fmt.Fprint(a.stdout, wrapHanging("  ", "simulation only: "+s.Bound))
	}
	fmt.Fprintln(a.stdout)
	return report.Text(a.stdout, &s.Document, &s.Stats, a.term)
}
