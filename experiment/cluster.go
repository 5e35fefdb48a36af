package experiment

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/cluster/sim"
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
	return map[string]sim.Handler{simHandler: c.simChild}
}

// SimTest is SimHandlers for a test that calls Run. In the child process of a simulation, it runs
// the simulation and ends the process. Otherwise it returns at once. Call it first in the test,
// before anything that may differ from run to run.
func (c Catalog) SimTest(t *testing.T) { sim.ChildTest(t, c.SimHandlers()) }

// childRequest is what the child is to run.
type childRequest struct {
	Spec Spec `json:"spec"`
	View view `json:"view"`
}

// childAnswer is what came of it.
type childAnswer struct {
	harness.Execution
	States  [][]harness.NodeState // of each group's nodes, where the run was stopped to look at them
	Stopped time.Duration         // virtual time at which it was stopped; 0: it went on to its end
}

// view is what somebody wants to see of a run that he replays. It changes nothing of the run: its
// text has always the same length, and a run without it does what one with it does.
type view struct {
	trace  bool          // keep the nodes' logs at level debug
	until  time.Duration // stop at this virtual time
	states bool          // ask the nodes for their states then
}

// whole is a run that nobody stops.
const whole = time.Duration(math.MaxInt64)

// wholeRun is the view of somebody who wants nothing but the run.
var wholeRun = view{until: whole}

// MarshalText implements encoding.TextMarshaler.
func (v view) MarshalText() ([]byte, error) {
	bit := map[bool]int{true: 1}
	return fmt.Appendf(nil, "%d %d %019d", bit[v.trace], bit[v.states], v.until), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (v *view) UnmarshalText(text []byte) error {
	var trace, states int
	_, err := fmt.Sscanf(string(text), "%d %d %d", &trace, &states, &v.until)
	v.trace, v.states = trace == 1, states == 1
	return err
}

// runChild carries out a simulation in a child process, which records the history itself.
func (p *prepared) runChild(ctx context.Context, run *histories.Run, v view, hooks Hooks) outcome {
	// What a seed drew is said in words, so that a plan that was taken from the run does the same
	// again.
	spec := concrete(p.asked, &harness.Manifest{Nodes: p.Nodes, Options: p.options, Drawn: p.drawn, Plan: p.plan, Load: p.load()})
	spec.Store, spec.Keep = ".", KeepAlways // of no account in there, and different from run to run
	body, err := json.Marshal(childRequest{Spec: spec, View: v})
	if err != nil {
		return outcome{err: err}
	}
	req := sim.Request{Handler: simHandler, Body: body, Dir: run.Dir(), Seed: cmp.Or(p.draws, p.Seed), Args: hooks.Child, Stderr: hooks.Stderr, Abandon: p.abandon}
	if hooks.Build != nil {
		req.Program, req.Env = hooks.Build.Program, hooks.Build.Env
	}
	answer, err := sim.Spawn(ctx, req, nil)
	if node, ok := errors.AsType[*sim.PanicError](err); ok {
		return notePanic(run, node.Panic, err.Error())
	}
	if err != nil {
		return outcome{err: err}
	}
	var out outcome
	if err := json.Unmarshal(answer, &out.childAnswer); err != nil {
		out.err = fmt.Errorf("reading the simulation result: %w", err)
	}
	return out
}

// notePanic ends the history of a simulation with the panic of the node that ended its process.
// The stack goes to panicFile.
func notePanic(run *histories.Run, p harness.Panic, stack string) (out outcome) {
	h, _, err := histories.ReadFile(run.HistoryPath())
	if err != nil {
		return outcome{err: err}
	}
	note := p.Note()
	if n := len(h); n > 0 {
		note.Index, note.Time = int64(n), h[n-1].Time
	}
	var file []byte // written anew, because the dead process left its end unfinished
	for op := range append(h, note).Ops() {
		file = append(histories.AppendOp(file, op), '\n')
	}
	out.Took = time.Duration(note.Time)
	out.err = errors.Join(run.WriteFile(histories.HistoryFile, file), run.WriteFile(panicFile, []byte(stack+"\n")))
	return out
}

// simChild is the child's side of runChild, inside the bubble.
func (c Catalog) simChild(ctx context.Context, body json.RawMessage, _ func(json.RawMessage)) (json.RawMessage, error) {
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
	out := p.runHere(ctx, run, req.View, Hooks{})
	if out.err != nil {
		return nil, out.err
	}
	return json.Marshal(out.childAnswer)
}

// runID is the unique suffix of a run directory's name, by which its containers and processes are
// known.
func runID(run *histories.Run) string {
	name := filepath.Base(run.Dir())
	return strings.ToLower(name[strings.LastIndexByte(name, '-')+1:])
}

// divergence reports whether the contract lets a replica of a group stay refused after what
// happened so far.
func (p *prepared) divergence(ops histories.Reader, group int) bool {
	k, _ := p.promise.After(contract.FactsOf(histories.EventsOf(ops)))
	return k.DivergencePermitted(group)
}

// unsafe reports whether a promote may have to be forced after what happened so far.
func (p *prepared) unsafe(ops histories.Reader, group int) bool {
	return p.promise.Unsafe != nil && p.promise.Unsafe(contract.FactsOf(histories.EventsOf(ops)), group)
}

// nodeLogs are the log files of simulated nodes.
type nodeLogs struct {
	run   *histories.Run
	debug bool // keep what nodes say at level debug

	mu    sync.Mutex // guards what follows; held for map access and the opening of a file only
	files map[string]*os.File
	err   error
}

func newNodeLogs(run *histories.Run, debug bool) *nodeLogs {
	return &nodeLogs{run: run, debug: debug, files: make(map[string]*os.File)}
}

// handler returns the handler of one node's log. Whatever is kept of it, a node does the same for
// it: what it allocates decides when the collector runs, and where things are in memory.
func (l *nodeLogs) handler(n harness.NodeID) slog.Handler {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.files[string(n)]
	if f == nil {
		var err error
		if f, err = os.OpenFile(l.run.NodeLog(string(n)), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644); err != nil {
			l.err = errors.Join(l.err, fmt.Errorf("writing the log of %s: %w", n, err))
			return slog.DiscardHandler
		}
		l.files[string(n)] = f
	}
	return slog.NewJSONHandler(logFile{f, l.debug}, &slog.HandlerOptions{Level: slog.LevelDebug})
}

// logFile is a node's log file, which may leave out the lines of level debug.
type logFile struct {
	*os.File
	debug bool
}

// isDebug says whether a line of a node's log has level debug. A quote within a string is escaped
// there.
func isDebug(line []byte) bool { return bytes.Contains(line, []byte(`"level":"DEBUG"`)) }

// Write implements io.Writer. slog gives it one line at a time.
func (f logFile) Write(p []byte) (int, error) {
	if !f.debug && isDebug(p) {
		return len(p), nil
	}
	return f.File.Write(p)
}

func (l *nodeLogs) close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.files {
		l.err = errors.Join(l.err, f.Close())
	}
	return l.err
}
