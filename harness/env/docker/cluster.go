package docker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/nodes/agent"
	"github.com/assay-project/assay/internal/nodes/gateway"
	"github.com/assay-project/assay/internal/output/secret"
	"github.com/assay-project/assay/internal/records/datadirs"
	"github.com/assay-project/assay/internal/records/eventlog"
)

// engineCallTimeout bounds an engine call that Stop must not cancel. A canceled call could still
// create a resource after Stop has listed the resources to remove.
const engineCallTimeout = 30 * time.Second

// Config describes a cluster in containers. Target, Config and RunID are required.
type Config struct {
	Target *target.Target
	Config target.Config // the target's configuration
	RunID  string        // unique; used in all resource names and labels; a-z, 0-9 and -
	// LogDir receives each node's output as <node>.log, and its target.Container.Logs in the
	// directory <node>. If it is empty, logs are discarded.
	LogDir string
	Logger *slog.Logger // for this package's own messages; may be nil
	// Program is a static Linux executable for the engine's architecture. It must have assay's
	// command "agent", so it is assay or another binary with assay's command line. "" means the
	// running executable. If that cannot run in a container, as in a test, one is built from
	// assay's source.
	Program string
	// Disk puts each node's data on a fault-injecting disk. The containers then get CAP_SYS_ADMIN,
	// CAP_SYS_PTRACE and /dev/fuse for the agent, and no AppArmor profile. If that fails, Start returns
	// a DiskError. If Disk is nil, power and disk faults are unavailable.
	Disk *Disk
	// Events collects the nodes' events and the traces of their disks, for package experiment. If it
	// is nil, neither is recorded.
	Events *eventlog.Collector
	// DataDirs receives a copy of a node's data directory before each restart. It must be nil unless the
	// target is from a file.
	DataDirs *datadirs.Store
	// PlannedFaults has the traits of the faults that will be injected. Start fails if the engine's kernel
	// lacks what they need. Other faults still work, or fail when they are injected.
	PlannedFaults histories.Traits
}

// Cluster implements harness.Cluster and the kill, wipe, pause and network faults. Parts adds the
// capabilities of the target and of Config.Disk. Its methods may be called concurrently.
type Cluster struct {
	targetName   string // for error messages
	runID        string
	logDir       string      // empty if logs are discarded
	secrets      *secret.Set // masked in the logs; may be nil
	logTimes     fleet.LogTimes
	exits        fleet.Exits
	program      string // see findProgram
	forceTunnel  bool   // use the tunnel even if container addresses are routable
	logger       *slog.Logger
	clientShaper *clientShaper
	rules        fleet.NetworkRules
	lifecycle    *fleet.Lifecycle
	disks        *diskManager        // nil without Config.Disk
	engine       *engine             // set by Start, before the lifecycle marks the cluster as usable
	events       *eventlog.Collector // nil if events are not recorded
	diskTraces   *eventlog.Collector // nil if disks are not traced
	dataDirs     *datadirs.Store     // nil if data directories are not copied
	initialClock *engineClock        // set by Start if either is recorded; nil if that failed

	plannedFaults histories.Traits        // see probeKernel
	failStart     context.CancelCauseFunc // set by Start; has no effect once that has returned

	tunnel atomic.Pointer[gateway.Client] // set by Start, unless container addresses are routable

	// New sets sys and nodes once. The target.Place callbacks may run before that.
	sys   *target.System
	nodes []*node // in the order of sys.Nodes

	mu     sync.Mutex   // guards the fields below and writes to sys and nodes; held only briefly
	subnet netip.Prefix // the run's subnet; invalid until the network exists
}

var (
	_ harness.Cluster  = (*Cluster)(nil)
	_ harness.Composed = (*Cluster)(nil)
	_ harness.Killer   = (*Cluster)(nil)
	_ harness.Wiper    = (*Cluster)(nil)
	_ harness.Pauser   = (*Cluster)(nil)
	_ harness.Network  = (*Cluster)(nil)
)

