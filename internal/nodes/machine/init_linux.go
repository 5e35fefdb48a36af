// This file implements the init process of a machine, which is a set of Linux namespaces for one
// program. It mounts the emulated disk, starts the program, and signals it on request.

package machine

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/assay-project/assay/internal/nodes/powerfs"
	"github.com/assay-project/assay/internal/process/osproc"
	"github.com/assay-project/assay/internal/process/seccomp"
)

const (
	// initEnv marks a process that a Machine has started as its init.
	initEnv = "ASSAY_INIT"
	// The descriptors that init inherits: the control socket to its Machine, /dev/fuse, the socket
	// of serveHolds, and the file LastPIDFile.
	controlFD, deviceFD, holdFD, lastPIDFD = 3, 4, 5, 6
	// freezeTimeout limits the wait for all threads to stop. A thread may be blocked on a slow
	// disk.
	freezeTimeout = 5 * time.Second
)

// initResponse is sent by init after each startup step and each operation. Blind says why the
// program's sync(2) and syncfs(2) calls cannot be intercepted, and is empty if they can. Hit means
// that the operation took effect.
type initResponse struct {
	Err, Blind string
	Hit        bool
}

// Init runs as PID 1 of a machine, and returns the program's exit status. It refuses to run as any
// other process, because it signals every process in its PID namespace.
func Init() (ExitStatus, error) {
	if os.Getpid() != 1 || os.Getenv(initEnv) == "" {
		return 1, errors.New("only assay itself starts a node's init")
	}
	if os.Getenv(initEnv) == firstProcessRole {
		return 1, runFirstProcess()
	}
	signal.Notify(make(chan os.Signal, 1), unix.SIGTERM, unix.SIGINT, unix.SIGHUP) // meant for the program, so init ignores them
	control, lastPID := inherit(controlFD, "control"), inherit(lastPIDFD, LastPIDFile)
	go serveHolds(inherit(holdFD, "holds"))
	requests, responses := json.NewDecoder(control), json.NewEncoder(control)
	var s Spec
	if err := requests.Decode(&s); err != nil {
		return 1, fmt.Errorf("read what to run: %w", err)
	}
	outerProc, err := os.Open("/proc") // setUpMounts covers it
	if err = cmp.Or(err, setUpMounts(s)); err != nil {
		return 1, responses.Encode(initResponse{Err: err.Error()})
	}
	if err := responses.Encode(initResponse{}); err != nil {
		return 1, err
	}
	resumePIDs(lastPID)
	p := &program{isPID1: s.startsAsPID1(), stopSignal: StopSignal(s.StopSignal), serverExits: make(chan ServerExits, 1)}
	syncInterceptErr, err := p.spawn(s, outerProc)
	if err != nil {
		return 1, responses.Encode(initResponse{Err: err.Error()})
	}
	if err := responses.Encode(initResponse{Blind: syncInterceptErr}); err != nil {
		return 1, err
	}
	go func() {
		for req := (Request{}); requests.Decode(&req) == nil; req = (Request{}) {
			_ = responses.Encode(initResponse{Hit: handleOp(req, p, s)}) // on error, the next read fails too
		}
		_ = unix.Kill(-1, unix.SIGKILL) // the control socket has closed
	}()
	go forwardMappedWrites(s.Mount)
	exit, err := p.wait()
	_ = unix.Kill(-1, unix.SIGKILL) // fails if no process is left
	for _, _, err := reap(); err == nil; {
		_, _, err = reap()
	}
	savePIDs(lastPID)
	awaitWriteback(s.Mount)
	if err == nil && s.Settle {
		if err = syncDisk(s.Mount); err != nil {
			return 1, fmt.Errorf("sync the disk: %w", err)
		}
	}
	return exit, err
}

// inherit returns a file that init was started with, and hides it from the program.
func inherit(fd int, name string) *os.File {
	unix.CloseOnExec(fd)
	return os.NewFile(uintptr(fd), name)
}

// setUpMounts sets the host name, and creates the mounts that the program sees.
func setUpMounts(s Spec) error {
	defer unix.Close(deviceFD) // an open copy would hide the FUSE server's exit from the kernel
	if s.Host != "" {
		if err := unix.Sethostname([]byte(s.Host)); err != nil {
			return fmt.Errorf("set the host name: %w", err)
		}
	}
	if err := MountProc(); err != nil {
		return err
	}
	if s.View != nil {
		if err := mountView(s); err != nil {
			return fmt.Errorf("protect the host's files: %w", err)
		}
	}
	return MountDisk(s.Mount, deviceFD)
}

// MountProc makes the caller's new mount namespace private, and gives it its own /proc.
func MountProc() error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make mounts private: %w", err)
	}
	if err := unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}
	return nil
}

