//go:build unix

// Signals and file ownership on Unix systems.

package local

import (
	"cmp"
	"context"
	"io/fs"
	"os"
	"os/exec"
	"strconv"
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

// startWatchdog starts a process that kills a process group when this process dies. The parent-death signal
// reaches only the group's leader, so a paused server behind a script would otherwise keep its ports
// forever. The caller must call stop when the group has exited, even after an error.
func startWatchdog(pgid int) (stop func(), err error) {
	cmd := exec.Command("/bin/sh", "-c", `read line; kill -9 "-$1"`, "assay-watchdog", strconv.Itoa(pgid))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // it must survive a signal to this process's group
	_, err = cmd.StdinPipe()                             // open until Wait, or until this process dies
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return func() {}, err
	}
	return func() {
		_ = cmd.Process.Kill() // it may have exited
		_ = cmd.Wait()         // reports the kill
	}, nil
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
