// Package flock calls the kernel in a way that wasip1 lacks.
package flock

import "syscall"

// Lock locks a file.
func Lock(fd int) error { return syscall.Flock(fd, 0) }
