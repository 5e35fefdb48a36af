// An image may require that its command is PID 1, as s6-overlay does, or log to /proc/1/fd/2. A confined
// server therefore gets a PID namespace of its own, inside that of init. It starts as another copy of
// assay, which sets that namespace up and then executes the server.

package machine

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// firstProcessRole is the value of initEnv in that copy.
const firstProcessRole = "first-process"

// firstProcessRequest is what the copy reads from controlFD. It responds with an error's text, or with
// nothing when the server starts.
type firstProcessRequest struct {
	Spec    Spec
	LastPID int
}

// startsAsPID1 reports whether the program gets its own PID namespace. A preparation does not, because a
// lock file may name PID 1, and must look stale.
func (s *Spec) startsAsPID1() bool { return s.Confined && !s.Settle }

// startFirstProcess starts a program as PID 1, and returns its ID in init's namespace.
func startFirstProcess(s Spec) (pid int, err error) {
	control, childEnd, err := SocketPair(unix.SOCK_STREAM)
	if err != nil {
		return 0, err
	}
	defer control.Close()
	cmd := exec.Command("/proc/self/exe", "agent", CmdInit)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), initEnv+"="+firstProcessRole), os.Stdout, os.Stderr
	cmd.ExtraFiles = []*os.File{childEnd}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS}
	if err := cmp.Or(cmd.Start(), childEnd.Close()); err != nil {
		return 0, err
	}
	// Each process gets an ID in both namespaces, so the inner numbering never overtakes the one that is saved.
	if err := json.NewEncoder(control).Encode(firstProcessRequest{s, cmd.Process.Pid}); err != nil {
		return 0, fmt.Errorf("describe the program: %w", err)
	}
	failure, err := io.ReadAll(control)
	if len(failure) > 0 {
		err = errors.New(string(failure))
	}
	return cmd.Process.Pid, err
}

// runFirstProcess replaces this process with the program. It returns only after it has reported a failure.
func runFirstProcess() error {
	control := inherit(controlFD, "control")
	request, err := bufio.NewReader(control).ReadBytes('\n')
	var req firstProcessRequest
	if err = cmp.Or(err, json.Unmarshal(request, &req)); err == nil {
		err = execConfined(req.Spec, req.LastPID)
	}
	_, err = io.WriteString(control, err.Error())
	return err
}

func execConfined(s Spec, lastPID int) error {
	runtime.LockOSThread() // confine affects only this thread
	outerProc, err := os.Open("/proc")
	if err = cmp.Or(err, MountProc()); err != nil {
		return err
	}
	SkipPIDs(lastPID)
	if err := cmp.Or(confine(outerProc), s.User.Become()); err != nil {
		return err
	}
	path, err := exec.LookPath(s.Program)
	if err != nil {
		return err
	}
	return fmt.Errorf("execute %s: %w", path, syscall.Exec(path, append([]string{s.Program}, s.Args...), s.Env))
}

// Become makes this process run as the account, unless that is nil.
func (a *Account) Become() error {
	if a == nil {
		return nil
	}
	var groups []int
	for _, id := range a.Groups {
		groups = append(groups, int(id))
	}
	if err := errors.Join(syscall.Setgroups(groups), syscall.Setgid(int(a.GID)), syscall.Setuid(int(a.UID))); err != nil {
		return fmt.Errorf("become user %s: %w", a.Name, err)
	}
	return nil
}
