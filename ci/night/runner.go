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
)

// runner executes work items. Each item is one command of the nightly run, such as a shard of
// `assay matrix` or a hunt (a search for bugs with `assay hunt`).
type runner struct {
	sourceDir string        // root of the source tree
	binDir    string        // contains the assay and mutants binaries
	jobs      int           // parallel runs within one command
	grace     time.Duration // delay between interrupting and killing a command
}

// snapshotBinaries links or copies the binaries into dir and uses them from there, so that a
// rebuild cannot change the version under test.
func (r *runner) snapshotBinaries(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, name := range []string{"assay", "mutants"} {
		from, to := filepath.Join(r.binDir, name), filepath.Join(dir, name)
		if _, err := os.Lstat(to); err == nil { // a resumed run already has the binary
			continue
		}
		if err := os.Link(from, to); err == nil {
			continue
		}
		b, err := os.ReadFile(from) // hard links do not work across file systems
		if err == nil {
			err = errors.Join(series.WriteFile(to, b), os.Chmod(to, 0o755))
		}
		if err != nil {
			return err
		}
	}
	r.binDir = dir
	return nil
}

// unsupportedReason returns why assay rejects an environment on this machine, or "" if it is
// supported. A run that starts and then fails counts as supported, so that the matrix reports the
// failure.
func (r *runner) unsupportedReason(ctx context.Context, env string) string {
	store, err := os.MkdirTemp("", "assay-night-")
	if err != nil {
		return ""
	}
	defer os.RemoveAll(store)
	out := r.execute(ctx, &workItem{Args: []string{"run", "--env", env, "--time", "1s"}}, store, 5*time.Minute)
	if s, _ := out.Summary(); s.Run == "" && slices.Contains(s.Reasons, judge.ReasonUnsupported) {
		return s.Error
	}
	return ""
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
	cmd := series.Command{
		Path: filepath.Join(r.binDir, program), Args: args, Dir: r.sourceDir,
		Timeout: timeout, Grace: r.grace, Isolate: true,
	}
	out := cmd.Run(ctx)
	if it.Stage == stageMutants {
		out.Stdout, _ = os.ReadFile(score + ".json") // Decode reports a missing score
	}
	return out
}

// runItem runs an item and saves its result. If ctx is canceled, it saves nothing and returns nil.
func (r *runner) runItem(ctx context.Context, st store, it *workItem) (*result, error) {
	runs := st.path(it.dir())
	if res := it.recoverInterruptedHunt(runs); res != nil {
		return res, st.saveResult(res)
	}
	if err := errors.Join(os.RemoveAll(runs), os.MkdirAll(runs, 0o755)); err != nil { // discard the files of an interrupted attempt
		return nil, err
	}
	start := time.Now()
	budget, _ := time.ParseDuration(it.flagValue("--budget")) // only a hunt has one
	out := r.execute(ctx, it, runs, budget+stageByName(it.Stage).timeout)
	if ctx.Err() != nil {
		return nil, nil
	}
	if out.Exit < 0 && it.flagValue("--env") == "docker" {
		r.removeContainers(ctx)
	}
	res := it.newResult(&out, time.Since(start))
	return res, st.saveResult(res)
}

func (it *workItem) newResult(out *series.Output, elapsed time.Duration) *result {
	res := &result{Item: *it, Seconds: elapsed.Seconds(), Outcomes: it.parseOutcomes(out)}
	res.recordHuntTotals(out)
	if slices.ContainsFunc(res.Outcomes, func(o outcome) bool { return o.Kind == series.Error }) {
		res.Log = out.Stderr[max(0, len(out.Stderr)-4000):]
	}
	return res
}

// removeContainers removes the containers of killed runs. Errors are only logged, because leftover
// containers do not affect later runs.
func (r *runner) removeContainers(ctx context.Context) {
	// Without --env, clean would also delete the user's canary and evidence topics.
	clean := exec.CommandContext(ctx, filepath.Join(r.binDir, "assay"), "clean", "--env", "docker")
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
