// sync(2) and syncfs(2) never reach a FUSE server. A program that relies on them would be accused
// of losses that a real disk does not have. So the kernel hands both calls to the init
// (seccomp_unotify(2)), which tells the disk.

package machine

import (
	"errors"
	"fmt"
	"runtime"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/assay-project/assay/internal/powerfs"
)

// notification is struct seccomp_notif, and response is struct seccomp_notif_resp.
type (
	notification struct {
		id         uint64
		pid, flags uint32
		call       int32
		arch       uint32
		at         uint64
		args       [6]uint64
	}
	response struct {
		id    uint64
		value int64
		errno int32
		flags uint32
	}
)

// filterSyncs makes sync and syncfs of this thread and its children wait for an answer from the
// listener. The goroutine must be locked to its thread.
func filterSyncs() (listener int, err error) {
	arch, ok := map[string]uint32{"amd64": unix.AUDIT_ARCH_X86_64, "arm64": unix.AUDIT_ARCH_AARCH64}[runtime.GOARCH]
	if !ok {
		return 0, fmt.Errorf("assay does not know the system calls of %s", runtime.GOARCH)
	}
	const load, equal, answer = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	filter := []unix.SockFilter{
		{Code: load, K: 4}, // seccomp_data.arch
		{Code: equal, K: arch, Jf: 3},
		{Code: load, K: 0}, // seccomp_data.nr
		{Code: equal, K: unix.SYS_SYNC, Jt: 2},
		{Code: equal, K: unix.SYS_SYNCFS, Jt: 1},
		{Code: answer, K: unix.SECCOMP_RET_ALLOW},
		{Code: answer, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW
	var errno unix.Errno
	// Since Linux 5.19, a signal does not interrupt a call that the listener has taken.
	for _, more := range []uintptr{unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV, 0} {
		var fd uintptr
		if fd, _, errno = unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags|more, uintptr(unsafe.Pointer(&program))); errno == 0 {
			return int(fd), nil
		}
	}
	return 0, fmt.Errorf("the kernel rejected a seccomp listener: %w", errno)
}

// SeesSyncs returns why a disk would not hear of sync(2) and syncfs(2) here; nil if it would. It
// uses up a thread.
func SeesSyncs() error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with the goroutine, and its filter with it
		listener, err := filterSyncs()
		if err == nil {
			err = unix.Close(listener)
		}
		result <- err
	}()
	return <-result
}

// serveSyncs answers the calls of sync and syncfs until the process ends.
func serveSyncs(listener int, disk string) {
	for {
		var n notification
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&n)))
		switch errno {
		case 0:
			go answerSync(listener, n, disk)
		case unix.EINTR, unix.ENOENT: // the caller was interrupted
		default:
			return
		}
	}
}

func answerSync(listener int, n notification, disk string) {
	r := response{id: n.id}
	if n.call == unix.SYS_SYNC || !elsewhere(n, disk) {
		var errno unix.Errno
		if errors.As(syncDisk(disk), &errno) && n.call == unix.SYS_SYNCFS { // sync(2) reports no error
			r.errno = -int32(errno)
		}
	}
	_, _, _ = unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&r))) // the caller may be dead
}

// elsewhere reports whether a call of syncfs is certainly about another file system than the disk.
func elsewhere(n notification, disk string) bool {
	var file, root unix.Stat_t
	return unix.Stat(fmt.Sprintf("/proc/%d/fd/%d", n.pid, int32(n.args[0])), &file) == nil && unix.Stat(disk, &root) == nil && file.Dev != root.Dev
}

// syncDisk makes everything on the disk durable. The kernel first hands it the pages that programs
// have changed through mmap.
func syncDisk(disk string) error {
	fd, err := unix.Open(disk, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := unix.Syncfs(fd); err != nil {
		return err
	}
	awaitWrites(disk)
	return unix.IoctlSetInt(fd, powerfs.SyncIoctl, 0)
}

// forwardMappedWrites makes the kernel send pages that were changed through mmap to the disk once a
// second, until the process exits. That makes nothing durable, but starts the disk's writeback timer.
// Otherwise the host's vm.dirty_expire_centisecs would decide what a power loss drops.
func forwardMappedWrites(disk string) {
	for range time.Tick(time.Second) {
		if fd, err := unix.Open(disk, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0); err == nil {
			_ = unix.Syncfs(fd) // the program's own sync reports any error
			_ = unix.Close(fd)
		}
	}
}
