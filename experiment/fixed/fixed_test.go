package fixed

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
)

// setUpRepository creates a git repository with testdata/fake.go as a module in a subdirectory. The
// tag "broken" has the failure, and HEAD does not. It changes to the module's directory, and
// returns a new directory that it sets as TMPDIR.
func setUpRepository(t *testing.T) (tmp string) {
	t.Helper()
	trials.Integration(t, "needs git")
	source, err := os.ReadFile(filepath.Join("testdata", "fake.go"))
	require.NoError(t, err)
	root := t.TempDir()
	dir := filepath.Join(root, "module")
	require.NoError(t, os.Mkdir(dir, 0o755))
	t.Chdir(dir)
	git := func(args ...string) {
		config := []string{"-c", "user.name=t", "-c", "user.email=t@example.com", "-c", "core.hooksPath=" + os.DevNull, "-c", "commit.gpgsign=false"}
		out, err := exec.Command("git", append(config, args...)...).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	write := func(name, text string) { require.NoError(t, os.WriteFile(name, []byte(text), 0o644)) }
	git("init", "--quiet", root)
	write("go.mod", "module example.com/fake\n\ngo 1.24\n")
	write("main.go", string(source))
	// Install a failing hook, which the builder must not run.
	write(filepath.Join(root, ".git", "hooks", "post-checkout"), "#!/bin/sh\nexit 1\n")
	require.NoError(t, os.Chmod(filepath.Join(root, ".git", "hooks", "post-checkout"), 0o755))
	git("add", ".")
	git("commit", "--quiet", "-m", "broken")
	git("tag", "broken")
	write("main.go", strings.Replace(string(source), "broken = true", "broken = false", 1))
	git("commit", "--quiet", "-am", "fixed")
	tmp = t.TempDir()
	t.Setenv("TMPDIR", tmp)
	return tmp
}

// requireCleanedUp asserts that no build directory remains, and that the repository is unchanged.
func requireCleanedUp(t *testing.T, tmp string) {
	t.Helper()
	leftovers, err := filepath.Glob(filepath.Join(tmp, "assay-*"))
	require.NoError(t, err)
	require.Empty(t, leftovers)
	out, err := exec.Command("git", "status", "--porcelain", "--untracked-files=no").Output()
	require.NoError(t, err)
	require.Empty(t, string(out))
	require.NoDirExists(t, filepath.Join("..", ".git", "worktrees"))
}

func testOptions(bad, good string) Options {
	return Options{Bad: bad, Good: good, Confidence: 0.99, Seed: 1, Jobs: 2, MaxRuns: 200, Package: "example.com/fake"}
}

func failingSeeds(all []Failing) (seeds []uint64) {
	for _, f := range all {
		seeds = append(seeds, f.Seed)
	}
	return seeds
}

func TestComparesRevisionsAndKeepsOnlyFailingRuns(t *testing.T) {
	tmp := setUpRepository(t)
	var logged []string
	o := testOptions("broken", "HEAD")
	o.Say = func(line string) { logged = append(logged, line) }
	r, err := Test(t.Context(), o)
	require.NoError(t, err)
	requireCleanedUp(t, tmp)
	require.Equal(t, VerdictFixed, r.Verdict, r.Why)
	require.Equal(t, judge.ExitValid, r.Exit)
	require.Equal(t, []uint64{3, 6, 9, 12, 15}, failingSeeds(r.Bad.Failures))
	require.Equal(t, 15, r.Bad.Runs)
	require.Equal(t, mustRule(t, 0.99).CleanRuns(15), r.Needed)
	require.Equal(t, 5+r.Needed, r.Good.Runs)
	require.Contains(t, r.Bad.Anomalies, Shown{Class: checker.LostWrite, Runs: 5})
	require.Contains(t, r.Bad.Anomalies, Shown{Class: checker.Duplicate, Permitted: true, Runs: 5})
	require.Len(t, logged, 4, "%q", logged)
	kept, err := filepath.Glob(filepath.Join("runs", "*"))
	require.NoError(t, err)
	require.Len(t, kept, 5, "only failing runs are kept")

	r, err = Test(t.Context(), testOptions("broken", "broken"))
	require.NoError(t, err)
	requireCleanedUp(t, tmp)
	require.Equal(t, VerdictNotFixed, r.Verdict)
	require.Equal(t, judge.ExitInvalid, r.Exit)
	require.Equal(t, []uint64{3}, failingSeeds(r.Good.Failures))
	require.FileExists(t, filepath.Join(r.Good.Failures[0].Run, "manifest.json"))

	r, err = Test(t.Context(), testOptions("HEAD", "broken"))
	require.NoError(t, err)
	require.Equal(t, VerdictUnknown, r.Verdict)
	require.Equal(t, judge.ExitUnknown, r.Exit)
	require.Contains(t, r.Why, "never failed in 78 runs, so its failure rate is below 5.7 %")
	require.Contains(t, r.Bad.String(), "duplicate (allowed) in ")

	o = testOptions("HEAD", "HEAD")
	o.Failure = Failure{Classes: []checker.Class{checker.Duplicate}, Permitted: true}
	r, err = Test(t.Context(), o)
	require.NoError(t, err)
	require.Equal(t, VerdictNotFixed, r.Verdict)
	requireCleanedUp(t, tmp)
}

func TestInterruptReturnsPartialResultAndCleansUp(t *testing.T) {
	tmp := setUpRepository(t)
	for _, phase := range []string{"building", "bad build", "good build"} {
		ctx, cancel := context.WithCancel(t.Context())
		o := testOptions("broken", "HEAD")
		var remove func(context.Context) error
		o.Removing = func(f func(context.Context) error) func() { remove = f; return func() {} }
		o.Progress = func(text string) {
			if strings.HasPrefix(text, phase) {
				cancel()
			}
		}
		r, err := Test(ctx, o)
		require.NoError(t, err, phase)
		require.True(t, r.Interrupted, phase)
		require.Equal(t, judge.ExitUnknown, r.Exit, phase)
		requireCleanedUp(t, tmp)
		require.NoError(t, remove(t.Context()), "cleanup must be idempotent")
		cancel()
	}
}

func TestRejectsUnusableOptions(t *testing.T) {
	tmp := setUpRepository(t)
	for want, change := range map[string]func(o *Options){
		`--good "nowhere" is neither an executable file nor a git revision`: func(o *Options) { o.Good = "nowhere" },
		`--bad "go.mod" cannot be executed`:                                 func(o *Options) { o.Bad = "go.mod" },
		"both --bad REF and --good REF are required":                        func(o *Options) { o.Good = "" },
		"--jobs 0": func(o *Options) { o.Jobs = 0 },
		"--max-runs 13 is too low: a confidence of 0.99 requires at least 14": func(o *Options) { o.MaxRuns = 13 },
		"--permitted needs --class":                     func(o *Options) { o.Failure.Permitted = true },
		"--bad broken: build example.com/gone: ":        func(o *Options) { o.Package = "example.com/gone" },
		"--bad broken: unknown flag: --refused":         func(o *Options) { o.Flags = []string{"--refused"} },
		"--bad /bin/true: run --json printed no result": func(o *Options) { o.Bad = "/bin/true" },
	} {
		o := testOptions("broken", "HEAD")
		change(&o)
		_, err := Test(t.Context(), o)
		require.ErrorContains(t, err, want)
		requireCleanedUp(t, tmp)
	}
	t.Setenv("PATH", "")
	_, err := Test(t.Context(), testOptions("broken", "HEAD"))
	require.ErrorContains(t, err, "building a git revision requires git")
}

func TestFailureClassifiesRuns(t *testing.T) {
	lost := judge.AnomalySummary{Class: checker.LostWrite}
	permitted := judge.AnomalySummary{Class: checker.LostWrite, Permitted: true}
	all, one, both := Failure{}, Failure{Classes: []checker.Class{checker.LostWrite}}, Failure{Classes: []checker.Class{checker.Stall, checker.LostWrite}, Permitted: true}
	for _, c := range []struct {
		exit           int
		found          []judge.AnomalySummary
		all, one, both series.Outcome
	}{
		{judge.ExitValid, nil, series.Pass, series.Pass, series.Pass},
		{judge.ExitError, []judge.AnomalySummary{lost}, series.Inconclusive, series.Inconclusive, series.Inconclusive},
		{judge.ExitUnknown, nil, series.Inconclusive, series.Inconclusive, series.Inconclusive},
		{judge.ExitUnknown, []judge.AnomalySummary{permitted}, series.Inconclusive, series.Inconclusive, series.Fail},
		{judge.ExitInvalid, []judge.AnomalySummary{{Class: checker.Phantom}}, series.Fail, series.Pass, series.Pass},
		{judge.ExitInvalid, []judge.AnomalySummary{{Class: checker.Stall}}, series.Fail, series.Inconclusive, series.Fail},
		{judge.ExitInvalid, []judge.AnomalySummary{lost}, series.Fail, series.Fail, series.Fail},
		{judge.ExitPermitted, []judge.AnomalySummary{permitted}, series.Pass, series.Pass, series.Fail},
	} {
		s := judge.Summary{Exit: c.exit, Anomalies: c.found, Ops: histories.OpCounts{OK: 1}}
		require.Equal(t, []series.Outcome{c.all, c.one, c.both}, []series.Outcome{all.classify(&s), one.classify(&s), both.classify(&s)}, "%+v", s)
	}
	require.Equal(t, series.Inconclusive, one.classify(&judge.Summary{Exit: judge.ExitInvalid, Anomalies: []judge.AnomalySummary{{Class: checker.Phantom}}}), "no operation succeeded")
	require.Equal(t, "stall or lost-write, allowed or not", both.String())
}

func TestRareFailureSuggestsMaxRuns(t *testing.T) {
	trial, err := NewTrial(mustRule(t, 0.99), 1, 300)
	require.NoError(t, err)
	for more, i := true, 0; more; i++ {
		outcome := series.Pass
		if i == 10 || i == 20 {
			outcome = series.Fail
		}
		more = trial.AddBad(outcome)
	}
	r := newResult(&Options{Confidence: 0.99})
	r.conclude(trial)
	require.Equal(t, "the bad build failed in 2 of 118 runs, but 5 failures are needed: --max-runs 1200 is probably enough", r.Why)
}
