// Preparing and starting nodes that run as operating system processes.

package fleet

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/nodes/machine"
	"github.com/assay-project/assay/internal/output/secret"
	"github.com/assay-project/assay/internal/records/eventlog"
)

// Processes manages a cluster whose nodes run as operating system processes. The target, which is
// the adapter for the system under test, describes each one with a target.Process. Processes
// implements harness.Killer, harness.Wiper, harness.Pauser and harness.Supervisor.
//
// An environment (package local or linux) sets the first group of fields, and then calls Admit to
// register the nodes.
type Processes struct {
	Life    *Lifecycle
	LogDir  string
	Secrets *secret.Set // masked in the logs; may be nil
	Logger  *slog.Logger
	Events  *eventlog.Collector // nil if events are not recorded
	Disks   *Disks              // nil if the nodes have no emulated disks
	// Spawn starts a program, as machine.OpStart does, and calls p.End when it has exited. Spec.Env
	// contains only the target's variables, and an empty Spec.Program means the assay executable.
	Spawn func(ctx context.Context, n *Member, spec machine.Spec, p *Process) error
	// Do executes the requests that signal a node, and machine.OpWipe.
	Do DoFunc
	// Dial connects to a node's address without checking whether the node is up.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Addr returns the address of a node's named port, like target.Place.Addr.
	Addr func(n harness.NodeID, port string) string

	sys      *target.System
	exits    Exits
	Members  []*Member     // in the order of target.System.Nodes
	Patience time.Duration // shutdown timeout, from the stop signal to SIGKILL
}

// Member is one node, running or not. The embedded Turn is the node's lock, and guards the fields
// below it.
type Member struct {
	Number      int                     // index in Processes.Members
	lastProcess atomic.Pointer[Process] // nil before the first start; written under the node's lock
	hasData     atomic.Bool             // its disk is not empty; written under the node's lock

	Turn
	spec target.Process // configuration of the latest start
}

// Running returns the node's running process, or nil if the node is down.
func (n *Member) Running() *Process {
	if p := n.lastProcess.Load(); p != nil && !p.Over() {
		return p
	}
	return nil
}

// Writable returns target.Process.Writable for the current start. The caller holds the node's lock.
func (n *Member) Writable() []string { return n.spec.Writable }

// Args returns target.Process.Args for the current start. The caller holds the node's lock.
func (n *Member) Args() []string { return n.spec.Args }

// Config returns target.Process.Config for the current start. The caller holds the node's lock.
func (n *Member) Config() map[string][]byte { return n.spec.Config }

// isProvidedFile reports whether the target supplied a file, such as the node's configuration.
func (n *Member) isProvidedFile(file string) bool {
	_, inFiles := n.spec.Files[file]
	_, inInitial := n.spec.Initial[file]
	return inFiles || inInitial
}

// Admit registers a Member for each node of a system. It returns harness.ErrUnsupported if the
// system cannot run as processes. usedFor says what is named after a node, such as "a directory",
// for the error about an invalid node ID.
func (f *Processes) Admit(targetName string, sys *target.System, usedFor string) error {
	if sys.Process == nil {
		return fmt.Errorf("target %s cannot run as a local process: %w", targetName, harness.ErrUnsupported)
	}
	for i, id := range sys.Nodes {
		if err := CheckName("node", string(id), usedFor); err != nil {
			return err
		}
		f.Members = append(f.Members, &Member{Turn: NewNodeLock(id), Number: i})
	}
	if !sys.RecordsEvents {
		f.Events = nil
	}
	f.sys, f.Patience = sys, ShutdownTimeoutFor(sys)
	return nil
}

// Nodes returns the IDs of all nodes. It implements harness.Cluster.
func (f *Processes) Nodes() []harness.NodeID { return slices.Clone(f.sys.Nodes) }

// Down returns the state of a node that is known to be down, and false for any other node. A node
// that exited unexpectedly has the role harness.RoleFailed.
func (f *Processes) Down(id harness.NodeID) (harness.NodeState, bool) {
	n, err := Find(f.Members, id)
	if err != nil {
		return harness.NodeState{}, false
	}
	switch p := n.lastProcess.Load(); {
	case p == nil:
		return harness.NodeState{Detail: "down, not started"}, true
	case !p.Over():
		return harness.NodeState{}, false
	case p.isPreparation:
		return harness.NodeState{Detail: "down, not started after its preparation: " + p.Exit.String()}, true
	case p.Asked.Load() || p.Lost != nil:
		return harness.NodeState{Detail: "down, stopped on request: " + p.Exit.String()}, true
	default:
		return harness.NodeState{Role: harness.RoleFailed, Cause: p.Cause, Detail: "down, exited " +
			"unexpectedly: " + p.Exit.String()}, true
	}
}

