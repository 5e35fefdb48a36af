// Package assaytest runs experiments from `go test`, in a simulation, in containers or as local
// processes. A simulated run takes at most a few seconds.
//
//	func TestGuaranteeHolds(t *testing.T) {
//		assaytest.Run(t, assaytest.Spec{Env: "docker", Mode: "dledger"})
//	}
//
// A spec that states no faults runs the standard test, which attacks each promise of the guarantee.
// Nemesis names faults instead, or "none". With [Script], the test chooses each fault itself, and sends and reads on nodes of its choice.
//
// A simulation runs in the test process, inside a synctest bubble, so debuggers, the race detector
// and coverage all work on the broker. The same seed gives the same experiment, but its execution
// may diverge. See [ReplayEnv] for exact replays.
//
// Outside the simulation, nodes run a build of cmd/assay. A test therefore needs the go command and
// a working directory inside your module, even under a debugger or after `go test -c`. That build
// reuses the test's compiled packages, except with -race, -gcflags other than all=-dwarf=false,
// another platform, or cgo without a static C library.
//
// A run stops up to 15 s before the test's -timeout expires, even during that build, and fails with
// its seed. It removes its cluster then, and on Ctrl-C or SIGTERM.
// If the test binary dies, as after a panic or SIGKILL, a helper process removes the containers with
// the docker or podman command. Without either, use `assay clean`.
//
// Do not call [Run] inside a synctest bubble.
package assaytest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/replay"
	"github.com/assay-project/assay/internal/testing/reprocmd"
	"github.com/assay-project/assay/internal/testing/testcache"
)

// Spec describes an experiment. Its fields are the flags of `assay run`.
//
// A field that a literal states is kept, even by swarm, and one that cannot apply is an error. A
// spec from experiment.Default has every field set, so swarm may replace a default value unless
// Pinned names it.
type Spec = experiment.Spec

// SeedEnv names the environment variable that sets the seed when Spec.Seed is 0. Set it to rerun a
// failed test.
const SeedEnv = reprocmd.SeedEnv

// StoreEnv names the environment variable that sets the directory for failed runs. The default is
// the test's artifact directory with `go test -artifacts`, and otherwise a per-user temporary
// directory that outlives the test.
const StoreEnv = "ASSAY_STORE"

// ReplayEnv names the environment variable that selects a run directory to replay. If it is set,
// [Run] ignores its spec, except for the Gate:
//
//	ASSAY_REPLAY=/path/to/RUN go test -v -run '^TestName$'
//
// The path must be absolute. The test's options apply to the replay.
//
// The simulation runs in a child process, and is byte-identical to the recorded run if the machine
// and build support exact replay. `go test -v` shows how closely it matched. A run recorded inside
// a test is retried until the same failure occurs. That replay is saved, and can itself be replayed
// exactly. A test with a [Script] cannot be replayed.
const ReplayEnv = "ASSAY_REPLAY"

// Run runs an experiment, checks its history and returns the result. It logs the summary that `assay run` prints.
//
// The test fails if the harness fails, the run is inconclusive, or it has anomalies that no option
// accepts. The failure message begins with the reason, and has the report's path and a command to repeat the test.
//
// If spec.Seed is 0, the seed comes from [SeedEnv] or is chosen at random. `go test -v` prints it
// first, as an attribute of the test. Only failed runs are saved, unless spec.Keep is
// experiment.KeepAlways. A stated spec.Store takes precedence over [StoreEnv]. If either is
// set, `go test -artifacts` gets a copy of a failed run.
//
// `go test -count=20` tries twenty random seeds. For fixed seeds, call Run in a subtest for each.
//
// The result's Summary has the verdict and the counts that `assay run --json` prints, and its
// Findings lists the anomalies.
//
// go test does not cache the result of a package whose tests call Run, unless each is a simulation with a fixed
// seed that needs no file and keeps none.
//
// Do not call Run inside a synctest bubble.
func Run(t *testing.T, spec experiment.Spec, opts ...Option) *experiment.Result {
	t.Helper()
	o := newOptions(opts)
	o.catalog.SimTest(t)
	if dependsOnMoreThanCode(&spec) {
		testcache.Disable(t)
	}
	spec.Gate = o.addConditions(spec.Gate)
	if path := os.Getenv(ReplayEnv); path != "" {
		return replayRun(t, o, path, spec.Gate)
	}
	hasDefaultStore := spec.Complete && spec.Store == experiment.Default().Store
	if spec.Store == "" || hasDefaultStore {
		spec.Store = storeDir(t)
	}
	spec.Seed = resolveSeed(t, spec.Seed)
	t.Attr("seed", strconv.FormatUint(spec.Seed, 10))
	keep := spec.Keep == experiment.KeepAlways

	out := supervise(t, o, spec.Seed, func(ctx context.Context) outcome { return execute(ctx, t, o, spec) })
	if out.res == nil {
		t.Fatal(errorMessage(t, o.catalog, &spec, out))
	}
	s := &out.res.Summary
	for _, other := range s.OtherWorkloads {
		if !keep && (other.Exit == judge.ExitValid || o.accepts(s)) {
			removeRun(t, other.Run)
		}
	}
	if errors.Is(out.script.err, errScriptSkipped) && o.accepts(s) {
		defer t.SkipNow()
	} else if !o.accepts(s) || out.script.err != nil {
		fail(t, o, out)
		return out.res
	}
	t.Log(passMessage(t, out.res, o.suggestion()))
	if o.script != nil && t.Failed() { // the test's earlier failure would hide a failed assertion of the script
		t.Logf("assay: the test has failed, so the run is kept: %s", s.Run)
		return out.res
	}
	if !keep {
		removeRun(t, s.Run)
	}
	return out.res
}

