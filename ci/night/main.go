package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/pflag"

	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/internal/process/listflag"
	"github.com/assay-project/assay/internal/trends/memory"
)

const usage = `Run the verification matrix, the mutants, and hunts in all modes within a time budget. See ci/README.md.

  ci/nightly [--budget 6h] [--shard i/n]   start a nightly run, or one shard of it
  ci/nightly --resume [--out DIR]          resume an interrupted run
  ci/nightly --merge DIR... [--out DIR]    merge the results of several shards

Exit codes (the first that applies):
  3  a test or job found a violation, even if every rerun passes or its command later crashed
  1  assay missed a mutant, a matrix row's expected anomaly or a finding; or a job, the harness
     or saving the results failed
  2  the run was interrupted; a shard, job or real system has no result; too many results were
     inconclusive; or no test passed
  0  passed

`

// options holds the command line flags.
type options struct {
	plan        plan
	out         string
	historyFile string
	jobsFile    string
	resume      bool
	merge       bool
	dirs        []string
	isFlagSet   func(flag string) bool
	runner      runner
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	exit, err := runCommand(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil && !errors.Is(err, pflag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "nightly:", err)
		exit = worseOutcome(series.OutcomeOf(exit), series.Error).Exit()
	}
	os.Exit(exit)
}

// runCommand starts, resumes or merges a nightly run, and prints its summary.
func runCommand(ctx context.Context, args []string, stdout io.Writer) (exit int, err error) {
	o, err := parseFlags(args)
	if err != nil {
		return 0, err
	}
	st := store(o.out)
	if err := os.MkdirAll(o.out, 0o755); err != nil {
		return 0, err
	}
	release, err := lockDir(o.out)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, release()) }()
	if o.merge {
		err = st.merge(ctx, o.dirs)
	} else {
		err = o.prepare(ctx, st)
	}
	if errors.Is(err, errNoShard) && o.jobsFile != "" { // the other jobs still have results
		return o.report(ctx, &plan{StartTime: time.Now().UTC(), Shards: 1}, nil, err, stdout)
	}
	if err != nil {
		return 0, err
	}
	p, done, err := st.load()
	if err != nil {
		return 0, err
	}
	return o.report(ctx, p, done, o.runRemaining(ctx, st, p, done), stdout)
}

// report writes and prints the summary. runErr is the error that ended the run early, or nil. The
// exit code is valid even with an error.
func (o *options) report(ctx context.Context, p *plan, done results, runErr error, stdout io.Writer) (exit int, err error) {
	st, s := store(o.out), summarize(p, done)
	s.addError(runErr)
	s.Replay = st.replayAdvice(done)
	if o.jobsFile != "" {
		jobs, err := readJobs(o.jobsFile, filepath.Join(o.runner.sourceDir, workflowFile))
		s.addError(err)
		s.addJobs(jobs)
		s.jobRuns = st.readJobRuns(ctx, s.Jobs, p.Commit)
	}
	s.addError(o.remember(ctx, s, done))
	markdown, err := s.write(st)
	fmt.Fprintln(stdout, markdown)
	if err != nil {
		return s.Exit(), err
	}
	fmt.Fprintf(stdout, "Full report: %s\nResult: %s (exit %d)\n", st.path("index.html"), outcomeLabel(s.Verdict()), s.Exit())
	return s.Exit(), nil
}

