// A node's container or sandbox has privileges that only assay needs. This file withholds them from
// the program. It then has what `docker run` would give it, or in a sandbox, none.

package machine

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"os/exec"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/assay-project/assay/internal/process/seccomp"
)

// DropCapabilities withholds the agent's capabilities from every program that this thread or its
// children execute, even a setuid one. The goroutine must be locked to its thread.
//
// The thread keeps them until it executes a program. Otherwise a child could trace it, and so
// control the other threads.
func DropCapabilities() error {
	if err := dropCapabilities(unix.CAP_NET_ADMIN, unix.CAP_SYS_ADMIN, unix.CAP_SYS_PTRACE); err != nil {
		return fmt.Errorf("drop the agent's capabilities: %w", err)
	}
	return nil
}

func dropCapabilities(capabilities ...uintptr) error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData // each has 32 capabilities
	err := unix.Capget(&header, &sets[0])
	for _, capability := range capabilities {
		sets[capability/32].Inheritable &^= 1 << (capability % 32) // the kernel clears it in the ambient set too
		err = cmp.Or(err, unix.Prctl(unix.PR_CAPBSET_DROP, capability, 0, 0, 0))
	}
	return cmp.Or(err, unix.Capset(&header, &sets[0]))
}

// confine implements Spec.Confined for the programs that this thread starts. containerProc is the
// /proc that MountProc has covered.
func confine(containerProc *os.File) error {
	return cmp.Or(restoreProcMounts(containerProc), denyUserNamespaces(), DropCapabilities())
}

// confineToView keeps a command that this thread starts in dir from undoing mountView. The command
// has no capabilities, and cannot gain any.
func confineToView(cmd *exec.Cmd, dir string, writable []string) error {
	// As in Docker, any user may listen on any port of the node's own network.
	_ = os.WriteFile("/proc/sys/net/ipv4/ip_unprivileged_port_start", []byte("0"), 0) // few servers need it
	// A process in a chroot cannot create a user namespace, in which it would have every capability.
	// Unlike denyUserNamespaces, that still lets the command itself start in one.
	const root = NodeDir + "/.root"
	cmd.Dir, cmd.SysProcAttr.Chroot = dir, root
	err := cmp.Or(protectProc(), os.Mkdir(root, 0o755), bind("/", root))
	// A descriptor that assay has inherited could lead to a writable mount.
	err = cmp.Or(err, unix.CloseRange(3, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC))
	if err = cmp.Or(err, dropAllCapabilities(), unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), denyOtherSockets(writable)); err != nil {
		return fmt.Errorf("drop the node's privileges: %w", err)
	}
	return nil
}

// CanDenySockets reports whether the kernel can keep a program in a View from every Unix socket of the
// host. That needs Landlock as of Linux 7.1.
func CanDenySockets() bool {
	const firstVersion = 9
	version, _, errno := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, 0, 0, unix.LANDLOCK_CREATE_RULESET_VERSION)
	return errno == 0 && version >= firstVersion
}

// denyOtherSockets lets this thread's children reach only the Unix sockets that they create, and those at or
// below the allowed paths. It does nothing unless CanDenySockets.
func denyOtherSockets(allowed []string) error {
	if !CanDenySockets() {
		return nil
	}
	// Unless a rule allows it, every ruleset forbids moving a file to another directory.
	const connect, move = unix.LANDLOCK_ACCESS_FS_RESOLVE_UNIX, unix.LANDLOCK_ACCESS_FS_REFER
	handled := unix.LandlockRulesetAttr{Handled_access_fs: connect | move}
	ruleset, _, errno := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, uintptr(unsafe.Pointer(&handled)), unsafe.Sizeof(handled), 0)
	if errno != 0 {
		return fmt.Errorf("create a Landlock ruleset: %w", errno)
	}
	defer unix.Close(int(ruleset))
	err := allowBeneath(ruleset, "/", move)
	for _, path := range allowed {
		err = cmp.Or(err, allowBeneath(ruleset, path, connect))
	}
	if _, _, errno := unix.Syscall(unix.SYS_LANDLOCK_RESTRICT_SELF, ruleset, 0, 0); errno != 0 {
		return fmt.Errorf("apply a Landlock ruleset: %w", errno)
	}
	return err
}

