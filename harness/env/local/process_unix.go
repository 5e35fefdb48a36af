//go:build unix

// Signals and file ownership on Unix systems.

package local

import (
	"cmp"
	"context"
	"io/fs"
	"os"
	"syscall"
	"time"

	"github.com/assay-project/assay/internal/nodes/machine"
	"github.com/assay-project/assay/internal/process/osproc"
)

// supported reports whether this system has Unix signals and process groups.
const supported = true

func killGroup(pgid int) error   { return syscall.Kill(-pgid, syscall.SIGKILL) }
func freezeGroup(pgid int) error { return syscall.Kill(-pgid, syscall.SIGSTOP) }
func thawGroup(pgid int) error   { return syscall.Kill(-pgid, syscall.SIGCONT) }

// sysProcAttr puts a node in its own session, and so in its own process group. In this process's session,
// the exit of a launch script would send SIGHUP to a paused server.
func sysProcAttr() *syscall.SysProcAttr {
	attr := cmp.Or(osproc.ChildAttr(false), new(syscall.SysProcAttr))
	attr.Setsid = true
	return attr
}

// stopGroup asks a process group to exit gracefully, and returns when it has.
func stopGroup(pgid int, signal string, timeout time.Duration) machine.ServerExits {
	service := machine.Service{
		First: pgid, Signal: machine.StopSignal(signal), Timeout: timeout,
		List: func() []osproc.Process { return osproc.Group(pgid) },
	}
	exits := service.StopServers(context.Background())
	exits.Statuses = append(exits.Statuses, service.Stop(context.Background())...)
	return exits
}

// ownedByCurrentUser reports whether a file belongs to this process's user. Cleanup needs this
// check because all users share the temporary directory.
func ownedByCurrentUser(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(stat.Uid) == os.Geteuid()
}
