// Command peers measures the reference broker beside another replicated log, NATS JetStream: the
// same load, the same kind of connection, in turns, all nodes as processes of this machine. It
// prints the table of docs/performance.md.
//
// It builds both servers, so it needs the Go toolchain, and is run in its own folder: go run .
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
	"syscall"
	"time"

	"github.com/assay-project/assay/broker/bench"
)

// programs are the executables that are measured.
type programs struct{ assay, nats string }

func main() {
	length := flag.Duration("time", 10*time.Second, "time for each system in each row")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Stdout, *length); err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1) //nolint:gocritic // the signal handler ends with the process
	}
}

// run prints the table. Its rows come as they are measured.
func run(ctx context.Context, out io.Writer, length time.Duration) (err error) {
	dir, err := os.MkdirTemp("", "assay-peers-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	p := programs{assay: filepath.Join(dir, "assay"), nats: filepath.Join(dir, "nats-server")}
	if err := errors.Join(build(ctx, "../../..", p.assay, "./cmd/assay"), build(ctx, ".", p.nats, "github.com/nats-io/nats-server/v2")); err != nil {
		return err
	}
	version, err := exec.CommandContext(ctx, p.nats, "--version").Output()
	if err != nil {
		return fmt.Errorf("ask for the version of the NATS server: %w", err)
	}
	fmt.Fprintf(out, "Messages/s (median latency in ms); NATS is %s.\n\n", strings.TrimSpace(string(version)))
	fmt.Fprintln(out, "| fsync | in flight | floor | master-slave | dledger | isr | NATS | master-slave / NATS | dledger / NATS | isr / NATS |")
	fmt.Fprintln(out, "|---|---|---|---|---|---|---|---|---|---|")
	for _, sync := range []bool{true, false} {
		for _, n := range []int{1, 16, 256} {
			row := filepath.Join(dir, "row")
			all, err := p.measure(ctx, row, sync, bench.Load{InFlight: n, Time: length, Size: 1024, Records: 1})
			if err = errors.Join(err, os.RemoveAll(row)); err != nil {
				return fmt.Errorf("fsync %t, %d in flight: %w", sync, n, err)
			}
			fmt.Fprintf(out, "| %s | %d |", map[bool]string{true: "yes", false: "no"}[sync], n)
			for _, m := range all {
				fmt.Fprintf(out, " %.0f (%.2f) |", m.PerSecond, float64(m.P50.Microseconds())/1000)
			}
			nats := all[len(all)-1].PerSecond
			for _, m := range all[1 : len(all)-1] {
				fmt.Fprintf(out, " %.2f |", m.PerSecond/nats)
			}
			fmt.Fprintln(out)
		}
	}
	return nil
}

// build builds a program of the module in a folder, at the version that its go.mod names.
func build(ctx context.Context, module, to, pkg string) error {
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags=-s -w", "-o", to, pkg)
	cmd.Dir, cmd.Env = module, append(os.Environ(), "CGO_ENABLED=0")
	if said, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w: %s", pkg, err, said)
	}
	return nil
}

// measure measures floor, master-slave, dledger, isr and NATS, in this order.
func (p programs) measure(ctx context.Context, dir string, sync bool, l bench.Load) (_ []bench.Measured, err error) {
	var systems []bench.System
	defer func() {
		for _, s := range systems {
			err = errors.Join(err, s.Close())
		}
	}()
	starts := []func(dir string) (bench.System, error){
		func(dir string) (bench.System, error) { return bench.StartFloor(p.assay, dir, sync, 2) },
	}
	for _, mode := range []string{"master-slave", "dledger", "isr"} {
		setting, err := bench.SettingOf(mode, map[bool]string{true: "sync", false: "async"}[sync])
		if err != nil {
			return nil, err
		}
		starts = append(starts, func(dir string) (bench.System, error) {
			return bench.StartBroker(ctx, p.assay, dir, mode, setting.Options)
		})
	}
	starts = append(starts, func(dir string) (bench.System, error) { return startNATS(ctx, p.nats, dir, sync) })
	for _, start := range starts {
		own := filepath.Join(dir, fmt.Sprint(len(systems)))
		if err := os.MkdirAll(own, 0o755); err != nil {
			return nil, err
		}
		s, err := start(own)
		if err != nil {
			return nil, err
		}
		systems = append(systems, s)
	}
	return bench.Measure(ctx, l, systems...)
}
