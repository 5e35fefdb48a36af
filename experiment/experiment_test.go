package experiment

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
)

// acks=1 guarantees only the leader's append, so having fewer replicas than configured is not a
// violation.
func TestGuaranteedReplicasDependOnAcks(t *testing.T) {
	for acks, want := range map[string]int{"all": 2, "1": 1, "0": 1} {
		s := Default()
		s.Options = map[string]string{"replication": "sync", "copies": "2", "acks": acks}
		p, err := Standard().prepare(s)
		require.NoError(t, err)
		_, terms := p.guarantee.After(contract.Facts{})
		require.Equal(t, contract.Terms{KeepsOffsets: 7 * 24 * time.Hour, Groups: 1, Copies: want, NoAcks: acks == "0", AckersServe: acks == "all", LinearReads: acks == "all", NeverPanics: true}, terms, "acks=%s", acks)
	}
}

func TestMain(m *testing.M) {
	sim.ChildMain(catalogWithBug(os.Getenv(bugEnvVar)).SimHandlers())
	os.Exit(m.Run())
}

func TestValidate(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Spec)
		want   string // empty: valid
	}{
		"default":             {func(*Spec) {}, ""},
		"docker":              {func(s *Spec) { s.Env = EnvDocker; s.Nemesis = []string{"kill", "partition", "pause"} }, ""},
		"every sim fault":     {func(s *Spec) { s.Nemesis = []string{"power:leader", "fsync", "full", "corrupt", "wipe", "promote"} }, ""},
		"env":                 {func(s *Spec) { s.Env = "moon" }, `unknown environment "moon" (want sim, docker, local, linux or external)`},
		"mode":                {func(s *Spec) { s.Mode = "paxos" }, "master-slave"},
		"nodes":               {func(s *Spec) { s.Nodes = 65 }, "1 to 64"},
		"target":              {func(s *Spec) { s.Target = "kafka" }, `unknown target "kafka" (want reference`},
		"workload":            {func(s *Spec) { s.Workload = "queue" }, `unknown workload "queue" (want log`},
		"unknown option":      {func(s *Spec) { s.Options = map[string]string{"min.insync.replicas": "2"} }, "no option"},
		"batch":               {func(s *Spec) { s.Options = map[string]string{"batch": "0"} }, `batch="0"`},
		"option value":        {func(s *Spec) { s.Options = map[string]string{"flush": "often"} }, "want async"},
		"copies beyond nodes": {func(s *Spec) { s.Options = map[string]string{"replication": "sync", "copies": "4"} }, "copies=4"},
		"groups":              {func(s *Spec) { s.Nodes = 4; s.Options = map[string]string{"groups": "2"} }, ""},
		"fault":               {func(s *Spec) { s.Nemesis = []string{"meteor"} }, "unknown fault"},
		"role":                {func(s *Spec) { s.Nemesis = []string{"kill:president"} }, "unknown role"},
		"minority of two":     {func(s *Spec) { s.Nodes = 2; s.Nemesis = []string{"kill:minority"} }, "minority"},
		"partition of one":    {func(s *Spec) { s.Nodes = 1; s.Nemesis = []string{"partition"} }, ""},
		"ring of one":         {func(s *Spec) { s.Nodes = 1; s.Nemesis = []string{"partition/ring"} }, "--env sim"},
		"local has no power":  {func(s *Spec) { s.Env = EnvLocal; s.Nemesis = []string{"power"} }, "--env local"},
		"local has no fsync":  {func(s *Spec) { s.Env = EnvLocal; s.Nemesis = []string{"fsync"} }, "--env local"},
		"time too short":      {func(s *Spec) { s.Time = 5 * time.Second; s.Nemesis = []string{"kill", "wipe"} }, "too short"},
		"interval too short":  {func(s *Spec) { s.Interval = time.Second; s.Nemesis = []string{"slow"} }, "too short"},
		"time":                {func(s *Spec) { s.Time = time.Millisecond }, "--time"},
		"rate":                {func(s *Spec) { s.Rate = 1e9 }, "--rate"},
		"clients":             {func(s *Spec) { s.Clients = -1 }, "--clients"},
		"interval":            {func(s *Spec) { s.Interval = 0 }, "--interval"},
		"check timeout":       {func(s *Spec) { s.CheckTimeout = -1 }, "--check-timeout"},
		"keep":                {func(s *Spec) { s.Keep = "" }, "--keep"},
		"store":               {func(s *Spec) { s.Store = "" }, "--store"},
		"plan with nemesis":   {func(s *Spec) { s.Plan.Plan = &harness.Plan{}; s.Nemesis = []string{"kill"} }, "omit --nemesis"},
		"plan with unknown fault": {func(s *Spec) {
			s.Plan.Plan = &harness.Plan{Strikes: []harness.Strike{{ID: 1, Fault: "meteor", For: 1}}}
		}, "meteor"},
	} {
		t.Run(name, func(t *testing.T) {
			s := Default()
			c.change(&s)
			err := Standard().Validate(s)
			if c.want == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorContains(t, err, c.want)
			require.NotContains(t, err.Error(), "\n")
		})
	}
}

