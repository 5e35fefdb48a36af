package target

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/output/waits"
)

// System calls New, and checks that the result is complete. Environments must call it instead of
// New. The result's Close is never nil, and is idempotent.
func (t *Target) System(c Config, place Place) (*System, error) {
	if t == nil || t.New == nil {
		return nil, errors.New("a cluster needs a target with New")
	}
	c.rollout = newRollout(c)
	s, err := t.New(c, place)
	if err == nil {
		err = s.validate()
	}
	if err != nil {
		return nil, fmt.Errorf("target %s: %w", t.Name, err)
	}
	s.rollout = c.rollout
	closeSystem := s.Close
	s.Close = sync.OnceValue(func() error {
		if closeSystem == nil {
			return nil
		}
		return closeSystem()
	})
	return s, nil
}

// validate returns an error if the system lacks something that every environment requires.
func (s *System) validate() error {
	switch {
	case s == nil:
		return errors.New("its New returned nil")
	case len(s.Nodes) == 0:
		return errors.New("it has no nodes")
	case len(s.Ports) == 0:
		return errors.New("it declares no port (want at least one, to detect when a node is up)")
	case s.Open == nil:
		return errors.New("it opens no clients")
	}
	for i, id := range s.Nodes {
		if slices.Contains(s.Nodes[:i], id) {
			return fmt.Errorf("two nodes have the name %q", id)
		}
	}
	for _, h := range s.Helpers {
		if !slices.Contains(s.Nodes, h.Node) {
			return fmt.Errorf("its auxiliary node %q is not one of its nodes", h.Node)
		}
		if err := checkPorts(s.PortsOf(h.Node)); err != nil {
			return fmt.Errorf("helper %s: %w", h.Node, err)
		}
	}
	if len(s.Helpers) >= len(s.Nodes) {
		return errors.New("it has only auxiliary nodes")
	}
	return checkPorts(s.Ports)
}

func checkPorts(ports []Port) error {
	for i, p := range ports {
		if p.Number < 1 || p.Number > 65535 {
			return fmt.Errorf("port %q has the number %d (want 1 to 65535)", p.Name, p.Number)
		}
		if slices.ContainsFunc(ports[:i], func(other Port) bool { return other.Name == p.Name || other.Number == p.Number }) {
			return fmt.Errorf("two ports have the name %q or the number %d", p.Name, p.Number)
		}
	}
	return nil
}

// DialFunc connects to a node, by an address from Place.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Place gives a target access to a cluster's nodes: their addresses, dialers and logs. Its
// functions may be called at any time, and concurrently.
type Place struct {
	// Addr returns the address (host:port) of a node's port. It may be invalid until the
	// environment has started. port is a Port.Name. Where each node has its own host, it may also be
	// the number of a port that was not declared.
	Addr func(n harness.NodeID, port string) string
	// Dial opens admin connections, which faults do not affect.
	Dial DialFunc
	// Far opens the admin connections for manual failovers, which may have a higher latency. If it
	// is nil, Dial is used.
	Far DialFunc
	// Restart shuts a node down if it is running, and starts it from a fresh result of
	// System.Process or System.Container. An admin client uses it to change a node's role. It is
	// nil if the environment does not support that.
	Restart func(ctx context.Context, n harness.NodeID) error
	// Stop shuts a node down as Restart does, and reports whether it was running. It is nil if the
	// environment does not support that.
	Stop func(ctx context.Context, n harness.NodeID) (wasRunning bool, err error)
	// Wiper erases a node's disk. The history does not record that, so the guarantee must not need the
	// node's copy. It is nil if the environment does not support that.
	Wiper harness.Wiper
	// IsEmpty reports whether a node's disk is empty: the node has not started since the cluster's
	// creation or the last wipe. It never blocks. It is nil in a simulation.
	IsEmpty func(n harness.NodeID) bool
	// DataDir and ConfigDir are the absolute paths at which each Process finds its own disk and its
	// Config. They are empty if the environment has no such paths.
	DataDir, ConfigDir string
	// LogDir holds the output of each node as <node>.log. It is empty if the output is not saved.
	LogDir string
	// Files returns a node's data directory. It is nil if the environment cannot read it.
	Files func(n harness.NodeID) fs.FS
}

// Port is a named port on which a node listens.
type Port struct {
	Name   string
	Number int // the port number, if each node has its own address
}

