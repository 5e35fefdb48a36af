// The first process of a machine. It mounts the disk, starts the program, and signals it on
// request.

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

	"github.com/assay-project/assay/internal/osproc"
	"github.com/assay-project/assay/internal/powerfs"
)

const (
	// initEnv marks a process that a Machine has started as its init.
	initEnv = "ASSAY_INIT"
	// What the init inherits: a socket to its Machine, and /dev/fuse.
	controlFD, deviceFD = 3, 4
	// freezeTime bounds the wait for threads to stand still. One may wait for a slow disk.
	freezeTime = 5 * time.Second
	// sharedMemory is where programs leave files that outlive them.
	sharedMemory = "/dev/shm"
)

// answer is what the init says after a step of the start, and after an op.
type answer struct {
	Err, Blind string
	Hit        bool
}

// Init runs as the first process of a machine, and returns how its program has ended. It refuses to
// run as any other process, because it signals all that it can see.
func Init() (Exit, error) {
	if os.Getpid() != 1 || os.Getenv(initEnv) == "" {
		return 1, errors.New("only assay itself starts a node's init")
	}
	signal.Notify(make(chan os.Signal, 1), unix.SIGTERM, unix.SIGINT, unix.SIGHUP) // they are for the program
	unix.CloseOnExec(controlFD)
	control := os.NewFile(controlFD, "control")
	requests, answers := json.NewDecoder(control), json.NewEncoder(control)
	var s Spec
	if err := requests.Decode(&s); err != nil {
		return 1, fmt.Errorf("read what to run: %w", err)
	}
	if err := furnish(s); err != nil {
		return 1, answers.Encode(answer{Err: err.Error()})
	}
	if err := answers.Encode(answer{}); err != nil {
		return 1, err
	}
	pid, blind, err := spawn(s)
	if err != nil {
		return 1, answers.Encode(answer{Err: err.Error()})
	}
	if err := answers.Encode(answer{Blind: blind}); err != nil {
		return 1, err
	}
	go func() {
		for op := Op(""); requests.Decode(&op) == nil; {
			_ = answers.Encode(answer{Hit: obey(op, pid, s.Mount)}) // the next read fails too
		}
		_ = unix.Kill(-1, unix.SIGKILL) // the Machine is gone
	}()
	go forwardMappedWrites(s.Mount)
	exit, err := reap(pid)
	_ = unix.Kill(-1, unix.SIGKILL) // there may be nobody
	_, _ = reap(0)                  // it ends when there is nobody
	awaitWrites(s.Mount)
	if err == nil && s.Settle {
		if err = syncDisk(s.Mount); err != nil {
			return 1, fmt.Errorf("sync the disk: %w", err)
		}
	}
	return exit, err
}

// furnish makes the mounts that the program sees.
func furnish(s Spec) error {
	defer unix.Close(deviceFD) // or the disk would never learn that its server is dead
	if s.Host != "" {
		if err := unix.Sethostname([]byte(s.Host)); err != nil {
			return fmt.Errorf("set the host name: %w", err)
		}
	}
	if err := MountProc(); err != nil {
		return err
	}
	needed := inSharedMemory(s.Mount) || inSharedMemory(s.Program) // nobody serves the mount yet
	if err := MountDisk(s.Mount, deviceFD); err != nil {
		return err
	}
	if s.Hosts == "" {
		return nil
	}
	if err := unix.Mount(s.Hosts, "/etc/hosts", "", unix.MS_BIND, ""); err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("mount /etc/hosts: %w", err)
	}
	if !needed {
		_ = unix.Mount("shm", sharedMemory, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "") // a machine may have none
	}
	return nil
}

// inSharedMemory reports whether a mount over sharedMemory would hide a path.
func inSharedMemory(path string) bool {
	resolved, _ := filepath.EvalSymlinks(path) // what is missing cannot be hidden
	return strings.HasPrefix(path, sharedMemory) || strings.HasPrefix(resolved, sharedMemory)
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
func MountDisk(at string, device int) error {
	if err := unix.Mount("assay", at, "fuse.assay", unix.MS_NOSUID|unix.MS_NODEV, powerfs.MountData(device)); err != nil {
		return fmt.Errorf("mount the disk: %w", err)
	}
	return nil
}

// spawn starts the program from a thread of its own, whose filter of system calls it inherits.
func spawn(s Spec) (pid int, blind string, err error) {
	if err := os.Chdir(cmp.Or(s.Dir, s.Mount)); err != nil {
		return 0, "", err
	}
	cmd := exec.Command(s.Program, s.Args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = s.Env, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if s.UID != 0 {
		cmd.SysProcAttr.Cloneflags = unix.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{ContainerID: s.UID, HostID: os.Getuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{ContainerID: s.GID, HostID: os.Getgid(), Size: 1}}
	}
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // for good: no other goroutine may get the filter
		if listener, err := filterSyncs(); err != nil {
			blind = err.Error()
		} else {
			go serveSyncs(listener, s.Mount)
		}
		started <- cmd.Start()
		select {} // a program may ask to die with the thread that started it
	}()
	if err := <-started; err != nil {
		return 0, "", err
	}
	return cmd.Process.Pid, blind, nil
}

// reap waits for a process, and meanwhile for all that have lost their parents.
func reap(pid int) (Exit, error) {
	for {
		var status syscall.WaitStatus
		switch ended, err := syscall.Wait4(-1, &status, 0, nil); {
		case ended == pid:
			return ExitOf(status), nil
		case err != nil && !errors.Is(err, syscall.EINTR):
			return 1, fmt.Errorf("wait for the program: %w", err)
		}
	}
}

// obey does an op to the program pid, and reports whether it has hit. A signal to -1 reaches all
// processes of the namespace at once, also one that is being forked.
func obey(op Op, pid int, disk string) bool {
	switch op {
	case OpTerm:
		return unix.Kill(pid, unix.SIGTERM) == nil
	case OpKill:
		return unix.Kill(-1, unix.SIGKILL) == nil
	case OpFreeze:
		if unix.Kill(-1, unix.SIGSTOP) != nil {
			return false
		}
		for end := time.Now().Add(freezeTime); !frozen() && time.Now().Before(end); {
			time.Sleep(time.Millisecond)
		}
		return true
	case OpThaw:
		stood := frozen()
		return unix.Kill(-1, unix.SIGCONT) == nil && stood
	case OpCorrupt:
		dropCache(disk)
	}
	return false
}

// frozen reports whether all processes but the init stand still.
func frozen() bool {
	entries, _ := os.ReadDir("/proc") // the init has mounted it
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil && pid != 1 {
			if stopped, known := osproc.Stopped(pid); known && !stopped {
				return false
			}
		}
	}
	return true
}

// dropCache makes the kernel forget what it has read of the disk, so that the program sees flipped
// bits. As on a real machine, it keeps the pages that the program has mapped.
func dropCache(disk string) {
	eachFile(disk, func(fd int) { _ = unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED) }) // only advice
}

// awaitWrites returns when the disk has the mapped pages that the kernel has begun to hand over.
// Before Linux 6.16, neither syncfs nor the end of a mount waits for those, but closing a file
// does.
func awaitWrites(disk string) { eachFile(disk, func(int) {}) }

// eachFile opens each regular file of the disk for a moment.
func eachFile(disk string, do func(fd int)) {
	_ = filepath.WalkDir(disk, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return nil // files come and go meanwhile
		}
		if fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0); err == nil {
			do(fd)
			_ = unix.Close(fd)
		}
		return nil
	})
}
