// Process attributes for nodes on Linux.

package local

import "syscall"

// sysProcAttr puts a node in its own process group. It also has the kernel kill the node when the
// parent thread exits, and thus when this process dies.
func sysProcAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
