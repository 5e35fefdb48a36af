package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/replay"
	"github.com/assay-project/assay/internal/output/text"
)

func (a *app) replayCommand() *cobra.Command {
	opts := replay.Options{Tries: 20}
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "replay [RUN]",
		Short: "Reproduce a recorded run",
		Long: `Repeat the experiment in a run directory, by default the latest one. A simulated run replays byte for
byte, with the same operations, events and logs at the same virtual times. If a replay diverges, the
earliest difference is shown.

Exact replay is not possible for real-time runs, on some machines, or with a different build, such as
one with a fix. In those cases, use --runs to count how many replays show the same anomaly.`,
		Example: `  assay replay                           replay the latest run
  assay replay runs/NAME                 retry until identical, up to 20 times
  assay replay runs/NAME --runs 5        count how many of 5 replays match
  assay replay runs/NAME --trace         save the nodes' debug logs
  assay replay runs/NAME --until 12.5s   stop there and print each node's state`,
		Args: optionalArg("one run directory"),
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, flag := range []struct {
				name string
				bad  bool
			}{{"runs", opts.Runs < 1}, {"tries", opts.Tries < 1}, {"until", opts.Until <= 0}} {
				if cmd.Flags().Changed(flag.name) && flag.bad {
					return fmt.Errorf("--%s %s (want more than 0)", flag.name, cmd.Flag(flag.name).Value)
				}
			}
			path, err := a.namedOrLatestRun(args, cmp.Or(opts.Store, a.catalog.Default().Store), asJSON)
			if err != nil {
				return err
			}
			return a.replay(cmd.Context(), path, opts, asJSON)
		},
	}
	cmd.Flags().SortFlags = false
	cmd.Flags().IntVar(&opts.Runs, "runs", 0, "number of replays (default: until one matches)")
	cmd.Flags().IntVar(&opts.Tries, "tries", opts.Tries, "maximum number of replays without --runs")
	cmd.Flags().BoolVar(&opts.Trace, "trace", false, "save the replay with the nodes' debug logs")
	cmd.Flags().DurationVar(&opts.Until, "until", 0,
		"stop at this virtual time, rounded up to 0.1 s, and print the state of every node")
	cmd.Flags().StringVar(&opts.Store, "store", "",
		"directory for saved replays (default: next to the run); without RUN, also where to find the latest run")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON object on standard output")
	return cmd
}

func (a *app) replay(ctx context.Context, path string, opts replay.Options, asJSON bool) error {
	ctx, stop := a.cancelOnSignal(ctx, "stopping")
	defer stop()
	opts.Hooks = a.hooks()
	r, err := replay.Run(ctx, a.catalog, path, opts)
	if r != nil && asJSON {
		if err != nil {
			a.printError(oneLine(err))
		}
		result := newReplayResult(r, err)
		return cmp.Or(a.printJSON(result), exitWith(result.Exit))
	}
	if r != nil && (err == nil || r.Runs > 0) {
		err = errors.Join(err, a.printWrapped("%s", r))
	}
	if err != nil {
		return err
	}
	verdict, exit := replayVerdict(r, opts.Runs)
	return cmp.Or(a.printf("%s (exit %d)%s\n", verdict, exit, divergenceReason(r, exit)), exitWith(exit))
}

// divergenceReason returns the suffix of a DIVERGED line. It distinguishes a different outcome from
// a replay that is merely not byte-identical.
func divergenceReason(r *replay.Result, exit int) string {
	switch {
	case exit == judge.ExitValid, r.Interrupted:
		return ""
	case r.Until > 0: // a partial replay has no outcome
		return ": not byte-identical"
	case r.Same < r.Runs:
		return fmt.Sprintf(": the outcome differs in %d of %s", r.Runs-r.Same, text.Count(r.Runs, "replay"))
	case r.OtherBuild:
		return ": same outcome, but not byte-identical (recorded by another build)"
	}
	return ": same outcome, but not byte-identical"
}

// replayVerdict reports whether the replays matched the run. runs is the value of --runs.
func replayVerdict(r *replay.Result, runs int) (verdict string, exit int) {
	switch {
	case r.Interrupted:
		return "INTERRUPTED", judge.ExitUnknown
	case r.Exact && r.Identical < max(1, runs), !r.Exact && r.Same < r.Runs:
		return "DIVERGED", judge.ExitUnknown
	}
	return "REPRODUCED", judge.ExitValid
}