func parseFlags(args []string) (*options, error) {
	o := &options{runner: runner{grace: time.Minute}}
	fl := pflag.NewFlagSet("nightly", pflag.ContinueOnError)
	fl.SortFlags = false
	fl.Usage = func() { fmt.Fprint(os.Stderr, usage, fl.FlagUsages()) }
	now := time.Now().UTC()
	dateSeed := uint64(now.Year()*10000+int(now.Month())*100+now.Day()) * 1_000_000
	fl.DurationVar(&o.plan.Budget, "budget", fullBudget, "time budget of each shard; with less than 6h in total, the swarm gets most of it")
	shard := fl.String("shard", "1/1", "run only shard `i/n`; all shards need the same --budget, --seed, --systems and --past")
	fl.Uint64Var(&o.plan.Seed, "seed", dateSeed, "first swarm seed (default: derived from the date)")
	fl.IntVar(&o.plan.Seeds, "seeds", 0, "total swarm seeds across all modes and shards; 0: as many as fit the budget")
	fl.StringSliceVar(&o.plan.Systems, "systems", nil,
		"real `systems` to hunt on for a quarter of the budget: kafka, nats, rocketmq")
	fl.StringSliceVar(&o.plan.Accept, "accept", nil,
		"group `IDs` of --systems that do not fail the run, besides the known findings")
	fl.IntVar(&o.runner.jobs, "jobs", runtime.NumCPU(), "number of parallel runs, except on --systems")
	fl.StringVar(&o.out, "out", "", "output directory (default: nights/TIME)")
	fl.StringVar(&o.historyFile, "past", filepath.Join("nights", "past.json"),
		"`file` that stores earlier failures and the trend")
	fl.BoolVar(&o.resume, "resume", false, "resume the run in --out (default: the latest), or start it if there is none")
	fl.BoolVar(&o.merge, "merge", false, "merge the shard directories given as arguments")
	fl.StringVar(&o.jobsFile, "jobs-file", "", "also report the workflow's other jobs, from this `file` with GitHub's list of them")
	fl.StringVar(&o.runner.binDir, "bin", "bin", "directory with the assay and mutants binaries, inside the source tree")
	listflag.AcceptLines(fl)
	if err := fl.Parse(args); err != nil {
		return nil, err
	}
	o.isFlagSet, o.dirs = fl.Changed, fl.Args()
	part, err := series.ParseShard(*shard)
	if err != nil {
		return nil, err
	}
	p := &o.plan
	p.Shard, p.Shards = part.Index, part.Count
	switch {
	case p.Budget <= 0 || p.Seeds < 0 || o.runner.jobs < 1:
		return nil, errors.New("bad --budget, --jobs or --seeds (want a budget and jobs above 0, and no negative seeds)")
	case o.merge != (len(o.dirs) > 0):
		return nil, fmt.Errorf("unexpected arguments %q: only --merge takes directories", strings.Join(o.dirs, " "))
	case o.merge && o.resume:
		return nil, errors.New("--merge and --resume are mutually exclusive: resume the shard, then merge")
	}
	if err := p.checkSystems(); err != nil {
		return nil, err
	}
	if o.out == "" {
		o.out = filepath.Join("nights", now.Format("20060102T150405Z"))
		if all, _ := filepath.Glob(filepath.Join("nights", "*", "plan.json")); o.resume && len(all) > 0 {
			o.out = filepath.Dir(all[len(all)-1])
		}
	}
	var errs [2]error
	o.out, errs[0] = filepath.Abs(o.out)
	o.runner.binDir, errs[1] = filepath.Abs(o.runner.binDir)
	o.runner.sourceDir = filepath.Dir(o.runner.binDir)
	return o, errors.Join(errs[:]...)
}

// prepare creates the plan of the nightly run in st, or checks that the run can be resumed.
func (o *options) prepare(ctx context.Context, st store) error {
	switch p, _, err := st.load(); {
	case errors.Is(err, fs.ErrNotExist):
		return series.WriteJSON(st.path("plan.json"), o.newPlan(ctx))
	case err != nil:
		return err
	case !o.resume:
		return fmt.Errorf("%s already contains a nightly run: give --resume to continue it, or another --out", st)
	default:
		return o.checkResumable(ctx, p)
	}
}

