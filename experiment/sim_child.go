package experiment

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/histories"
)

// simHandler is the name of the handler that runs simulations in a child process.
const simHandler = "run"

// panicFile is the file in a run directory with the stack of a simulated node that panicked.
const panicFile = "panic.txt"

// SimHandlers returns the handlers for sim.ChildMain. A program that calls Run must call that first
// in main, because a simulation runs in a child process of the program. Parent and child must have
// the same catalog.
func (c Catalog) SimHandlers() map[string]sim.Handler {
	return map[string]sim.Handler{simHandler: c.handleChildRequest}
}

// SimTest is the equivalent of SimHandlers for a test that calls Run. In the child process of a
// simulation, it runs the simulation and exits. Otherwise it returns at once. Call it first in the
// test, before anything that may differ from run to run.
func (c Catalog) SimTest(t *testing.T) { sim.ChildTest(t, c.SimHandlers()) }

// childRequest describes the simulation that the child process must run.
type childRequest struct {
	Spec Spec         `json:"spec"`
	View debugOptions `json:"view"`
}

// childResponse is the result of the simulation.
type childResponse struct {
	harness.Execution
	States  [][]harness.NodeState // node states by replication group, if debugOptions requested them
	Stopped time.Duration         // virtual time at which the run was stopped; 0: it completed
}

// debugOptions select the extra output and the stopping point of a replay. They must not affect the
// execution, so their text encoding has a fixed length, and a run does the same work whether or not
// they are set.
type debugOptions struct {
	trace  bool          // keep the nodes' debug logs
	until  time.Duration // stop at this virtual time
	states bool          // query the node states when stopping
}

// neverStop is the debugOptions.until of a run that continues to its end.
const neverStop = time.Duration(math.MaxInt64)

// noDebug selects a complete run without extra output.
var noDebug = debugOptions{until: neverStop}

// MarshalText encodes the options as three fixed-width numbers.
func (debug debugOptions) MarshalText() ([]byte, error) {
	bit := map[bool]int{true: 1}
	return fmt.Appendf(nil, "%d %d %019d", bit[debug.trace], bit[debug.states], debug.until), nil
}

// UnmarshalText decodes the output of MarshalText.
func (debug *debugOptions) UnmarshalText(text []byte) error {
	var trace, states int
	_, err := fmt.Sscanf(string(text), "%d %d %d", &trace, &states, &debug.until)
	debug.trace, debug.states = trace == 1, states == 1
	return err
}

// runChild runs a simulation in a child process, which records the history itself.
func (p *resolvedSpec) runChild(ctx context.Context, run *histories.Run, debug debugOptions, hooks Hooks) outcome {
	// The child gets the seed's random choices as explicit settings, so that a rerun with this
	// run's plan executes identically.
	spec := explicitSpec(p.requested, &harness.Manifest{
		Nodes:      p.Nodes,
		Options:    p.options,
		Randomized: p.randomized,
		Plan:       p.plan,
		Load:       p.loadProfile(),
	})
	spec.Store, spec.Keep = ".", KeepAlways // the child ignores these, and they vary between runs
	body, err := json.Marshal(childRequest{Spec: spec, View: debug})
	if err != nil {
		return outcome{err: err}
	}
	req := sim.Request{
		Handler: simHandler,
		Body:    body,
		Dir:     run.Dir(),
		Seed:    cmp.Or(p.runtimeSeed, p.Seed),
		Args:    hooks.Child,
		Stderr:  hooks.Stderr,
		Abandon: p.killOnCancel,
	}
	if hooks.Build != nil {
		req.Program, req.Env = hooks.Build.Program, hooks.Build.Env
	}
	resp, err := sim.Spawn(ctx, req, nil)
	if panicErr, ok := errors.AsType[*sim.PanicError](err); ok {
		return recordPanic(run, panicErr.Panic, err.Error())
	}
	if err != nil {
		return outcome{err: err}
	}
	var out outcome
	if err := json.Unmarshal(resp, &out.childResponse); err != nil {
		out.err = fmt.Errorf("reading the simulation result: %w", err)
	}
	return out
}

// recordPanic appends to a simulation's history the node panic that crashed the child process. It
// writes the stack to panicFile.
func recordPanic(run *histories.Run, p harness.Panic, stack string) (out outcome) {
	h, _, err := histories.ReadFile(run.HistoryPath())
	if err != nil {
		return outcome{err: err}
	}
	note := p.Note()
	if n := len(h); n > 0 {
		note.Index, note.Time = int64(n), h[n-1].Time
	}
	var content []byte // rewrite the history, because the crash left a torn tail
	for op := range append(h, note).Ops() {
		content = append(histories.AppendOp(content, op), '\n')
	}
	out.Took = time.Duration(note.Time)
	out.err = errors.Join(run.WriteFile(histories.HistoryFile, content), run.WriteFile(panicFile, []byte(stack+"\n")))
	return out
}

// handleChildRequest is the child's side of runChild, inside the synctest bubble.
func (c Catalog) handleChildRequest(ctx context.Context, body json.RawMessage, _ func(json.RawMessage)) (json.RawMessage, error) {
	var req childRequest
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, err
	}
	p, err := c.prepare(req.Spec)
	if err != nil {
		return nil, err
	}
	run, err := histories.OpenRun(".")
	if err != nil {
		return nil, err
	}
	out := p.runInProcess(ctx, run, req.View, Hooks{})
	if out.err != nil {
		return nil, out.err
	}
	return json.Marshal(out.childResponse)
}
