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
	"github.com/assay-project/assay/internal/program"
	"github.com/assay-project/assay/internal/usage"
)

// benchResult is the object of `assay bench NAME --json`.
type benchResult struct {
	Bench string     `json:"bench,omitempty"`
	Rows  []benchRow `json:"rows"`
	Error string     `json:"error,omitempty"`
}

// benchRow is one measurement.
type benchRow struct {
	Mode            string  `json:"mode"`
	Flush           string  `json:"flush"`
	InFlight        int     `json:"in_flight"`
	RecordsPerReq   int     `json:"records_per_request"`
	MsgsPerSecond   float64 `json:"msgs_per_s"`
	P50Micros       int64   `json:"p50_us"`
	P99Micros       int64   `json:"p99_us"`
	FloorMsgsPerSec float64 `json:"floor_msgs_per_s"`
	RatioToTheFloor float64 `json:"ratio"`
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
	return group("bench", "Benchmark the reference broker", "broker",
		a.benchBrokerCommand(), a.benchRecoveryCommand(), a.benchFailoverCommand(), a.benchFloorCommand())
}

// measure makes measurements one after the other, each in a new directory below parent, until one
// fails or a signal comes.
func (a *app) measure(ctx context.Context, parent string, steps ...func(context.Context, benchPlace) error) error {
	ctx, stop := a.interruptible(ctx, "stopping")
	defer stop()
	own, err := program.Own(ctx)
	if err != nil {
		return err
	}
	for _, step := range steps {
		dir, err := os.MkdirTemp(parent, "assay-bench-")
		if err != nil {
			return fmt.Errorf("creating the log directory: %w", err)
		}
		err = errors.Join(step(ctx, benchPlace{own, dir}), os.RemoveAll(dir))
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
replication=sync copies=2. The isr mode runs with min.insync.replicas=2 and, for flush=sync,
flush.messages=1.

Each row also shows a baseline: the throughput of a minimal replicated log on this machine. The broker
and the baseline run in alternating rounds and wait for the same number of replicas: two, or three in
isr mode. Compare the ratios, because the absolute numbers depend on the machine.`,
		Example: `  assay bench broker --mode dledger
  assay bench broker --mode master-slave,dledger,isr --flush sync --in-flight 1,16 --time 2s --json`,
		Args: exactArgs(0, "flags only"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.check(); err != nil {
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

// benchFloorCommand is a node of the floor; people have no use for it.
func (a *app) benchFloorCommand() *cobra.Command {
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

func (f *benchFlags) check() error {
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
	var steps []func(context.Context, benchPlace) error
	for _, records := range f.records {
		for _, flush := range f.flush {
			for _, n := range f.inFlight {
				steps = append(steps, func(ctx context.Context, at benchPlace) error {
					rows, err := benchBrokerRows(ctx, at, f.modes, flush, bench.Load{InFlight: n, Time: f.time, Size: f.size, Records: records})
					if err != nil {
						return fmt.Errorf("flush=%s, %d in flight: %w", flush, n, err)
					}
					result.Rows = append(result.Rows, rows...)
					return nil
				})
			}
		}
	}
	if err := a.measure(ctx, f.dir, steps...); err != nil {
		return err
	}
	return a.answer(f.json, result, 0, func() error { return a.benchTable(result) })
}

func (a *app) benchTable(r benchResult) error {
	w := tabwriter.NewWriter(a.stdout, 0, 0, 1, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "mode\tflush\tin-flight\trecords\tmsgs/s\tp50\tp99\tbaseline\tratio\t")
	for _, row := range r.Rows {
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%.0f\t%d us\t%d us\t%.0f\t%.2f\t\n", row.Mode, row.Flush, row.InFlight, row.RecordsPerReq, row.MsgsPerSecond,
			row.P50Micros, row.P99Micros, row.FloorMsgsPerSec, row.RatioToTheFloor)
	}
	return w.Flush()
}

// benchPlace is what nodes run, and where their files are.
type benchPlace struct{ program, dir string }

// benchSystems are the modes and their floors while they run.
type benchSystems struct {
	all    []bench.System
	modes  map[string]int // places in all
	floors map[int]int    // that of the floor for so many copies
}

func (s *benchSystems) close() (err error) {
	for _, one := range s.all {
		err = errors.Join(err, one.Close())
	}
	return err
}

// start starts a mode, and its floor if no other mode has the same.
func (s *benchSystems) start(ctx context.Context, at benchPlace, mode, flush string) error {
	setting, err := bench.SettingOf(mode, flush)
	if err != nil {
		return err
	}
	own, floors := filepath.Join(at.dir, mode), filepath.Join(at.dir, fmt.Sprint("floor", setting.Copies))
	if _, ok := s.floors[setting.Copies]; !ok {
		if err := os.Mkdir(floors, 0o755); err != nil {
			return err
		}
		floor, err := bench.StartFloor(at.program, floors, flush != "async", setting.Copies)
		if err != nil {
			return err
		}
		s.floors[setting.Copies], s.all = len(s.all), append(s.all, floor)
	}
	if err := os.Mkdir(own, 0o755); err != nil {
		return err
	}
	broker, err := bench.StartBroker(ctx, at.program, own, mode, setting.Options)
	if err != nil {
		return fmt.Errorf("start mode %s: %w", mode, err)
	}
	s.modes[mode], s.all = len(s.all), append(s.all, broker)
	return nil
}

// benchBrokerRows measures the modes and their floors in turns.
func benchBrokerRows(ctx context.Context, at benchPlace, modes []string, flush string, load bench.Load) (rows []benchRow, err error) {
	s := benchSystems{modes: make(map[string]int), floors: make(map[int]int)}
	defer func() { err = errors.Join(err, s.close()) }()
	for _, mode := range modes {
		if err := s.start(ctx, at, mode, flush); err != nil {
			return nil, err
		}
	}
	all, err := bench.Measure(ctx, load, s.all...)
	if err != nil {
		return nil, err
	}
	for _, mode := range modes {
		setting, _ := bench.SettingOf(mode, flush) // start has seen it
		m, floor := all[s.modes[mode]], all[s.floors[setting.Copies]]
		rows = append(rows, benchRow{
			Mode: mode, Flush: flush, InFlight: load.InFlight, RecordsPerReq: load.Records,
			MsgsPerSecond: m.PerSecond, P50Micros: m.P50.Microseconds(), P99Micros: m.P99.Microseconds(),
			FloorMsgsPerSec: floor.PerSecond, RatioToTheFloor: m.PerSecond / floor.PerSecond,
		})
	}
	return rows, nil
}
