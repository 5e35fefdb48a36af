package experiment

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/cluster/docker"
	"github.com/assay-project/assay/harness/cluster/local"
	"github.com/assay-project/assay/harness/cluster/sim"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/reference"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/usage"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/workloads/group"
	"github.com/assay-project/assay/workloads/keyed"
	"github.com/assay-project/assay/workloads/log"
	"github.com/assay-project/assay/workloads/txn"
)

// Names of the standard environments.
const (
	EnvSim    = "sim"    // in one process, virtual time
	EnvDocker = "docker" // containers
	EnvLocal  = "local"  // processes of this machine
)

// Standard returns the catalog of built-in components.
func Standard() Catalog {
	return Catalog{
		Targets:      []*target.Target{reference.Target()},
		Workloads:    []Workload{logWorkload(), keyedWorkload(), groupWorkload(), txnWorkload()},
		Faults:       nemesis.Stock(),
		Environments: []Environment{simEnvironment(), dockerEnvironment(), localEnvironment(), linuxEnvironment(), externalEnvironment()},
		Exemptions:   slices.Concat(invariants.LossDefinitions(), judge.Exemptions(), contract.Exemptions(), externalExemptions()),
	}
}

// logWorkload is the workload log.
func logWorkload() Workload {
	return Workload{
		Name: log.Name, Options: log.Options(), Judging: log.Judging,
		Doc: "produces and consumes unique values, then reads every partition and replica to the end",
		New: func(c WorkloadConfig) (harness.Workload, error) {
			cfg, err := log.ParseConfig(c.Options)
			if err != nil {
				return nil, err
			}
			cfg.Lacks = lacks(c)
			return log.New(cfg)
		},
	}
}

// keyedWorkload is the workload keyed.
func keyedWorkload() Workload {
	return Workload{
		Name: keyed.Name, Options: keyed.Options(), Judging: keyed.Judging,
		Safest: map[string]string{keyed.OptOrder: keyed.Strict},
		Doc:    "produces messages partitioned by key; checks the message order of each key",
		New: func(c WorkloadConfig) (harness.Workload, error) {
			cfg, err := keyed.ParseConfig(c.Options)
			if err != nil {
				return nil, err
			}
			cfg.NoScans = c.NoScans
			return keyed.New(cfg)
		},
	}
}

// groupWorkload is the workload group.
func groupWorkload() Workload {
	return Workload{
		Name: group.Name, Options: group.Options(), Judging: group.Judging,
		Doc: "a consumer group whose members join, leave, pause and crash; " +
			"checks that every message is processed and no committed offset is lost",
		New: func(c WorkloadConfig) (harness.Workload, error) {
			cfg, err := group.ParseConfig(c.Options)
			if err != nil {
				return nil, err
			}
			cfg.NoScans = c.NoScans
			return group.New(cfg)
		},
	}
}

// txnWorkload is the txn workload.
func txnWorkload() Workload {
	return Workload{
		Name: txn.Name, Options: txn.Options(), Judging: txn.Judging,
		Doc: "Kafka transactions with aborts, timeouts and zombie producers; checks atomicity and exactly-once processing",
		New: func(c WorkloadConfig) (harness.Workload, error) { return txn.New(c.Options, !c.NoScans) },
	}
}

// lacks are functions that the workload log does without where a target's clients do not have them.
func lacks(c WorkloadConfig) []string {
	var all []string
	if c.NoScans {
		all = append(all, histories.Scan)
	}
	for _, f := range []string{histories.List, histories.Create, histories.Delete} {
		if c.Functions != nil && !slices.Contains(c.Functions, f) {
			all = append(all, f)
		}
	}
	return all
}

func simEnvironment() Environment {
	return Environment{
		Name: EnvSim, Doc: "all nodes in one process, in virtual time, with a simulated network and simulated disks", Virtual: true,
		New: func(c ClusterConfig) (harness.Cluster, func() error, error) {
			cfg := sim.Config{Target: c.Target, Config: c.Config, Seed: c.Seed}
			if c.Run == nil {
				cluster, err := sim.New(cfg)
				return cluster, nil, err
			}
			events, err := newEventLog(c.Run)
			if err != nil {
				return nil, nil, err
			}
			logs := newNodeLogs(c.Run, c.Trace)
			cfg.Logs, cfg.Events = logs.handler, events.add
			cluster, err := sim.New(cfg)
			return cluster, func() error { return errors.Join(logs.close(), events.close()) }, err
		},
	}
}

