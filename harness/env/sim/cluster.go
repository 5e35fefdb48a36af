// Package sim runs a cluster inside one process, in the virtual time of a testing/synctest bubble.
// The network (internal/simulation/netsim) and disks (internal/simulation/vfs) are in memory and support fault injection.
// It can run any Go code that gets its network and disk from target.World.
//
// A Cluster must be created and used inside a bubble. A Go test calls synctest.Test itself. A plain
// binary gets a bubble in a child process, through Spawn and ChildMain. After Stop, no goroutine of
// the cluster is left.
//
// The package cannot freeze a process. Pause stops a node's network and disk, but not its timers.
package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/nodes/wallclock"
	"github.com/assay-project/assay/internal/simulation/netsim"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

const (
	operatorHost       = "operator"            // source of admin requests; never affected by faults
	remoteOperatorHost = "far operator"        // source of requests to promote a replica; Equip may slow it
	readyPollInterval  = 20 * time.Millisecond // in virtual time
	stopTimeout        = 30 * time.Second      // per node, in virtual time
	// The salts give the network, the disks and the disk speeds independent random streams.
	netSeedSalt   = 0x9e3779b97f4a7c15
	diskSeedSalt  = 2 * uint64(0x632be59b)
	speedSeedSalt = 0x7370656564
)

// NetConfig describes the links of a simulated network.
type NetConfig = netsim.Config

// DiskOptions describes the disks of simulated nodes.
type DiskOptions = vfs.DiskOptions

// DiskTracer is told about the writes and syncs of a simulated disk.
type DiskTracer = vfs.Tracer

// Config describes a simulated cluster. Target and Config are required.
type Config struct {
	Target *target.Target
	Config target.Config
	Seed   uint64                              // seeds the network, the disks and the nodes
	Net    NetConfig                           // the zero value is a local network
	Disk   DiskOptions                         // the zero value: no size limit, and random speeds
	Logs   func(n harness.NodeID) slog.Handler // returns each node's log handler; may be nil
	// Events receives the nodes' events, without timestamps; see target.World. It may be nil.
	Events func(e histories.NodeEvent)
	// TraceDisk returns the tracer of each node's disk. It may be nil.
	TraceDisk func(n harness.NodeID) DiskTracer
}

// Cluster implements harness.Cluster and the simulation's fault capabilities. Parts adds the
// capabilities of the target's admin client.
type Cluster struct {
	net        *netsim.Network
	system     *target.System
	machines   []*machine
	triggers   triggerTracker
	background sync.WaitGroup // goroutines that watch running nodes or await crashed ones

	mu      sync.Mutex // guards the fields below; never held across a wait
	clients map[*client]struct{}
	panics  []harness.Panic
}

var (
	_ harness.Cluster        = (*Cluster)(nil)
	_ harness.Composed       = (*Cluster)(nil)
	_ harness.Killer         = (*Cluster)(nil)
	_ harness.PowerCutter    = (*Cluster)(nil)
	_ harness.Wiper          = (*Cluster)(nil)
	_ harness.Pauser         = (*Cluster)(nil)
	_ harness.Network        = (*Cluster)(nil)
	_ harness.Interceptor    = (*Cluster)(nil)
	_ harness.Disks          = (*Cluster)(nil)
	_ harness.DiskStopper    = (*Cluster)(nil)
	_ harness.SimulatedDisks = (*Cluster)(nil)
	_ harness.Panicker       = (*Cluster)(nil)
	_ harness.Simulator      = (*Cluster)(nil)
)