func TestInvalidSpecCreatesNoFiles(t *testing.T) {
	s := Default()
	s.Store = filepath.Join(t.TempDir(), "runs")
	s.Nodes = 0
	_, err := Standard().Run(t.Context(), s, Hooks{})
	require.Error(t, err)
	_, err = Standard().runSeeds(t.Context(), s, Seeds{N: 2, Jobs: 1}, Hooks{})
	require.Error(t, err)
	_, err = Standard().runSeeds(t.Context(), Default(), Seeds{N: 0, Jobs: 1}, Hooks{})
	require.Error(t, err)
	require.NoDirExists(t, s.Store)
}

func TestReproduceCommand(t *testing.T) {
	s := Default()
	s.Seed = 7
	require.Equal(t, "assay run --seed 7", s.command(Standard()))
	s.Env, s.Nodes, s.Time, s.Interval = EnvDocker, 2, 90*time.Second, 1500*time.Millisecond
	s.Options = map[string]string{"replication": "sync", "copies": "2"}
	s.Nemesis = []string{"partition:leader/alone/with-clients", "kill"}
	s.Store = "my runs/it's"
	require.Equal(t, `assay run --env docker --set copies=2 --set replication=sync --nodes 2 --nemesis partition:leader/alone/with-clients,kill`+
		` --time 90s --interval 1.5s --store 'my runs/it'\''s' --seed 7 --seeds 3`, s.command(Standard(), "--seeds", "3"))
}

func shortSpec(t *testing.T) Spec {
	s := Default()
	s.Store, s.Time, s.Interval, s.Seed = t.TempDir(), 5*time.Second, 2500*time.Millisecond, 3
	s.Nemesis = []string{"none"}
	return s
}

func TestManifestIsWrittenBeforeRun(t *testing.T) {
	s := shortSpec(t)
	s.Keep, s.Nemesis = KeepAlways, []string{"kill"}
	var before harness.Manifest
	res, err := Standard().Run(t.Context(), s, Hooks{Version: "v1", Started: func(run *histories.Run) {
		require.NoError(t, run.ReadJSON(histories.ManifestFile, &before))
		require.NoFileExists(t, run.HistoryPath())
	}})
	require.NoError(t, err)
	require.Equal(t, "v1", before.Versions.Assay)
	require.Equal(t, "sync", before.Options["replication"], "effective options, defaults included")
	require.NotEmpty(t, before.Plan.Strikes)
	require.Equal(t, res.Summary.Reproduce, before.Reproduce)
	require.EqualValues(t, 3, before.Seed)

	// The saved verdict matches the returned one, and a second check gives the same result.
	var written struct{ Summary judge.Summary }
	b, err := os.ReadFile(filepath.Join(res.Summary.Run, histories.VerdictFile))
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(b, &written))
	require.Equal(t, res.Summary.Verdict, written.Summary.Verdict)
	rechecked, err := Standard().Judge(t.Context(), res.Summary.Run, JudgeOptions{})
	require.NoError(t, err)
	require.Equal(t, res.Summary.Exit, rechecked.Summary.Exit)
	require.Equal(t, res.Summary.Ops, rechecked.Summary.Ops)
}

