//go:build !linux

package series

import "syscall"

func ownGroup() *syscall.SysProcAttr { return nil }

func killGroup(int) {}
