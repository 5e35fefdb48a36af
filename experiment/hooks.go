package experiment

import (
	"context"
	"io"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

// Hooks let the caller observe and customize a run. All are optional.
type Hooks struct {
	// Started is called when the run directory exists, before anything else happens. A run that starts
	// again (see Spec.Limits) calls it again.
	Started func(run *histories.Run)
	// Finished is called by RunSeeds and Comparison.Run after each run, and by a hunt after each random
	// one, never concurrently.
	Finished func(s judge.Summary)
	// Removing is called by Run before it removes the directory of a valid run. If it returns an
	// error, the run is kept: the result may have been lost.
	Removing func(res *Result) error
	// KeepValid leaves the removal of a valid run to the caller. Unlike KeepAlways, it does not
	// protect the run from later cleanups.
	KeepValid bool
	// Cluster is called with a function that stops and removes the cluster of the run at once, for
	// a process that must end without waiting for Run. Run calls release when the run is over.
	Cluster func(stop func(context.Context) error) (release func())
	// StopWhen is called every few seconds during a real-time run, with the result of its history so
	// far. If it returns true, the run is interrupted. The final check may not confirm that result.
	StopWhen func(soFar *Result) bool
	// Child holds the arguments for a simulation's child process. A test binary needs the flags
	// that select the test: see Catalog.SimTest.
	Child []string
	// Build, if set, is another build of this program that runs the simulations. This process still
	// checks them.
	Build *Build
	// Stderr receives the error output of simulation processes, such as the stacks of one that
	// hangs. It also receives download progress, notices of long waits, and the warnings of
	// RunSeeds and Comparison.Run. If it is nil, the output is discarded. Concurrent runs write to it
	// concurrently.
	Stderr io.Writer
	// Version is the version of the program, and Command its command line, for the manifest.
	Version string
	Command []string
	// Script, if set, chooses the faults of the run. A simulation with a script needs Bubble.
	Script *Script
	// Bubble, if set, runs a simulation in this process instead of a child process. It must call record
	// exactly once, inside a synctest bubble, with a context that was created in the bubble. It is
	// called once for each run of a series.
	Bubble func(record func(context.Context))
	// Monitor, if set, replaces NewLiveCheck in a run on an existing cluster. Remote.Canary and
	// Remote.Metrics need the one that package cli sets.
	Monitor func(*Recording) (Monitor, error)
	// Replay, if set, makes the run a replay of a saved one.
	Replay *ReplayHooks
	// Abandon kills a simulation as soon as its context ends, without healing or a complete history.
	Abandon bool
	// Scratch means that the caller deletes most runs. Such a run gets its hash, verdict file and
	// report only if the caller keeps it with Result.MoveTo.
	Scratch bool

	isProbe bool // end the run once the cluster has reported its limits
}

// ReplayHooks say which run is replayed, and what to show of it.
type ReplayHooks struct {
	Of          *Saved
	RuntimeSeed uint64        // of the Go runtime's random choices; 0: the run's seed
	Trace       bool          // keep the nodes' debug logs
	Until       time.Duration // stop at this virtual time; 0: at the end
	States      bool          // query the nodes' states when stopping
}

// Build is a build of this program with a modified broker, such as one with a deliberate bug.
type Build struct {
	Program string   // path of the executable
	Env     []string // additional environment variables, as KEY=VALUE
}
