//go:build unix && !linux

// Process attributes for nodes on Unix systems other than Linux.

package local

import "syscall"

// sysProcAttr puts a node in its own process group. No parent-death signal is set on these systems,
// so Clean has to kill orphaned nodes.
func sysProcAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
