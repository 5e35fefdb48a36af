package hunt

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/nemesis"
)

// fakeSystem creates clusters that run in a synctest bubble, but that the hunt treats as real-time
// clusters. In a faulty cluster, a kill loses data.
type fakeSystem struct {
	faulty           int64                                   // the first this many clusters have the bug
	options          func(cluster int64) fakecluster.Options // adds bugs to the n-th cluster; may be nil
	permitted        contract.Rule                           // replaces the exemptions of the guarantee; may be nil
	snapshot         func() error                            // nil: the nodes take no snapshots
	hasDiskSteps     bool
	startDelay       time.Duration
	closeErr         error
	startErr         error
	created, running atomic.Int64
}

type fakeCluster struct {
	*fakecluster.Cluster
	faulty bool
}

func (c fakeCluster) Kill(ctx context.Context, id harness.NodeID) (harness.Effect, error) {
	if c.faulty {
		return c.CutPower(ctx, id)
	}
	return c.Cluster.Kill(ctx, id)
}

type snapshottingCluster struct {
	fakeCluster
	snapshot func() error
}

func (c snapshottingCluster) Snapshot(context.Context, harness.NodeID) error { return c.snapshot() }

func (s *fakeSystem) withCapabilities(c fakeCluster) harness.Cluster {
	if s.hasDiskSteps {
		return steppingCluster{c, new(atomic.Value)}
	}
	if s.snapshot == nil {
		return c
	}
	return snapshottingCluster{c, s.snapshot}
}

func (s *fakeSystem) newCluster(cfg experiment.ClusterConfig) (harness.Cluster, func() error, error) {
	copies := min(2, cfg.Config.Nodes) // as the safest settings guarantee
	c := fakeCluster{Cluster: fakecluster.New(fakecluster.Options{Latency: time.Millisecond, MinRunning: copies}, cfg.Config.Nodes)}
	if cfg.Run == nil {
		return s.withCapabilities(c), nil, nil
	}
	number := s.created.Add(1)
	c.faulty = number <= s.faulty
	if s.options != nil {
		o := s.options(number)
		o.Latency, o.MinRunning = max(o.Latency, time.Millisecond), copies
		c.Cluster = fakecluster.New(o, cfg.Config.Nodes)
	}
	s.running.Add(1)
	time.Sleep(s.startDelay)
	return s.withCapabilities(c), func() error { s.running.Add(-1); return s.closeErr }, s.startErr
}

func (s *fakeSystem) catalog() experiment.Catalog {
	c := experiment.Standard()
	c.Environments, c.Workloads = []experiment.Environment{{Name: "fake", New: s.newCluster}}, c.Workloads[:1]
	c.Faults = slices.DeleteFunc(c.Faults, func(k nemesis.Kind) bool { return k.Name != "kill" && k.Name != "pause" })
	for i := range c.Workloads[0].Options {
		c.Workloads[0].Options[i].Swarm = nil
	}
	for i := range c.Targets[0].Options {
		c.Targets[0].Options[i].Swarm = nil
	}
	c.Targets[0].Modes[0].Setups = nil
	if promise := c.Targets[0].Promise; s.permitted != nil {
		c.Targets[0].Promise = func(cfg target.Config) (contract.Promise, error) {
			p, err := promise(cfg)
			p.Permitted = s.permitted
			return p, err
		}
	}
	return c
}

func testOptions(t *testing.T) Options {
	s := experiment.Default()
	s.Env, s.Seed, s.Rate, s.Clients, s.Time = "fake", 1, 20, 4, 20*time.Second
	s.Waive = []string{"fsync", "group-commit", "failed-sync", "replication", "fresh-reads"} // kills and pauses cannot test them
	return Options{Spec: s, Modes: []string{"master-slave"}, Budget: 5 * time.Minute, Jobs: 1, Out: filepath.Join(t.TempDir(), "out")}
}

// runHunt runs a hunt that is interrupted after the given time, and checks the invariants of every
// hunt.
func (s *fakeSystem) runHunt(t *testing.T, o Options, interrupt time.Duration) (r *Result) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), interrupt)
		defer cancel()
		start := time.Now()
		o.Log = func(line string) { t.Log(time.Since(start), line) }
		var err error
		r, err = Run(ctx, s.catalog(), o)
		require.NoError(t, err)
		require.LessOrEqual(t, time.Since(start), o.Budget)
	})
	require.Zero(t, s.running.Load())
	require.NoDirExists(t, filepath.Join(o.Out, workDir))
	var saved Result
	require.NoError(t, series.ReadJSON(filepath.Join(o.Out, ResultFile), &saved))
	require.Equal(t, r.Text(), saved.Text())
	return r
}