func TestValidRunIsRemovedUnlessKeepAlways(t *testing.T) {
	s := shortSpec(t)
	res, err := Standard().Run(t.Context(), s, Hooks{})
	require.NoError(t, err)
	require.Equal(t, 0, res.Summary.Exit, res.Why())
	require.True(t, res.Removed)
	require.NoDirExists(t, res.Summary.Run)
	s.Keep = KeepAlways
	res, err = Standard().Run(t.Context(), s, Hooks{})
	require.NoError(t, err)
	require.FileExists(t, filepath.Join(res.Summary.Run, histories.ReportFile))
}

// A failure to save the result appears both in the verdict and in the error that Run returns.
func TestReportWriteFailureIsAnError(t *testing.T) {
	s := shortSpec(t)
	s.Keep = KeepAlways
	block := Hooks{Started: func(run *histories.Run) { require.NoError(t, os.MkdirAll(filepath.Join(run.ReportPath(), "x"), 0o755)) }}
	res, err := Standard().Run(t.Context(), s, block)
	require.ErrorContains(t, err, "writing the report")
	require.Equal(t, judge.ExitError, res.Summary.Exit)
	require.Equal(t, "error", res.Summary.Verdict)
	require.Contains(t, res.Summary.Error, "writing the report")
	require.True(t, res.NoReport)
}

// With acks=0, no send is ever acknowledged, so missing acknowledgements are no evidence of a
// stall.
func TestAcksZeroIsNotAStall(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	s := shortSpec(t)
	s.Options = map[string]string{"acks": "0"}
	s.Time = 15 * time.Second
	res, err := Standard().Run(t.Context(), s, Hooks{})
	require.NoError(t, err)
	require.Equal(t, judge.ExitUnknown, res.Summary.Exit, res.Why())
	require.Empty(t, res.Summary.Anomalies)
}

// Without a Docker engine, nothing is started or written.
func TestUnreachableDockerFailsEarly(t *testing.T) {
	t.Setenv("DOCKER_HOST", "unix:///nowhere/docker.sock")
	s := shortSpec(t)
	s.Env = EnvDocker
	res, err := Standard().Run(t.Context(), s, Hooks{})
	require.Nil(t, res)
	require.ErrorContains(t, err, "cannot reach the Docker engine at unix:///nowhere/docker.sock")
	_, err = Standard().runSeeds(t.Context(), s, Seeds{N: 3, Jobs: 1}, Hooks{})
	require.ErrorContains(t, err, "cannot reach the Docker engine")
	left, err := filepath.Glob(filepath.Join(s.Store, "*"))
	require.NoError(t, err)
	require.Empty(t, left)
}

// The partial history of an interrupted run is checked, and its verdict is at best unknown.
func TestInterruptedRunIsInconclusive(t *testing.T) {
	s := shortSpec(t)
	s.Time = time.Hour
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan struct{})
	res, err := Standard().Run(ctx, s, Hooks{Started: func(run *histories.Run) {
		go func() {
			defer close(done)
			for { // wait for the first successful operation
				if h, err := os.ReadFile(run.HistoryPath()); err == nil && bytes.Contains(h, []byte(`"type":"ok"`)) {
					cancel()
					return
				}
				select {
				case <-time.After(time.Millisecond):
				case <-t.Context().Done():
					return
				}
			}
		}()
	}})
	<-done
	require.NoError(t, err)
	require.True(t, res.Summary.Interrupted)
	require.Equal(t, judge.ExitUnknown, res.Summary.Exit)
	require.Positive(t, res.Summary.Ops.OK)
	require.DirExists(t, res.Summary.Run)
}

