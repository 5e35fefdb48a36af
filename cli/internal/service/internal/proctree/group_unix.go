//go:build unix

package proctree

import "syscall"

const sigStop, sigCont = syscall.SIGSTOP, syscall.SIGCONT

// newSessionAttr returns attributes that start a new session, so that no descendant can join the
// caller's process group or use its terminal.
func newSessionAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

func processGroupOf(pid int) (int, bool) {
	group, err := syscall.Getpgid(pid)
	return group, err == nil && group > 1
}

func kill(target int, signal syscall.Signal) {
	_ = syscall.Kill(target, signal) // the target may have exited
}