func removeRun(t *testing.T, dir string) {
	t.Helper()
	if err := os.RemoveAll(dir); err != nil {
		t.Logf("assay: could not remove the passing run: %v", err) // does not affect the verdict
	}
}

// dependsOnMoreThanCode reports whether even a simulation of the spec has inputs or outputs that go test cannot see.
func dependsOnMoreThanCode(spec *experiment.Spec) bool {
	hasRandomSeed := spec.Seed == 0 && os.Getenv(SeedEnv) == ""
	readsFiles := spec.Plan.File != "" || os.Getenv(ReplayEnv) != ""
	return hasRandomSeed || readsFiles || spec.Keep == experiment.KeepAlways
}

// replayRun reruns a recorded run and returns the result of checking it.
func replayRun(t *testing.T, o *options, path string, gate experiment.Gate) *experiment.Result {
	t.Helper()
	const maxAttempts = 20
	childArgs := append([]string{"-test.run=" + reprocmd.Pattern(t), "-test.timeout=0"}, reprocmd.OwnArgs()...)
	recorded, err := experiment.RerunSpec(path)
	if err != nil {
		if !filepath.IsAbs(path) {
			err = fmt.Errorf("%w (want an absolute path, as go test runs in the directory of the package)", err)
		}
		t.Fatalf("assay: %s=%s: %v", ReplayEnv, path, err)
	}
	if o.script != nil {
		t.Fatalf("assay: %s=%s: a replay would not run this test's script, so unset %[1]s", ReplayEnv, path)
	}
	var r *replay.Result
	out := supervise(t, o, recorded.Seed, func(ctx context.Context) (out outcome) {
		ctx, cancel := stopBeforeDeadline(ctx, t, o.catalog.IsVirtual(recorded.Env))
		defer cancel()
		r, out.err = replay.Run(ctx, o.catalog, path, replay.Options{
			Tries: maxAttempts, Store: os.Getenv(StoreEnv), Hooks: experiment.Hooks{Child: childArgs},
		})
		if out.stopped = context.Cause(ctx); out.err != nil || out.stopped != nil {
			return out
		}
		// An identical replay is not saved, and has the same verdict as the recorded run.
		out.res, out.err = o.catalog.Judge(ctx, cmp.Or(r.Run, path), experiment.JudgeOptions{Gate: gate})
		return out
	})
	if out.res == nil {
		t.Fatalf("assay: %s=%s: %v", ReplayEnv, path, cmp.Or(out.stopped, out.err))
	}
	if s := &out.res.Summary; o.accepts(s) {
		t.Log(passMessage(t, out.res, specFields))
	} else {
		fail(t, o, out)
	}
	t.Logf("assay: replay of %s: %s", path, r)
	return out.res
}

// fail fails the test because of a run's result, and keeps the run as an artifact. It stops the
// test if its script was aborted.
func fail(t *testing.T, o *options, out outcome) {
	t.Helper()
	t.Error(failureMessage(t, o, out))
	if err := copyToArtifacts(t, out.res.Summary.Run); err != nil {
		t.Logf("assay: could not copy the run to the artifact directory: %v", err)
	}
	if out.script.aborted {
		t.FailNow()
	}
}

// resolveSeed returns the explicit seed if it is not 0. Otherwise it reads [SeedEnv], or chooses a
// seed at random.
func resolveSeed(t *testing.T, explicit uint64) uint64 {
	t.Helper()
	if explicit != 0 {
		return explicit
	}
	seed, err := reprocmd.Seed()
	if err != nil {
		t.Fatalf("assay: %v", err)
	}
	return seed
}
