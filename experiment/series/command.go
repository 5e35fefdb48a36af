package series

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/process/osproc"
)

// Command is a subprocess that reports its result as one JSON object.
type Command struct {
	Path    string
	Args    []string
	Env     []string // added to the environment of this process
	Dir     string
	Timeout time.Duration // 0: none
	Grace   time.Duration // between SIGINT and SIGKILL; 0: wait for the process to clean up
	// Isolate gives the process its own process group, which is killed after a cancellation or
	// timeout. The process also dies with its parent. Linux only.
	Isolate bool
}

// Output holds the output and exit status of a Command.
type Output struct {
	Exit     int    // -1 if it did not start, was killed or timed out
	Status   string // such as "exit status 3" or "signal: killed"
	TimedOut bool
	Stdout   []byte
	Stderr   string
}

// Run runs the command and waits for it. When ctx ends, the process receives SIGINT.
func (c Command) Run(ctx context.Context) Output {
	if c.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.Timeout)
		defer cancel()
	}
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, c.Path, c.Args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = c.Dir, &stdout, &stderr, c.Grace
	cmd.Env = append(cmd.Environ(), c.Env...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	if c.Isolate {
		cmd.SysProcAttr = osproc.ChildAttr(true)
		runtime.LockOSThread() // the child dies with the thread that started it
		defer runtime.UnlockOSThread()
	}
	err := cmd.Run()
	if c.Isolate && cmd.Process != nil && ctx.Err() != nil {
		osproc.KillChildGroup(cmd.Process.Pid)
	}
	out := Output{Exit: -1, Status: fmt.Sprint(err), Stdout: stdout.Bytes(), Stderr: stderr.String()}
	switch {
	case c.Timeout > 0 && errors.Is(ctx.Err(), context.DeadlineExceeded):
		out.TimedOut, out.Status = true, fmt.Sprintf("timed out after %v", c.Timeout)
	case cmd.ProcessState != nil:
		out.Exit, out.Status = cmd.ProcessState.ExitCode(), cmd.ProcessState.String()
	}
	return out
}

// Decode reads the result into v. It ignores unknown fields, so it reads the output of other
// versions. It fails for a process that did not exit by itself, but still fills v if it can.
func (o *Output) Decode(v any) error {
	err := json.Unmarshal(o.Stdout, v)
	switch {
	case o.Exit < 0:
		return errors.New(o.Status)
	case len(bytes.TrimSpace(o.Stdout)) == 0:
		return fmt.Errorf("%s without a result", o.Status)
	case err != nil:
		return fmt.Errorf("%s without a complete result: %w", o.Status, err)
	}
	return nil
}

// RejectedError is returned when assay rejected a command before it ran anything.
type RejectedError struct{ Reason string }

func (e *RejectedError) Error() string { return cmp.Or(e.Reason, "unknown error") }

// Summary decodes the output of `assay run --json`. The exit code of the process must agree with
// the result: neither is trusted alone, because a Go panic exits with the same code as UNKNOWN.
// With an error, the summary is not a verdict, but may name a run directory to remove.
func (o *Output) Summary() (judge.Summary, error) {
	s := judge.Summary{Exit: -1} // a missing field must not mean VALID
	switch err := o.Decode(&s); {
	case err != nil:
		return s, err
	case s.Exit != o.Exit || s.Verdict != judge.VerdictName(o.Exit):
		return s, fmt.Errorf("%s, but the result has verdict %q and exit code %d", o.Status, s.Verdict, s.Exit)
	case s.Exit == judge.ExitError && s.Run == "" && len(s.Seeds) == 0:
		return s, &RejectedError{s.Error}
	}
	return s, nil
}

// Explain returns the message of err with the last line of standard error, unless that line
// repeats it.
func (o *Output) Explain(err error) string {
	if last := text.LastLine(o.Stderr); last != "" && !strings.Contains(last, err.Error()) {
		return err.Error() + ": " + last
	}
	return err.Error()
}

// Reason says in one line why a run ended in an error, an unknown verdict or a violation. It is
// empty for other runs.
func Reason(s *judge.Summary) string {
	why := cmp.Or(s.Error, strings.Join(s.Unknown, "; "))
	for i := range s.Anomalies {
		if a := &s.Anomalies[i]; !a.Permitted {
			return cmp.Or(why, a.Explanation)
		}
	}
	return why
}