func readFile(t *testing.T, path ...string) string {
	b, err := os.ReadFile(filepath.Join(path...))
	require.NoError(t, err)
	return string(b)
}

func TestFailureIsShrunkReportedAndAccepted(t *testing.T) {
	o := testOptions(t)
	o.Seeds, o.Budget = 1, time.Hour
	r := (&fakeSystem{faulty: 1000}).runHunt(t, o, time.Hour)
	require.Equal(t, judge.ExitInvalid, r.Exit, r.Text())
	require.Len(t, r.Groups, 1, "one bug")
	g := r.Groups[0]
	require.NotNil(t, g.Original, readFile(t, o.Out, g.Report))
	require.Less(t, g.Reproducer.Faults, g.Original.Faults)
	require.Positive(t, g.Reproducer.Recurred)
	require.Equal(t, totalReruns, g.Reproducer.Reruns)
	require.Equal(t, g.Original.planText, readFile(t, o.Out, g.ID, "original-plan.yaml"))
	require.Equal(t, g.ID+"/run", g.Original.Run)
	require.Regexp(t, `--set flush=sync .*--plan plan.yaml`, g.Reproducer.Command)
	require.Contains(t, readFile(t, o.Out, g.Report), g.Reproducer.Command)
	require.Regexp(t, `From [\d.]+ s to [\d.]+ s: \*\*kill n\d`, readFile(t, o.Out, g.Report))
	require.NotContains(t, readFile(t, o.Out, g.Reproducer.Run, "verdict.json"), "/"+workDir)
	require.Regexp(t, `s directory\n\S+ run [^<]* --plan \. `, readFile(t, o.Out, g.Reproducer.Run, "report.html"))

	o.Out, o.Accept = t.TempDir(), g.Accept
	r = (&fakeSystem{faulty: 1000}).runHunt(t, o, time.Hour)
	require.Equal(t, judge.ExitValid, r.Exit, r.Text())
	require.True(t, r.Groups[0].Accepted)
	var junit strings.Builder
	require.NoError(t, r.JUnit(&junit))
	require.Contains(t, junit.String(), `failures="0" errors="0" skipped="1"`)
}

func TestFailureThatNeverRecursIsReported(t *testing.T) {
	o := testOptions(t)
	o.Budget = 3 * time.Minute
	o.Seeds = 1000
	r := (&fakeSystem{faulty: 1}).runHunt(t, o, time.Hour)
	require.Equal(t, judge.ExitInvalid, r.Exit, r.Text())
	require.Contains(t, readFile(t, o.Out, r.Groups[0].Report), "recurred in 0 of ")
	require.Greater(t, r.SearchMS, r.InvestigationMS)
	require.Equal(t, r.Runs.Total, strings.Count(readFile(t, o.Out, runsFile), "\n"))
}

func TestInterruptKeepsTheResults(t *testing.T) {
	o := testOptions(t)
	r := (&fakeSystem{faulty: 1000}).runHunt(t, o, time.Minute)
	require.True(t, r.Interrupted)
	require.Equal(t, judge.ExitInvalid, r.Exit)
	require.FileExists(t, filepath.Join(o.Out, r.Groups[0].Report))
	require.Equal(t, judge.ExitUnknown, new(fakeSystem).runHunt(t, testOptions(t), time.Minute).Exit)
}

func TestServerThatNeverStartsEndsTheHunt(t *testing.T) {
	o := testOptions(t)
	r := (&fakeSystem{startErr: errors.New("<script>bad flag")}).runHunt(t, o, time.Hour)
	require.Equal(t, judge.ExitError, r.Exit)
	require.Len(t, r.Problems, 1)
	require.Equal(t, maxInitialErrors, r.Problems[0].Count)
	require.Contains(t, readFile(t, o.Out, IndexFile), "&lt;script&gt;bad flag")
	require.NotContains(t, readFile(t, o.Out, IndexFile), "<script")
}

func TestHungRunFailsTheHunt(t *testing.T) {
	trials.Integration(t, "long hunts")
	o := testOptions(t)
	o.Seeds, o.Budget = 1, time.Hour
	r := (&fakeSystem{startDelay: 2 * hangTimeout}).runHunt(t, o, time.Hour)
	require.Equal(t, judge.ExitError, r.Exit)
	require.Contains(t, r.Problems[0].Why, "did not end within")
}

