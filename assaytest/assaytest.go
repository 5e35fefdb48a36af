// Package assaytest runs experiments from `go test`, in a simulation, in containers or as local
// processes. A simulated run takes at most a few seconds.
//
//	func TestNothingIsLostUnderKills(t *testing.T) {
//		spec := experiment.Default()
//		spec.Options = map[string]string{"replication": "sync", "copies": "2"}
//		spec.Nemesis = []string{"kill", "partition"}
//		assaytest.Run(t, spec)
//	}
//
// A simulation runs in the test process, inside a synctest bubble, so debuggers, the race detector
// and coverage all work on the broker. The same seed gives the same experiment, but its execution
// may diverge. See [ReplayEnv] for exact replays.
//
// A real-time run stops and removes its cluster before the test's -timeout expires, and on Ctrl-C
// or SIGTERM. If the test binary panics elsewhere, use `assay clean` to remove leftover containers.
//
// Do not call [Run] inside a synctest bubble.
package assaytest

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/internal/again"
)

// SeedEnv names the environment variable that sets the seed when Spec.Seed is 0. Set it to rerun a
// failed test.
const SeedEnv = again.SeedEnv

// StoreEnv names the environment variable that sets the directory for failed runs. The default is a
// per-user temporary directory that outlives the test.
const StoreEnv = "ASSAY_STORE"

// ReplayEnv names the environment variable that selects a run directory to replay. If it is set,
// [Run] ignores its spec:
//
//	ASSAY_REPLAY=/path/to/RUN go test -v -run '^TestName$'
//
// The simulation runs in a child process, and is byte-identical to the recorded run if the machine
// and build support exact replay. `go test -v` shows how closely it matched. A run recorded inside
// a test is retried until the same failure occurs. That replay is saved, and can itself be replayed
// exactly.
const ReplayEnv = "ASSAY_REPLAY"

// Option configures the catalog that [Run] uses or the verdicts that it accepts.
type Option func(*options)

type options struct {
	accepted []int // exit codes
	catalog  experiment.Catalog
}

// With replaces the standard catalog, for example to add custom targets, workloads or faults.
func With(c experiment.Catalog) Option { return func(o *options) { o.catalog = c } }

// AllowPermitted also accepts runs whose anomalies are all allowed by the configuration (exit code
// 4).
func AllowPermitted() Option {
	return func(o *options) { o.accepted = append(o.accepted, judge.ExitPermitted) }
}

// ExpectInvalid accepts only runs that violate a guarantee (exit code 3). Use it with a system that
// is known to be broken, to verify that the test detects the bug.
func ExpectInvalid() Option {
	return func(o *options) { o.accepted = []int{judge.ExitInvalid} }
}

// Run runs an experiment, checks its history and returns the result. The test fails if the harness
// fails, the run is inconclusive, or it has anomalies that no option accepts. The failure message
// includes the verdict, the report's path and a command to rerun the test.
//
// If spec.Seed is 0, the seed comes from [SeedEnv] or is chosen at random. `go test -v` prints it
// first. Only failed runs are saved, unless spec.Keep is experiment.KeepAlways. A non-default
// spec.Store takes precedence over [StoreEnv].
//
// Do not call Run inside a synctest bubble.
func Run(t *testing.T, spec experiment.Spec, opts ...Option) *experiment.Result {
	t.Helper()
	o := options{catalog: experiment.Standard(), accepted: []int{judge.ExitValid}}
	for _, opt := range opts {
		opt(&o)
	}
	o.catalog.SimTest(t)
	if path := os.Getenv(ReplayEnv); path != "" {
		return replay(t, &o, path)
	}
	if spec.Store == "" || spec.Store == experiment.Default().Store {
		spec.Store = store(t)
	}
	spec.Seed = seed(t, spec.Seed)
	t.Logf("assay: seed %d", spec.Seed)
	keep := spec.Keep == experiment.KeepAlways
	spec.Keep = experiment.KeepAlways // what happens to it is decided below
	res, err := execute(t, o.catalog, spec)
	if res == nil {
		t.Fatalf("assay: seed %d: %v", spec.Seed, err)
	}
	s := &res.Summary
	t.Logf("assay: seed %d: %s (exit %d), %s", s.Seed, s.Verdict, s.Exit, res.Tally())
	if slices.Contains(o.accepted, s.Exit) {
		if keep {
			return res
		}
		if err := os.RemoveAll(s.Run); err != nil {
			t.Logf("assay: could not remove the passing run: %v", err) // the verdict stands
		}
		return res
	}
	t.Errorf("assay: %s", failure(t, o.catalog, res))
	return res
}

