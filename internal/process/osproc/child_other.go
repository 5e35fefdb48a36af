//go:build !linux

package osproc

import "syscall"

// ChildAttr returns nil, because the parent-death signal is only used on Linux.
func ChildAttr(bool) *syscall.SysProcAttr { return nil }

// KillChildGroup does nothing, because ChildAttr creates no process group on this platform.
func KillChildGroup(int) {}