// New returns a cluster of a target. Start creates everything: New does not use the engine. If the
// target's configuration cannot run in containers, the error is harness.ErrUnsupported.
func New(cfg Config) (*Cluster, error) {
	if err := fleet.CheckName("run ID", cfg.RunID, "containers"); err != nil {
		return nil, err
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	c := &Cluster{
		runID: cfg.RunID, logDir: cfg.LogDir, secrets: cfg.Config.Secrets, program: cfg.Program, logger: cfg.Logger,
		clientShaper: newClientShaper(), lifecycle: fleet.NewLifecycle(), plannedFaults: cfg.PlannedFaults, dataDirs: cfg.DataDirs,
	}
	c.disks = newDiskManager(c, cfg.Disk)
	sys, err := cfg.Target.System(cfg.Config, target.Place{
		Addr: c.nodeAddr, Dial: c.dial, Restart: c.restart, Stop: c.stop, Wiper: c, IsEmpty: c.isEmpty, LogDir: cfg.LogDir,
	})
	if err != nil {
		return nil, err
	}
	if err := checkSystem(sys); err != nil {
		return nil, fmt.Errorf("target %s: %w", cfg.Target.Name, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sys, c.targetName = sys, cfg.Target.Name
	if sys.RecordsEvents {
		c.events = cfg.Events
	}
	if c.disks != nil {
		c.disks.Nodes, c.disks.DataNodes, c.disks.OtherFiles = sys.Nodes, sys.DataNodes, c.otherFiles
		c.diskTraces = cfg.Events.Disks()
	}
	for i, id := range sys.Nodes {
		c.nodes = append(c.nodes, newNode(c.runID, id, firstHostOctet+i))
	}
	return c, nil
}

// Nodes returns the IDs of all nodes. It implements harness.Cluster.
func (c *Cluster) Nodes() []harness.NodeID { return slices.Clone(c.sys.Nodes) }

// Start creates the network, images and containers, and waits until the cluster is ready. It fails
// at once if Stop is called meanwhile. It implements harness.Cluster.
func (c *Cluster) Start(ctx context.Context) error { return c.lifecycle.Start(ctx, c.start) }

func (c *Cluster) start(ctx context.Context) error {
	ctx, c.failStart = context.WithCancelCause(ctx)
	defer c.failStart(nil)
	if c.logDir != "" {
		if err := os.MkdirAll(c.logDir, 0o755); err != nil {
			return fmt.Errorf("create the node log directory: %w", err)
		}
		c.logTimes.Start(c.logDir, c.sys.Nodes)
	}
	e, err := connect(ctx)
	if err != nil {
		return err
	}
	e.startReaper(c.runID, c.recordDirs()...)
	c.engine = e
	c.lifecycle.Up()
	// Create the network before the images. Its existence keeps Clean from removing images that
	// this run is about to use.
	network, err := c.createNetwork(ctx, e)
	if err != nil {
		return err
	}
	if err := c.prepareNodes(ctx, e); err != nil {
		return err
	}
	if c.forceTunnel || !network.isLocal() {
		if err := c.startTunnel(ctx, e); err != nil {
			return err
		}
	}
	begin := time.Now()
	if err := c.startAll(ctx, e); err != nil {
		if strings.Contains(err.Error(), agent.MountHelp) { // the agent's errors arrive as output
			return &DiskError{err}
		}
		return err
	}
	c.logger.Debug("all containers are running", "took", time.Since(begin))
	c.measureInitialClock(ctx, e)
	ready := func(ctx context.Context) error { return c.sys.Await(ctx, fleet.ReadyPollInterval) }
	if err := fleet.AwaitFormation(ctx, c.sys, c, c.logger, ready); err != nil {
		if cause := context.Cause(ctx); errors.Is(cause, harness.ErrNodeExited) {
			return cause
		}
		return fmt.Errorf("the containers are running, but the cluster is unavailable: %w", err)
	}
	if err := c.probeKernel(ctx, e); err != nil {
		return err
	}
	c.logger.Info("the cluster is ready", "env", "docker", "run", c.runID, "nodes", len(c.nodes), "took", time.Since(begin))
	return nil
}

// startAll creates the containers, and starts each node at its turn. It returns at the first failure.
func (c *Cluster) startAll(ctx context.Context, e *engine) error {
	if err := c.forEachNode(ctx, func(n *node) error { return c.createContainer(ctx, e, n) }); err != nil {
		return err
	}
	if err := c.forEachNode(ctx, func(n *node) error { return e.checkImage(ctx, n) }); err != nil {
		return err
	}
	var wg sync.WaitGroup
	for _, n := range c.nodes {
		wg.Go(func() {
			if err := fleet.AwaitAuxiliaryNodes(ctx, c.sys, n.ID); err != nil {
				c.failStart(err)
			} else if err := c.Boot(ctx, n.ID); err != nil {
				c.failStart(err)
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

func (c *Cluster) createNetwork(ctx context.Context, e *engine) (bridgeNetwork, error) {
	if err := ctx.Err(); err != nil {
		return bridgeNetwork{}, err
	}
	callCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engineCallTimeout)
	defer cancel()
	network, err := createNetwork(callCtx, e, c.networkName(), labels(c.runID, nil), nil)
	if err != nil {
		return network, err
	}
	if broadcast := hostAddr(network.subnet, firstHostOctet+len(c.nodes)); !network.subnet.Contains(broadcast) {
		return network, fmt.Errorf("%d nodes do not fit in the engine's subnet %v (raise the size of its default-address-pools to /%d)",
			len(c.nodes), network.subnet, subnetBits)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.subnet = network.subnet
	return network, nil
}

// prepareNodes gets each node's container description from the target, and builds the images.
func (c *Cluster) prepareNodes(ctx context.Context, e *engine) error {
	builder, err := newImageBuilder(ctx, e, c.program, c.logger)
	if err != nil {
		return err
	}
	for _, n := range c.nodes { // sequentially, because the nodes usually share one image
		if err := c.prepareNode(ctx, builder, n); err != nil {
			return fmt.Errorf("node %s of target %s: %w", n.ID, c.targetName, err)
		}
	}
	return nil
}

func (c *Cluster) prepareNode(ctx context.Context, builder *imageBuilder, n *node) error {
	if err := n.state.Lock(ctx); err != nil {
		return err
	}
	defer n.state.Unlock()
	desired, err := c.describeEarly(n)
	if err != nil {
		return err
	}
	if n.spec, err = newContainerSpec(desired); err == nil && c.disks != nil {
		err = n.disk.configure(desired)
	}
	if err != nil {
		return err
	}
	if n.spec.image, err = builder.nodeImage(ctx, desired); err != nil {
		return err
	}
	n.images = map[string]string{desired.Image: n.spec.image}
	if err := c.prepareUpgrade(ctx, builder, n); err != nil {
		return err
	}
	return builder.engine.planVolumes(ctx, n)
}

// describeEarly returns a node's description before its turn, for its image and directories. A target may
// be unable to prepare the node yet.
func (c *Cluster) describeEarly(n *node) (target.Container, error) {
	desired, err := c.sys.Container(n.ID)
	if errors.Is(err, target.ErrNotPrepared) && desired.Image != "" {
		return desired, nil
	}
	return desired, err
}

// prepareUpgrade builds the image to which a rolling upgrade will switch the node, so that a
// missing image is reported before the run. It does nothing if no upgrade is configured.
func (c *Cluster) prepareUpgrade(ctx context.Context, builder *imageBuilder, n *node) error {
	u, ok := harness.Can[harness.Upgrader](c)
	if !ok {
		return nil
	}
	u.SwitchVersion(n.ID)
	defer u.SwitchVersion(n.ID)
	desired, err := c.describeEarly(n)
	if err == nil && desired.Image != n.spec.baseImage {
		n.images[desired.Image], err = builder.nodeImage(ctx, desired)
	}
	return err
}

// networkName returns the name of the run's Docker network.
func (c *Cluster) networkName() string { return "assay-" + c.runID }

// Stop implements harness.Cluster. It removes every resource that has the run's label, so it also
// cleans up after an incomplete Start.
func (c *Cluster) Stop(ctx context.Context) error {
	c.events.End()
	if err := c.lifecycle.End(ctx); err != nil {
		return err
	}
	defer c.logTimes.Stop(c.logger)
	closeErr := c.sys.Close()
	c.clientShaper.close()
	defer fleet.LockAll(ctx, c.nodes, fleet.DrainTimeout)() // wait for faults in progress: a wipe creates a container
	e := c.engine
	if e == nil {
		return closeErr // nothing was ever created
	}
	c.saveFinalEvents(ctx, e)
	for _, n := range c.nodes {
		c.saveLogs(ctx, e, n)
	}
	_, err := removeResources(ctx, e, func(labelSet map[string]string) bool { return labelSet[LabelRun] == c.runID })
	for _, n := range c.nodes {
		n.output.Load().wait(ctx) // the logs are searched for panics next
	}
	e.close()
	if err = errors.Join(err, closeErr); err != nil {
		return fmt.Errorf("stop the cluster (run assay clean to retry): %w", err)
	}
	return nil
}

// activeEngine returns the engine, or an error before Start and after Stop.
func (c *Cluster) activeEngine() (*engine, error) {
	if err := c.lifecycle.Usable(); err != nil {
		return nil, err
	}
	return c.engine, nil
}

// Open creates a workload client. process is the number of a logical client, as in Jepsen, not an
// OS process. It implements harness.Cluster.
func (c *Cluster) Open(ctx context.Context, process int) (harness.Client, error) {
	if _, err := c.activeEngine(); err != nil {
		return nil, err
	}
	client, err := c.sys.Open(ctx, process, c.clientDialer(process))
	if err != nil {
		return nil, fmt.Errorf("client of process %d: %w", process, err)
	}
	return client, nil
}

func (c *Cluster) findNode(id harness.NodeID) (*node, error) { return fleet.Find(c.nodes, id) }

// forEachNode calls fn for all nodes concurrently. Each call holds the state lock of its node.
func (c *Cluster) forEachNode(ctx context.Context, fn func(*node) error) error {
	errs := make([]error, len(c.nodes))
	var wg sync.WaitGroup
	for i, n := range c.nodes {
		wg.Go(func() {
			defer harness.Guard("node "+string(n.ID), &errs[i])
			err := n.state.Lock(ctx)
			if err == nil {
				defer n.state.Unlock()
				err = fn(n)
			}
			if err != nil {
				errs[i] = fmt.Errorf("node %s: %w", n.ID, err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
