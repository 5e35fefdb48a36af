// The simulated runs in whose exemption windows anomalies are forged.

package forge

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	judging "github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay/replaytest"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
)

func TestMain(m *testing.M) {
	sim.ChildMain(experiment.Standard().SimHandlers())
	os.Exit(m.Run())
}

// windowPlan is a fault plan that keeps a lost-write exemption in effect while the cluster serves
// clients.
type windowPlan struct {
	name, mode    string
	options       string // key=value, separated by spaces
	faults        string // the entries of a plan file
	losesMessages bool   // whether the faults destroy acknowledged messages
}

func windowPlans() []windowPlan {
	return []windowPlan{
		{name: "follower-power", mode: "dledger", options: "flush=async", faults: `
- {fault: "power:follower", at: 1s, for: 8s}`},
		{name: "cluster-power", mode: "dledger", options: "flush=async flush.interval.ms=3000", losesMessages: true, faults: `
- {fault: "power:follower", at: 1s, for: 2s}
- {fault: "power:all", at: 5500ms, for: 200ms}
- {fault: "power:follower", at: 9s, for: 2s}`},
		{name: "restarts", mode: "isr",
			options: "preset=vendor unclean.leader.election.enable=true min.insync.replicas=2", faults: `
- {fault: restart, nodes: n3, at: 1s, for: 1s}
- {fault: restart, nodes: n3, at: 7s, for: 1s}`},
		{name: "unclean-election", mode: "isr", losesMessages: true,
			options: "preset=vendor unclean.leader.election.enable=true controllers=1 replica.lag.time.max.ms=1000", faults: `
- {fault: hold/appended, nodes: [n2, n3], to: n1, at: 3s, for: 4s}
- {fault: restart, nodes: n1, at: 6500ms, for: 4s}`},
		{name: "complete-successor", mode: "master-slave", options: "replication=sync copies=2 flush=sync", faults: `
- {fault: kill, nodes: n3, at: 2s, for: 4s}
- {fault: kill, nodes: n1, at: 3s, for: 7s}
- {fault: "promote:follower", at: 3500ms, for: 500ms}`},
		{name: "lagging-successor", mode: "master-slave", options: "preset=vendor", losesMessages: true, faults: `
- {fault: partition/alone, nodes: n1, at: 3s, for: 2500ms}
- {fault: wipe, nodes: n1, at: 5s, for: 5s}`},
	}
}

func (p windowPlan) spec(t *testing.T, workload string, seed uint64) experiment.Spec {
	file := filepath.Join(t.TempDir(), "plan.yaml")
	require.NoError(t, os.WriteFile(file, []byte("strikes:"+p.faults), 0o600))
	plan, err := experiment.Standard().ReadPlan(file)
	require.NoError(t, err)

	s := experiment.Default()
	s.Mode, s.Workload, s.Plan, s.Seed = p.mode, workload, plan, seed
	s.Time, s.Rate, s.Options = 12*time.Second, 40, make(map[string]string)
	// A loss explains a duplicate only if producers retry, and two-owners is forged within a generation.
	workloadOptions := map[string]string{"log": "retries=2", "group": "protocol=eager"}
	for option := range strings.FieldsSeq(p.options + " " + workloadOptions[workload]) {
		key, value, _ := strings.Cut(option, "=")
		s.Options[key] = value
	}
	return s
}

// simulation is a run of the reference broker with its event logs.
type simulation struct {
	nodeEvents []histories.NodeEvent
	*run
	indexed  *recorded.Run
	input    judging.Input     // without a history
	withLogs judging.Judgement // of the unchanged run, with event logs
	losses   []checker.Loss    // according to the event logs
}

func simulate(t *testing.T, spec experiment.Spec) *simulation {
	spec.Store, spec.Keep = t.TempDir(), experiment.KeepAlways
	if spec.Nemesis == nil {
		spec.Nemesis = []string{"none"}
	}
	res, err := experiment.Standard().Run(t.Context(), spec, experiment.Hooks{})
	require.NoError(t, err)
	return newSimulation(t, res)
}

// newSimulation prepares a run to be checked many times, without files or reports.
func newSimulation(t *testing.T, res *experiment.Result) *simulation {
	require.NotZero(t, res.Recorded().NodeLog().Len(), "the run has no event logs")
	require.NotContains(t, []int{judging.ExitInvalid, judging.ExitError}, res.Summary.Exit,
		"the unchanged run is not correct: %s\n%s", res.Summary.Reproduce, res.Why())
	stored, err := histories.OpenRun(res.Summary.Run)
	require.NoError(t, err)
	h, _, err := histories.ReadFile(stored.HistoryPath())
	require.NoError(t, err)
	events, err := stored.ReadNodeEvents()
	require.NoError(t, err)
	s := &simulation{run: &run{name: t.Name(), h: h}, indexed: recorded.Of(h).WithNodes(events), nodeEvents: events}
	require.NoError(t, stored.ReadJSON(histories.ManifestFile, &s.manifest))

	c, m := experiment.Standard(), s.manifest
	system := c.Targets[slices.IndexFunc(c.Targets, func(t *target.Target) bool { return t.Name == m.Target })]
	workload := c.Workloads[slices.IndexFunc(c.Workloads, func(w experiment.Workload) bool { return w.Name == m.Workload })]
	s.guarantee, err = system.Promise(target.Config{Mode: m.Mode, Nodes: m.Nodes, Options: m.Options})
	require.NoError(t, err)
	s.input = judging.Input{
		Rules: workload.Judging, Promise: s.guarantee, Faults: m.Nemesis, Swarm: slices.Contains(m.Nemesis, nemesis.Swarm),
		Expected: &judging.Expected{Nodes: m.Nodes, Time: m.Load.Time},
	}

	s.withLogs = s.checkWithLogs(t, s.indexed)
	require.Equal(t, res.Summary.Verdict, s.withLogs.Verdict(), "the test does not check as assay check does: %s", res.Why())
	for i := range s.withLogs.Report.Results {
		s.losses = append(s.losses, s.withLogs.Report.Results[i].Result.Losses...)
	}
	return s
}

// checkWithLogs checks a history with its event logs.
func (s *simulation) checkWithLogs(t *testing.T, run *recorded.Run) judging.Judgement {
	in := s.input
	in.History = run
	return judging.Judge(t.Context(), in)
}

// checkWithoutLogs checks a history with observations in place of its event logs.
func (s *simulation) checkWithoutLogs(t *testing.T, run *recorded.Run) judging.Judgement {
	in := s.input
	in.History = replaytest.Outside(run)
	return judging.Judge(t.Context(), in)
}
