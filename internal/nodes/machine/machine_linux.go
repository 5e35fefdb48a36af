package machine

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/assay-project/assay/internal/nodes/powerfs"
	"github.com/assay-project/assay/internal/output/secret"
)

// Machine is an emulated disk, and at most one program that runs on it. The program runs in its own
// Linux namespaces, under an init process (see Init) that signals it on request.
type Machine struct {
	// Launch starts the init process, for example in another network namespace. It defaults to
	// exec.Cmd.Start.
	Launch func(*exec.Cmd) error

	treeDir     string
	lastPID     *os.File // only init reads and writes it
	disk        *powerfs.Disk
	latest      atomic.Pointer[instance] // nil before the first start
	exitSyncs   atomic.Int64             // syncs that init makes after the program exits (Spec.Settle)
	deniedHolds atomic.Int64             // see holdVia
}

// instance is one execution of a program, from start to exit.
type instance struct {
	requestLock chan struct{} // capacity 1; serializes requests to init
	control     *os.File
	responses   *json.Decoder
	holds       *os.File // connected to serveHolds
	drainLog    func()
	exited      chan struct{} // closed when all processes have exited and the disk is unmounted
	exit        ExitStatus    // set before exited is closed
}

// Open returns a machine whose disk is stored in dir. Existing files on the disk are kept.
func Open(dir string, o powerfs.Options) (*Machine, error) {
	disk, err := powerfs.Open(dir, o)
	if err != nil {
		return nil, err
	}
	lastPID, err := os.OpenFile(filepath.Join(dir, LastPIDFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, errors.Join(err, disk.Close())
	}
	return &Machine{treeDir: filepath.Join(dir, powerfs.Tree), lastPID: lastPID, disk: disk}, nil
}

// Close kills the program and closes the disk. It does not delete the disk's files.
func (m *Machine) Close() error {
	m.kill(func() { m.disk.PowerOff() })
	return errors.Join(m.disk.Close(), m.lastPID.Close())
}

// IsRunning reports whether a program is running.
func (m *Machine) IsRunning() bool { return m.runningInstance() != nil }

// Do executes a request. OpWait and OpFaults may run concurrently with other operations. The caller
// must serialize all others.
func (m *Machine) Do(req Request) (r Reply, err error) {
	switch req.Op {
	case OpStart:
		r.Blind, err = m.start(req.Spec)
		if r.Blind != "" {
			m.disk.MissesSyncs(r.Blind)
		}
	case OpWait:
		if inst := m.latest.Load(); inst != nil {
			<-inst.exited
			r.Exit = inst.exit
		}
	case OpTerm, OpFreeze, OpThaw:
		r.Hit = m.runningInstance().sendOp(req)
	case OpKill:
		r.Hit = m.kill(func() {})
	case OpPower:
		if r.Hit = m.IsRunning(); r.Hit { // even if the program exits concurrently
			m.disk.PreparePowerLoss()
			m.kill(m.disk.PowerOff)
			r.Loss, err = m.disk.ApplyPowerLoss(req.Seed)
		}
	case OpWipe:
		r.Hit, r.Files = m.kill(func() {}), m.disk.Files()
		err = m.disk.Wipe()
	case OpFaults:
		m.disk.SetFaults(req.Faults)
	case OpFiles:
		r.Files = m.disk.Files()
	case OpCorrupt:
		if r.Flip, err = m.disk.Corrupt(req.Path, req.Seed); errors.Is(err, os.ErrNotExist) {
			err = nil // the program has just deleted it
		}
		m.runningInstance().sendOp(req)
	default:
		err = fmt.Errorf("unknown request %q to a machine", req.Op)
	}
	r.Counters = m.disk.Counters()
	r.Counters.SyncAlls = max(0, r.Counters.SyncAlls-m.exitSyncs.Load())
	r.Counters.DeniedHolds = m.deniedHolds.Load()
	return r, err
}

// runningInstance returns the current instance, or nil if no program is running.
func (m *Machine) runningInstance() *instance {
	inst := m.latest.Load()
	if inst == nil {
		return nil
	}
	select {
	case <-inst.exited:
		return nil
	default:
		return inst
	}
}

// kill terminates all processes, and reports whether the program was still running. It calls
// afterSignal once SIGKILL has been sent, when processes may still be blocked on the disk.
func (m *Machine) kill(afterSignal func()) bool {
	inst := m.runningInstance()
	if inst == nil {
		return false
	}
	inst.sendOp(Request{Op: OpKill}) // init may exit before it responds
	afterSignal()
	m.disk.Killed()
	<-inst.exited
	return inst.exit == Killed
}

// sendOp asks init to apply an operation, and reports whether it took effect. It returns false if
// inst is nil or init has exited.
func (inst *instance) sendOp(req Request) bool {
	if inst == nil {
		return false
	}
	inst.requestLock <- struct{}{}
	defer func() { <-inst.requestLock }()
	var resp initResponse
	return json.NewEncoder(inst.control).Encode(req) == nil && inst.responses.Decode(&resp) == nil && resp.Hit
}

// start starts a program. The disk is mounted only in init's mount namespace. The mount therefore
// disappears with the program, and this process, which is the FUSE server, cannot deadlock by
// accessing it.
func (m *Machine) start(s Spec) (syncInterceptErr string, err error) {
	if m.IsRunning() {
		return "", errors.New("its program is already running")
	}
	if err := m.installFiles(s); err != nil {
		return "", err
	}
	s.Mount, s.Files, s.Links = cmp.Or(s.Mount, m.treeDir), nil, nil
	m.disk.BeginProgram(!s.Settle)
	device, err := OpenDevice()
	if err != nil {
		return "", err
	}
	inst, cmd, err := m.startInit(s, device)
	if err != nil {
		return "", errors.Join(err, unix.Close(device))
	}
	awaitUnmount := func() {}
	if _, err = inst.awaitStartupStep(); err != nil {
		_ = unix.Close(device) // nothing was mounted with it
	} else if awaitUnmount, err = m.disk.Serve(device, holdVia(inst.holds, &m.deniedHolds)); err != nil {
		awaitUnmount = func() {}
	} else {
		syncInterceptErr, err = inst.awaitStartupStep()
	}
	if s.Settle {
		m.exitSyncs.Add(1)
	}
	m.latest.Store(inst)
	go inst.awaitExit(cmd, awaitUnmount)
	if err != nil {
		_ = cmd.Process.Kill() // it may have exited already
		<-inst.exited
	}
	return syncInterceptErr, err
}

// OpenDevice opens /dev/fuse with O_CLOEXEC. A child that inherited the descriptor would keep the
// FUSE connection open after the server's exit, and block on it forever.
func OpenDevice() (int, error) {
	device, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, fmt.Errorf("open /dev/fuse: %w", err)
	}
	return device, nil
}

