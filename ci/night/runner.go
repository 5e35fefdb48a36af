package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/internal/process/owner"
	"github.com/assay-project/assay/internal/trends/memory"
)

// runner executes work items. Each item is one command of the nightly run, such as a shard of
// `assay matrix` or a hunt (a search for bugs with `assay hunt`).
type runner struct {
	sourceDir string        // root of the source tree
	binDir    string        // contains the assay and mutants binaries
	scope     string        // marks the containers of this nightly run; see owner.ScopeEnv
	jobs      int           // parallel runs within one command
	grace     time.Duration // delay between interrupting and killing a command
}

// unsupportedReason returns why assay rejects an environment on this machine, or "" if it is
// supported. A run that starts and then fails counts as supported, so that the matrix reports the
// failure.
func (r *runner) unsupportedReason(ctx context.Context, env string) string {
	if s := r.probe(ctx, "--env", env); s.Run == "" && slices.Contains(s.Reasons, judge.ReasonUnsupported) {
		return s.Error
	}
	return ""
}

// probe starts a cluster for one second, without faults.
func (r *runner) probe(ctx context.Context, flags ...string) judge.Summary {
	store, err := os.MkdirTemp("", "assay-night-")
	if err != nil {
		return judge.Summary{}
	}
	defer os.RemoveAll(store)
	out := r.execute(ctx, &workItem{Args: append([]string{"run", "--nemesis", "none", "--time", "1s"}, flags...)}, store, 10*time.Minute)
	s, _ := out.Summary() // it also describes a rejected command
	return s
}

// headCommit returns the commit of the source tree, or "" outside a git repository.
func (r *runner) headCommit(ctx context.Context) string {
	git := exec.CommandContext(ctx, "git", "rev-parse", "--short", "HEAD")
	git.Dir = r.sourceDir
	out, _ := git.Output()
	return strings.TrimSpace(string(out))
}

// execute runs an item's command until it exits, times out or ctx is canceled. The command writes
// its files to the store directory.
func (r *runner) execute(ctx context.Context, it *workItem, store string, timeout time.Duration) series.Output {
	program, args := "assay", slices.Concat(it.Args, []string{"--json", "--jobs", strconv.Itoa(r.jobs), "--store", store})
	score := filepath.Join(store, "score")
	switch {
	case it.Stage == stageSystems: // the hunt measures how many clusters the machine sustains
		args = slices.Concat(it.Args, []string{"--json", "--out", store})
	case it.isHunt():
		args = slices.Concat(it.Args, []string{"--json", "--jobs", strconv.Itoa(r.jobs), "--out", store})
	case it.Stage == stageMutants:
		program, args = "mutants", slices.Concat(it.Args, []string{"-jobs", strconv.Itoa(r.jobs), "-out", score})
	}
	if it.rerunsPlans() {
		args = append(args, "--past", historyCopy(store))
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	if it.Limit > 0 { // unlike the timeout, this is no error
		defer time.AfterFunc(it.Limit, stop).Stop()
	}
	cmd := series.Command{
		Path: filepath.Join(r.binDir, program), Args: args, Dir: r.sourceDir, Env: r.env(),
		Timeout: timeout, Grace: r.grace, Isolate: true,
	}
	out := cmd.Run(ctx)
	it.Stopped = ctx.Err() != nil && !out.TimedOut
	if it.Stage == stageMutants {
		out.Stdout, _ = os.ReadFile(score + ".json") // Decode reports a missing score
	}
	return out
}

func (r *runner) env() []string { return []string{owner.ScopeEnv + "=" + r.scope} }

// historyCopy returns the temporary history file of the hunt that writes to dir.
func historyCopy(dir string) string { return filepath.Join(dir+".past", "past.json") }

// runItem runs an item and saves its result, which it returns even if that fails. past has the plans
// to rerun. If ctx is canceled, the result is nil unless it has a violation.
func (r *runner) runItem(ctx context.Context, st store, it *workItem, past *memory.History) (*result, error) {
	dir := st.path(it.dir())
	defer os.RemoveAll(filepath.Dir(historyCopy(dir)))
	if res := st.recoverKilled(ctx, it); res != nil {
		return res, st.saveResult(res)
	}
	err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755)) // discard the files of an interrupted attempt
	if err == nil && it.rerunsPlans() {
		err = past.Save(historyCopy(dir))
	}
	if err != nil {
		return nil, err
	}
	start := time.Now()
	budget, _ := time.ParseDuration(it.flagValue("--budget")) // only a hunt has one
	out := r.execute(ctx, it, dir, budget+stageByName(it.Stage).timeout)
	if mayHaveLeftovers := out.Exit < 0 || it.Stopped; mayHaveLeftovers && it.flagValue("--env") == stageDocker {
		r.removeContainers(ctx)
	}
	res := it.newResult(&out)
	st.salvage(res)
	if ctx.Err() != nil && !res.has(series.Fail) {
		return nil, nil
	}
	if it.Stage == stageMutants {
		r.repeatControlSeeds(ctx, res, dir)
	}
	st.identify(ctx, res)
	res.Seconds = time.Since(start).Seconds()
	return res, st.saveResult(res)
}

// repeatControlSeeds runs the seeds that failed on the unmodified broker again, because the
// mutation test keeps no run by which to identify them. A seed that now passes still counts.
func (r *runner) repeatControlSeeds(ctx context.Context, res *result, dir string) {
	for i := range res.Outcomes {
		if o := &res.Outcomes[i]; o.Kind == series.Fail {
			out := r.execute(ctx, &workItem{Args: o.RerunArgs}, dir, 5*time.Minute)
			if s, _ := out.Summary(); hasViolation(&s) {
				o.Runs = sliceIfNonEmpty(s.Run)
				o.Violations = o.Runs
			}
		}
	}
}

func (it *workItem) newResult(out *series.Output) *result {
	res := &result{Item: *it, Outcomes: it.parseOutcomes(out)}
	if h, err := it.decodeHunt(out); err == nil { // otherwise it is no hunt, or its outcome has the error
		res.recordHuntTotals(h)
	}
	if res.has(series.Error) {
		res.Log = out.Stderr[max(0, len(out.Stderr)-4000):]
	}
	return res
}

// removeContainers removes the containers that this nightly run's killed commands left. Errors are
// only logged, because leftover containers do not affect later runs.
func (r *runner) removeContainers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	// Without --env, clean would also delete the user's canary and evidence topics.
	clean := exec.CommandContext(ctx, filepath.Join(r.binDir, "assay"), "clean", "--env", "docker")
	clean.Env = append(clean.Environ(), r.env()...)
	if out, err := clean.CombinedOutput(); err != nil {
		fmt.Fprintf(os.Stderr, "assay clean: %v: %s\n", err, bytes.TrimSpace(out))
	}
}

// formatCounts counts the outcomes by kind, as in "19 clean, 1 guarantee violated".
func (r *result) formatCounts() string {
	counts := make(map[series.Outcome]int)
	for _, o := range r.Outcomes {
		counts[o.Kind]++
	}
	var all []string
	for _, k := range slices.SortedFunc(maps.Keys(counts), series.Outcome.Compare) {
		all = append(all, fmt.Sprintf("%d %s", counts[k], outcomeLabel(k)))
	}
	return strings.Join(all, ", ")
}