// A killed run leaves a truncated history, which can still be checked.
func TestTornHistoryCanBeChecked(t *testing.T) {
	s := shortSpec(t)
	s.Keep = KeepAlways
	res, err := Standard().Run(t.Context(), s, Hooks{})
	require.NoError(t, err)
	run, err := histories.OpenRun(res.Summary.Run)
	require.NoError(t, err)
	b, err := os.ReadFile(run.HistoryPath())
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(run.HistoryPath(), b[:len(b)/2], 0o644))
	require.NoError(t, os.Remove(run.Path(histories.VerdictFile)))
	rechecked, err := Standard().Judge(t.Context(), run.Dir(), JudgeOptions{})
	require.NoError(t, err)
	require.Equal(t, judge.ExitUnknown, rechecked.Summary.Exit)
	require.NotEmpty(t, rechecked.Warnings)
	_, err = Standard().ReadVerdict(t.Context(), run.Dir(), JudgeOptions{})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(run.Path(histories.ManifestFile), []byte(`{"format":99}`), 0o644))
	_, err = Standard().Judge(t.Context(), run.Dir(), JudgeOptions{})
	require.ErrorContains(t, err, "format 99")
}

func TestMergeSummariesKeepsWorstVerdict(t *testing.T) {
	s := Default()
	summary := func(exit int, classes ...checker.Class) judge.Summary {
		sum := judge.Summary{Exit: exit, Verdict: judge.VerdictName(exit), Ops: histories.OpCounts{OK: 10, Weak: 1}, VirtualMS: 5}
		for _, c := range classes {
			sum.Anomalies = append(sum.Anomalies, judge.AnomalySummary{Class: c, Count: 2, Permitted: exit == judge.ExitPermitted, Explanation: "why"})
		}
		if exit == judge.ExitUnknown {
			sum.Unknown = []string{"idle"}
		}
		return sum
	}
	for name, c := range map[string]struct {
		all  []judge.Summary
		exit int
	}{
		"none":                    {nil, judge.ExitUnknown},
		"valid":                   {[]judge.Summary{summary(0), summary(0)}, judge.ExitValid},
		"permitted over valid":    {[]judge.Summary{summary(0), summary(4, checker.LostWrite)}, judge.ExitPermitted},
		"unknown over permitted":  {[]judge.Summary{summary(2), summary(4)}, judge.ExitUnknown},
		"invalid over unknown":    {[]judge.Summary{summary(2), summary(3, checker.Phantom), summary(4, checker.LostWrite)}, judge.ExitInvalid},
		"error over everything":   {[]judge.Summary{summary(3), summary(1), summary(0)}, judge.ExitError},
		"invalid after permitted": {[]judge.Summary{summary(4, checker.LostWrite), summary(3, checker.LostWrite, checker.Phantom)}, judge.ExitInvalid},
	} {
		t.Run(name, func(t *testing.T) {
			sum := mergeSummaries(&s, c.all, "again")
			require.Equal(t, c.exit, sum.Exit)
			require.Equal(t, judge.VerdictName(c.exit), sum.Verdict)
			require.EqualValues(t, 10*len(c.all), sum.Ops.OK)
			require.Len(t, sum.Seeds, len(c.all))
			require.Equal(t, "again", sum.Reproduce)
			for i := 1; i < len(sum.Anomalies); i++ {
				require.False(t, sum.Anomalies[i-1].Permitted && !sum.Anomalies[i].Permitted, "violations must precede allowed anomalies")
			}
		})
	}
}

func TestReadPlan(t *testing.T) {
	dir := t.TempDir()
	plan := `{"seed":1,"strikes":[{"id":1,"fault":"kill","at_ns":1000000000,"for_ns":1000000000,"pick":5}]}`
	for name, content := range map[string]string{"plan": plan, "manifest": `{"format":1,"plan":` + plan + `}`} {
		path := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(path, []byte(content), 0o644))
		got, err := Standard().ReadPlan(path)
		require.NoError(t, err, name)
		require.Equal(t, path, got.File)
		require.Len(t, got.Plan.Strikes, 1)
	}
	for _, content := range []string{"", "[]", `{"seed":1,"strikes":[{"fault":"meteor"}]}`, strings.Repeat("x", 100)} {
		path := filepath.Join(dir, "bad")
		require.NoError(t, os.WriteFile(path, []byte(content), 0o644))
		_, err := Standard().ReadPlan(path)
		require.ErrorContains(t, err, "--plan", content)
	}
}

