// sync(2) and syncfs(2) never reach a FUSE server, so a program that relies on them would lose data
// that a real disk would keep. The init process therefore intercepts both calls with
// seccomp_unotify(2), and forwards them to the disk.

package machine

import (
	"errors"
	"fmt"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/assay-project/assay/internal/nodes/powerfs"
	"github.com/assay-project/assay/internal/process/seccomp"
)

// installSyncFilter intercepts the sync and syncfs calls of this thread and its children. withAborts adds
// the calls that raise SIGABRT, because a thread can have only one listener. The goroutine must be locked to
// its thread.
func installSyncFilter(withAborts bool) (seccomp.Listener, error) {
	const load, jumpIfEqual, ret = seccomp.Load, seccomp.JumpIfEqual, seccomp.Return
	filter := []unix.SockFilter{
		{Code: jumpIfEqual, K: unix.SYS_SYNC, Jt: 1},
		{Code: jumpIfEqual, K: unix.SYS_SYNCFS, Jf: 1},
		{Code: ret, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	if withAborts && seccomp.CanContinue() {
		for _, call := range []struct{ number, signalArg uint32 }{{unix.SYS_TGKILL, 2}, {unix.SYS_TKILL, 1}} {
			filter = append(filter, []unix.SockFilter{
				{Code: jumpIfEqual, K: call.number, Jf: 4},
				{Code: load, K: 16 + 8*call.signalArg}, // seccomp_data.args
				{Code: jumpIfEqual, K: uint32(unix.SIGABRT), Jf: 1},
				{Code: ret, K: unix.SECCOMP_RET_USER_NOTIF},
				{Code: ret, K: unix.SECCOMP_RET_ALLOW},
			}...)
		}
	}
	return seccomp.Listen(append(filter, unix.SockFilter{Code: ret, K: unix.SECCOMP_RET_ALLOW}))
}

// ProbeSyncInterception returns an error if sync(2) and syncfs(2) cannot be intercepted on this
// host. It runs on a temporary OS thread.
func ProbeSyncInterception() error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread and its filter are destroyed when the goroutine exits
		listener, err := installSyncFilter(false)
		if err == nil {
			err = listener.Close()
		}
		result <- err
	}()
	return <-result
}

// handleCall performs an intercepted call, and returns its error.
func (p *program) handleCall(call seccomp.Call, mountPoint string) (errno unix.Errno) {
	if call.Number == unix.SYS_TGKILL || call.Number == unix.SYS_TKILL {
		p.noteAbort(call.Thread)
		return seccomp.Unhandled
	}
	if call.Number == unix.SYS_SYNC {
		_ = syncDisk(mountPoint) // sync(2) reports no error
	} else if !targetsOtherFileSystem(call, mountPoint) {
		errno, _ = errors.AsType[unix.Errno](syncDisk(mountPoint))
	}
	return errno
}

// targetsOtherFileSystem reports whether a syncfs call is known to refer to a file system other
// than the disk.
func targetsOtherFileSystem(call seccomp.Call, mountPoint string) bool {
	var file, root unix.Stat_t
	return unix.Stat(fmt.Sprintf("/proc/%d/fd/%d", call.Thread, int32(call.Args[0])), &file) == nil &&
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
