package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/broker/bench"
	"github.com/assay-project/assay/broker/node"
	"github.com/assay-project/assay/internal/output/usage"
	"github.com/assay-project/assay/internal/process/program"
)

// benchResult is the output of `assay bench NAME --json`.
type benchResult struct {
	Bench string     `json:"bench,omitempty"`
	Rows  []benchRow `json:"rows"`
	Error string     `json:"error,omitempty"`
}

// benchRow is the measurement of one replication mode under one load. Its baseline is a minimal
// replicated log, measured under the same load on the same machine.
type benchRow struct {
	Mode                  string  `json:"mode"`
	Flush                 string  `json:"flush"`
	InFlight              int     `json:"in_flight"`
	RecordsPerReq         int     `json:"records_per_request"`
	MsgsPerSecond         float64 `json:"msgs_per_s"`
	P50Micros             int64   `json:"p50_us"`
	P99Micros             int64   `json:"p99_us"`
	BaselineMsgsPerSecond float64 `json:"floor_msgs_per_s"`
	BaselineRatio         float64 `json:"ratio"`
}

// benchFlags are the flags of `assay bench broker`.
type benchFlags struct {
	json     bool
	modes    []string
	flush    []string
	inFlight []int
	records  []int
	time     time.Duration
	size     int
	dir      string
}

func (a *app) benchCommand() *cobra.Command {
	return newParentCommand("bench", "Benchmark the reference broker", "broker",
		a.benchBrokerCommand(), a.benchRecoveryCommand(), a.benchFailoverCommand(), a.benchBaselineCommand())
}

