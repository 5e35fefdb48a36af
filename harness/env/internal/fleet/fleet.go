// Package fleet implements the cluster lifecycle for the real-time environments (local, linux and
// docker). It serializes startup, node operations and shutdown. Each environment supplies the
// functions that start and signal a process.
package fleet

import (
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strconv"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// Polling interval and timeouts for cluster operations.
const (
	ReadyPollInterval = 20 * time.Millisecond // between readiness checks
	ListenTimeout     = 30 * time.Second      // for a starting node to accept connections
	DialTimeout       = 5 * time.Second       // for one connection attempt
	ShutdownTimeout   = 10 * time.Second      // for a node to exit after SIGTERM
	DrainTimeout      = 15 * time.Second      // for node operations to finish during Stop
)

// ShutdownTimeoutFor returns a system's graceful shutdown timeout, which is at least
// ShutdownTimeout. A system that starts slowly also shuts down slowly.
func ShutdownTimeoutFor(s *target.System) time.Duration {
	return max(ShutdownTimeout, (s.StartTime / 3).Truncate(time.Second))
}

// CheckName returns an error if name cannot be part of a file or container name. kind ("run ID")
// and usedFor ("a directory") describe it in the error message.
func CheckName(kind, name, usedFor string) error {
	const maxLen = 64
	for _, r := range name {
		if (r < 'a' || r > 'z') && (r < '0' || r > '9') && r != '-' {
			return fmt.Errorf("bad %s %q (want only a-z, 0-9 and -, since it names %s)", kind, name, usedFor)
		}
	}
	if name == "" || len(name) > maxLen {
		return fmt.Errorf("bad %s %q (want 1 to %d characters)", kind, name, maxLen)
	}
	return nil
}

// Addr returns the host:port address of a node's named port. If s is nil, the port name is left
// unresolved. If host is invalid, the node ID is used as the host name.
func Addr(s *target.System, id harness.NodeID, host netip.Addr, port string) string {
	if s != nil {
		for _, p := range s.PortsOf(id) {
			if p.Name == port {
				port = strconv.Itoa(p.Number)
			}
		}
	}
	if !host.IsValid() {
		return net.JoinHostPort(string(id), port)
	}
	return net.JoinHostPort(host.String(), port)
}

// LogPath returns the path of a node's log in a directory.
func LogPath(dir string, id harness.NodeID) string { return filepath.Join(dir, string(id)+".log") }

// KillEffect describes a successful kill for the run's history. pid is 0 if the process ID is
// meaningless outside the node's namespace.
func KillEffect(id harness.NodeID, pid int) harness.Effect {
	if pid == 0 {
		return harness.Effect{Count: 1, Text: fmt.Sprintf("%s killed", id)}
	}
	return harness.Effect{Count: 1, Text: fmt.Sprintf("%s killed (process %d gone)", id, pid)}
}

// WipeEffect describes a disk wipe that has deleted size bytes, for the run's history. killed means
// that the node was still running.
func WipeEffect(id harness.NodeID, killed bool, size int64) harness.Effect {
	switch {
	case killed:
		return harness.Effect{Count: 1, Text: fmt.Sprintf("%s killed, its disk with %d bytes deleted", id, size)}
	case size > 0:
		return harness.Effect{Count: 1, Text: fmt.Sprintf("%s was down, its disk with %d bytes deleted", id, size)}
	}
	return harness.Effect{}
}
