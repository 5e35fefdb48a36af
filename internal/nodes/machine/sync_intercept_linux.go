// sync(2) and syncfs(2) never reach a FUSE server, so a program that relies on them would lose data
// that a real disk would keep. The init process therefore intercepts both calls with
// seccomp_unotify(2), and forwards them to the disk.

package machine

import (
	"errors"
	"fmt"
	"runtime"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/assay-project/assay/internal/nodes/powerfs"
)

// These types mirror the kernel's struct seccomp_notif and struct seccomp_notif_resp.
type (
	seccompNotif struct {
		id                 uint64
		pid, flags         uint32
		syscallNr          int32
		arch               uint32
		instructionPointer uint64
		args               [6]uint64
	}
	seccompNotifResp struct {
		id    uint64
		value int64
		errno int32
		flags uint32
	}
)

// The instructions of a seccomp filter.
const load, jumpIfEqual, ret = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K

// installSyncFilter installs a seccomp filter that blocks the sync and syncfs calls of this thread
// and its children until the listener responds. The goroutine must be locked to its thread.
func installSyncFilter() (listener int, err error) {
	arch, ok := map[string]uint32{"amd64": unix.AUDIT_ARCH_X86_64, "arm64": unix.AUDIT_ARCH_AARCH64}[runtime.GOARCH]
	if !ok {
		return 0, fmt.Errorf("assay does not know the system calls of %s", runtime.GOARCH)
	}
	filter := []unix.SockFilter{
		{Code: load, K: 4}, // seccomp_data.arch
		{Code: jumpIfEqual, K: arch, Jf: 3},
		{Code: load, K: 0}, // seccomp_data.nr
		{Code: jumpIfEqual, K: unix.SYS_SYNC, Jt: 2},
		{Code: jumpIfEqual, K: unix.SYS_SYNCFS, Jt: 1},
		{Code: ret, K: unix.SECCOMP_RET_ALLOW},
		{Code: ret, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW
	var errno unix.Errno
	// WAIT_KILLABLE_RECV, available since Linux 5.19, keeps signals from interrupting a call that
	// the listener has received.
	for _, extraFlags := range []uintptr{unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV, 0} {
		var fd uintptr
		if fd, _, errno = unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags|extraFlags, uintptr(unsafe.Pointer(&program))); errno == 0 {
			return int(fd), nil
		}
	}
	return 0, fmt.Errorf("the kernel rejected a seccomp listener: %w", errno)
}

// ProbeSyncInterception returns an error if sync(2) and syncfs(2) cannot be intercepted on this
// host. It runs on a temporary OS thread.
func ProbeSyncInterception() error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread and its filter are destroyed when the goroutine exits
		listener, err := installSyncFilter()
		if err == nil {
			err = unix.Close(listener)
		}
		result <- err
	}()
	return <-result
}

// serveSyncs handles intercepted sync and syncfs calls until the process exits.
func serveSyncs(listener int, mountPoint string) {
	for {
		var n seccompNotif
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&n)))
		switch errno {
		case 0:
			go handleSync(listener, n, mountPoint)
		case unix.EINTR, unix.ENOENT: // the caller was interrupted
		default:
			return
		}
	}
}

func handleSync(listener int, n seccompNotif, mountPoint string) {
	r := seccompNotifResp{id: n.id}
	if n.syscallNr == unix.SYS_SYNC || !targetsOtherFileSystem(n, mountPoint) {
		var errno unix.Errno
		if errors.As(syncDisk(mountPoint), &errno) && n.syscallNr == unix.SYS_SYNCFS { // sync(2) reports no error
			r.errno = -int32(errno)
		}
	}
	_, _, _ = unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&r))) // the caller may be dead
}

// targetsOtherFileSystem reports whether a syncfs call is known to refer to a file system other
// than the disk.
func targetsOtherFileSystem(n seccompNotif, mountPoint string) bool {
	var file, root unix.Stat_t
	return unix.Stat(fmt.Sprintf("/proc/%d/fd/%d", n.pid, int32(n.args[0])), &file) == nil &&
		unix.Stat(mountPoint, &root) == nil && file.Dev != root.Dev
}

// syncDisk makes everything on the disk durable. It first has the kernel write back the pages that
// programs have modified through mmap.
func syncDisk(mountPoint string) error {
	fd, err := unix.Open(mountPoint, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := unix.Syncfs(fd); err != nil {
		return err
	}
	awaitWriteback(mountPoint)
	return unix.IoctlSetInt(fd, powerfs.SyncIoctl, 0)
}

// forwardMappedWrites makes the kernel send pages that were changed through mmap to the disk once a
// second, until the process exits. That makes nothing durable, but starts the disk's writeback timer.
// Otherwise the host's vm.dirty_expire_centisecs would decide what a power loss drops.
func forwardMappedWrites(mountPoint string) {
	for range time.Tick(time.Second) {
		if fd, err := unix.Open(mountPoint, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0); err == nil {
			_ = unix.Syncfs(fd) // the program's own sync reports any error
			_ = unix.Close(fd)
		}
	}
}