func TestBadInputStartsNothing(t *testing.T) {
	used := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(used, IndexFile), []byte("mine"), 0o644))
	for want, change := range map[string]func(*Options){
		"is not empty":     func(o *Options) { o.Out = used },
		"not a directory":  func(o *Options) { o.Out = filepath.Join(used, IndexFile) },
		"destroys data":    func(o *Options) { o.Spec.Env = experiment.EnvExternal },
		"too short":        func(o *Options) { o.Budget = 5 * time.Second },
		"unknown mode":     func(o *Options) { o.Modes = []string{"isr", "raft"} },
		"unknown workload": func(o *Options) { o.Workloads = []string{"logs"} },
		"unknown finding":  func(o *Options) { o.Accept = []string{"stall"} },
		"no signature":     func(o *Options) { o.Accept = []string{"nats-4162"} },
		"has no option":    func(o *Options) { o.Spec.Options = map[string]string{"flsh": "sync"} },
		"--mode isr": func(o *Options) {
			o.Modes, o.Spec.Options = append(o.Modes, "isr"), map[string]string{"replication": "sync"}
		},
	} {
		o, s := testOptions(t), new(fakeSystem)
		out := o.Out
		change(&o)
		_, err := Run(t.Context(), s.catalog(), o)
		require.ErrorContains(t, err, want)
		require.Zero(t, s.created.Load())
		require.NoDirExists(t, out)
	}
	require.Equal(t, "mine", readFile(t, used, IndexFile))
}

func TestVerdictNeedsConclusiveRuns(t *testing.T) {
	for runs, want := range map[Counts]int{
		{}:                                 judge.ExitUnknown,
		{Total: 2, Valid: 1, Unknown: 1}:   judge.ExitUnknown,
		{Total: 3, Valid: 2, Unknown: 1}:   judge.ExitValid,
		{Total: 2, Valid: 1, Permitted: 1}: judge.ExitPermitted,
	} {
		r := Result{Finished: true, Runs: runs}
		r.setVerdict(nil)
		require.Equal(t, want, r.Exit, runs)
		require.Equal(t, runs.Unknown > 0, strings.Contains(r.headline(), "had no verdict"), runs)
	}
}

func TestShardsShareNoSeed(t *testing.T) {
	seen := make(map[uint64]bool)
	for index := 1; index <= 3; index++ {
		for i := range 20 {
			seen[shardSeed(uint64(5*index), series.Shard{Index: index, Count: 3}, i)] = true
		}
	}
	require.Len(t, seen, 60)
	require.EqualValues(t, 9, shardSeed(7, series.Shard{}, 2))
}

func TestNeverReachedSpansWorkloads(t *testing.T) {
	log := &Configuration{Mode: "m", Workload: "log", Runs: Counts{Valid: 1}, Coverage: newCoverage()}
	queue := &Configuration{Mode: "m", Workload: "queue", Runs: Counts{Unknown: 1}, Coverage: newCoverage()}
	log.Coverage.add(&judge.Summary{
		Covered:  &judge.Covered{Reachable: []string{"a", "b", "c"}, Reached: []string{"a"}},
		Episodes: []judge.EpisodeRecord{{Scenario: "done", TookPlace: true}, {Scenario: "done"}, {Scenario: "missed"}},
	}, false)
	queue.Coverage.add(&judge.Summary{Covered: &judge.Covered{Reached: []string{"a", "b"}}}, false)
	r := Result{Configurations: []*Configuration{log, queue}}
	require.Equal(t, map[string]int{"a": 2, "b": 1}, r.reachedCombinations("m"))
	require.Equal(t, []Gap{
		{"workload", "m", "queue", "no conclusive run"}, {"scenario", "m", "missed", ""}, {"combination", "m", "c", ""},
	}, r.coverageGaps())
}

func TestServerTextStaysTextInMarkdown(t *testing.T) {
	var m markdown
	m.linef("**%s**", "<b>[a](b)\n# _x_ sync_interval|\x1b")
	m.codeBlock("```", "a\nb")
	require.Equal(t, `**\<b\>\[a\](b) \# \_x\_ sync_interval\| **`+"\n\n````\n```\na b\n````\n", m.String())
}
