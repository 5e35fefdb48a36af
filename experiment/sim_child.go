package experiment

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/secret"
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

func (r *Recording) debugOptions() debugOptions {
	replay := cmp.Or(r.hooks.Replay, &ReplayHooks{})
	return debugOptions{trace: replay.Trace, until: cmp.Or(replay.Until, neverStop), states: replay.States}
}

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
func (r *Recording) runChild(ctx context.Context) Outcome {
	// The child gets the seed's random choices as explicit settings, so that a rerun with this
	// run's plan executes identically.
	spec := explicitSpec(r.requested.Spec, &harness.Manifest{
		Nodes:      r.Nodes,
		Options:    r.options,
		Randomized: r.randomized,
		Plan:       r.plan,
		Load:       r.loadProfile(),
	})
	spec.Store, spec.Keep = ".", KeepAlways // the child ignores these, and they vary between runs
	body, err := json.Marshal(childRequest{Spec: spec, View: r.debugOptions()})
	if err != nil {
		return Outcome{Err: err}
	}
	req := sim.Request{
		Handler: simHandler,
		Body:    body,
		Dir:     r.Dir.Dir(),
		Seed:    cmp.Or(r.Manifest.Recording.Draws, r.Seed),
		Args:    r.hooks.Child,
		Stderr:  r.hooks.Stderr,
		Abandon: r.hooks.Abandon,
	}
	if r.hooks.Build != nil {
		req.Program, req.Env = r.hooks.Build.Program, r.hooks.Build.Env
	}
	req.Env = slices.Concat(req.Env, r.catalog.secrets.Variables(string(body)))
	resp, err := sim.Spawn(ctx, req, nil)
	if panicErr, ok := errors.AsType[*sim.PanicError](err); ok {
		return recordPanic(r.Dir, panicErr.Panic, err.Error(), r.secrets)
	}
	if err != nil {
		return Outcome{Err: err}
	}
	var out Outcome
	if err := json.Unmarshal(resp, &out); err != nil {
		out.Err = fmt.Errorf("reading the simulation result: %w", err)
	}
	return out
}

// recordPanic appends to a simulation's history the node panic that crashed the child process. It
// writes the stack to panicFile.
func recordPanic(run *histories.Run, p harness.Panic, stack string, secrets *secret.Set) (out Outcome) {
	h, _, err := histories.ReadFile(run.HistoryPath())
	if err != nil {
		return Outcome{Err: err}
	}
	note := p.Note()
	note.Err = secrets.Mask(note.Err)
	if n := len(h); n > 0 {
		note.Index, note.Time = int64(n), h[n-1].Time
	}
	var content []byte // rewrite the history, because the crash left a torn tail
	for op := range append(h, note).Ops() {
		content = append(histories.AppendOp(content, op), '\n')
	}
	out.Took = time.Duration(note.Time)
	out.Err = errors.Join(run.WriteFile(histories.HistoryFile, content), run.WriteFile(panicFile, []byte(stack+"\n")))
	return out
}

// handleChildRequest is the child's side of runChild, inside the synctest bubble.
func (c Catalog) handleChildRequest(ctx context.Context, body json.RawMessage, _ func(json.RawMessage)) (_ json.RawMessage, err error) {
	var req childRequest
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, err
	}
	c.secrets = new(secret.Set)
	if c, err = c.withTargetFile(&req.Spec); err != nil {
		return nil, err
	}
	p, err := Resolved{Spec: req.Spec, catalog: c}.Prepare() // the parent has resolved it
	if err != nil {
		return nil, err
	}
	run, err := histories.OpenRun(".")
	if err != nil {
		return nil, err
	}
	rec := &Recording{Prepared: *p, Dir: run, secrets: p.knownSecrets()}
	rec.monitor = unmonitored{rec}
	out := rec.runInProcess(ctx, req.View)
	if out.Err != nil {
		return nil, out.Err
	}
	return json.Marshal(out)
}
