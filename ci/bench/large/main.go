// Command large prints the table of docs/measurements.md about long runs:
//
//	go run ./ci/bench/large bin/assay
//
// The first row is a simulated run. The second is that run repeated with shifted times, values and
// offsets, because simulating it would take a quarter of an hour. Their files take about 10 GB in
// the directory for temporary files.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"time"

	"github.com/assay-project/assay/histories"
)

func main() {
	duration := flag.Duration("time", 480*time.Second, "duration of the simulated run, at 2,000 operations per second")
	copies := flag.Int("copies", 11, "number of copies of the history in the second row; 0 omits that row")
	keepDir := flag.String("keep", "", "directory in which to save the runs (default: they are removed)")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := errors.New("want the path of the assay binary, such as bin/assay")
	if flag.NArg() == 1 {
		err = (&bench{flag.Arg(0), os.Stdout}).run(ctx, *keepDir, *duration, *copies)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "large:", err)
		os.Exit(1)
	}
}

type bench struct {
	assay string
	out   io.Writer
}

func (b *bench) run(ctx context.Context, keepDir string, duration time.Duration, copies int) error {
	dir, err := os.MkdirTemp(keepDir, "assay-large-")
	if err != nil {
		return err
	}
	if keepDir == "" {
		defer os.RemoveAll(dir)
	}
	// source.repeat does not support runs that delete and recreate topics.
	if _, err := b.timeCommand(ctx, "run", "--nemesis", "none", "--rate", "2000", "--clients", "10", "--time", duration.String(), "--set", "remake=never",
		"--seed", "1", "--keep", "always", "--store", dir); err != nil {
		return err
	}
	runs, err := histories.NewStore(dir).List()
	if err != nil || len(runs) != 1 {
		return errors.Join(err, fmt.Errorf("%d runs in %s (want one)", len(runs), dir))
	}
	src, err := scanRun(runs[0])
	if err != nil {
		return err
	}
	fmt.Fprintln(b.out, "| Operations | Size on disk | `check` time | CPU time | Memory | "+
		"`show --message` | `show --topology` | Report size |")
	fmt.Fprintln(b.out, "|---|---|---|---|---|---|---|---|")
	if err := b.measureRun(ctx, runs[0].Dir(), src.ops, src.firstValue); err != nil || copies == 0 {
		return err
	}
	repeatedDir := filepath.Join(dir, "repeated")
	if err := src.repeat(repeatedDir, int64(copies)); err != nil {
		return err
	}
	return b.measureRun(ctx, repeatedDir, copies*src.ops, src.firstValue)
}

// measureRun times `assay check` and `assay show` on a valid run, and prints one table row.
func (b *bench) measureRun(ctx context.Context, run string, ops int, value int64) error {
	var usage [3]resourceUsage
	for i, args := range [][]string{{"check", run}, {"show", run, "--message", fmt.Sprint(value)}, {"show", run, "--topology"}} {
		var err error
		if usage[i], err = b.timeCommand(ctx, args...); err != nil {
			return err
		}
	}
	size := func(name string) float64 {
		info, err := os.Stat(filepath.Join(run, name))
		if err != nil {
			return 0
		}
		return float64(info.Size())
	}
	report := "none" // only `assay run` writes one
	if bytes := size(histories.ReportFile); bytes > 0 {
		report = fmt.Sprintf("%.1f MB", bytes/1e6)
	}
	_, err := fmt.Fprintf(b.out, "| %.2f million | %.1f GB | %.1f s | %.1f s | %.2f GB | %.1f s | %.1f s | %s |\n",
		float64(ops)/1e6, (size(histories.HistoryFile)+size(histories.EventsFile))/1e9,
		usage[0].wall.Seconds(), usage[0].cpu.Seconds(), float64(usage[0].peakMemory)/1e9,
		usage[1].wall.Seconds(), usage[2].wall.Seconds(), report)
	return err
}

// resourceUsage is the time and memory that a command used.
type resourceUsage struct {
	wall, cpu  time.Duration
	peakMemory int64 // bytes
}

// timeCommand runs assay and measures it. A nonzero exit code is an error.
func (b *bench) timeCommand(ctx context.Context, args ...string) (resourceUsage, error) {
	cmd, start := exec.CommandContext(ctx, b.assay, args...), time.Now()
	if out, err := cmd.CombinedOutput(); err != nil {
		return resourceUsage{}, fmt.Errorf("assay %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	p := cmd.ProcessState
	return resourceUsage{time.Since(start), p.UserTime() + p.SystemTime(), peakRSS(p)}, nil
}
