//go:build !unix

package proctree

import "syscall"

// This file only lets importers compile. Start fails here, because there is no /bin/sh.

const sigStop, sigCont = syscall.Signal(0), syscall.Signal(0)

func newSessionAttr() *syscall.SysProcAttr { return nil }
func processGroupOf(int) (int, bool)       { return 0, false }
func kill(int, syscall.Signal)             {}
