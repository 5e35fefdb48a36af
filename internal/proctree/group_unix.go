//go:build unix

package proctree

import "syscall"

const sigStop, sigCont = syscall.SIGSTOP, syscall.SIGCONT

// ownGroup starts a new session, so that no descendant can join the caller's group or use its terminal.
func ownGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

func groupOf(pid int) (int, bool) {
	group, err := syscall.Getpgid(pid)
	return group, err == nil && group > 1
}

func kill(target int, signal syscall.Signal) {
	_ = syscall.Kill(target, signal) // it may have ended
}