// runRemaining runs the unfinished work items, and adds their results to done.
func (o *options) runRemaining(ctx context.Context, st store, p *plan, done results) error {
	if p.Finished || p.Shard == 0 {
		return nil
	}
	if err := o.runner.snapshotBinaries(st.path(binariesDir)); err != nil {
		return err
	}
	o.runner.scope = fmt.Sprintf("night-%d-%d", p.StartTime.UnixNano(), p.Shard)
	if _, unavailable := p.Unavailable[stageDocker]; o.resume && !unavailable {
		o.runner.removeContainers(ctx)
	}
	for ctx.Err() == nil {
		it, ok := p.nextItem(done)
		if !ok {
			p.Finished = true
			return errors.Join(series.WriteJSON(st.path("plan.json"), p), st.pruneBinaries(done))
		}
		r, err := o.runner.runItem(ctx, st, &it, p.historyFor(&it, done))
		if r == nil { // --resume will repeat this item
			return err
		}
		done[it.ID] = *r
		fmt.Fprintf(os.Stderr, "%8v  %-40s %s\n", done.elapsed("").Round(time.Second), it.ID, r.formatCounts())
		if err != nil {
			return err
		}
	}
	return nil
}

// newPlan creates the plan of a new nightly run, and detects the stages that this machine cannot
// run.
func (o *options) newPlan(ctx context.Context) *plan {
	p := o.plan
	p.StartTime, p.Unavailable = time.Now().UTC(), make(map[string]string)
	p.Schedule = scheduleFor(p.Budget, p.Shards)
	history, warning := memory.Load(o.historyFile)
	p.History, p.HistoryWarning = *history, warning
	if reason := dockerProblem(ctx, time.Minute); reason != "" {
		p.Unavailable[stageDocker] = reason
	}
	if reason := o.runner.unsupportedReason(ctx, stageLinux); reason != "" {
		p.Unavailable[stageLinux] = reason
	}
	if _, err := os.Stat(filepath.Join(o.runner.sourceDir, "ci", "mutants")); err != nil {
		p.Unavailable[stageMutants] = "the source tree is unavailable"
	}
	p.Commit = o.runner.headCommit(ctx)
	for it := range systemItems(&p, nil) {
		if p.unavailableReason(&it) == "" { // download the server outside its hunt's budget; the hunt reports any error
			o.runner.probe(ctx, "--env", stageLinux, "--target", it.flagValue("--target"))
		}
	}
	return &p
}

// A machine may lack Docker, but a daemon that hangs makes the run incomplete.
const (
	dockerMissing = "Docker is unavailable"
	dockerHangs   = "the Docker daemon does not respond"
)

// dockerProblem returns why Docker cannot be used, or "" if it can.
func dockerProblem(ctx context.Context, timeout time.Duration) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout) // --resume reuses the answer
	defer cancel()
	switch err := exec.CommandContext(ctx, "docker", "info").Run(); {
	case err == nil:
		return ""
	case ctx.Err() != nil:
		return dockerHangs
	}
	return dockerMissing
}

// checkResumable returns an error if the commit or an explicit flag differs from the stored plan.
func (o *options) checkResumable(ctx context.Context, p *plan) error {
	if commit := o.runner.headCommit(ctx); commit != p.Commit && !p.Finished && p.Shard != 0 {
		return fmt.Errorf("the run in %s tests commit %s, but the sources are at %s: check out the tested commit to resume",
			o.out, p.Commit, commit)
	}
	for flag, same := range map[string]bool{
		"budget": o.plan.Budget == p.Budget, "seed": o.plan.Seed == p.Seed, "seeds": o.plan.Seeds == p.Seeds,
		"shard":   o.plan.Shard == p.Shard && o.plan.Shards == p.Shards,
		"systems": slices.Equal(o.plan.Systems, p.Systems), "accept": slices.Equal(o.plan.Accept, p.Accept),
	} {
		if o.isFlagSet(flag) && !same {
			return fmt.Errorf("the run in %s was started with a different --%s: omit the flag to resume", o.out, flag)
		}
	}
	return nil
}
