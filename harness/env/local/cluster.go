// Creating and starting a cluster. See stop.go for shutdown.

package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/process/program"
	"github.com/assay-project/assay/internal/records/eventlog"
)

// maxStartAttempts limits the attempts to start a cluster when other processes take its ports.
const maxStartAttempts = 5

// Config describes a cluster of processes. Target and RunID are required.
type Config struct {
	Target *target.Target
	Config target.Config // the target's configuration
	RunID  string        // unique; used in directory names; only a-z, 0-9 and -
	// Dir holds one directory per node. Start creates it, and fails if it is not empty. Stop
	// removes it. The default is assay-local-<RunID> in os.TempDir.
	Dir string
	// LogDir receives each node's output as <node>.log, and its target.Process.Logs directory as
	// <node>. A restarted node appends to them. If LogDir is empty, Stop discards the logs.
	LogDir string
	Logger *slog.Logger // for the environment's own messages; may be nil
	// Events collects the nodes' events, for package experiment. If it is nil, they record none.
	Events *eventlog.Collector
}

// Cluster implements harness.Cluster and the process fault capabilities. Parts adds the
// capabilities of the target's admin client. Its methods may be called concurrently.
type Cluster struct {
	fleet.Processes
	cfg      Config
	sys      *target.System
	runDir   *runDir
	logTimes fleet.LogTimes
	nodes    []*node // parallel to Members; the slice is immutable
	starter  *starter

	stopLock chan struct{} // capacity 1; serializes calls to Stop

	// findAssay locates the assay executable, which nodes run if the target names no program.
	// assayPath caches the result, and is guarded by assayPathLock, a channel of capacity 1.
	findAssay     func(ctx context.Context) (string, error)
	assayPathLock chan struct{}
	assayPath     string

	mu        sync.Mutex                         // guards the fields below; held for field access only
	portsOf   func(harness.NodeID) []target.Port // sys.PortsOf; nil until sys is created
	addresses *addressTable                      // nil before addresses are chosen
}

var (
	_ harness.Cluster  = (*Cluster)(nil)
	_ harness.Composed = (*Cluster)(nil)
	_ harness.Killer   = (*Cluster)(nil)
	_ harness.Wiper    = (*Cluster)(nil)
	_ harness.Pauser   = (*Cluster)(nil)
)

// New returns a cluster. Start does everything else: New starts nothing, writes nothing and binds
// no port. If the target cannot run as a process, or the machine has no Unix signals, the error is
// harness.ErrUnsupported.
func New(cfg Config) (*Cluster, error) {
	if !supported {
		return nil, fmt.Errorf("the local environment needs Unix signals, which this system lacks (use sim or docker): %w",
			harness.ErrUnsupported)
	}
	rd, err := newRunDir(cfg.Dir, cfg.RunID)
	if err != nil {
		return nil, err
	}
	c := &Cluster{
		cfg:           cfg,
		runDir:        rd,
		starter:       newStarter(),
		stopLock:      make(chan struct{}, 1),
		findAssay:     program.Executable,
		assayPathLock: make(chan struct{}, 1),
	}
	c.Life, c.Logger = fleet.NewLifecycle(), cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	c.Secrets = cfg.Config.Secrets
	c.LogDir = cmp.Or(cfg.LogDir, rd.defaultLogDir()) // needed to report an unexpected exit
	c.Events = cfg.Events
	c.Spawn, c.Do, c.Dial, c.Addr = c.spawn, c.handleRequest, dialUnchecked, c.addr
	place := target.Place{Addr: c.addr, Dial: c.dial, Restart: c.Renew, Stop: c.Halt, IsEmpty: c.IsEmpty, LogDir: cfg.LogDir}
	place.Files = func(n harness.NodeID) fs.FS { return os.DirFS(filepath.Join(rd.root, string(n))) }
	if c.sys, err = cfg.Target.System(cfg.Config, place); err != nil {
		return nil, err
	}
	if err := c.Admit(cfg.Target.Name, c.sys, "a directory"); err != nil {
		return nil, err
	}
	if c.sys.Isolated {
		return nil, fmt.Errorf("target %s connects to addresses that assay cannot configure, "+
			"so it needs a network of its own (use linux or docker): %w",
			cfg.Target.Name, harness.ErrUnsupported)
	}
	c.mu.Lock()
	c.portsOf = c.sys.PortsOf
	c.mu.Unlock()
	for _, m := range c.Members {
		c.nodes = append(c.nodes, &node{Member: m, dir: filepath.Join(rd.root, string(m.ID))})
	}
	return c, nil
}

// Parts returns the values that implement the cluster's optional interfaces (capabilities): the
// cluster itself and the target's admin client. It implements harness.Composed.
func (c *Cluster) Parts() []any { return target.Parts(c, c.sys, c.Down) }

// Panics returns the panics found in the nodes' logs. It needs Config.LogDir, and implements
// harness.Panicker.
func (c *Cluster) Panics() []harness.Panic { return fleet.Panics(c.cfg.LogDir, c.sys.Nodes) }

// Open creates a workload client. process is the number of a logical client, as in Jepsen, not an
// OS process. It implements harness.Cluster.
func (c *Cluster) Open(ctx context.Context, process int) (harness.Client, error) {
	if err := c.Life.Usable(); err != nil {
		return nil, err
	}
	return c.sys.Open(ctx, process, c.dial)
}

// node returns the node with the given ID.
func (c *Cluster) node(id harness.NodeID) (*node, error) { return fleet.Find(c.nodes, id) }

// Start implements harness.Cluster. It fails immediately if Stop is called concurrently. If another
// process takes a chosen port before the node binds it, Start restarts the whole cluster with new
// ports and empty directories.
func (c *Cluster) Start(ctx context.Context) error { return c.Life.Start(ctx, c.start) }

func (c *Cluster) start(ctx context.Context) error {
	begin := time.Now()
	if err := c.runDir.create(); err != nil {
		return err
	}
	go c.starter.run()
	c.logTimes.Start(c.LogDir, c.sys.Nodes)
	for attempt := 1; ; attempt++ {
		err := c.tryStart(ctx)
		if err == nil {
			c.Logger.Info("the cluster is ready",
				"env", "local", "run", c.cfg.RunID, "nodes", len(c.nodes), "took", time.Since(begin))
			return nil
		}
		if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
			return fmt.Errorf("%w: %w", cause, err)
		}
		if !errors.Is(err, errPortInUse) || attempt == maxStartAttempts || ctx.Err() != nil {
			return err
		}
		c.Logger.Warn("restarting the cluster with different ports", "try", attempt, "err", err)
		for _, n := range c.nodes {
			if _, err := c.Wipe(ctx, n.ID); err != nil {
				return err
			}
		}
		c.Events.Reset()
	}
}

// tryStart chooses addresses, starts every node, and returns when the cluster can be used.
func (c *Cluster) tryStart(ctx context.Context) error {
	var ports [][]target.Port
	for _, n := range c.nodes {
		ports = append(ports, c.sys.PortsOf(n.ID))
	}
	chosen, err := allocateEndpoints(ports)
	if err != nil {
		return fmt.Errorf("choose addresses: %w", err)
	}
	addresses := newAddressTable(c.nodes, chosen)
	c.mu.Lock()
	c.addresses = addresses
	c.mu.Unlock()
	c.Life.Up()
	return c.Launch(ctx)
}
