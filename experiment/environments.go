package experiment

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/docker"
	"github.com/assay-project/assay/harness/env/local"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/internal/output/usage"
)

// These are the names of the standard environments.
const (
	EnvSim    = "sim"    // in one process, virtual time
	EnvDocker = "docker" // containers
	EnvLocal  = "local"  // processes of this machine
)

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
			disks, err := newSimDiskTrace(c.Run)
			if err != nil {
				return nil, events.close, err
			}
			logFiles := newNodeLogs(c.Run, c.Trace)
			cfg.Logs, cfg.Events = logFiles.handler, events.add
			cfg.TraceDisk = disks.tracer
			cluster, err := sim.New(cfg)
			return cluster, func() error { return errors.Join(logFiles.close(), events.close(), disks.close()) }, err
		},
	}
}

func dockerEnvironment() Environment {
	return Environment{
		Name: EnvDocker, Doc: "one container for each node, in real time", NoProgram: true,
		Options: containerDiskOptions(), OnDemand: true, // the agent needs more privileges for such a disk
		New: realTimeFactory(func(c ClusterConfig, id, logDir string, log *slog.Logger) (harness.Cluster, error) {
			cfg := docker.Config{
				Target: c.Target, Config: c.Config, RunID: id, LogDir: logDir, Logger: log, Events: c.events, PlannedFaults: c.faultTraits,
			}
			if targetFilePath(c.Target.Name) != "" {
				cfg.DataDirs = c.dataDirs
			}
			if len(c.Options) > 0 {
				age, err := parseWritebackAge(c.Options)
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

// leftovers describes removed resources of one kind. An empty kind marks the resources as kept.
func leftovers(kind string, names []string) []Leftover {
	return mapSlice(names, func(name string) Leftover { return Leftover{Kind: kind, Name: name, Kept: kind == ""} })
}

func localEnvironment() Environment {
	return Environment{
		Name: EnvLocal, Doc: "one process for each node on this machine, over loopback, in real time",
		New: realTimeFactory(func(c ClusterConfig, id, logDir string, log *slog.Logger) (harness.Cluster, error) {
			return local.New(local.Config{Target: c.Target, Config: c.Config, RunID: id, LogDir: logDir, Logger: log, Events: c.events})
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

// realTimeFactory returns the Environment.New function of a real-time environment. build receives
// the run ID, the directory for the nodes' logs, and the environment's logger.
func realTimeFactory(build func(c ClusterConfig, id, logDir string, log *slog.Logger) (harness.Cluster, error)) func(ClusterConfig) (harness.Cluster, func() error, error) {
	return func(c ClusterConfig) (harness.Cluster, func() error, error) {
		if c.Run == nil {
			cluster, err := build(c, "idle", "", nil)
			return cluster, nil, err
		}
		events, saveEvents, err := c.collectEvents()
		if err != nil {
			return nil, nil, err
		}
		c.events = events
		f, err := os.Create(c.Run.Path("environment.log"))
		if err != nil {
			return nil, nil, fmt.Errorf("creating the environment log: %w", err)
		}
		log := slog.New(slog.NewTextHandler(c.secrets.Writer(f), &slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: c.forwardWarning}))
		cluster, err := build(c, RunID(c.Run), c.Run.NodesDir(), log)
		return cluster, func() error {
			saveEvents()
			return f.Close()
		}, err
	}
}
