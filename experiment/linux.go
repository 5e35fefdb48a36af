package experiment

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/linux"
	"github.com/assay-project/assay/internal/output/usage"
)

// EnvLinux is the environment that runs processes in Linux namespaces. It supports every fault.
const EnvLinux = "linux"

// disksDir is the subdirectory that holds the nodes' disks during a run.
const disksDir = "disks"

// Options of the disks that can lose power.
const (
	optDisk      = "disk"
	optWriteback = "disk.writeback"

	diskExt4, diskPOSIX = "ext4", "posix"
)

// diskOptions returns the options of disks that can lose power. The defaults match Linux. Swarm never
// chooses disk=posix, because few servers promise to survive it.
func diskOptions() []harness.Option {
	return []harness.Option{
		{
			Name: optDisk, Default: diskExt4, Values: []string{diskExt4, diskPOSIX},
			Doc: "which data survives a power loss: as on ext4, or only as POSIX guarantees",
		},
		{
			Name: optWriteback, Default: "30s", Allowed: "a duration of at least 1s, or never",
			Swarm: []string{"30s", "30s", "3s", "never"},
			Doc:   "age at which the kernel flushes dirty pages without an fsync",
		},
	}
}

// parseWritebackAge returns the age at which dirty pages are flushed, or 0 for never.
func parseWritebackAge(options map[string]string) (time.Duration, error) {
	text := cmp.Or(options[optWriteback], diskOptions()[1].Default)
	age, err := time.ParseDuration(text)
	if text != "never" && (err != nil || age < time.Second) {
		return 0, fmt.Errorf("bad option %s=%q (want a duration of at least 1s, such as 30s, or never)", optWriteback, text)
	}
	return age, nil
}

func linuxEnvironment() Environment {
	return Environment{
		Name: EnvLinux, Doc: "any program in Linux namespaces, with its own network and a disk that can lose power, in real time",
		Options: diskOptions(), Lacks: linux.Lacks,
		New: realTimeFactory(func(c ClusterConfig, _, logs string, log *slog.Logger) (_ harness.Cluster, err error) {
			cfg := linux.Config{
				Target: c.Target,
				Config: c.Config,
				LogDir: logs,
				Seed:   c.Seed,
				POSIX:  c.Options[optDisk] == diskPOSIX,
				Logger: log,
				Events: c.events,
			}
			cfg.Clocks, cfg.DataDirs = c.shiftsClocks, c.dataDirs
			if cfg.Writeback, err = parseWritebackAge(c.Options); err != nil {
				return nil, err
			}
			if c.Run != nil {
				cfg.Dir = c.Run.Path(disksDir)
			}
			return linux.New(cfg)
		}),
		Available: func(ctx context.Context) error {
			if err := linux.Available(ctx); err != nil {
				return &usage.EnvError{Env: EnvLinux, Err: err, Hint: "try --env docker, or --env local, which does not confine the nodes"}
			}
			return nil
		},
	}
}
