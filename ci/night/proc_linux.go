package main

import (
	"syscall"
)

// ownGroup puts a child in a process group of its own, and lets it die with its parent.
func ownGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// killGroup ends what a child that is over has left.
func killGroup(pid int) { _ = syscall.Kill(-pid, syscall.SIGKILL) } // there may be nothing
