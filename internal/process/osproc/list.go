package osproc

import "syscall"

// Process describes a process that is alive.
type Process struct {
	PID, Parent, Group int
	Session            int // only on Linux
	// Program is the base name of its program. For a script, that is the interpreter.
	Program string
	// handled has bit N-1 set if the process catches or blocks signal N.
	handled uint64
}

// Handles reports whether the process catches a signal, or blocks it in order to wait for it. Only Linux
// shows the latter.
func (p Process) Handles(sig syscall.Signal) bool { return p.handled>>(sig-1)&1 != 0 }
