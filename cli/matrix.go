package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/matrix"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/internal/output/usage"
	"github.com/assay-project/assay/report"
)

// matrixFlags are the flags of `assay matrix`, which runs the verification matrix. Each row of the
// matrix is a test case: a configuration, a fault, and the expected result.
type matrixFlags struct {
	targets  []string
	contract bool
	env      string
	rows     string
	seed     uint64
	seeds    int
	jobs     int
	shard    string
	merge    []string
	junit    string
	store    string
	json     bool
	progress bool
}

func (a *app) matrixCommand() *cobra.Command {
	f := matrixFlags{
		env:   experiment.EnvSim,
		seed:  1,
		seeds: 1,
		jobs:  runtime.NumCPU(),
		shard: "1/1",
		store: a.catalog.Default().Store,
	}
	cmd := &cobra.Command{
		Use:   "matrix",
		Short: "Verify each configuration's guarantees and expected data loss",
		Long: `Run the verification matrix. Each row is a claim about one configuration under one fault. If the
configuration allows an anomaly, the row tries seeds until the anomaly occurs. In all other rows,
the configuration's guarantees must hold.

With --target, measure data loss and outages for each acknowledgement level under each fault instead.
Kafka and RocketMQ run in the linux environment, and the reference broker in --env. A row fails if a
real system differs from the reference broker and no documented limitation explains the difference.

With --contract and --target, run each failure scenario of "assay contract" before and after its
remedy. A row fails if the measured loss is larger than predicted. This also supports nats and redis.`,
		Example: `  assay matrix                            all rows, simulated
  assay matrix --rows 'VKF-*' --seeds 5   the isr rows, each with five seeds
  assay matrix --env docker --jobs 2      the rows that can run in containers
  assay matrix --env linux --jobs 4       with real processes, power losses and disk faults
  assay matrix --merge a b                merge the results of two shards
  assay matrix --target kafka,reference   compare Kafka with isr mode`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(f.merge) == 0 {
				return exactArgs(0, "directories with --merge only")(cmd, args)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			f.merge = append(f.merge, args...)
			if cmd.Flags().Changed("target") && len(f.targets) == 0 {
				return errors.New("--target is empty: specify systems, such as kafka,reference")
			}
			if len(f.targets) > 0 && !cmd.Flags().Changed("jobs") {
				f.jobs = 1 // clusters would slow each other down
			}
			return a.matrix(cmd.Context(), &f)
		},
	}
	fl := cmd.Flags()
	fl.SortFlags = false
	fl.StringSliceVar(&f.targets, "target", nil, "compare these comma-separated `SYSTEMS`, as NAME or NAME@VERSION; --jobs then defaults to 1\n"+
		"kafka\nrocketmq\nreference")
	fl.BoolVar(&f.contract, "contract", false, "test the predictions and remedies of assay contract on the systems of --target")
	fl.StringVar(&f.env, "env", f.env, "where the clusters run\n"+strings.Join(a.managedEnvironments(), "\n"))
	fl.StringVar(&f.rows, "rows", "", "run only the rows whose id matches this `PATTERN`, such as VMS-*; see assay explain")
	fl.IntVar(&f.seeds, "seeds", f.seeds, "number of seeds for each row that expects no anomaly")
	fl.Uint64Var(&f.seed, "seed", f.seed, "first seed for each row that expects no loss")
	fl.IntVar(&f.jobs, "jobs", f.jobs, "number of parallel runs (default: one per CPU)")
	fl.StringVar(&f.shard, "shard", f.shard, "run only shard `i/n` of the rows")
	fl.StringArrayVar(&f.merge, "merge", nil,
		"merge the results in `DIR`, a shard's --store, instead of running; may be repeated")
	fl.StringVar(&f.junit, "junit", "", "write the result to this `FILE` as JUnit XML")
	fl.StringVar(&f.store, "store", f.store, "directory for the result and for the runs of rows that did not pass")
	fl.BoolVar(&f.json, "json", false, "print one JSON object on standard output")
	fl.BoolVar(&f.progress, "progress", false, "show progress on standard error even if it is not a terminal")
	return cmd
}

