//go:build unix

// Signals and exit codes of Unix systems.

package local

import (
	"io/fs"
	"os"
	"syscall"
)

// supported says whether this system has what the package is made of.
const supported = true

func killGroup(group int) error   { return syscall.Kill(-group, syscall.SIGKILL) }
func freezeGroup(group int) error { return syscall.Kill(-group, syscall.SIGSTOP) }
func thawGroup(group int) error   { return syscall.Kill(-group, syscall.SIGCONT) }

// terminate asks a process to end.
func terminate(p *os.Process) error { return p.Signal(syscall.SIGTERM) }

// ownedByMe says whether a file belongs to the user of this process: directories of temporary files
// are everybody's.
func ownedByMe(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(stat.Uid) == os.Geteuid()
}