// OnExit implements harness.Supervisor.
func (f *Processes) OnExit(report func(harness.Exit)) { f.exits.OnExit(report) }

// HasExited implements harness.Supervisor.
func (f *Processes) HasExited(id harness.NodeID) bool {
	state, _ := f.Down(id)
	return state.Role == harness.RoleFailed
}

// DescribeHungStart describes a running node that did not listen within its startup timeout, and
// returns "" for any other.
func (f *Processes) DescribeHungStart(id harness.NodeID) string {
	n, err := Find(f.Members, id)
	if err != nil {
		return ""
	}
	p := n.Running()
	if p == nil || !p.timedOut.Load() {
		return ""
	}
	return fmt.Sprintf("%s did not start listening within %v: %s", id, f.startTimeout(), cmp.Or(p.Log.LastLines(), "it logged nothing"))
}

func (f *Processes) startTimeout() time.Duration { return cmp.Or(f.sys.StartTime, ListenTimeout) }

// IsLog reports whether a node's file belongs to its message log, so that the corruption fault may
// damage it. By default, that is every file that the node wrote itself. The caller holds the node's
// lock.
func (f *Processes) IsLog(id harness.NodeID, file string) bool {
	n, err := Find(f.Members, id)
	if err == nil && n.spec.Log != nil {
		return n.spec.Log(file)
	}
	return err == nil && !n.isProvidedFile(file)
}

// Launch boots all nodes in parallel, and waits until the system is ready. It fails as soon as a
// node fails to start or exits unexpectedly.
func (f *Processes) Launch(ctx context.Context) error {
	if err := os.MkdirAll(f.LogDir, 0o755); err != nil {
		return fmt.Errorf("create the node log directory: %w", err)
	}
	if err := f.bootAll(ctx); err != nil {
		return err
	}
	return AwaitFormation(ctx, f.sys, f, f.Logger, func(ctx context.Context) error {
		return awaitUnlessNodeExits(ctx, f.Members, func(ctx context.Context) error {
			return f.sys.Await(ctx, ReadyPollInterval)
		})
	})
}

// bootAll starts all nodes in parallel, and returns when they listen or the first one fails.
func (f *Processes) bootAll(ctx context.Context) error {
	begin := time.Now()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	for _, n := range f.Members {
		wg.Go(func() {
			if err := AwaitAuxiliaryNodes(ctx, f.sys, n.ID); err != nil {
				cancel(err)
			} else if err := f.Boot(ctx, n.ID); err != nil {
				cancel(err)
			}
		})
	}
	wg.Wait()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	f.Logger.Info("the nodes are listening", "took", time.Since(begin))
	return nil
}

// awaitUnlessNodeExits calls wait. If one of the nodes exits unexpectedly, it cancels the wait and
// returns that node's error.
func awaitUnlessNodeExits(ctx context.Context, nodes []*Member, wait func(context.Context) error) error {
	waitCtx, cancel := context.WithCancel(ctx)
	// An exit is described only after the wait. Process.Explain may listen on the node's port, which
	// the wait would mistake for the node.
	exits := make(chan func() error, len(nodes))
	var watchers sync.WaitGroup
	for _, n := range nodes {
		p := n.lastProcess.Load()
		watchers.Go(func() {
			_ = p.Await(waitCtx)
			if p.Over() && !p.Asked.Load() { // a requested exit is a restart by the target
				exits <- func() error { return p.unexpectedExitError(n.ID) }
				cancel()
			}
		})
	}
	err := wait(waitCtx)
	cancel()
	watchers.Wait()
	if err != nil && len(exits) > 0 && ctx.Err() == nil {
		describe := <-exits
		return describe()
	}
	return err
}

