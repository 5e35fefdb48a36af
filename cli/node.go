package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/broker/node"
	"github.com/assay-project/assay/cli/internal/nodemetrics"
	"github.com/assay-project/assay/harness/target/reference"
	"github.com/assay-project/assay/internal/files/filelock"
	"github.com/assay-project/assay/internal/nodes/wallclock"
	"github.com/assay-project/assay/internal/process/osproc"
)

// stopTimeout bounds a node's graceful shutdown. If the log is not flushed by then, the node
// recovers it at the next start.
const stopTimeout = 20 * time.Second

func (a *app) nodeCommand() *cobra.Command {
	var (
		config  string
		logText bool
	)
	cmd := &cobra.Command{
		Use:   "node",
		Short: "Run one reference broker node",
		Long: `Run one node of the reference broker until SIGTERM or SIGINT, which stop it cleanly. The node exits
with code 1 if its configuration is invalid or its disk fails.

The configuration is a YAML file. An address without a host means 127.0.0.1. Logs are JSON lines on
standard error.`,
		Example: `  assay node --config n1.yaml

  # n1.yaml
  cluster: demo
  id: 1
  mode: master-slave
  data: /var/lib/assay/n1
  listen: :9092
  peer: :9192
  metrics: :9292
  nodes:
    - {id: 1, group: 0, kafka: "127.0.0.1:9092", peer: "127.0.0.1:9192"}
    - {id: 2, group: 0, kafka: "127.0.0.1:9093", peer: "127.0.0.1:9193"}
  options: {retention.ms: "604800000"}`,
		Args: exactArgs(0, "flags only"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if config == "" {
				return errors.New("node needs --config FILE (see assay node --help for an example)")
			}
			return a.runNode(cmd.Context(), config, logText)
		},
	}
	cmd.Flags().StringVar(&config, "config", "", "configuration file of the node")
	cmd.Flags().BoolVar(&logText, "log-text", false, "write logs as text instead of JSON")
	return cmd
}

// readConfig reads a node's configuration file.
func readConfig(path string) (node.Config, error) {
	file, err := os.Open(path)
	if err != nil {
		return node.Config{}, fmt.Errorf("reading the configuration: %w", err)
	}
	defer file.Close()
	cfg, err := node.LoadConfig(file)
	if err != nil {
		return node.Config{}, fmt.Errorf("%s: %w", path, err)
	}
	return cfg, nil
}

// newLogger returns a structured logger, in JSON or text format, with the given minimum level.
func newLogger(w io.Writer, level slog.Level, text bool) *slog.Logger {
	options := &slog.HandlerOptions{Level: level}
	if text {
		return slog.New(slog.NewTextHandler(w, options))
	}
	return slog.New(slog.NewJSONHandler(w, options))
}

// tuneProcess tunes a process that runs only a broker node. It relaxes timers, and holds a GC
// ballast until done is called.
//
// Go's monitor thread and idle threads sleep for microseconds after each request. On a machine with
// few CPUs, waking them takes a sixth of the time. Relaxed timers reduce that cost, but may fire 1
// ms late.
func tuneProcess() (done func()) {
	_ = osproc.SetTimerSlack(time.Millisecond) // a failure only makes the node slower
	ballast := node.Ballast()
	return func() { runtime.KeepAlive(ballast) }
}

// runNode runs a node until ctx is canceled, a signal arrives, or its disk fails.
func (a *app) runNode(ctx context.Context, config string, logText bool) (err error) {
	cfg, err := readConfig(config)
	if err != nil {
		return err
	}
	if cfg.Data == "" {
		return fmt.Errorf("%s has no data directory: set data, such as data: /var/lib/assay/n1", config)
	}
	log := newLogger(a.stderr, cfg.Level(), logText)
	events, stopRecording := reference.RecordEvents(cfg.ID, log) // before a disk fault can fail or delay the start
	defer stopRecording()
	ctx, cancel := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	defer cancel()
	unlock, err := lockDataDir(cfg.Data)
	if err != nil {
		return fmt.Errorf("%s: %w", config, err)
	}
	defer func() { err = errors.Join(err, unlock()) }()
	defer tuneProcess()()
	env, err := node.OSEnv(cfg.Data, log)
	if err == nil {
		env.Clock, err = wallclock.Inherited()
	}
	if err != nil {
		return err
	}
	env.Events, env.NewMetrics = events, nodemetrics.New
	n, err := node.New(cfg, env)
	if err != nil {
		return err
	}
	debug.FreeOSMemory() // release the buffers used for log recovery
	if err := n.Start(ctx); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
	case <-n.Failed():
		err = fmt.Errorf("node %d: its disk has failed (%s): repair or replace it, and start the node again",
			cfg.ID, n.State().Failed)
	}
	cancel() // a second signal now terminates the process immediately
	sctx, done := context.WithTimeout(context.Background(), stopTimeout)
	defer done()
	if serr := n.Stop(sctx); serr != nil && err == nil {
		err = fmt.Errorf("stopping node %d: %w", cfg.ID, serr)
	}
	return err
}

// lockDataDir takes an exclusive lock on a data directory. Without it, a second node would run
// recovery on the log that the first is writing, and truncate it.
func lockDataDir(dir string) (unlock func() error, err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("data: %w", err)
	}
	unlock, err = filelock.Try(dir)
	if errors.Is(err, filelock.ErrLocked) {
		return nil, fmt.Errorf("data: another process uses %s: give each node its own directory", dir)
	}
	if err != nil {
		return nil, fmt.Errorf("data: locking %s: %w", dir, err)
	}
	return unlock, nil
}