// New returns a cluster whose nodes are all down, with empty disks. If the target cannot be
// simulated, the error is harness.ErrUnsupported.
func New(cfg Config) (*Cluster, error) {
	c := &Cluster{net: netsim.New(cfg.Seed^netSeedSalt, cfg.Net), clients: make(map[*client]struct{})}
	system, err := cfg.Target.System(cfg.Config, target.Place{
		Addr: c.addr,
		Dial: c.net.Host(operatorHost).Dial,
		Far:  c.net.Host(remoteOperatorHost).Dial,
	})
	if err != nil {
		return nil, err
	}
	if system.Sim == nil || system.Sim.Start == nil {
		return nil, fmt.Errorf("target %s cannot run in a simulation: %w", cfg.Target.Name, harness.ErrUnsupported)
	}
	c.system = system
	if split := system.Sim.Split; split != nil {
		c.net.SplitBy(func(to netsim.Addr) netsim.Splitter {
			for _, p := range system.PortsOf(harness.NodeID(to.Host)) {
				if p.Number == to.Port {
					return split(p.Name)
				}
			}
			return nil
		})
		c.net.Watch(c.onMessage)
	}
	events := c.triggers.wrapEventSink(cfg.Events)
	seeds := rand.New(rand.NewPCG(cfg.Seed, diskSeedSalt))
	for _, id := range system.Nodes {
		handler := slog.Handler(slog.DiscardHandler)
		if cfg.Logs != nil {
			handler = cfg.Logs(id)
		}
		nodeSeed, diskSeed := seeds.Uint64(), seeds.Uint64()
		disk := vfs.NewDisk(diskSeed, cfg.Disk)
		var steps stepTracer
		if cfg.TraceDisk != nil {
			tracer := cfg.TraceDisk(id)
			disk.Trace(tracer)
			steps, _ = tracer.(stepTracer)
		}
		c.machines = append(c.machines, &machine{
			id:               id,
			cluster:          c,
			log:              handler,
			events:           events,
			stepTracer:       steps,
			seed:             nodeSeed,
			clock:            wallclock.New(),
			lifecycleLock:    make(chan struct{}, 1),
			disk:             disk,
			exitState:        harness.NodeState{Detail: "never started"},
			activeDiskErrors: make(map[string]int),
		})
	}
	if cfg.Disk == (DiskOptions{}) {
		speeds := rand.New(rand.NewPCG(cfg.Seed, speedSeedSalt))
		for _, m := range c.machines {
			m.currentDisk().SetLatency(vfs.Latency(harness.DrawDisk(speeds)))
		}
	}
	return c, nil
}

// Equip sets the link and disk latencies. It implements harness.Simulator.
func (c *Cluster) Equip(h harness.Hardware) error {
	if err := h.Check(); err != nil {
		return err
	}
	c.net.SetDelay(h.LinkMin, h.LinkMax)
	if h.Operator > 0 {
		c.net.Shape([]netsim.Rule{{From: remoteOperatorHost, DelayMax: h.Operator}, {To: remoteOperatorHost, DelayMax: h.Operator}})
	}
	for i, m := range c.machines {
		m.currentDisk().SetLatency(vfs.Latency(h.Disks[i%len(h.Disks)]))
	}
	return nil
}

// addr returns the address of a node's port. The host name is the node ID.
func (c *Cluster) addr(n harness.NodeID, port string) string {
	number, _ := strconv.Atoi(port) // 0 for a named port
	if c.system != nil {            // nil until the target has declared its ports
		for _, p := range c.system.PortsOf(n) {
			if p.Name == port {
				number = p.Number
			}
		}
	}
	return net.JoinHostPort(string(n), strconv.Itoa(number))
}

// Parts returns the values that implement the cluster's optional interfaces (capabilities), such as
// the target's admin client and the clock fault. It implements harness.Composed.
func (c *Cluster) Parts() []any {
	parts := append(target.Parts(c, c.system, c.downState), &c.triggers)
	if c.system.Sim.Log != nil {
		parts = append(parts, stateFileDeleter{c})
	}
	if c.system.Sim.WallClock {
		parts = append(parts, clockShifter{c})
	}
	return parts
}

// downState returns the state of a node that is down, and false for any other node. A node that
// exited unexpectedly has the role RoleFailed, and Up is false.
func (c *Cluster) downState(n harness.NodeID) (harness.NodeState, bool) {
	m, err := c.machine(n)
	if err != nil {
		return harness.NodeState{}, false
	}
	return m.downState()
}

// Nodes returns the IDs of all nodes. It implements harness.Cluster.
func (c *Cluster) Nodes() []harness.NodeID { return slices.Clone(c.system.Nodes) }

// Start boots all nodes and waits until the cluster is ready. It implements harness.Cluster.
func (c *Cluster) Start(ctx context.Context) error {
	if err := c.forEachMachine(ctx, (*machine).boot); err != nil {
		return err
	}
	return c.system.Await(ctx, readyPollInterval)
}

// forEachMachine runs f for all machines in parallel, and joins the errors.
func (c *Cluster) forEachMachine(ctx context.Context, f func(*machine, context.Context) error) error {
	errs := make([]error, len(c.machines))
	var wg sync.WaitGroup
	for i, m := range c.machines {
		wg.Go(func() { errs[i] = f(m, ctx) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// Stop closes all clients, stops all nodes and closes the network. It implements harness.Cluster.
func (c *Cluster) Stop(ctx context.Context) error {
	for _, cl := range c.openClients() {
		_ = cl.Close()
	}
	err := errors.Join(c.system.Close(), c.forEachMachine(ctx, (*machine).teardown))
	c.background.Wait()
	c.net.Close()
	return err
}

func (c *Cluster) machine(n harness.NodeID) (*machine, error) {
	for _, m := range c.machines {
		if m.id == n {
			return m, nil
		}
	}
	return nil, fmt.Errorf("unknown node %q (want n1 to n%d)", n, len(c.machines))
}
