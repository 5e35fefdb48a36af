package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
)

func (a *app) replayCommand() *cobra.Command {
	opts := experiment.ReplayOptions{Tries: 20}
	cmd := &cobra.Command{
		Use:   "replay RUN",
		Short: "Run a recorded run again, and tell whether it is the same",
		Long: `Run the experiment of a run directory again. A simulation gives the same bytes again: the same
operations, events and logs at the same virtual times.

Some runs cannot be repeated byte for byte: those in real time, those on some machines, and those of
another build of the program, such as one with a fix. Then the command counts the replays that show
the same anomaly: give --runs.

If a replay is not the same, the command shows the earliest difference.

Exit codes: 0 the same; 1 error; 2 not the same, or interrupted.`,
		Example: `  assay replay runs/NAME                 repeat until it is the same, at most 20 times
  assay replay runs/NAME --runs 5        count how many of 5 are the same
  assay replay runs/NAME --trace         keep the nodes' logs at level debug
  assay replay runs/NAME --until 12.5s   stop there, and print the state of every node`,
		Args: exactArgs(1, "one run directory"),
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, flag := range []struct {
				name string
				bad  bool
			}{{"runs", opts.Runs < 1}, {"tries", opts.Tries < 1}, {"until", opts.Until <= 0}} {
				if cmd.Flags().Changed(flag.name) && flag.bad {
					return fmt.Errorf("--%s %s (want more than 0)", flag.name, cmd.Flag(flag.name).Value)
				}
			}
			if err := pathExists(args[0]); err != nil {
				return err
			}
			return a.replay(cmd.Context(), args[0], opts)
		},
	}
	cmd.Flags().SortFlags = false
	cmd.Flags().IntVar(&opts.Runs, "runs", 0, "number of replays (default: until one is the same)")
	cmd.Flags().IntVar(&opts.Tries, "tries", opts.Tries, "limit of replays without --runs")
	cmd.Flags().BoolVar(&opts.Trace, "trace", false, "keep the replay, with the nodes' logs at level debug")
	cmd.Flags().DurationVar(&opts.Until, "until", 0, "stop at this virtual time, rounded up to 0.1 s, and print the state of every node")
	cmd.Flags().StringVar(&opts.Store, "store", "", "directory for replays that are kept (default: beside the run)")
	return cmd
}

func (a *app) replay(ctx context.Context, path string, opts experiment.ReplayOptions) error {
	ctx, stop := a.interruptible(ctx, "stopping")
	defer stop()
	opts.Hooks = a.hooks()
	r, err := a.catalog.Replay(ctx, path, opts)
	if r != nil && (err == nil || r.Runs > 0) {
		err = errors.Join(err, a.say("%s", r))
	}
	if err != nil {
		return err
	}
	if r.Interrupted || r.Exact && r.Identical < max(1, opts.Runs) || !r.Exact && r.Same < r.Runs {
		return exitError(judge.ExitUnknown)
	}
	return nil
}
