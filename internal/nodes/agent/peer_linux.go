package agent

import (
	"net"

	"golang.org/x/sys/unix"
)

// isFromAgent reports whether a connection's peer has all capabilities of this process. The node can
// reach an abstract socket too, and may run as root, but must not command a more privileged process.
func isFromAgent(conn *net.UnixConn) bool {
	var peer *unix.Ucred
	if raw, err := conn.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // on error, peer stays nil
			if cred, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
				peer = cred
			}
		})
	}
	const self = 0
	return peer != nil && capabilitiesOf(self)&^capabilitiesOf(peer.Pid) == 0
}

// capabilitiesOf returns the permitted capabilities of a process that are below 32, as the agent's are.
func capabilitiesOf(pid int32) uint32 {
	var sets [2]unix.CapUserData
	_ = unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3, Pid: pid}, &sets[0]) // none if it has exited
	return sets[0].Permitted
}