func (f *matrixFlags) validate(environments []string) error {
	switch {
	case !slices.Contains(environments, f.env):
		return usage.Unknown("environment", f.env, environments)
	case f.contract && len(f.targets) == 0:
		return errors.New("--contract needs --target, such as kafka,rocketmq,nats,redis")
	case f.contract && (len(f.merge) > 0 || f.jobs > 1):
		return errors.New("--contract supports neither --merge nor --jobs: run each system separately instead")
	case f.seeds < 1:
		return fmt.Errorf("--seeds %d (want at least 1)", f.seeds)
	case f.jobs < 1:
		return fmt.Errorf("--jobs %d (want at least 1)", f.jobs)
	case f.store == "":
		return errors.New("--store is empty: specify a directory, such as runs")
	}
	if _, err := os.Stat(filepath.Dir(f.junit)); err != nil { // fail early, because the rows may run for a long time
		return fmt.Errorf("--junit: %w", err)
	}
	return nil
}

func (a *app) matrix(ctx context.Context, f *matrixFlags) error {
	shard, err := series.ParseShard(f.shard)
	if err = cmp.Or(err, f.validate(a.catalog.EnvironmentNames())); err != nil {
		return err
	}
	if len(f.targets) > 0 {
		return a.matrixForTargets(ctx, f, shard)
	}
	rows, err := matrix.Rows(f.env)
	if err != nil {
		return err
	}
	if rows, err = matrix.Pick(rows, f.rows, shard); err != nil {
		return err
	}
	ignoreSIGPIPE()
	var summary *report.Matrix
	var saveErr error
	if len(f.merge) > 0 {
		if summary, err = matrix.Merge(f.merge, f.env, rows); err == nil && !f.json {
			for i := range summary.Rows {
				err = cmp.Or(err, summary.Rows[i].Text(a.stdout, a.term))
			}
		}
	} else if summary, err = a.runMatrix(ctx, f, rows); err == nil {
		saveErr = matrix.Save(summary, f.store, shard)
	}
	if err != nil {
		return err
	}
	return a.printDespite(errors.Join(saveErr, f.writeJUnit(summary)), func() error {
		return a.printResult(f.json, summary, summary.Exit(), func() error { return summary.Text(a.stdout) })
	})
}

// writeJUnit writes the file that --junit names, if any.
func (f *matrixFlags) writeJUnit(summary *report.Matrix) error {
	if f.junit == "" {
		return nil
	}
	var b bytes.Buffer
	if err := cmp.Or(summary.JUnit(&b), os.WriteFile(f.junit, b.Bytes(), 0o666)); err != nil {
		return fmt.Errorf("--junit: %w", err)
	}
	return nil
}

// runMatrix runs the rows, and prints their results in order as they become available.
func (a *app) runMatrix(ctx context.Context, f *matrixFlags, rows []matrix.Row) (*report.Matrix, error) {
	ctx, stop := a.cancelOnSignal(ctx, "healing and stopping; unfinished rows will be unknown")
	defer stop()
	dir, err := os.MkdirTemp("", "assay-mutants-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir) // holds only builds with deliberate bugs (mutants)
	var writeErr error
	progress := a.newProgress(&runFlags{progress: f.progress}, len(rows), "rows")
	defer progress.stop()
	results, err := matrix.Run(ctx, a.catalog, rows, matrix.Options{
		Env: f.env, Seed: f.seed, Seeds: f.seeds, Jobs: f.jobs, Store: f.store, Mutants: matrix.Mutants(dir), Hooks: a.hooks(),
		Ended: func(r *report.MatrixRow) {
			progress.recordVerdict(judge.Summary{Verdict: string(r.Status)})
			if !f.json {
				progress.withLineCleared(func() { writeErr = cmp.Or(writeErr, r.Text(a.stdout, a.term)) })
			}
		},
	})
	if err != nil {
		return nil, err
	}
	progress.stop()
	return report.NewMatrix(f.env, results), writeErr
}
