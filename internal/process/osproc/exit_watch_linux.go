// This file obtains the exit status of a process that is not a child of this one.

package osproc

import (
	"errors"
	"io/fs"
	"os"
	"runtime"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// ExitWatch observes the exit of any process. It reads the status while the process is a zombie. Since
// Linux 6.15, it also gets the status of one that has been reaped. It is not safe for concurrent use.
type ExitWatch struct {
	pid, pidfd         int // pidfd is -1 if unavailable
	startTime          string
	status             syscall.WaitStatus
	hasExited, isKnown bool
}

// WatchExit begins to observe a process. The caller must call Close.
func WatchExit(pid int) *ExitWatch {
	pidfd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		pidfd = -1
	}
	return &ExitWatch{pid: pid, pidfd: pidfd, startTime: StartTime(pid)}
}

// Close releases the watch.
func (w *ExitWatch) Close() { _ = unix.Close(w.pidfd) } // it fails for -1

// Status returns the exit status that HasExited has seen, if any.
func (w *ExitWatch) Status() (_ syscall.WaitStatus, ok bool) { return w.status, w.isKnown }

// HasExited reports whether all threads of the process have exited, and then records its status.
func (w *ExitWatch) HasExited() bool {
	if w.hasExited {
		return true
	}
	if stat := readStat(procDir(w.pid) + "/stat"); stat != nil && string(stat[statStartTime]) == w.startTime {
		if isZombie := string(stat[statState]) == "Z" && string(stat[statThreads]) == "1"; !isZombie {
			return false
		}
		w.status, w.isKnown = zombieStatus(w.pid)
	}
	if !w.isKnown {
		info := unix.PidfdInfo{Mask: unix.PIDFD_INFO_EXIT}
		err := unix.IoctlPidfdInfo(w.pidfd, &info)
		w.status, w.isKnown = syscall.WaitStatus(info.Exit_code), err == nil && info.Mask&unix.PIDFD_INFO_EXIT != 0
	}
	w.hasExited = true
	return true
}

func zombieStatus(pid int) (syscall.WaitStatus, bool) {
	status, err := readExitCode(pid)
	if errors.Is(err, fs.ErrPermission) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			if ActAsOwner(pid) {
				status, err = readExitCode(pid)
			}
		}()
		<-done
	}
	return status, err == nil
}

func readExitCode(pid int) (syscall.WaitStatus, error) {
	stat := readStat(procDir(pid) + "/stat")
	if len(stat) <= statExitCode {
		return 0, fs.ErrNotExist
	}
	// Without the permission to inspect the process, its code reads as 0. This link needs the same permission.
	if _, err := os.Readlink(procDir(pid) + "/ns/pid"); err != nil {
		return 0, err
	}
	status, err := strconv.Atoi(string(stat[statExitCode]))
	return syscall.WaitStatus(status), err
}

// ActAsOwner lets the calling goroutine inspect and trace another user's process, which root cannot do
// without CAP_SYS_PTRACE. It changes the real and file system IDs of the goroutine's thread, which stays
// locked and so ends with the goroutine. It reports whether it has succeeded.
func ActAsOwner(pid int) bool {
	status := readStatus(pid)
	uid, uidErr := strconv.Atoi(status["Uid"])
	gid, gidErr := strconv.Atoi(status["Gid"])
	if uidErr != nil || gidErr != nil || os.Geteuid() != 0 {
		return false
	}
	runtime.LockOSThread()
	const unchanged = ^uintptr(0) // the functions of package unix would change all threads
	_, _, gidErrno := unix.RawSyscall(unix.SYS_SETRESGID, uintptr(gid), unchanged, unchanged)
	_, _, uidErrno := unix.RawSyscall(unix.SYS_SETRESUID, uintptr(uid), unchanged, unchanged)
	return gidErrno == 0 && uidErrno == 0 && errors.Join(unix.Setfsgid(gid), unix.Setfsuid(uid)) == nil
}