// replay repeats a recorded run, and returns what it shows.
func replay(t *testing.T, o *options, path string) *experiment.Result {
	t.Helper()
	const tries = 20
	this := "-test.run=" + again.Pattern(t)
	r, err := o.catalog.Replay(t.Context(), path, experiment.ReplayOptions{
		Tries: tries, Store: os.Getenv(StoreEnv), Hooks: experiment.Hooks{Child: []string{this, "-test.timeout=0"}},
	})
	if err != nil {
		if !filepath.IsAbs(path) {
			err = fmt.Errorf("%w (want an absolute path, as go test runs in the directory of the package)", err)
		}
		t.Fatalf("assay: %s=%s: %v", ReplayEnv, path, err)
	}
	t.Logf("assay: replay of %s: %s", path, r)
	// One that is the same has the verdict of the run.
	res, err := o.catalog.Judge(t.Context(), cmp.Or(r.Run, path), experiment.JudgeOptions{})
	if err != nil {
		t.Fatalf("assay: %v", err)
	}
	if !slices.Contains(o.accepted, res.Summary.Exit) {
		t.Errorf("assay: %s", failure(t, o.catalog, res))
	}
	return res
}

// failure says why the test fails, and what to do next.
func failure(t *testing.T, catalog experiment.Catalog, res *experiment.Result) string {
	s := &res.Summary
	why := strings.ReplaceAll(res.Why(), "\n", "\n    ")
	text := fmt.Sprintf("%s (exit %d)\n    %s\n  report: %s\n  rerun:  %s",
		s.Verdict, s.Exit, why, filepath.Join(s.Run, "report.html"), again.Command(t, s.Seed))
	if catalog.IsVirtual(s.Env) {
		text += fmt.Sprintf("\n  A rerun may diverge. To get a run that replays byte for byte:\n          %s=%s go test -v %s",
			ReplayEnv, s.Run, again.Flags(t))
	}
	if s.Exit == judge.ExitPermitted {
		text += "\n  The configuration allows these anomalies. To accept them, pass assaytest.AllowPermitted()."
	}
	return text
}

// seed is the given one, that of the environment, or a new one.
func seed(t *testing.T, given uint64) uint64 {
	t.Helper()
	if given != 0 {
		return given
	}
	drawn, err := again.Seed()
	if err != nil {
		t.Fatalf("assay: %v", err)
	}
	return drawn
}

// execute runs the experiment where it belongs.
func execute(t *testing.T, c experiment.Catalog, spec experiment.Spec) (*experiment.Result, error) {
	t.Helper()
	if !c.IsVirtual(spec.Env) {
		return inRealTime(t, c, spec)
	}
	return c.RunWithin(spec, experiment.Hooks{}, func(record func(context.Context)) {
		synctest.Test(t, func(t *testing.T) { record(t.Context()) })
	})
}

// store is where the run is recorded: a directory that the end of the test does not remove.
func store(t *testing.T) string {
	t.Helper()
	if dir := os.Getenv(StoreEnv); dir != "" {
		return dir
	}
	dir := filepath.Join(os.TempDir(), "assay-runs")
	if uid := os.Getuid(); uid >= 0 { // -1 on Windows, where each user has a directory for temporary files
		dir += "-" + strconv.Itoa(uid)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatalf("assay: creating the run directory (set %s to use another): %v", StoreEnv, err)
	}
	return dir
}