// boot starts a node that is down, and waits until it listens on its first port. It returns
// harness.ErrNodeExited if the node exits instead.
func (f *Processes) boot(ctx context.Context, n *Member) (err error) {
	if f.sys.Started != nil {
		defer func() { f.sys.Started(n.ID, err) }()
	}
	defer harness.Guard("node "+string(n.ID), &err)
	if n.spec, err = f.sys.Process(n.ID); err != nil {
		return fmt.Errorf("configure node %s: %w", n.ID, err)
	}
	spec, err := f.buildSpec(n)
	if err != nil {
		return fmt.Errorf("node %s: %w", n.ID, err)
	}
	if err := f.prepare(ctx, n, spec); err != nil {
		return err
	}
	if n.hasData.Load() {
		spec.Files = n.spec.Files // formatting may have changed the initial files
	}
	p, err := f.spawn(ctx, n, spec)
	if err != nil {
		return err
	}
	n.hasData.Store(true)
	firstAddr, begin := f.Addr(n.ID, f.sys.PortsOf(n.ID)[0].Name), time.Now()
	err = awaitUnlessNodeExits(ctx, []*Member{n}, func(ctx context.Context) error {
		return AwaitListening(ctx, f.sys, n.ID, f.Disks, func(ctx context.Context) (net.Conn, error) {
			conn, err := f.Dial(ctx, firstAddr)
			p.listened.Store(err == nil)
			return conn, err
		})
	})
	if err == nil {
		p.timedOut.Store(!p.listened.Load() && time.Since(begin) >= f.startTimeout())
		f.Events.Started(string(n.ID))
	}
	return err
}

// buildSpec converts a node's target.Process to a machine.Spec.
func (f *Processes) buildSpec(n *Member) (machine.Spec, error) {
	logDir, err := filepath.Abs(f.LogDir)
	if err != nil {
		return machine.Spec{}, err
	}
	s := machine.Spec{
		Program:    n.spec.Program,
		Args:       n.spec.Args,
		Env:        n.spec.Env,
		Output:     LogPath(logDir, n.ID),
		Secrets:    f.Secrets.Values(),
		Files:      make(map[string][]byte),
		Config:     n.spec.Config,
		StopSignal: n.spec.StopSignal,
	}
	if err := target.CheckStopSignal(s.StopSignal); err != nil {
		return s, err
	}
	if n.spec.User != "" && os.Geteuid() == 0 {
		if s.User, err = machine.LookupAccount(n.spec.User); err != nil {
			return s, err
		}
	}
	if strings.ContainsRune(s.Program, filepath.Separator) { // relative to this process's working directory
		if s.Program, err = filepath.Abs(s.Program); err != nil {
			return s, err
		}
	}
	if f.Events != nil {
		s.Env = append(slices.Clone(s.Env), eventlog.DirVariable+"="+f.Events.Dir(string(n.ID)))
	}
	if !n.hasData.Load() {
		maps.Copy(s.Files, n.spec.Initial)
	}
	maps.Copy(s.Files, n.spec.Files)
	if n.spec.Logs != "" { // stored next to the node's output, so that they survive a wipe
		s.Links = map[string]string{n.spec.Logs: filepath.Join(logDir, string(n.ID))}
		if err := os.MkdirAll(s.Links[n.spec.Logs], 0o755); err != nil {
			return s, err
		}
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(s.Files)), maps.Keys(s.Links))
	for _, name := range slices.AppendSeq(names, maps.Keys(s.Config)) {
		if !filepath.IsLocal(name) {
			return s, fmt.Errorf("bad file name %q (want a path inside of its directory)", name)
		}
	}
	return s, nil
}

// spawn starts a program as the node's process.
func (f *Processes) spawn(ctx context.Context, n *Member, spec machine.Spec) (*Process, error) {
	if err := context.Cause(ctx); err != nil {
		return nil, err
	}
	p, started := NewProcess(), time.Now()
	p.Log = OutputFromNow(spec.Output)
	p.isPreparation = spec.Settle
	p.Asked.Store(p.isPreparation) // it is expected to exit
	p.onExit = func() {
		isUnexpected := !p.Asked.Load() || p.stopping.Load() && p.Exit.IsCrash()
		if p.Lost == nil && isUnexpected && !f.Life.Over() {
			f.Logger.Warn("a node exited unexpectedly", "node", n.ID, "how", p.Exit, "last_lines", p.Log.LastLines())
			output, _ := p.Log.readTail(maxCrashBytes) // the warning has the error
			f.exits.Report(harness.Exit{
				Node: n.ID, Status: int(p.Exit), Started: started, Listened: p.listened.Load(), Cause: p.Cause,
				Stopping: p.stopping.Load(),
			}, output)
		}
	}
	if err := f.Spawn(ctx, n, spec, p); err != nil {
		return nil, fmt.Errorf("start node %s: %w", n.ID, err)
	}
	n.lastProcess.Store(p)
	return p, nil
}
