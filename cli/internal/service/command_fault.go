package service

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"

	"github.com/assay-project/assay/cli/internal/service/internal/proctree"
	"github.com/assay-project/assay/internal/output/text"
)

// This file runs the user's --break and --heal commands. Whatever they start keeps running, because
// it may be the user's database.

// guardScript runs the heal command when its input ends, which also happens if assay is killed.
// Its last line of input is the PID of a break command that still runs. That gets some time to
// finish, or it could take effect after the heal. File descriptor 3 is assay's standard error.
const guardScript = `trap : HUP INT TERM
while read -r line; do breaker=$line; done
left=$HEAL_GUARD_WAIT
while [ -n "$breaker" ] && kill -0 "$breaker" 2>/dev/null; do
	[ "$left" -gt 0 ] || {
		kill -s KILL -- "-$breaker"
		(echo "assay: ERROR: --break was killed, but may still take effect after --heal. Check your dependency" >&3)
		break
	}
	left=$((left - 1))
	sleep 1
done
/bin/sh -c "$HEAL_GUARD_COMMAND" </dev/null 3>&- && exit
status=$?
[ "$line" = awaited ] && kill -0 "$PPID" 2>/dev/null ||
	echo "assay: ERROR: --heal failed (exit status $status). Your dependency may still be broken: see $HEAL_GUARD_LOG" >&3
exit "$status"`

// breakScript runs the break command ($1) after a line of input, when the guard knows its PID.
const breakScript = `read -r line && exec /bin/sh -c "$1" </dev/null`

// faultCommands describes a fault that the user supplies.
type faultCommands struct {
	breakCommand, healCommand string
	env                       []string
	logPath                   string        // gets the output of both
	timeout                   time.Duration // of each
}

// commandFault is an active fault. Its heal command runs exactly once: in heal, or when assay ends.
type commandFault struct {
	faultCommands
	guard         *exec.Cmd
	toGuard       io.WriteCloser
	breakEnded    chan struct{} // closed when breakErr is set
	breakErr      error
	isBreakKilled bool
}

// start starts the break command. After an error, nothing has been broken.
func (c faultCommands) start() (f *commandFault, err error) {
	log, err := os.OpenFile(c.logPath, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	shell := func(args ...string) *exec.Cmd {
		cmd := exec.Command("/bin/sh", append([]string{"-c"}, args...)...)
		cmd.Stdout, cmd.Stderr, cmd.Env = log, log, c.env
		proctree.Detach(cmd)
		return cmd
	}
	f = &commandFault{faultCommands: c, breakEnded: make(chan struct{})}
	// Its command line names neither assay nor the dependency, or `pkill -f` would kill it with them.
	f.guard = shell(`eval "$HEAL_GUARD"`)
	f.guard.Env = append(f.guard.Environ(), "HEAL_GUARD="+guardScript, "HEAL_GUARD_COMMAND="+c.healCommand,
		fmt.Sprint("HEAL_GUARD_WAIT=", int(c.timeout.Seconds())), "HEAL_GUARD_LOG="+c.logPath)
	f.guard.ExtraFiles = []*os.File{os.Stderr}
	if f.toGuard, err = f.guard.StdinPipe(); err == nil {
		err = f.guard.Start()
	}
	if err != nil {
		log.Close()
		return nil, fmt.Errorf("cannot prepare --heal: %w", err)
	}
	go func() {
		defer close(f.breakEnded)
		defer log.Close()
		f.breakErr = f.runBreak(shell(breakScript, "break", c.breakCommand))
	}()
	return f, nil
}

func (f *commandFault) runBreak(cmd *exec.Cmd) error {
	release, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return fmt.Errorf("cannot run --break: %w", err)
	}
	fmt.Fprintln(f.toGuard, cmd.Process.Pid)
	defer fmt.Fprintln(f.toGuard)
	fmt.Fprintln(release)
	timer := time.AfterFunc(f.timeout, func() { proctree.KillDetached(cmd) })
	err = cmd.Wait()
	if f.isBreakKilled = !timer.Stop(); f.isBreakKilled {
		return fmt.Errorf("--break did not exit within %v, and was killed: it must return once the fault is in place", f.timeout)
	}
	return f.describeFailure("--break", err)
}

func (f *commandFault) hasBreakEnded() bool {
	select {
	case <-f.breakEnded:
		return true
	default:
		return false
	}
}

// heal waits for the break command, and then runs the heal command. One that times out keeps running.
func (f *commandFault) heal() error {
	<-f.breakEnded
	fmt.Fprint(f.toGuard, "awaited") // without a line ending, so it is no PID
	f.toGuard.Close()
	exited := make(chan error, 1)
	go func() { exited <- f.guard.Wait() }()
	select {
	case err := <-exited:
		if err == nil && f.isBreakKilled { // it may have started something elsewhere, as ssh does
			return fmt.Errorf("%w. It may still take effect after --heal", f.breakErr)
		}
		return f.describeFailure("--heal", err)
	case <-time.After(f.timeout):
		return fmt.Errorf("--heal is still running after %v (its log is %s)", f.timeout, f.logPath)
	}
}

func (f *commandFault) describeFailure(flag string, err error) error {
	if err == nil {
		return nil
	}
	log, _ := os.ReadFile(f.logPath) // it only adds detail
	return fmt.Errorf("%s failed (%w); the last line of %s is %.300q", flag, err, f.logPath, text.LastLine(string(log)))
}