func dockerEnvironment() Environment {
	return Environment{
		Name: EnvDocker, Doc: "one container for each node, in real time", NoProgram: true,
		Options: diskOptions(), OnDemand: true, // containers with such a disk have far more rights
		New: realCluster(func(c ClusterConfig, id, logs string, log *slog.Logger) (harness.Cluster, error) {
			cfg := docker.Config{Target: c.Target, Config: c.Config, RunID: id, LogDir: logs, Logger: log}
			if len(c.Options) > 0 {
				age, err := writeback(c.Options)
				if err != nil {
					return nil, err
				}
				cfg.Disk = &docker.Disk{Seed: c.Seed, POSIX: c.Options[optDisk] == diskPOSIX, Writeback: age}
			}
			return docker.New(cfg)
		}),
		Available: func(ctx context.Context) error {
			if err := docker.Available(ctx); err != nil {
				return &usage.EnvError{Env: EnvDocker, Err: err, Hint: "--env sim does not need Docker"}
			}
			return nil
		},
		Clean: cleanDocker,
		Left: func(ctx context.Context, opts CleanOptions) ([]Leftover, error) {
			return dockerLeftovers(docker.Left(ctx, opts.Force))
		},
	}
}

func cleanDocker(ctx context.Context, opts CleanOptions) ([]Leftover, error) {
	clean := func() (docker.Report, error) { return docker.Clean(ctx, opts.Force) }
	if opts.PID != 0 {
		clean = func() (docker.Report, error) { return docker.CleanProcess(ctx, opts.PID) }
	}
	return dockerLeftovers(clean())
}

func dockerLeftovers(r docker.Report, err error) ([]Leftover, error) {
	return slices.Concat(leftovers("container", r.Containers), leftovers("volume", r.Volumes),
		leftovers("network", r.Networks), leftovers("image", r.Images), leftovers("", r.Kept)), err
}

// leftovers are things of a kind that were removed. Without a kind, they were kept.
func leftovers(kind string, names []string) []Leftover {
	return each(names, func(name string) Leftover { return Leftover{Kind: kind, Name: name, Kept: kind == ""} })
}

func localEnvironment() Environment {
	return Environment{
		Name: EnvLocal, Doc: "one process for each node on this machine, over loopback, in real time",
		New: realCluster(func(c ClusterConfig, id, logs string, log *slog.Logger) (harness.Cluster, error) {
			return local.New(local.Config{Target: c.Target, Config: c.Config, RunID: id, LogDir: logs, Logger: log})
		}),
		Clean: func(ctx context.Context, opts CleanOptions) ([]Leftover, error) {
			clean := local.Clean
			if opts.PID != 0 {
				clean = func(ctx context.Context) (removed, kept []string, err error) {
					return local.CleanProcess(ctx, opts.PID)
				}
			}
			removed, kept, err := clean(ctx)
			return slices.Concat(leftovers("directory", removed), leftovers("", kept)), err
		},
		Left: func(ctx context.Context, _ CleanOptions) ([]Leftover, error) {
			dead, kept, err := local.Left(ctx)
			return slices.Concat(leftovers("directory", dead), leftovers("", kept)), err
		},
	}
}

// forwardWarning shows the log attribute "warning" with the verdict. An environment may use that
// attribute only from the goroutine that starts the cluster.
func (c *ClusterConfig) forwardWarning(_ []string, a slog.Attr) slog.Attr {
	if a.Key == "warning" && c.warn != nil {
		c.warn(a.Value.String())
	}
	return a
}

// realCluster returns the New of an environment in real time. build gets the ID of the run, the
// directory for the nodes' logs, and the log of the environment.
func realCluster(build func(c ClusterConfig, id, logs string, log *slog.Logger) (harness.Cluster, error)) func(ClusterConfig) (harness.Cluster, func() error, error) {
	return func(c ClusterConfig) (harness.Cluster, func() error, error) {
		if c.Run == nil {
			cluster, err := build(c, "idle", "", nil)
			return cluster, nil, err
		}
		f, err := os.Create(c.Run.Path("environment.log"))
		if err != nil {
			return nil, nil, fmt.Errorf("creating the environment log: %w", err)
		}
		log := slog.New(slog.NewTextHandler(f, &slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: c.forwardWarning}))
		cluster, err := build(c, runID(c.Run), c.Run.NodesDir(), log)
		return cluster, f.Close, err
	}
}