func allowBeneath(ruleset uintptr, path string, access uint64) error {
	fd, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open %s: %w", path, err)
	}
	defer unix.Close(fd)
	rule := unix.LandlockPathBeneathAttr{Allowed_access: access, Parent_fd: int32(fd)}
	if _, _, errno := unix.Syscall6(unix.SYS_LANDLOCK_ADD_RULE, ruleset, unix.LANDLOCK_RULE_PATH_BENEATH,
		uintptr(unsafe.Pointer(&rule)), 0, 0, 0); errno != 0 {
		return fmt.Errorf("add a Landlock rule for %s: %w", path, errno)
	}
	return nil
}

func dropAllCapabilities() error {
	var all []uintptr
	for capability := uintptr(0); unix.Prctl(unix.PR_CAPBSET_READ, capability, 0, 0, 0) == nil; capability++ {
		all = append(all, capability)
	}
	return dropCapabilities(all...)
}

// restoreProcMounts repeats the mounts with which the engine hides parts of /proc, or makes them
// read-only. Root needs no capability to change the host's settings in /proc/sys.
func restoreProcMounts(containerProc *os.File) error {
	mounts, err := os.ReadFile("/proc/self/mountinfo") // it lists covered mounts too
	for line := range strings.Lines(string(mounts)) {
		mountPoint := strings.Fields(line)[4]
		if name, ok := strings.CutPrefix(mountPoint, "/proc/"); ok {
			source := fmt.Sprintf("/proc/self/fd/%d/%s", containerProc.Fd(), name)
			err = cmp.Or(err, unix.Mount(source, mountPoint, "", unix.MS_BIND|unix.MS_REC, ""))
		}
	}
	if err != nil {
		return fmt.Errorf("protect /proc: %w", err)
	}
	return nil
}

// denyUserNamespaces keeps this thread's children from creating a user namespace, in which they would
// have every capability. Docker's seccomp profile does that only in a container without CAP_SYS_ADMIN.
func denyUserNamespaces() error {
	const and, jumpIfSet = unix.BPF_ALU | unix.BPF_AND | unix.BPF_K, unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K
	const load, jumpIfEqual, ret = seccomp.Load, seccomp.JumpIfEqual, seccomp.Return
	const x32Bit = 1 << 30 // the x32 ABI adds it to the numbers of x86-64
	var filter []unix.SockFilter
	for _, abi := range []struct{ arch, clone, unshare uint32 }{
		{unix.AUDIT_ARCH_X86_64, 56, 272},
		{unix.AUDIT_ARCH_I386, 120, 310},
		{unix.AUDIT_ARCH_AARCH64, 220, 97},
		{unix.AUDIT_ARCH_ARM, 120, 337},
	} {
		filter = append(filter, []unix.SockFilter{
			{Code: load, K: 4}, // seccomp_data.arch
			{Code: jumpIfEqual, K: abi.arch, Jf: 9},
			{Code: load, K: 0}, // seccomp_data.nr
			{Code: and, K: ^uint32(x32Bit)},
			{Code: jumpIfEqual, K: unix.SYS_CLONE3, Jf: 1}, // a filter cannot read its flags; libc then uses clone
			{Code: ret, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)},
			{Code: jumpIfEqual, K: abi.clone, Jt: 1},
			{Code: jumpIfEqual, K: abi.unshare, Jf: 3},
			{Code: load, K: 16}, // seccomp_data.args[0]
			{Code: jumpIfSet, K: unix.CLONE_NEWUSER, Jf: 1},
			{Code: ret, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
		}...)
	}
	filter = append(filter, unix.SockFilter{Code: ret, K: unix.SECCOMP_RET_ALLOW})
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	const flags = unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program))); errno != 0 {
		return fmt.Errorf("install a seccomp filter: %w", errno)
	}
	return nil
}