// runBenchSteps runs the steps in order, each in a new temporary directory under parent. It stops
// at the first error or signal.
func (a *app) runBenchSteps(ctx context.Context, parent string, steps ...func(context.Context, benchEnv) error) error {
	ctx, stop := a.cancelOnSignal(ctx, "stopping")
	defer stop()
	executable, err := program.Executable(ctx)
	if err != nil {
		return err
	}
	for _, step := range steps {
		dir, err := os.MkdirTemp(parent, "assay-bench-")
		if err != nil {
			return fmt.Errorf("creating the log directory: %w", err)
		}
		err = errors.Join(step(ctx, benchEnv{executable, dir}), os.RemoveAll(dir))
		if ctx.Err() != nil {
			return errors.New("interrupted")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (a *app) benchBrokerCommand() *cobra.Command {
	var f benchFlags
	cmd := &cobra.Command{
		Use:   "broker",
		Short: "Measure throughput and latency",
		Long: `Measure the throughput and latency of three nodes on loopback. Each node is a process with real files.
The client opens one connection per in-flight request. The master-slave mode runs with
replication=sync copies=2. The isr mode runs with min.insync.replicas=2 and, for flush=async,
preset=vendor.

Each row also shows a baseline: the throughput of a minimal replicated log on this machine. The broker
and the baseline run in alternating rounds and wait for the same number of replicas: two, or three in
isr mode. Compare the ratios, because the absolute numbers depend on the machine.`,
		Example: `  assay bench broker --mode dledger
  assay bench broker --mode master-slave,dledger,isr --flush sync --in-flight 1,16 --time 2s --json`,
		Args: exactArgs(0, "flags only"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.validate(); err != nil {
				return err
			}
			return a.benchBroker(cmd.Context(), &f)
		},
	}
	cmd.Flags().BoolVar(&f.json, "json", false, "print one JSON object on standard output")
	cmd.Flags().StringSliceVar(&f.modes, "mode", []string{node.ModeMasterSlave}, "replication modes")
	cmd.Flags().StringSliceVar(&f.flush, "flush", []string{"sync", "async"}, "flush settings to measure")
	cmd.Flags().IntSliceVar(&f.inFlight, "in-flight", []int{1, 16, 256}, "in-flight request counts to measure")
	cmd.Flags().IntSliceVar(&f.records, "records", []int{1}, "batch sizes to measure, in records per request")
	cmd.Flags().DurationVar(&f.time, "time", 3*time.Second, "duration of each measurement")
	cmd.Flags().IntVar(&f.size, "size", 1024, "size of a record in bytes")
	cmd.Flags().StringVar(&f.dir, "dir", "", "directory for the logs (default: a temporary directory)")
	return cmd
}

// benchBaselineCommand returns the hidden command that runs one node of the baseline, a minimal
// replicated log that package bench calls the floor.
func (a *app) benchBaselineCommand() *cobra.Command {
	var n bench.FloorNode
	cmd := &cobra.Command{
		Use:    "floor",
		Short:  "Run a node of the baseline replicated log",
		Hidden: true,
		Args:   exactArgs(0, "flags only"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			defer tuneProcess()()
			return n.Run(cmd.Context())
		},
	}
	cmd.Flags().StringVar(&n.Listen, "listen", "", "address")
	cmd.Flags().StringVar(&n.File, "file", "", "path of the log file")
	cmd.Flags().BoolVar(&n.Sync, "sync", false, "fsync the file before each acknowledgement")
	cmd.Flags().StringSliceVar(&n.Followers, "followers", nil, "follower addresses; makes this node the leader")
	cmd.Flags().IntVar(&n.Copies, "copies", 2, "replicas required for an acknowledgement")
	return cmd
}

func (f *benchFlags) validate() error {
	for i, m := range f.modes {
		if !slices.Contains(bench.Modes(), m) {
			return usage.Unknown("mode", m, bench.Modes())
		}
		if slices.Contains(f.modes[:i], m) {
			return fmt.Errorf("--mode names %s twice: remove one", m)
		}
		for _, v := range f.flush {
			if _, err := bench.SettingOf(m, v); err != nil {
				return fmt.Errorf("--flush: %w", err)
			}
		}
	}
	for _, n := range f.inFlight {
		if n < 1 || n > 4096 {
			return fmt.Errorf("--in-flight %d (want 1 to 4096)", n)
		}
	}
	for _, n := range f.records {
		if n < 1 || n*f.size > 512<<10 {
			return fmt.Errorf("--records %d (want at least 1, and at most %d bytes in a request)", n, 512<<10)
		}
	}
	switch {
	case len(f.modes) == 0 || len(f.flush) == 0 || len(f.inFlight) == 0 || len(f.records) == 0:
		return errors.New("--mode, --flush, --in-flight or --records is empty: omit the flag to use its default")
	case f.time < 100*time.Millisecond:
		return fmt.Errorf("--time %v (want at least 100ms)", f.time)
	case f.size < 1 || f.size > 512<<10:
		return fmt.Errorf("--size %d (want 1 to %d bytes)", f.size, 512<<10)
	}
	return nil
}

func (a *app) benchBroker(ctx context.Context, f *benchFlags) error {
	result := benchResult{Bench: "broker"}
	var steps []func(context.Context, benchEnv) error
	for _, records := range f.records {
		for _, flush := range f.flush {
			for _, n := range f.inFlight {
				steps = append(steps, func(ctx context.Context, env benchEnv) error {
					rows, err := benchBrokerRows(ctx, env, f.modes, flush, bench.Load{
						InFlight: n, Time: f.time, Size: f.size, Records: records,
					})
					if err != nil {
						return fmt.Errorf("flush=%s, %d in flight: %w", flush, n, err)
					}
					result.Rows = append(result.Rows, rows...)
					return nil
				})
			}
		}
	}
	if err := a.runBenchSteps(ctx, f.dir, steps...); err != nil {
		return err
	}
	return a.printResult(f.json, result, 0, func() error { return a.printBenchTable(result) })
}

func (a *app) printBenchTable(r benchResult) error {
	w := tabwriter.NewWriter(a.stdout, 0, 0, 1, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "mode\tflush\tin-flight\trecords\tmsgs/s\tp50\tp99\tbaseline\tratio\t")
	for _, row := range r.Rows {
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%.0f\t%d us\t%d us\t%.0f\t%.2f\t\n", row.Mode, row.Flush, row.InFlight, row.RecordsPerReq, row.MsgsPerSecond,
			row.P50Micros, row.P99Micros, row.BaselineMsgsPerSecond, row.BaselineRatio)
	}
	return w.Flush()
}

// benchEnv holds the executable that a benchmark's nodes run, and the directory for their files.
type benchEnv struct{ program, dir string }

// benchSystems holds the running broker clusters and their baselines.
type benchSystems struct {
	all       []bench.System
	modes     map[string]int // index into all, by replication mode
	baselines map[int]int    // index into all, by the number of replicas that must acknowledge
}

func (s *benchSystems) close() (err error) {
	for _, system := range s.all {
		err = errors.Join(err, system.Close())
	}
	return err
}

// start starts a broker cluster in the given mode. It also starts the matching baseline, unless
// that is already running for another mode.
func (s *benchSystems) start(ctx context.Context, env benchEnv, mode, flush string) error {
	setting, err := bench.SettingOf(mode, flush)
	if err != nil {
		return err
	}
	brokerDir, baselineDir := filepath.Join(env.dir, mode), filepath.Join(env.dir, fmt.Sprint("floor", setting.Copies))
	if _, ok := s.baselines[setting.Copies]; !ok {
		if err := os.Mkdir(baselineDir, 0o755); err != nil {
			return err
		}
		baseline, err := bench.StartFloor(env.program, baselineDir, flush != "async", setting.Copies)
		if err != nil {
			return err
		}
		s.baselines[setting.Copies], s.all = len(s.all), append(s.all, baseline)
	}
	if err := os.Mkdir(brokerDir, 0o755); err != nil {
		return err
	}
	broker, err := bench.StartBroker(ctx, env.program, brokerDir, mode, setting.Options)
	if err != nil {
		return fmt.Errorf("start mode %s: %w", mode, err)
	}
	s.modes[mode], s.all = len(s.all), append(s.all, broker)
	return nil
}

// benchBrokerRows measures the modes and their baselines in alternating rounds.
func benchBrokerRows(ctx context.Context, env benchEnv, modes []string, flush string, load bench.Load) (rows []benchRow, err error) {
	s := benchSystems{modes: make(map[string]int), baselines: make(map[int]int)}
	defer func() { err = errors.Join(err, s.close()) }()
	for _, mode := range modes {
		if err := s.start(ctx, env, mode, flush); err != nil {
			return nil, err
		}
	}
	results, err := bench.Measure(ctx, load, s.all...)
	if err != nil {
		return nil, err
	}
	for _, mode := range modes {
		setting, _ := bench.SettingOf(mode, flush) // start has already checked the error
		m, baseline := results[s.modes[mode]], results[s.baselines[setting.Copies]]
		rows = append(rows, benchRow{
			Mode: mode, Flush: flush, InFlight: load.InFlight, RecordsPerReq: load.Records,
			MsgsPerSecond: m.PerSecond, P50Micros: m.P50.Microseconds(), P99Micros: m.P99.Microseconds(),
			BaselineMsgsPerSecond: baseline.PerSecond, BaselineRatio: m.PerSecond / baseline.PerSecond,
		})
	}
	return rows, nil
}
