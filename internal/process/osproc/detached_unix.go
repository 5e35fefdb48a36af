//go:build unix

package osproc

import "syscall"

// DetachedAttr returns attributes for a child that survives signals to this process's group or terminal.
func DetachedAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }
