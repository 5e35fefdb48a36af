package cause_test

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/replay/replaytest"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
)

var runAllRows = flag.Bool("all", false, "run every row of testdata/losses.txt")

func TestMain(m *testing.M) {
	sim.ChildMain(experiment.Standard().SimHandlers())
	os.Exit(m.Run())
}

// parseSpec parses the `assay run` flags that testdata/losses.txt uses.
func parseSpec(t *testing.T, flags string) experiment.Spec {
	t.Helper()
	s := experiment.Default()
	s.Store, s.Options = t.TempDir(), make(map[string]string)
	f := flag.NewFlagSet("run", flag.ContinueOnError)
	f.StringVar(&s.Mode, "mode", s.Mode, "")
	f.StringVar(&s.Workload, "workload", s.Workload, "")
	f.IntVar(&s.Nodes, "nodes", s.Nodes, "")
	f.IntVar(&s.Clients, "clients", s.Clients, "")
	f.Uint64Var(&s.Seed, "seed", 1, "")
	f.DurationVar(&s.Time, "time", s.Time, "")
	f.DurationVar(&s.Interval, "interval", s.Interval, "")
	f.Func("nemesis", "", func(v string) error { s.Nemesis = strings.Split(v, ","); return nil })
	f.Func("set", "", func(v string) error { name, value, _ := strings.Cut(v, "="); s.Options[name] = value; return nil })
	f.Func("plan", "", func(v string) (err error) { s.Plan, err = experiment.Standard().ReadPlan(v); return err })
	require.NoError(t, f.Parse(strings.Fields(flags)))
	if s.Mode != "dledger" { // the rows explain what the vendors' defaults lose
		s.Options["preset"] = "vendor"
	}
	return s
}

// runUntilAnomaly tries successive seeds until a run has a lost, duplicated or skipped message, or
// a stale read. One seed is not enough, because a fault may be injected while no message is at
// risk.
func runUntilAnomaly(t *testing.T, spec experiment.Spec) *experiment.Result {
	t.Helper()
	for range 10 {
		res, err := experiment.Standard().Run(t.Context(), spec, experiment.Hooks{})
		require.NoError(t, err)
		found := res.Summary.Anomalies
		require.Equal(t, len(found) > 0, len(res.Summary.Causes) > 0)
		if slices.ContainsFunc(found, func(a judge.AnomalySummary) bool {
			return slices.Contains([]checker.Class{checker.LostWrite, checker.SkippedMessage, checker.Duplicate, checker.StaleRead}, a.Class)
		}) {
			return res
		}
		spec.Seed++
	}
	t.Fatal("no seed has an anomaly")
	return nil
}

func TestSimulatedScenariosHaveExpectedCauses(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	table, err := os.ReadFile("testdata/losses.txt")
	require.NoError(t, err)
	for i, line := range strings.Split(strings.TrimSpace(string(table)), "\n") {
		line, quick := strings.CutPrefix(line, "* ")
		if strings.HasPrefix(line, "#") || !quick && !*runAllRows {
			continue
		}
		row := strings.Split(line, " | ")
		t.Run(fmt.Sprintf("line %d", i+1), func(t *testing.T) {
			s := &runUntilAnomaly(t, parseSpec(t, row[2])).Summary
			requireCompleteIncidents(t, s.Anomalies, s.Incidents)
			var names []string
			for _, c := range s.Causes {
				t.Log(c.Name, c.Text)
				names = append(names, c.Name)
				requireConsistentCause(t, s, &c)
			}
			require.ElementsMatch(t, strings.Fields(row[0]), names)
			require.Contains(t, s.Causes[0].Text, row[1])
		})
	}
}

// lostMessages returns the acknowledged messages that a run lost.
func lostMessages(res *experiment.Result) (values []int64) {
	run := res.Recorded()
	for i := range run.Sends {
		if run.Sends[i].Type == histories.OK && run.Lost(int32(i)) {
			values = append(values, run.Sends[i].Value)
		}
	}
	return values
}

func TestEachOfTwoFailoversIsExplained(t *testing.T) {
	trials.Integration(t, "runs a simulation")
	res, err := experiment.Standard().Run(t.Context(),
		parseSpec(t, "--mode isr --set acks=1 --nemesis partition:leader/alone --time 20s --seed 1"), experiment.Hooks{})
	require.NoError(t, err)
	s := &res.Summary
	requireCompleteIncidents(t, s.Anomalies, s.Incidents)
	lostBy := make(map[int]int64)
	for _, value := range lostMessages(res) {
		inc, own := res.IncidentOf(value)
		send := &res.Recorded().Sends[res.Recorded().SendOf(value)]
		require.Regexp(t, "^1 message was lost: (after [^,]*, )?"+send.Node+" acknowledged it", own.Text)
		require.Contains(t, inc.Cause.Text, send.Node+" acknowledged them")
		require.LessOrEqual(t, inc.FromMS, send.Return/1e6)
		require.GreaterOrEqual(t, inc.ToMS, send.Call/1e6)
		lostBy[inc.Number]++
	}
	require.Len(t, s.Incidents, 2)
	for i, inc := range s.Incidents {
		require.Equal(t, []any{cause.CutOff, lostBy[inc.Number], []int{i}}, []any{inc.Cause.Name, inc.Cause.Count, inc.Faults})
		require.Equal(t, inc.Number, res.Findings[inc.Finding-1].Incident)
	}
}

// checkWithoutEventLogs checks a run again, with samples in place of its event logs.
func checkWithoutEventLogs(t *testing.T, whiteBox *experiment.Result) *experiment.Result {
	t.Helper()
	manifest, err := os.ReadFile(filepath.Join(whiteBox.Summary.Run, histories.ManifestFile))
	require.NoError(t, err)
	var history bytes.Buffer
	require.NoError(t, histories.Write(&history, replaytest.Outside(whiteBox.Recorded())))
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, histories.ManifestFile), manifest, 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, histories.HistoryFile), history.Bytes(), 0o600))
	blackBox, err := experiment.Standard().Judge(t.Context(), dir, experiment.JudgeOptions{})
	require.NoError(t, err)
	return blackBox
}

// Samples may split a failover into several incidents. They must never give a message the cause of
// another failover, or date its loss outside its own. Only an incident without a cause may join two
// failovers, because a term between two samples leaves no trace. ASSAY_SEEDS sets the number of runs of each configuration.
func TestSamplesAttributeNoMessageToAnotherFailover(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	for _, flags := range []string{
		"--mode isr --set acks=1 --set preset=vendor --nemesis partition:leader/alone --interval 6s",
		"--mode isr --set acks=1 --set preset=vendor --nemesis partition:leader/alone,power:leader,pause:leader --interval 4s",
		"--mode isr --set acks=1 --set unclean.leader.election.enable=true --set preset=vendor --nemesis kill:leader,partition:leader/alone,wipe --interval 4s",
		"--mode isr --set preset=vendor --nemesis power:all --interval 6s",
		"--mode dledger --set flush=async --nemesis power:all --interval 5s",
		"--set failover=controller --set preset=vendor --nemesis partition:leader/alone --interval 6s",
		"--set preset=vendor --nemesis power:leader --interval 4s",
		"--nodes 2 --set preset=vendor --nemesis slow:follower,wipe:leader --interval 3s",
	} {
		t.Run(flags, func(t *testing.T) {
			t.Parallel()
			mostFailovers := 0
			for seed := range trials.Seeds(2) {
				spec := parseSpec(t, fmt.Sprint(flags, " --time 30s --seed ", seed+1))
				spec.Rate, spec.Keep = 50, experiment.KeepAlways
				whiteBox, err := experiment.Standard().Run(t.Context(), spec, experiment.Hooks{})
				require.NoError(t, err)
				mostFailovers = max(mostFailovers, compareAttributions(t, whiteBox, checkWithoutEventLogs(t, whiteBox)))
			}
			require.GreaterOrEqual(t, mostFailovers, 2, "no run had several lossy failovers")
		})
	}
}

// compareAttributions returns the number of lossy incidents in the event logs.
func compareAttributions(t *testing.T, whiteBox, blackBox *experiment.Result) int {
	t.Helper()
	requireCompleteIncidents(t, whiteBox.Summary.Anomalies, whiteBox.Summary.Incidents)
	requireCompleteIncidents(t, blackBox.Summary.Anomalies, blackBox.Summary.Incidents)
	truthOf, failovers := make(map[int]int), make(map[int]bool) // by the incident's number
	for _, value := range lostMessages(whiteBox) {
		want, truth := whiteBox.IncidentOf(value)
		got, own := blackBox.IncidentOf(value)
		if want == nil { // a later read does not cover the message
			continue
		}
		require.NotNil(t, got, "message %d of %s", value, whiteBox.Summary.Reproduce)
		truthOf[got.Number], failovers[want.Number] = cmp.Or(truthOf[got.Number], want.Number), true
		sameMessages := truthOf[got.Number] == want.Number || got.Cause.Name == cause.NotKnown
		sameTime := got.FromMS <= want.ToMS && want.FromMS <= got.ToMS
		sameFault := got.Cause.Name == cause.NotKnown || len(got.Faults) == 0 ||
			slices.ContainsFunc(got.Faults, func(i int) bool { return slices.Contains(want.Faults, i) })
		if !sameMessages || !sameTime || !sameFault {
			other := &whiteBox.Summary.Incidents[truthOf[got.Number]-1]
			t.Errorf("message %d of %s\nevent logs: %s\nsamples: %s\nits incident: %s\nwhich began with: %s",
				value, whiteBox.Summary.Reproduce, truth.Text, own.Text, got.Cause.Text, other.Cause.Text)
			break
		}
	}
	t.Logf("seed %d: %d lossy incidents with event logs, %d without", whiteBox.Summary.Seed, len(failovers), len(truthOf))
	return len(failovers)
}

// requireConsistentCause checks that the structured fields of a cause agree with its sentence.
func requireConsistentCause(t *testing.T, s *judge.Summary, c *judge.Cause) {
	t.Helper()
	require.True(t, slices.ContainsFunc(cause.Meanings(), func(m cause.Meaning) bool { return m.Name == c.Name }))
	require.NotEmpty(t, c.Values)
	require.Positive(t, c.Count)
	require.LessOrEqual(t, c.FromMS, c.ToMS)
	for _, i := range c.Faults {
		require.LessOrEqual(t, s.Faults[i].AtMS, c.ToMS)
		isMentioned := slices.ContainsFunc(s.Faults[i].Nodes, func(n string) bool { return strings.Contains(c.Text, n) })
		require.True(t, isMentioned || c.Name == cause.NotKnown, "fault %d", i)
	}
}