// MountDisk mounts a FUSE device at a path.
func MountDisk(path string, device int) error {
	if err := unix.Mount("assay", path, "fuse.assay", unix.MS_NOSUID|unix.MS_NODEV, powerfs.MountData(device)); err != nil {
		return fmt.Errorf("mount the disk: %w", err)
	}
	return nil
}

// spawn starts the program from a dedicated thread, whose seccomp filter it inherits. If the filter
// cannot be installed, the program still starts, and syncInterceptErr gives the reason.
func (p *program) spawn(s Spec, outerProc *os.File) (syncInterceptErr string, err error) {
	defer outerProc.Close()
	dir := cmp.Or(s.Dir, s.Mount)
	if err := os.Chdir(dir); err != nil {
		return "", err
	}
	cmd := exec.Command(s.Program, s.Args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = s.Env, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if s.User != nil {
		_ = os.Stdout.Chown(int(s.User.UID), -1) // only matters if the program opens /dev/stdout
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: s.User.UID, Gid: s.User.GID, Groups: s.User.Groups}
	}
	if s.UID != 0 {
		cmd.SysProcAttr.Cloneflags = unix.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{ContainerID: s.UID, HostID: os.Getuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{ContainerID: s.GID, HostID: os.Getgid(), Size: 1}}
	}
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so that no other goroutine gets the filter
		var err error
		if p.isPID1 { // it confines itself
			err = restoreProcMounts(outerProc)
		} else if s.Confined {
			err = confine(outerProc)
		} else if s.View != nil {
			err = confineToView(cmd, dir, s.View.Writable)
		}
		if err != nil {
			started <- err
			return
		}
		if listener, err := installSyncFilter(p.isPID1); err != nil {
			syncInterceptErr = err.Error()
		} else {
			go listener.Serve(func(call seccomp.Call) unix.Errno { return p.handleCall(call, s.Mount) }, seccomp.Emulate)
		}
		started <- p.start(cmd, s)
		select {} // keep the thread alive: the program may set PR_SET_PDEATHSIG
	}()
	err = <-started
	isHidden := errors.Is(err, unix.ENOENT) && strings.HasPrefix(cmd.Path, "/tmp/") // see mirrorTemp
	if s.User != nil && (errors.Is(err, unix.EACCES) || isHidden) {
		return "", fmt.Errorf("user %s cannot execute %s (check its mode, and that of each directory above it)", s.User.Name, cmd.Path)
	} else if err != nil {
		return "", err
	}
	return syncInterceptErr, nil
}

// start starts the first process. It is cmd, unless it must be PID 1.
func (p *program) start(cmd *exec.Cmd, s Spec) (err error) {
	pid := 0
	if p.isPID1 {
		pid, err = startFirstProcess(s)
	} else if err = cmd.Start(); err == nil {
		pid = cmd.Process.Pid
	}
	p.pid.Store(int64(pid))
	return err
}

// handleOp applies an operation to the program, and reports whether it took effect. A signal to PID -1
// reaches all processes of the namespace at once, even one that is being forked.
func handleOp(req Request, p *program, s Spec) bool {
	switch req.Op {
	case OpTerm:
		return p.stop(req.Timeout)
	case OpKill:
		return p.kill()
	case OpFreeze:
		if unix.Kill(-1, unix.SIGSTOP) != nil {
			return false
		}
		for deadline := time.Now().Add(freezeTimeout); !allStopped() && time.Now().Before(deadline); {
			time.Sleep(time.Millisecond)
		}
		return true
	case OpThaw:
		wasStopped := allStopped()
		return unix.Kill(-1, unix.SIGCONT) == nil && wasStopped
	case OpCorrupt:
		dropPageCache(s.Mount)
	}
	return false
}

// allStopped reports whether all processes except init are stopped.
func allStopped() bool {
	entries, _ := os.ReadDir("/proc") // mounted by setUpMounts
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil && pid != 1 {
			if stopped, known := osproc.Stopped(pid); known && !stopped {
				return false
			}
		}
	}
	return true
}

// dropPageCache evicts the disk's files from the kernel's page cache, so that the program sees
// flipped bits. As on a real machine, pages that the program has mapped stay cached.
func dropPageCache(mountPoint string) {
	forEachFile(mountPoint, func(fd int) { _ = unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED) }) // best effort
}

// awaitWriteback waits until the kernel's in-progress writeback of mapped pages has reached the
// disk. Before Linux 6.16, neither syncfs nor unmounting waits for it, but closing a file does.
func awaitWriteback(mountPoint string) { forEachFile(mountPoint, func(int) {}) }

// forEachFile opens each regular file on the disk, calls visit, and closes the file.
func forEachFile(mountPoint string, visit func(fd int)) {
	_ = filepath.WalkDir(mountPoint, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return nil // files may be deleted during the walk
		}
		if fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0); err == nil {
			visit(fd)
			_ = unix.Close(fd)
		}
		return nil
	})
}
