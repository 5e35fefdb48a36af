package osproc

import "syscall"

// ChildAttr returns attributes with which the kernel kills a child when its parent thread exits, and
// thus when this process dies. With ownGroup, the child also leads a new process group.
func ChildAttr(ownGroup bool) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: ownGroup, Pdeathsig: syscall.SIGKILL}
}

// KillChildGroup kills what remains of the process group that ChildAttr gave to a child.
func KillChildGroup(pid int) { _ = syscall.Kill(-pid, syscall.SIGKILL) } // the group may be empty
