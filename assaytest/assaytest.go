// Package assaytest runs experiments in `go test`: simulated, in containers, or as processes of
// this machine. A simulated run takes seconds or less.
//
//	func TestNothingIsLostUnderKills(t *testing.T) {
//		spec := experiment.Default()
//		spec.Options = map[string]string{"replication": "sync", "copies": "2"}
//		spec.Nemesis = []string{"kill", "partition"}
//		assaytest.Run(t, spec)
//	}
//
// A simulation runs in the process of the test, in a synctest bubble. So a debugger, the race
// detector and coverage see the broker. The same seed gives the same experiment, but its course may
// differ: see ReplayEnv for exact replays.
//
// A run in real time stops and removes its cluster before the time limit of the test (-timeout)
// ends, and on Ctrl-C and SIGTERM. If the test binary panics elsewhere, its containers stay: `assay
// clean` removes them.
//
// The package judges nothing itself, and a test must not call Run inside a synctest bubble.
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

// SeedEnv is the environment variable with the seed of every experiment whose Spec has none. Set it
// to run a failed test again.
const SeedEnv = again.SeedEnv

// StoreEnv is the environment variable with the directory for failed runs. Without it, they are
// kept in a temporary directory of the user, which outlives the test.
const StoreEnv = "ASSAY_STORE"

// ReplayEnv is the environment variable with the path of a run directory. Run then replays that run
// and ignores its spec:
//
//	ASSAY_REPLAY=/path/to/RUN go test -v -run '^TestName$'
//
// The simulation runs in a child process and gives the same bytes as the run, if machine and build
// allow it. `go test -v` shows how exact the replay was. A run that was recorded within a test is
// repeated until one shows the same failure. That one is kept, and can be replayed exactly.
const ReplayEnv = "ASSAY_REPLAY"

// Option changes the parts or the verdicts that Run accepts.
type Option func(*options)

type options struct {
	accepted []int // exit codes
	catalog  experiment.Catalog
}

// With uses the parts of a catalog instead of the standard ones.
func With(c experiment.Catalog) Option { return func(o *options) { o.catalog = c } }

// AllowPermitted also accepts runs whose only anomalies are ones that the configuration does not
// promise to prevent (exit code 4).
func AllowPermitted() Option {
	return func(o *options) { o.accepted = append(o.accepted, judge.ExitPermitted) }
}

// ExpectInvalid accepts only runs with an anomaly that the contract excludes (exit code 3). Use it
// with a system that is known to be broken, to check that the test finds the bug.
func ExpectInvalid() Option {
	return func(o *options) { o.accepted = []int{judge.ExitInvalid} }
}

// Run runs an experiment and returns its judged result. The test fails if the harness fails, if the
// verdict is unknown, and if there are anomalies, unless an option accepts them. The error has the
// verdict, the path of the report, and the command that runs the test again.
//
// If spec.Seed is 0, the seed comes from SeedEnv, or is random. `go test -v` prints it first.
// Failed runs are kept, and all runs with spec.Keep = experiment.KeepAlways. They are kept in
// spec.Store, if it is not the default.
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
			t.Logf("assay: a run that is not needed any more could not be removed: %v", err) // the verdict stands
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
	text := fmt.Sprintf("%s (exit %d)\n    %s\n  report: %s\n  again:  %s",
		s.Verdict, s.Exit, why, filepath.Join(s.Run, "report.html"), again.Command(t, s.Seed))
	if catalog.IsVirtual(s.Env) {
		text += fmt.Sprintf("\n  This repeats the experiment, but its course may differ. To replay it byte for byte from now on:\n          %s=%s go test -v %s",
			ReplayEnv, s.Run, again.Flags(t))
	}
	if s.Exit == judge.ExitPermitted {
		text += "\n  The configuration does not promise to prevent this: the option assaytest.AllowPermitted() accepts it."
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
		t.Fatalf("assay: a directory for the run (%s chooses another one): %v", StoreEnv, err)
	}
	return dir
}
