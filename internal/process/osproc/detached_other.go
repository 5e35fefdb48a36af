//go:build !unix

package osproc

import "syscall"

// DetachedAttr returns nil, because this platform has no sessions.
func DetachedAttr() *syscall.SysProcAttr { return nil }
