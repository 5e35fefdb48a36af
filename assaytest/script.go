// Runs a script in a goroutine of its own, so that the run continues however the script ends.

package assaytest

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/testing/reprocmd"
	"github.com/assay-project/assay/nemesis"
)

// scriptExitTimeout is how long a script gets to return after its run was interrupted.
const scriptExitTimeout = time.Second

// Script lets a function choose the faults, and send and read on nodes of its choice. It replaces
// Spec.Nemesis and Spec.Plan. The usual load runs from one second before the script until one second
// after it, or for Spec.Time if that is stated and longer.
//
// When the script ends, its faults are healed, and the run is checked like any other. That also holds
// after t.Fatal, a failed require or a panic, which fail the test and keep the run. Its verdict then
// describes the history, and a note has the script's failure.
//
// Once Spec.Time has passed, the load stops if the script neither changes a fault nor sends or reads
// for two minutes. The run fails two minutes later.
//
// In a simulation, the script runs inside the synctest bubble. time.Sleep then takes virtual time. The
// script must not wait for anything outside the bubble, call t.Run, or leave a goroutine behind.
//
// The script is not saved with the run, so the run cannot be replayed, shrunk or used as a plan. Those
// commands print the go test command with the same seed instead. That rerun may diverge, even in a
// simulation.
func Script(script func(s *Stage)) Option { return func(o *options) { o.script = script } }

var (
	errScriptAssertion = errors.New("an assertion failed")
	errScriptSkipped   = errors.New("it skipped the test")
)

// scriptRun is one execution of a script.
type scriptRun struct {
	t      *testing.T
	script func(*Stage)
	// unsupportedHint is added to the error about a fault that the cluster does not support.
	unsupportedHint string

	result scriptResult // set when the script has ended
}

// scriptResult is how a script ended. The zero value means that it passed, or that there was none.
type scriptResult struct {
	err error
	// aborted means that the script did not return, so the rest of the test must not run either.
	aborted bool
}

// newScriptRun prepares a script for a spec whose omitted fields are filled in.
func newScriptRun(t *testing.T, script func(*Stage), spec *experiment.Spec) *scriptRun {
	r := &scriptRun{t: t, script: script}
	if spec.Env == experiment.EnvDocker && spec.Options["disk"] == "" {
		r.unsupportedHint = ` (for a disk fault in containers, set Options: map[string]string{"disk": "ext4"})`
	}
	return r
}

// hooks returns the hooks that make a run use the script, if there is one.
func (r *scriptRun) hooks(seed uint64) experiment.Hooks {
	if r.script == nil {
		return experiment.Hooks{}
	}
	return experiment.Hooks{Script: &experiment.Script{Run: r.run, Command: reprocmd.Command(r.t, seed)}}
}

// run implements experiment.Script.
func (r *scriptRun) run(ctx context.Context, d *nemesis.Director) error {
	s := newStage(ctx, r.t, d)
	failedBefore := r.t.Failed()
	ended := make(chan scriptResult, 1)
	go r.call(s, ended)
	var result scriptResult
	select {
	case result = <-ended:
	case <-ctx.Done():
		select {
		case result = <-ended:
		case <-time.After(scriptExitTimeout):
			s.abandoned.Store(true)
			result = scriptResult{aborted: true}
		}
	}
	switch stepErr := s.close(); {
	case result.err != nil: // a panic
	case stepErr != nil:
		result = scriptResult{err: stepErr, aborted: true}
		if errors.Is(stepErr, harness.ErrUnsupported) {
			result.err = fmt.Errorf("%w%s", stepErr, r.unsupportedHint)
		}
	case result.aborted && ctx.Err() != nil:
		result.err = errRunEnded
	case result.aborted && r.t.Skipped():
		result.err = errScriptSkipped
	case result.aborted, r.t.Failed() && !failedBefore:
		result.err = errScriptAssertion
	}
	r.result = result
	return result.err
}

// call calls the script, and sends how it ended.
func (r *scriptRun) call(s *Stage, ended chan<- scriptResult) {
	result := scriptResult{aborted: true}
	defer func() {
		if p := recover(); p != nil {
			result.err = &panicError{value: p, stack: strings.TrimSpace(string(debug.Stack()))}
		}
		ended <- result
	}()
	r.script(s)
	result.aborted = false
}

// recoverDeadlock must be deferred by the caller of synctest.Test, which panics if the script is still
// blocked, or has left a goroutine behind. The run is complete by then, and must be saved.
func (r *scriptRun) recoverDeadlock() {
	if r.script == nil {
		return
	}
	p := recover()
	if p == nil {
		return
	}
	if r.result.err == nil {
		r.result.err = fmt.Errorf("it may have left a goroutine behind: %v", p)
	}
}

// panicError is a panic of a script.
type panicError struct {
	value any
	stack string
}

func (e *panicError) Error() string { return fmt.Sprintf("it panicked: %v", e.value) }

// callerOutsidePackage returns the position of the script's call that led here, such as "a_test.go:12".
func callerOutsidePackage() string {
	pcs := make([]uintptr, 16)
	frames := runtime.CallersFrames(pcs[:runtime.Callers(1, pcs)])
	own, _ := frames.Next()
	prefix := strings.TrimSuffix(own.Function, "callerOutsidePackage")
	for {
		frame, more := frames.Next()
		if !strings.HasPrefix(frame.Function, prefix) || !more {
			return fmt.Sprintf("%s:%d", frame.File[strings.LastIndexByte(frame.File, '/')+1:], frame.Line)
		}
	}
}
