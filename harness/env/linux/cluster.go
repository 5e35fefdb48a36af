// Creating, starting and stopping a cluster.

package linux

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/nodes/powerfs"
	"github.com/assay-project/assay/internal/nodes/sandbox"
	"github.com/assay-project/assay/internal/process/program"
	"github.com/assay-project/assay/internal/records/datadirs"
	"github.com/assay-project/assay/internal/records/eventlog"
)

// Config describes a cluster. New requires Target, and Start also requires Dir and LogDir.
type Config struct {
	Target *target.Target
	Config target.Config // the target's configuration
	// Dir holds the nodes' disks. Start creates it, and fails if it exists. Stop removes it.
	Dir string
	// LogDir receives each node's output as <node>.log, and its target.Process.Logs directory as
	// <node>.
	LogDir string
	Seed   uint64 // determines which unsynced data survives a power loss
	// POSIX limits durability after a power loss to the guarantees of POSIX. By default, disks
	// behave like ext4.
	POSIX bool
	// Writeback is the age at which unsynced data becomes durable without a sync. Zero means never.
	Writeback time.Duration
	Logger    *slog.Logger // for the environment's own messages; may be nil
	// Clocks gives each node its own wall clock. Start fails if a node that stores messages ignores it.
	Clocks bool
	// Events collects the nodes' events and the traces of their disks, for package experiment. If it
	// is nil, neither is recorded.
	Events *eventlog.Collector
	// DataDirs receives a copy of a node's directories before each restart. It may be nil.
	DataDirs *datadirs.Store
}

// Cluster implements harness.Cluster and the process, network and disk fault capabilities. Parts
// adds the capabilities of the target's admin client. Its methods may be called concurrently.
type Cluster struct {
	fleet.Processes
	cfg      Config
	rules    fleet.NetworkRules
	disks    fleet.Disks
	logTimes fleet.LogTimes
	searched map[harness.NodeID]int64 // for DeniedWrite: the end of the last complete line of each log
	clocks   clocks
	hasRun   sync.Map // has the ID of each node whose server has been started
	created  time.Time
	sys      *target.System // set once by New; target.Place callbacks may run while it is nil

	assayPath string                          // the assay executable; Start sets it before sandbox
	sandbox   atomic.Pointer[sandbox.Sandbox] // nil before Start
	rulesLock chan struct{}                   // capacity 1; serializes network rule updates
}

var (
	_ harness.Cluster     = (*Cluster)(nil)
	_ harness.Composed    = (*Cluster)(nil)
	_ harness.Killer      = (*Cluster)(nil)
	_ harness.PowerCutter = (*Cluster)(nil)
	_ harness.Wiper       = (*Cluster)(nil)
	_ harness.Pauser      = (*Cluster)(nil)
	_ harness.Network     = (*Cluster)(nil)
	_ harness.Watcher     = (*Cluster)(nil)
	_ harness.Confiner    = (*Cluster)(nil)
	_ harness.Panicker    = (*Cluster)(nil)
)

// Available returns nil if a cluster can start on this machine. Otherwise the error gives the
// reason and the remedy in one sentence.
func Available(ctx context.Context) error {
	_, err := probeHost(ctx, false)
	return err
}

// Lacks lists the host features that individual faults need and this machine is missing, one
// sentence each. It returns the same error as Available.
func Lacks(ctx context.Context) ([]string, error) { return probeHost(ctx, true) }

func probeHost(ctx context.Context, checkOptional bool) ([]string, error) {
	if err := sandbox.CheckSupported(); err != nil {
		return nil, err
	}
	assayPath, err := program.Executable(ctx)
	if err != nil {
		return nil, err
	}
	return sandbox.Probe(ctx, assayPath, checkOptional)
}

// New returns a cluster. It starts nothing and writes nothing. If the target cannot run as a
// process, the error is harness.ErrUnsupported.
func New(cfg Config) (*Cluster, error) {
	c := &Cluster{cfg: cfg, created: time.Now(), rulesLock: make(chan struct{}, 1), searched: map[harness.NodeID]int64{}}
	c.Secrets = cfg.Config.Secrets
	c.Life, c.LogDir, c.Logger = fleet.NewLifecycle(), cfg.LogDir, cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	c.Events, c.Disks = cfg.Events, &c.disks
	c.Spawn, c.Do, c.Dial, c.Addr = c.spawn, c.sendRequest, c.dialUnchecked, c.portAddr
	c.disks.Do, c.disks.WithLock, c.disks.IsLogFile = c.sendRequest, c.Hold, c.IsLog
	place := target.Place{Addr: c.portAddr, Dial: c.dial, Restart: c.Renew, Stop: c.Halt, IsEmpty: c.IsEmpty, LogDir: cfg.LogDir}
	place.DataDir, place.ConfigDir, place.Wiper = sandbox.DataDir, sandbox.ConfigDir, c
	// These are the files behind a node's disk, so disk faults cannot block a reader.
	place.Files = func(n harness.NodeID) fs.FS { return os.DirFS(filepath.Join(cfg.Dir, string(n), powerfs.Tree)) }
	sys, err := cfg.Target.System(cfg.Config, place)
	if err != nil {
		return nil, err
	}
	c.sys = sys
	c.disks.Nodes, c.disks.DataNodes, c.disks.OtherFiles = sys.Nodes, sys.DataNodes, c.otherFiles
	if err := c.Admit(cfg.Target.Name, sys, "a host"); err != nil {
		return nil, err
	}
	if len(sys.Nodes) > sandbox.MaxNodes {
		return nil, fmt.Errorf("%d nodes are too many (want at most %d)", len(sys.Nodes), sandbox.MaxNodes)
	}
	return c, nil
}

