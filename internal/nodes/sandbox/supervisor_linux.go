// This file implements the supervisor, which is PID 1 of a sandbox.

package sandbox

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/assay-project/assay/internal/nodes/agent"
	"github.com/assay-project/assay/internal/nodes/machine"
	"github.com/assay-project/assay/internal/output/secret"
)

// supervisor handles requests concurrently. The Open request sets its fields, and must complete
// before any other request is sent.
type supervisor struct {
	dir     string
	nodes   []*node
	secrets secret.Set // of all nodes that were started
}

// node is a machine and its network.
type node struct {
	name    string
	dir     string
	machine *machine.Machine

	mu      sync.Mutex        // guards network and logDirs
	logDirs map[string]string // where the server writes its own log files, by their link on the disk
	network *nodeNetwork
}

// Supervise runs the supervisor until its client closes the control socket or exits. It refuses to
// run unless it is PID 1 of a sandbox, because it reconfigures the network of its namespace.
func Supervise() error {
	if os.Getpid() != 1 || os.Getenv(supervisorEnv) == "" {
		return errors.New("only assay itself starts a supervisor")
	}
	signal.Notify(make(chan os.Signal, 1), unix.SIGTERM, unix.SIGINT, unix.SIGHUP, unix.SIGPIPE) // ignored: the client controls shutdown
	unix.CloseOnExec(controlFD)
	unix.CloseOnExec(socketPassingFD)
	go serveSocketRequests()
	control := os.NewFile(controlFD, "control")
	var (
		s        supervisor
		writeMu  sync.Mutex
		handlers sync.WaitGroup
	)
	for requests := json.NewDecoder(control); ; {
		var req request
		if requests.Decode(&req) != nil {
			break
		}
		handlers.Go(func() {
			r, err := s.handleRequest(req)
			r.ID = req.ID
			if err != nil {
				r.Err = err.Error()
			}
			writeMu.Lock()
			defer writeMu.Unlock()
			_ = json.NewEncoder(control).Encode(r) // on error, the next read fails too
		})
	}
	// An in-flight request may still start a node, so keep killing processes until all handlers
	// have returned.
	handlersDone := make(chan struct{})
	go func() { handlers.Wait(); close(handlersDone) }()
	for {
		_ = unix.Kill(-1, unix.SIGKILL) // fails if no process is left
		select {
		case <-handlersDone:
			return s.close()
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func (s *supervisor) close() error {
	var errs []error
	for _, n := range s.nodes {
		errs = append(errs, n.machine.Close())
		for _, dir := range n.logDirs { // the client may have crashed
			_ = s.secrets.MaskFiles(secret.FilesIn(dir)) // otherwise it masks them again, and reports any error
		}
	}
	if s.dir != "" {
		errs = append(errs, os.RemoveAll(s.dir))
	}
	return errors.Join(errs...)
}

// serveSocketRequests creates sockets for the client. A request is one byte, the socket type. The
// response has that type, an errno, and on success the new descriptor.
func serveSocketRequests() {
	for sockType := make([]byte, 1); ; {
		n, err := unix.Read(socketPassingFD, sockType)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if n != 1 {
			return
		}
		fd, err := unix.Socket(unix.AF_INET, int(sockType[0])|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		if errno, failed := errors.AsType[unix.Errno](err); failed {
			_, _ = unix.Write(socketPassingFD, []byte{sockType[0], byte(errno)}) // on error, the next read fails too
			continue
		}
		// Without this option, each admin connection would occupy a port for a minute.
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1)
		_ = unix.Sendmsg(socketPassingFD, []byte{sockType[0], 0}, unix.UnixRights(fd), nil, unix.MSG_NOSIGNAL)
		_ = unix.Close(fd)
	}
}

func (s *supervisor) handleRequest(req request) (r reply, err error) {
	switch {
	case req.Open != nil:
		return r, s.open(*req.Open)
	case req.Probe != nil:
		r.Lacks, err = probe(*req.Probe)
		return r, err
	case req.Node < 0 || req.Node >= len(s.nodes):
		return r, fmt.Errorf("the sandbox has no node %d", req.Node)
	}
	n := s.nodes[req.Node]
	if req.Machine != nil && req.Machine.Op != machine.OpStart && req.Machine.Op != machine.OpPower {
		if r.Machine, err = n.machine.Do(*req.Machine); err == nil && req.Machine.Op == machine.OpWipe {
			err = os.RemoveAll(n.hostPath(ConfigDir)) // servers keep state there too
		}
		return r, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case req.Rules != nil:
		r.Report, err = n.network.applyRules(*req.Rules)
	case req.Machine == nil:
		err = errors.New("an empty request")
	case req.Machine.Op == machine.OpStart:
		r.Machine, err = s.startNode(n, *req.Machine)
	default:
		r.Machine, err = n.cutPower(*req.Machine)
	}
	return r, err
}

// open creates the network and the machines.
func (s *supervisor) open(cfg Config) error {
	s.dir = cfg.Dir
	b, err := newBridge(len(cfg.Nodes))
	if err != nil {
		return err
	}
	hosts := "127.0.0.1 localhost\n"
	for i, name := range cfg.Nodes {
		n := &node{name: name, dir: filepath.Join(cfg.Dir, name)}
		if n.network, err = b.newNodeNetwork(i); err != nil {
			return err
		}
		err := cmp.Or(os.MkdirAll(n.hostPath(tempDir), 0o700), os.Mkdir(n.rootTempPath(), 0o700),
			os.Chmod(n.rootTempPath(), os.ModeSticky|0o777))
		if err != nil {
			return fmt.Errorf("create the disk of node %s: %w", name, err)
		}
		cfg.Disk.TraceDir = cfg.TraceDirs[name]
		if n.machine, err = machine.Open(n.dir, cfg.Disk); err != nil {
			return fmt.Errorf("create the disk of node %s: %w", name, err)
		}
		n.machine.Launch = func(cmd *exec.Cmd) error { return n.network.runInNamespace(cmd.Start) }
		s.nodes = append(s.nodes, n)
		hosts += fmt.Sprintf("%s %s\n", NodeAddr(i), name)
	}
	// The umask must not hide the file from a node's user.
	return cmp.Or(os.WriteFile(s.hostsPath(), []byte(hosts), 0o644), os.Chmod(s.hostsPath(), 0o644))
}

// hostsPath returns the file that nodes see as /etc/hosts. It cannot collide with a node's
// directory, because node names contain no dots.
func (s *supervisor) hostsPath() string { return filepath.Join(s.dir, ".hosts") }

// hostPath returns the directory behind ConfigDir or tempDir, which is removed with the sandbox.
func (n *node) hostPath(dir string) string { return filepath.Join(n.dir, filepath.Base(dir)) }

// rootTempPath returns the directory behind the node's /tmp. Unlike its $TMPDIR, that also has
// mount points for the entries of the host's /tmp.
func (n *node) rootTempPath() string { return filepath.Join(n.dir, rootTempName) }

// writeConfig writes files to the node's ConfigDir. It follows no link that leads out of it.
func (n *node) writeConfig(files map[string][]byte) error {
	if err := os.MkdirAll(n.hostPath(ConfigDir), 0o755); err != nil {
		return err
	}
	root, err := os.OpenRoot(n.hostPath(ConfigDir))
	if err != nil {
		return err
	}
	defer root.Close()
	for name, data := range files {
		_ = root.Remove(name) // the server may have made it read-only
		err = cmp.Or(err, root.MkdirAll(filepath.Dir(name), 0o755), root.WriteFile(name, data, 0o644))
	}
	return err
}

func (s *supervisor) startNode(n *node, req machine.Request) (machine.Reply, error) {
	if err := n.network.setAttached(true); err != nil {
		return machine.Reply{}, err
	}
	if err := n.writeConfig(req.Spec.Config); err != nil {
		return machine.Reply{}, fmt.Errorf("write its configuration: %w", err)
	}
	s.secrets.AddExact(req.Spec.Secrets...)
	n.logDirs = req.Spec.Links
	view := cmp.Or(req.Spec.View, &machine.View{})
	binds := map[string]string{ConfigDir: n.hostPath(ConfigDir), tempDir: n.hostPath(tempDir)}
	maps.Copy(binds, view.Binds)
	view.Binds, view.Temp, view.Hosts = binds, n.rootTempPath(), s.hostsPath()
	req.Spec.Mount, req.Spec.View, req.Spec.Config, req.Spec.Host = DataDir, view, nil, n.name
	req.Spec.Env = append([]string{"TMPDIR=" + tempDir}, req.Spec.Env...)
	if user := req.Spec.User; user != nil && !canChangeUser() { // the program then only appears to be that user
		req.Spec.User, req.Spec.UID, req.Spec.GID = nil, int(user.UID), int(user.GID)
	}
	return n.machine.Do(req)
}

// canChangeUser reports whether the sandbox has more than one account. In a container without
// CAP_SYS_ADMIN, even root needs a user namespace, which has only the caller's.
func canChangeUser() bool {
	setgroups, _ := os.ReadFile("/proc/self/setgroups") // missing if the kernel has no user namespaces
	return string(setgroups) != "deny\n"
}

// cutPower simulates a power loss. It detaches the node from the bridge first, so that peers
// receive neither its final messages nor connection resets. It then recreates the network
// namespace, because the old one would still send the data in its socket buffers.
func (n *node) cutPower(req machine.Request) (machine.Reply, error) {
	if !n.machine.IsRunning() {
		return machine.Reply{}, nil
	}
	if err := n.network.setAttached(false); err != nil {
		return machine.Reply{}, err
	}
	r, err := n.machine.Do(req)
	return r, errors.Join(err, n.network.recreate())
}

// probe tests the kernel features that a sandbox needs. With includeOptional, it also describes the
// missing features that only some faults need.
func probe(includeOptional bool) (missing []string, err error) {
	b, err := newBridge(1)
	if err != nil {
		return nil, err
	}
	network, err := b.newNodeNetwork(0)
	if err != nil {
		return nil, err
	}
	if includeOptional {
		for _, check := range []struct {
			faults string
			rule   agent.Rule
		}{{"partition", agent.Rule{Drop: true}}, {"loss", agent.Rule{Loss: 0.5}}, {"slow", agent.Rule{DelayMax: 1}}} {
			check.rule.ID, check.rule.Dir, check.rule.Peer = "probe", agent.In, ClientAddr(0)
			if _, err := network.applyRules(agent.RuleSet{Rules: []agent.Rule{check.rule}}); err != nil {
				missing = append(missing, fmt.Sprintf("the %s fault is unavailable: %v", check.faults, err))
			}
		}
		if err := machine.ProbeSyncInterception(); err != nil {
			missing = append(missing, fmt.Sprintf("data loss after a power fault is inconclusive, "+
				"because sync and syncfs cannot be intercepted: %v", err))
		}
	}
	device, err := machine.OpenDevice()
	if err != nil {
		return nil, err
	}
	defer unix.Close(device)
	// These mounts are harmless: this process is about to exit.
	return missing, cmp.Or(machine.MountDisk("/dev", device), machine.ProtectHost())
}