func (m *Machine) installFiles(s Spec) error {
	if s.User != nil {
		m.disk.SetOwner(s.User.UID, s.User.GID)
	} else if s.UID != 0 { // the program sees the caller's files as its own
		m.disk.SetOwner(uint32(os.Getuid()), uint32(os.Getgid()))
	}
	for path, data := range s.Files {
		if err := m.disk.Put(path, data); err != nil {
			return fmt.Errorf("write %s: %w", path, err)
		}
	}
	for path, target := range s.Links {
		if err := m.disk.Symlink(path, target); err != nil {
			return fmt.Errorf("link %s: %w", path, err)
		}
	}
	return nil
}

// startInit starts the init process and sends it the Spec.
func (m *Machine) startInit(s Spec, device int) (*instance, *exec.Cmd, error) {
	cmd := exec.Command("/proc/self/exe", "agent", CmdInit)
	cmd.Args[0] = "assay"
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), initEnv+"=1"), os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC}
	drainLog := func() {}
	if s.Output != "" {
		var secrets secret.Set
		secrets.AddExact(s.Secrets...)
		out, drain, err := secrets.OpenLog(s.Output)
		if err != nil {
			return nil, nil, fmt.Errorf("open its log: %w", err)
		}
		defer out.Close() // init has its own descriptor
		cmd.Stdout, cmd.Stderr, drainLog, s.Secrets = out, out, drain, nil
	}
	dupFD, err := unix.FcntlInt(uintptr(device), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("hand /dev/fuse over: %w", err)
	}
	fuse := os.NewFile(uintptr(dupFD), "/dev/fuse")
	defer fuse.Close()
	parentEnd, childEnd, err := SocketPair(unix.SOCK_STREAM)
	if err != nil {
		return nil, nil, err
	}
	defer childEnd.Close()
	holds, childHolds, err := SocketPair(unix.SOCK_STREAM)
	if err != nil {
		return nil, nil, errors.Join(err, parentEnd.Close())
	}
	defer childHolds.Close()
	cmd.ExtraFiles = []*os.File{childEnd, fuse, childHolds, m.lastPID}
	start := m.Launch
	if start == nil {
		start = (*exec.Cmd).Start
	}
	if err := start(cmd); err != nil {
		return nil, nil, errors.Join(fmt.Errorf("make its namespaces: %w", err), parentEnd.Close(), holds.Close())
	}
	_ = json.NewEncoder(parentEnd).Encode(s) // awaitStartupStep reports it if init has exited
	return &instance{
		requestLock: make(chan struct{}, 1),
		control:     parentEnd,
		responses:   json.NewDecoder(parentEnd),
		holds:       holds,
		drainLog:    drainLog,
		exited:      make(chan struct{}),
	}, cmd, nil
}

// SocketPair returns two connected Unix sockets of the given type: one for this process, and one
// for a child.
func SocketPair(kind int) (parentEnd, childEnd *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, kind|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("make a pair of sockets: %w", err)
	}
	_ = unix.SetNonblock(fds[0], true) // lets Close interrupt a Read; cannot fail on a new socket
	return os.NewFile(uintptr(fds[0]), "socket"), os.NewFile(uintptr(fds[1]), "socket"), nil
}

// awaitStartupStep waits for init to complete its next startup step.
func (inst *instance) awaitStartupStep() (syncInterceptErr string, err error) {
	var resp initResponse
	switch err := inst.responses.Decode(&resp); {
	case errors.Is(err, io.EOF):
		return "", errors.New("its init process exited first")
	case err != nil:
		return "", fmt.Errorf("read from its init process: %w", err)
	case resp.Err != "":
		return "", errors.New(resp.Err)
	}
	return resp.Blind, nil
}

// awaitExit waits for init to exit and for the disk to be unmounted. The kernel kills all processes
// of a PID namespace when its init exits.
func (inst *instance) awaitExit(cmd *exec.Cmd, awaitUnmount func()) {
	_ = cmd.Wait() // ProcessState has the details
	inst.exit = Killed
	if cmd.ProcessState != nil {
		inst.exit = ExitStatusOf(cmd.ProcessState.Sys().(syscall.WaitStatus))
	}
	awaitUnmount()
	inst.drainLog()
	_ = errors.Join(inst.control.Close(), inst.holds.Close())
	close(inst.exited)
}
