//go:build unix

package sim

import (
	"os"
	"syscall"
)

// setStdinNonblocking lets stopRequested poll standard input.
func setStdinNonblocking() error { return os.NewSyscallError("fcntl", syscall.SetNonblock(0, true)) }

// stopRequested reports whether the parent wants the simulation to stop. Any data or EOF on
// standard input is a stop request, so the parent's exit is one too. It does not block.
func stopRequested() bool {
	n, err := syscall.Read(0, make([]byte, 1))
	return n > 0 || err == nil
}
