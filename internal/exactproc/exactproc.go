// Package exactproc runs a Go program deterministically: the runtime's random numbers come from a
// seed, and real time does not affect scheduling.
//
// A Go program that uses no clock and no network still differs from run to run. The runtime chooses
// the order of ready goroutines, of maps and of timers at random, and preempts goroutines that run
// for long. On Linux, this can be controlled from outside, with an unchanged toolchain. The runtime
// takes its seed from 16 bytes that the kernel leaves in the process's memory (AT_RANDOM). The
// first thread that it starts does everything that depends on real time.
//
// The package does not make clocks, files or networks repeatable. The program must not use them.
package exactproc

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
)

// Layers says which measures this machine allows.
type Layers struct {
	// Seeded says that the runtime draws from the seed. Its monitor thread, which preempts by real
	// time, is stopped.
	Seeded bool `json:"seeded"`
	// Ordered says that the threads take turns while the program starts. So even addresses are the
	// same.
	Ordered bool `json:"ordered"`
	// Still says that the clock stands still from Settle on. The runtime would otherwise hand over
	// a sync.Mutex in another way if a goroutine has waited for it for 1 ms.
	Still bool `json:"still"`
	// Why says what prevents the other measures. It is empty if nothing does.
	Why string `json:"why,omitempty"`
}

// Available returns the measures that work here. It tests them once, by starting a process that
// never runs.
var Available = sync.OnceValue(probe)

// Process is a started program.
type Process struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when the process has ended
	err  error         // of cmd.Wait; set before done is closed
}

// Kill ends the process at once.
func (p *Process) Kill() { _ = p.cmd.Process.Kill() }

// PID returns the process id.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Wait waits for the end of the process, and returns the result of exec.Cmd.Wait.
func (p *Process) Wait() error {
	<-p.done
	return p.err
}

// Start starts a command with the given measures, which must be Available. Its program must be
// written in Go. A run repeats only with the same seed, environment (see Environment), arguments
// and input: the caller must provide these. The process ends when this one ends.
func Start(cmd *exec.Cmd, seed uint64, with Layers) (*Process, error) {
	p := &Process{cmd: cmd, done: make(chan struct{})}
	started := make(chan error, 1)
	go func() {
		defer close(p.done)
		p.err = run(cmd, seed, with, started)
	}()
	if err := <-started; err != nil {
		<-p.done
		return nil, err
	}
	return p, nil
}

// Environment returns the environment for a program whose runs must repeat. It takes only what
// tests need from this process. Anything else would make a run depend on its caller.
func Environment(extra ...string) []string {
	env := []string{
		"TZ=UTC",
		"GOMAXPROCS=1", // two processors race
		// The collector begins when it reckons from its speed so far that it is time, and works in
		// the background. So it works when it is told to (see CollectInTime), and stops everything
		// meanwhile. The limit is for a program that allocates much more than usual between two of
		// those moments. madvdontneed=0: it soon wants again what it gives back to the system, and
		// new pages take long to get. Stacks would grow again, too.
		"GOGC=off", "GOMEMLIMIT=3GiB", "GODEBUG=gcstoptheworld=2,memprofilerate=0,madvdontneed=0,gcshrinkstackoff=1",
		"HOST_PROC=/nowhere", // testcontainers-go looks through all processes of the machine when a program starts; not there
	}
	for _, kv := range os.Environ() {
		switch key, value, _ := strings.Cut(kv, "="); {
		case key == "GOCOVERDIR":
			if dir, err := filepath.Abs(value); err == nil {
				env = append(env, key+"="+dir)
			}
		case key == "ASSAY_MUTANT", strings.HasPrefix(key, "ASSAY_TEST_"), key == "GORACE":
			env = append(env, kv)
		}
	}
	return append(env, extra...)
}
