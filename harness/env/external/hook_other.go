//go:build !unix

package external

import "os/exec"

// detach does nothing on this platform. On Unix, it makes a command run in its own session.
func detach(*exec.Cmd) {}
