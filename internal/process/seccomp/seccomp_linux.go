package seccomp

import (
	"fmt"
	"runtime"
	"slices"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The instructions of a filter.
const (
	Load        = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS
	JumpIfEqual = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	Return      = unix.BPF_RET | unix.BPF_K
)

// Call is an intercepted system call. It mirrors the kernel's struct seccomp_notif.
type Call struct {
	id     uint64
	Thread uint32 // in the listener's PID namespace
	_      uint32 // flags
	Number int32
	_      uint32 // the architecture
	_      uint64 // the instruction pointer
	Args   [6]uint64
}

// response mirrors the kernel's struct seccomp_notif_resp.
type response struct {
	id    uint64
	_     int64 // the return value
	errno int32
	flags uint32
}

// Outcome is what becomes of a call for which the handler returns no error.
type Outcome uint32

// The outcomes of a call.
const (
	Emulate  Outcome = 0                                     // it returns 0
	Continue Outcome = unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE // the kernel executes it
)

// Unhandled is the result of a handler that wants Continue for one call. It is no error of the kernel.
const Unhandled unix.Errno = 1 << 12

// CanContinue reports whether the kernel supports Continue, which came with Linux 5.5.
func CanContinue() bool {
	var system unix.Utsname
	var major, minor int
	_ = unix.Uname(&system) // cannot fail
	_, _ = fmt.Sscanf(unix.ByteSliceToString(system.Release[:]), "%d.%d", &major, &minor)
	return major > 5 || major == 5 && minor >= 5
}

// Listener receives the calls for which a filter returns SECCOMP_RET_USER_NOTIF.
type Listener int

// Listen installs a filter for this thread and its future children. The goroutine must be locked to
// its thread, and must never unlock it. The filter starts with the call's number loaded, and does not
// see the calls of another architecture's programs.
func Listen(filter []unix.SockFilter) (Listener, error) {
	arch, ok := map[string]uint32{"amd64": unix.AUDIT_ARCH_X86_64, "arm64": unix.AUDIT_ARCH_AARCH64}[runtime.GOARCH]
	if !ok {
		return 0, fmt.Errorf("assay does not know the system calls of %s", runtime.GOARCH)
	}
	filter = slices.Concat([]unix.SockFilter{
		{Code: Load, K: 4}, // seccomp_data.arch
		{Code: JumpIfEqual, K: arch, Jt: 1},
		{Code: Return, K: unix.SECCOMP_RET_ALLOW},
		{Code: Load, K: 0}, // seccomp_data.nr
	}, filter)
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW
	var errno unix.Errno
	// WAIT_KILLABLE_RECV, available since Linux 5.19, keeps signals from interrupting a call that
	// the listener has received.
	for _, extraFlags := range []uintptr{unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV, 0} {
		var fd uintptr
		if fd, _, errno = unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags|extraFlags, uintptr(unsafe.Pointer(&program))); errno == 0 {
			return Listener(fd), nil
		}
	}
	return 0, fmt.Errorf("the kernel rejected a seccomp listener: %w", errno)
}

// Serve calls handle concurrently for each call, which fails with the error that it returns. It closes
// the listener and returns when no process has the filter any more.
func (l Listener) Serve(handle func(Call) unix.Errno, success Outcome) {
	defer l.Close()
	var handlers sync.WaitGroup
	defer handlers.Wait()
	for {
		ready := []unix.PollFd{{Fd: int32(l), Events: unix.POLLIN}}
		if _, err := unix.Poll(ready, -1); err != nil {
			continue // a signal has interrupted it
		}
		if ready[0].Revents&unix.POLLIN == 0 {
			return
		}
		var call Call
		if l.ioctl(unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&call)) != 0 {
			continue // the caller was interrupted
		}
		handlers.Go(func() {
			r := response{id: call.id, errno: -int32(handle(call))}
			switch r.errno {
			case 0:
				r.flags = uint32(success)
			case -int32(Unhandled):
				r.errno, r.flags = 0, uint32(Continue)
			}
			for l.ioctl(unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&r)) == unix.EINTR { // any other error means that the caller is dead
			}
		})
	}
}

// IsWaiting reports whether a call still waits for its response.
func (l Listener) IsWaiting(call Call) bool {
	return l.ioctl(unix.SECCOMP_IOCTL_NOTIF_ID_VALID, unsafe.Pointer(&call.id)) == 0
}

func (l Listener) ioctl(request uintptr, argument unsafe.Pointer) unix.Errno {
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(l), request, uintptr(argument))
	return errno
}

// Close makes further intercepted calls fail with ENOSYS.
func (l Listener) Close() error { return unix.Close(int(l)) }
