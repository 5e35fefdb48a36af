package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/broker/bench"
	"github.com/assay-project/assay/broker/node"
	"github.com/assay-project/assay/harness"
)

// failoverResult is the output of `assay bench failover --json`.
type failoverResult struct {
	Bench   string  `json:"bench"`
	Mode    string  `json:"mode"`
	Gaps    []int64 `json:"gaps_ms"` // the write outage after each kill
	Median  int64   `json:"median_gap_ms"`
	Longest int64   `json:"longest_gap_ms"`
}

// failoverFlags are the flags of `assay bench failover`.
type failoverFlags struct {
	json  bool
	mode  string
	kills int
	dir   string
}

func (a *app) benchFailoverCommand() *cobra.Command {
	var f failoverFlags
	cmd := &cobra.Command{
		Use:   "failover",
		Short: "Measure the write outage after a leader is killed",
		Long: `Start three reference broker nodes on loopback, and a client that writes with acks=all. Kill the
leader repeatedly, and measure how long the client waits for the next acknowledgement. The isr mode
runs with min.insync.replicas=2.`,
		Example: `  assay bench failover
  assay bench failover --mode isr --kills 5 --json`,
		Args: exactArgs(0, "flags only"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.kills < 1 || f.kills > 1000 {
				return fmt.Errorf("--kills %d (want 1 to 1000)", f.kills)
			}
			if modes := []string{node.ModeDLedger, node.ModeISR}; !slices.Contains(modes, f.mode) {
				return fmt.Errorf("--mode %q (want %s, which elect a leader automatically)", f.mode, harness.OneOf(modes))
			}
			return a.benchFailover(cmd.Context(), &f)
		},
	}
	cmd.Flags().BoolVar(&f.json, "json", false, "print one JSON object on standard output")
	cmd.Flags().StringVar(&f.mode, "mode", node.ModeDLedger, "replication mode\n"+node.ModeDLedger+"\n"+node.ModeISR)
	cmd.Flags().IntVar(&f.kills, "kills", 30, "number of times to kill the leader")
	cmd.Flags().StringVar(&f.dir, "dir", "", "directory for the logs (default: a temporary directory)")
	return cmd
}

func (a *app) benchFailover(ctx context.Context, f *failoverFlags) error {
	var gaps []time.Duration
	err := a.runBenchSteps(ctx, f.dir, func(ctx context.Context, env benchEnv) (err error) {
		gaps, err = bench.Failover(ctx, env.program, env.dir, f.mode, f.kills)
		return err
	})
	if err != nil {
		return err
	}
	result := failoverResult{Bench: "failover", Mode: f.mode}
	for _, gap := range gaps {
		result.Gaps = append(result.Gaps, gap.Milliseconds())
	}
	slices.Sort(gaps)
	result.Median, result.Longest = gaps[len(gaps)/2].Milliseconds(), gaps[len(gaps)-1].Milliseconds()
	if f.json {
		return a.printJSON(result)
	}
	return a.printWrapped("%d leaders were killed; write outage: median %d ms, maximum %d ms\n",
		len(gaps), result.Median, result.Longest)
}