// The load windows of a simulated run are meaningless in real time, so they are dropped. Those of a
// handwritten plan are kept.
func TestSimulatedLoadWindowsAreDroppedInRealTime(t *testing.T) {
	dir := t.TempDir()
	plan := `{"seed":1,"strikes":[{"id":1,"fault":"kill","at_ns":1000000000,"for_ns":1000000000,"pick":5}],"load":[{"at_ns":5,"for_ns":1000000}]}`
	for name, c := range map[string]struct {
		content, env string
		windows      int
	}{
		"simulated plan in a simulation": {`{"env":"sim","plan":` + plan + `}`, EnvSim, 1},
		"simulated plan in real time":    {`{"env":"sim","plan":` + plan + `}`, EnvLocal, 0},
		"handwritten plan":               {plan, EnvLocal, 1},
	} {
		path := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(path, []byte(c.content), 0o644))
		s := Default()
		s.Env = c.env
		var err error
		s.Plan, err = Standard().ReadPlan(path)
		require.NoError(t, err)
		p, err := Standard().prepare(s)
		require.NoError(t, err)
		require.Len(t, p.plan.Load, c.windows, name)
	}
}

func TestFaultEntriesListEnvironments(t *testing.T) {
	faults, err := Standard().FaultEntries()
	require.NoError(t, err)
	envs := map[string][]string{}
	for _, f := range faults {
		envs[f.Name] = f.Envs
		require.NotEmpty(t, f.Doc)
		require.NotContains(t, f.Roles, "greatest")
	}
	require.Equal(t, []string{EnvSim, EnvDocker, EnvLocal, EnvLinux}, envs["kill"])
	require.Equal(t, []string{EnvSim, EnvDocker, EnvLinux}, envs["partition"])
	require.Equal(t, []string{EnvSim, EnvDocker, EnvLinux}, envs["power"])
}

// A fault is listed for an environment if any target supports it there, regardless of other targets
// and environments.
func TestFaultIsListedIfAnyTargetSupportsIt(t *testing.T) {
	unsupported := &target.Target{
		Name: "nowhere", Modes: []target.Mode{{Name: "only"}}, Options: []harness.Option{{Name: "a", Default: "1"}},
		New: func(c target.Config, _ target.Place) (*target.System, error) {
			require.Equal(t, map[string]string{"a": "1"}, c.Options, "the target must get its effective options")
			return nil, harness.ErrUnsupported
		},
	}
	c := Standard()
	c.Targets = append([]*target.Target{unsupported}, c.Targets...)
	c.Environments = append(c.Environments, Environment{Name: "moon", New: func(ClusterConfig) (harness.Cluster, func() error, error) {
		return nil, nil, errors.New("unavailable")
	}})
	with, err := c.FaultEntries()
	require.NoError(t, err)
	without, err := Standard().FaultEntries()
	require.NoError(t, err)
	require.Equal(t, without, with)
}

// recordLossy runs an experiment that loses messages, as its configuration allows.
func recordLossy(t *testing.T) *Result {
	t.Helper()
	res, err := Standard().Run(t.Context(), Spec{
		Seed: 3, Nodes: 2, Time: 20 * time.Second, Interval: 5 * time.Second, Store: t.TempDir(), Keep: KeepAlways,
		Options: map[string]string{"replication": "async"}, Nemesis: []string{"slow:follower", "wipe:leader", "promote"},
	}, Hooks{})
	require.NoError(t, err)
	require.Equal(t, judge.ExitPermitted, res.Summary.Exit, res.Why())
	return res
}
