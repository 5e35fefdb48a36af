//go:build unix

package external

import (
	"os/exec"
	"syscall"
)

// detach makes the user's fault injection script run in its own session. As a result, Ctrl-C does
// not interrupt it, it cannot prompt for a password on the terminal, and a timeout also kills its
// children.
func detach(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
}