// Parts returns the values that implement the cluster's optional interfaces (capabilities): the
// cluster itself, the target's admin client and the disk faults. It implements harness.Composed.
func (c *Cluster) Parts() []any { return append(target.Parts(c, c.sys, c.Down), &c.disks) }

// Panics returns the panics found in the nodes' logs. It implements harness.Panicker.
func (c *Cluster) Panics() []harness.Panic { return fleet.Panics(c.cfg.LogDir, c.sys.Nodes) }

// Open creates a workload client. process is the number of a logical client, as in Jepsen, not an
// OS process. It implements harness.Cluster.
func (c *Cluster) Open(ctx context.Context, process int) (harness.Client, error) {
	if err := c.Life.Usable(); err != nil {
		return nil, err
	}
	return c.sys.Open(ctx, process, c.clientDialer(process))
}

// Start creates the sandbox (the nodes' Linux namespaces), starts all nodes and waits until the
// cluster is ready. It fails immediately if Stop is called concurrently. It implements
// harness.Cluster.
func (c *Cluster) Start(ctx context.Context) error { return c.Life.Start(ctx, c.start) }

func (c *Cluster) start(ctx context.Context) error {
	begin := time.Now()
	if err := c.openSandbox(ctx); err != nil {
		return err
	}
	c.logTimes.Start(c.LogDir, c.sys.Nodes)
	if err := c.Launch(ctx); err != nil {
		return c.explainFailedStart(err)
	}
	if err := c.clocks.verify(slices.Concat(harness.GroupsOf(c)...)); err != nil {
		return err
	}
	c.Logger.Info("the cluster is ready", "env", "linux", "nodes", len(c.Members), "took", time.Since(begin))
	return nil
}

// openSandbox creates the nodes' namespaces, disks and clocks, and marks the cluster as usable.
func (c *Cluster) openSandbox(ctx context.Context) (err error) {
	if c.cfg.Dir == "" || c.cfg.LogDir == "" {
		return errors.New("the cluster needs directories for its disks and its logs")
	}
	cfg := sandbox.Config{Disk: powerfs.Options{POSIX: c.cfg.POSIX, Writeback: c.cfg.Writeback}}
	cfg.TraceDirs = make(map[string]string)
	for _, n := range c.Members {
		node := string(n.ID)
		cfg.Nodes = append(cfg.Nodes, node)
		if traces := c.cfg.Events.Disks(); traces != nil {
			cfg.TraceDirs[node] = traces.Dir(node)
			traces.Started(node)
		}
	}
	if cfg.Dir, err = filepath.Abs(c.cfg.Dir); err != nil {
		return fmt.Errorf("find the directory of the disks: %w", err)
	}
	if c.assayPath == "" {
		if c.assayPath, err = program.Executable(ctx); err != nil {
			return err
		}
	}
	box, err := sandbox.Open(ctx, c.assayPath, cfg)
	if err != nil {
		return fmt.Errorf("create the nodes' namespaces: %w", err)
	}
	c.sandbox.Store(box)
	if c.cfg.Clocks {
		if err := c.clocks.create(ctx, filepath.Join(cfg.Dir, ".clocks"), c.sys.Nodes); err != nil {
			return fmt.Errorf("create the nodes' clocks: %w", err)
		}
	}
	c.Life.Up()
	return nil
}

// Watch blocks until ctx is done or the supervisor, the process that owns the nodes' namespaces,
// exits. An exit before Stop is an error. It implements harness.Watcher.
func (c *Cluster) Watch(ctx context.Context) error {
	box := c.sandbox.Load()
	if box == nil {
		return nil
	}
	select {
	case <-box.Gone():
		if !c.Life.Over() {
			return box.ExitError()
		}
	case <-ctx.Done():
	}
	return nil
}

// Stop implements harness.Cluster. It kills all processes and removes the disks, even if Start did
// not complete.
func (c *Cluster) Stop(ctx context.Context) error {
	c.Events.End()
	if err := c.Life.End(ctx); err != nil {
		return err
	}
	err := c.sys.Close()
	if box := c.sandbox.Load(); box != nil {
		err = errors.Join(err, box.Close(ctx))
	}
	c.logTimes.Stop(c.Logger)
	if err != nil {
		return fmt.Errorf("stop the cluster: %w", err)
	}
	return nil
}
