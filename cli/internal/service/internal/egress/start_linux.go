package egress

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"runtime"

	"golang.org/x/sys/unix"

	"github.com/assay-project/assay/internal/process/seccomp"
)

// Start calls start, and restricts the processes that it starts on its goroutine, with all their
// descendants. A blocked call fails with ENETUNREACH. So does one whose destination cannot be read,
// for which another goroutine calls onError.
func (g *Guard) Start(start func() error, onError func(error)) error {
	if g.allowsAll {
		return start()
	}
	if !seccomp.CanContinue() {
		return fmt.Errorf("%w before Linux 5.5", ErrUnsupported)
	}
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread and its filter are destroyed when the goroutine exits
		listener, err := installFilter()
		if err != nil {
			started <- fmt.Errorf("%w: %w", ErrUnsupported, err)
			return
		}
		go g.serve(listener, onError)
		started <- start()
	}()
	return <-started
}

// installFilter intercepts each call that can name a destination.
func installFilter() (seccomp.Listener, error) {
	const sendtoAddressLength = 16 + 5*8 // seccomp_data.args[5]
	filter := []unix.SockFilter{
		{Code: seccomp.JumpIfEqual, K: unix.SYS_IO_URING_SETUP, Jf: 1}, // its operations bypass seccomp, so Docker denies it too
		{Code: seccomp.Return, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)},
		{Code: seccomp.JumpIfEqual, K: unix.SYS_CONNECT, Jt: 5},
		{Code: seccomp.JumpIfEqual, K: unix.SYS_SENDMSG, Jt: 4},
		{Code: seccomp.JumpIfEqual, K: unix.SYS_SENDMMSG, Jt: 3},
		{Code: seccomp.JumpIfEqual, K: unix.SYS_SENDTO, Jf: 3},
		{Code: seccomp.Load, K: sendtoAddressLength},
		{Code: seccomp.JumpIfEqual, K: 0, Jt: 1},
		{Code: seccomp.Return, K: unix.SECCOMP_RET_USER_NOTIF},
		{Code: seccomp.Return, K: unix.SECCOMP_RET_ALLOW},
	}
	listener, err := seccomp.Listen(filter)
	if errors.Is(err, unix.EACCES) && unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == nil { // required without CAP_SYS_ADMIN
		return seccomp.Listen(filter)
	}
	return listener, err
}

// serve decides the intercepted calls until their processes have exited.
func (g *Guard) serve(listener seccomp.Listener, onError func(error)) {
	processes := memories{byProcess: map[int]*os.File{}}
	defer processes.close()
	listener.Serve(func(call seccomp.Call) unix.Errno {
		var all []netip.AddrPort
		err := processes.read(call.Thread, func(memory io.ReaderAt) (err error) {
			all, err = destinations(call, memory)
			return err
		})
		switch {
		case errors.Is(err, fs.ErrPermission) && listener.IsWaiting(call): // a killed process denies access too
			onError(err)
			return unix.ENETUNREACH
		case err != nil:
			return unix.EFAULT
		}
		for _, to := range all {
			if !g.admit(to) {
				return unix.ENETUNREACH
			}
		}
		return 0
	}, seccomp.Continue)
}

// destinations returns the IP addresses that a call names.
func destinations(call seccomp.Call, memory io.ReaderAt) (all []netip.AddrPort, err error) {
	add := func(pointer uint64, length uint32) error {
		if pointer == 0 {
			return nil
		}
		sockaddr := make([]byte, min(length, unix.SizeofSockaddrInet6))
		_, err := memory.ReadAt(sockaddr, int64(pointer))
		if to, ok := parseSockaddr(sockaddr); ok {
			all = append(all, to)
		}
		return err
	}
	messages := uint32(1)
	switch call.Number {
	case unix.SYS_CONNECT:
		err = add(call.Args[1], uint32(call.Args[2]))
		return all, err
	case unix.SYS_SENDTO:
		err = add(call.Args[4], uint32(call.Args[5]))
		return all, err
	case unix.SYS_SENDMMSG:
		const maxMessages = 1024 // UIO_MAXIOV
		messages = min(uint32(call.Args[2]), maxMessages)
	}
	const sizeofMmsghdr = 64
	for i := range int64(messages) {
		var name [12]byte // msg_name and msg_namelen
		if _, err = memory.ReadAt(name[:], int64(call.Args[1])+i*sizeofMmsghdr); err == nil {
			err = add(binary.NativeEndian.Uint64(name[:]), binary.NativeEndian.Uint32(name[8:]))
		}
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// parseSockaddr decodes a sockaddr_in or a sockaddr_in6.
func parseSockaddr(b []byte) (_ netip.AddrPort, ok bool) {
	var address netip.Addr
	switch {
	case len(b) >= 8 && binary.NativeEndian.Uint16(b) == unix.AF_INET:
		address = netip.AddrFrom4([4]byte(b[4:]))
	case len(b) >= 24 && binary.NativeEndian.Uint16(b) == unix.AF_INET6:
		address = netip.AddrFrom16([16]byte(b[8:]))
	default:
		return netip.AddrPort{}, false
	}
	return netip.AddrPortFrom(address, binary.BigEndian.Uint16(b[2:])), true
}