// System describes one cluster of a target. Nodes, Ports and Open are required, and at least one of
// Sim, Process and Container.
type System struct {
	Nodes []harness.NodeID // in order
	Ports []Port           // a node is up when it accepts connections on the first one
	// Helpers are the auxiliary nodes among Nodes, such as name servers, which store no messages. A
	// fault affects an auxiliary node only if it selects that node explicitly, by name or by role.
	Helpers []Helper
	// Open returns the client of a process. Here, a process is a logical client, as in Jepsen, and
	// not an operating system process. The client must open all its connections with dial. Open
	// must not wait for a node.
	Open func(ctx context.Context, process int, dial DialFunc) (harness.Client, error)
	// Ready returns an error while the cluster is not yet usable. It is polled after startup. If
	// Ready is nil, the cluster is usable as soon as every node is up.
	Ready func(ctx context.Context) error
	// IsBackup reports whether a node that does not listen is a backup, which listens only once it
	// takes over. It may be nil.
	IsBackup func(ctx context.Context, n harness.NodeID) bool
	// Operator is the admin client, with capabilities such as harness.Groups, Promoter or
	// TopicMaker. It may be nil.
	Operator any
	// Requests delays and drops the requests of Kafka clients. It is nil if that is not supported.
	Requests harness.RequestInterceptor
	// Close releases the resources that the admin client and the workload clients share. It is
	// called once, before the nodes stop. It may be nil.
	Close func() error
	// Wiped is called after a fault has erased a node's disk, before the node restarts. It must not
	// block. It is nil if a wiped node can rejoin on its own.
	Wiped func(n harness.NodeID)
	// AwaitTurn delays a node's first start, for systems whose nodes must start in order. It is called
	// for all nodes concurrently, before Process or Container describes that start. It may be nil.
	AwaitTurn func(ctx context.Context, n harness.NodeID) error
	// Started is called after each attempt to start a node as a process or container. err is nil if the
	// node listens, or is still starting after StartTime. It must not block. It may be nil.
	Started func(n harness.NodeID, err error)
	// FileParts maps a file, by its path relative to a node's disk, to the partitions whose
	// messages it holds; see histories.DroppedFile. If FileParts is nil, any file may affect any
	// partition.
	FileParts func(path string) (parts []int32, unrelated bool)
	// DataNodes lists the nodes that should store the messages, for targets whose data directory
	// the user configures. Disk faults on them count only if their disks received data. If
	// DataNodes is nil, that is not measured.
	DataNodes []harness.NodeID
	// Observers lists the members whose copies count toward no quorum: see harness.Deployment.
	Observers []harness.NodeID
	// StartTime is the startup timeout: how long a node may take to become ready. It extends the
	// run's timeouts, and a restarted node gets no further fault until the admin client's State
	// reports it as up. If it is 0, a node is ready once it listens, which must happen within 30 s.
	StartTime time.Duration
	// FormTime is the cluster formation timeout: how long new nodes may take from listening to
	// Ready. After that, a real-time environment restarts them with empty disks, up to a few times.
	// 0 disables these retries.
	FormTime time.Duration
	// Isolated means that a node connects to addresses that are not in its configuration. It
	// therefore runs only in an isolated network, and never in the local environment.
	Isolated bool
	// RecordsEvents means that a node's process records its events if the environment asks it to, as
	// `assay node` does.
	RecordsEvents bool
	// Upgrades enables the upgrade fault. It is nil if upgrades are not supported.
	Upgrades *Upgrades
	rollout  *rollout // set by Target.System

	Sim       *SimNode                                  // for --env sim; nil if not supported
	Process   func(n harness.NodeID) (Process, error)   // for --env linux and local; nil if not supported
	Container func(n harness.NodeID) (Container, error) // for --env docker; nil if not supported
}

// Helper is an auxiliary node, such as a name server or controller, which stores no messages.
type Helper struct {
	Node harness.NodeID
	// Ports, if not empty, overrides System.Ports for this node.
	Ports []Port
	// Ready is polled until it succeeds, before the brokers first start. If it is nil, the brokers
	// do not wait.
	Ready func(ctx context.Context) error
}

// PortsOf returns the ports of a node. It is up when it accepts connections on the first one.
func (s *System) PortsOf(n harness.NodeID) []Port {
	for _, h := range s.Helpers {
		if h.Node == n && len(h.Ports) > 0 {
			return h.Ports
		}
	}
	return s.Ports
}

// ErrNotPrepared is returned (wrapped) by a node's start if its Format or Prepare command fails, or
// takes longer than StartTime. The node stays down, and after Format its disk is empty again. It wraps
// harness.ErrNodeExited, so a fault's heal continues. System.Process and Container may return it too.
var ErrNotPrepared error = notPreparedError{}

type notPreparedError struct{}

func (notPreparedError) Error() string { return "the node could not be prepared" }
func (notPreparedError) Unwrap() error { return harness.ErrNodeExited }

// ErrNeverReady is returned (wrapped) by System.Ready to end the wait for the cluster.
var ErrNeverReady = errors.New("the cluster did not become ready")

// Await waits until the system is ready, checking once per poll interval. Its error includes the
// last error from Ready that was not caused by ctx being done.
func (s *System) Await(ctx context.Context, poll time.Duration) error {
	if s.Ready == nil {
		return nil
	}
	if s.StartTime > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Minute+2*s.StartTime) // all nodes start at once
		defer cancel()
		poll = max(poll, 100*time.Millisecond) // leave CPU time to the starting nodes
	}
	ticker := time.NewTicker(poll)
	defer ticker.Stop()
	var lastErr error
	for {
		err := s.Ready(ctx)
		if err == nil || errors.Is(err, ErrNeverReady) {
			return err
		}
		// A connection may see the deadline a moment before ctx does.
		deadline, hasDeadline := ctx.Deadline()
		if expired := ctx.Err() != nil || hasDeadline && !time.Now().Before(deadline); !expired || lastErr == nil {
			lastErr = err
			waits.Explain(ctx, err.Error())
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return fmt.Errorf("the cluster is not ready: %w: %w", lastErr, ctx.Err())
		}
	}
}

// NodeName returns the name of the i-th node, from 1: n1, n2, ...
func NodeName(i int) harness.NodeID { return harness.NodeID("n" + strconv.Itoa(i)) }

// NodeNames returns the names of n nodes.
func NodeNames(n int) []harness.NodeID {
	names := make([]harness.NodeID, n)
	for i := range names {
		names[i] = NodeName(i + 1)
	}
	return names
}
