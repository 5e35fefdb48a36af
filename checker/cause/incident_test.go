package cause_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/txn"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// requireCompleteIncidents checks that the incidents are in order, and have each anomaly once.
func requireCompleteIncidents(t *testing.T, anomalies []judge.AnomalySummary, incidents []judge.Incident) {
	t.Helper()
	want, got := make(map[string]int64), make(map[string]int64)
	for _, a := range anomalies {
		want[fmt.Sprint(a.Class, judge.RulingOf(a.Permitted, a.Doubtful))] = a.Count
	}
	for i, inc := range incidents {
		require.Equal(t, i+1, inc.Number)
		require.Equal(t, inc.Anomalies[0].Ruling, inc.Ruling)
		require.LessOrEqual(t, inc.FromMS, inc.ToMS)
		require.NotEmpty(t, inc.Cause.Text)
		require.NotContains(t, inc.Cause.Text, "the search for the cause crashed")
		if i > 0 {
			order := incidents[i-1].Ruling.Compare(inc.Ruling)
			require.True(t, order < 0 || order == 0 && incidents[i-1].FromMS <= inc.FromMS, "incident %d is out of order", i+1)
		}
		for _, a := range inc.Anomalies {
			got[fmt.Sprint(a.Class, a.Ruling)] += a.Count
		}
	}
	require.Equal(t, want, got)
}

// outline analyzes a run, and returns one line for each incident.
func outline(t *testing.T, run *recorded.Run, j *judge.Judgement) (cause.Analysis, []string) {
	t.Helper()
	analysis := cause.Analyze(t.Context(), run, j, cause.System{})
	requireCompleteIncidents(t, j.Anomalies, analysis.Incidents)
	var lines []string
	for _, inc := range analysis.Incidents {
		var counts []string
		for _, a := range inc.Anomalies {
			counts = append(counts, fmt.Sprint(a.Count, " ", a.Class))
		}
		lines = append(lines, fmt.Sprintf("%s %s (%s): %s", inc.Ruling, inc.Class, inc.Cause.Name, strings.Join(counts, ", ")))
	}
	return analysis, lines
}

// twoFailovers builds a run with two partitions. n1 is killed at 2 s, and loses messages 7 and 17. Its
// successor n2 is killed at 6 s, and loses messages 8, 9 and 18 from the same offsets. extra runs at 4.5 s.
func twoFailovers(extra func(*scenario)) *scenario {
	s := newScenario()
	s.events = nil
	sample := func(at time.Duration, leader string, epoch int64) {
		var all []histories.Observation
		for part := range int32(2) {
			all = append(all, histories.Observation{
				Part: part, Asked: int64(at), Answered: int64(at), Leader: leader, Epoch: &epoch,
				Terms: []histories.TermStart{{Epoch: epoch, Leader: leader}}, Logs: []histories.ReplicaLog{{Node: leader}},
			})
		}
		s.At(at).Did(histories.NewObservedNote(histories.Event{Observations: all}))
	}
	s.Send(0, 1, 17).On("n1").OK(0)
	s.injectFault(2*time.Second, "kill", histories.HarmNone, "n1")
	sample(3*time.Second, "n2", 2)
	s.At(4*time.Second).Send(0, 0, 8).On("n2").OK(0)
	s.Send(0, 0, 9).On("n2").OK(1)
	s.Send(0, 1, 18).On("n2").OK(0)
	s.At(4500 * time.Millisecond)
	extra(s)
	s.injectFault(6*time.Second, "kill", histories.HarmNone, "n2")
	sample(7*time.Second, "n1", 3)
	s.At(8 * time.Second).Whole(1)
	s.events = nil
	return s
}

func TestEachFailoverIsOneIncident(t *testing.T) {
	run, j := twoFailovers(func(*scenario) {}).finishAndCheck(t)
	analysis, lines := outline(t, run, j)
	require.Equal(t, []string{
		"forbidden lost-write (cut-off): 2 lost-write, 2 inconsistent-offsets",
		"forbidden lost-write (cut-off): 3 lost-write",
	}, lines)
	for i, node := range []string{"n1", "n2"} {
		inc := analysis.Incidents[i]
		require.Equal(t, []any{[]int32{0, 1}, []int{i}}, []any{inc.Parts, inc.Faults})
		require.Contains(t, inc.Cause.Text, fmt.Sprint(i+2, " messages were lost: ", node, " acknowledged them"))
		require.EqualValues(t, []int64{int64(1 + 3*i), int64(3 + 4*i)}, []int64{inc.FromMS / 1000, inc.ToMS / 1000})
	}
	for value, want := range map[int64]int{7: 1, 17: 1, 8: 2, 9: 2, 18: 2, 99: 0} {
		got, own := analysis.OfMessage(value)
		require.Equal(t, want, got, "message %d", value)
		require.Equal(t, want > 0, strings.HasPrefix(own.Text, fmt.Sprintf("1 message was lost: n%d acknowledged it", want)), own.Text)
	}
	require.EqualValues(t, 5, analysis.Causes[0].Count)
}

func TestConsequencesJoinOnlyOnEvidence(t *testing.T) {
	for name, c := range map[string]struct {
		anomaly     checker.Anomaly // its last witness is a poll at 4.5 s
		lossAllowed bool
		joins       bool
	}{
		"it misses a lost message":      {checker.Anomaly{Class: checker.StaleRead, Values: []int64{7}}, false, true},
		"it is about a lost offset":     {checker.Anomaly{Class: checker.WrongListOffset, Offsets: []int64{0}, Witnesses: []int64{1}}, false, true},
		"it is about a reused offset":   {checker.Anomaly{Class: checker.WrongListOffset, Offsets: []int64{0}}, false, false},
		"the message is lost later":     {checker.Anomaly{Class: checker.StaleRead, Values: []int64{9}}, false, false},
		"no message at its offset":      {checker.Anomaly{Class: checker.StaleRead, Offsets: []int64{50}}, false, false},
		"the loss is allowed":           {checker.Anomaly{Class: checker.StaleRead, Values: []int64{7}, Offsets: []int64{0}}, true, false},
		"a violation at the election":   {checker.Anomaly{Class: checker.Invariant, Part: -1, Node: "n2", At: 2.9e9}, false, true},
		"a violation by another node":   {checker.Anomaly{Class: checker.Invariant, Part: -1, Node: "n3", At: 2.9e9}, false, false},
		"a violation between failovers": {checker.Anomaly{Class: checker.Invariant, Part: -1, Node: "n2", At: 4.5e9}, false, false},
		"a violation, the loss allowed": {checker.Anomaly{Class: checker.Invariant, Part: -1, Node: "n2", At: 2.9e9}, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			run, j := twoFailovers(func(s *scenario) {
				s.Poll(1, 0, 2).On("n2").OK(2)
				c.anomaly.Witnesses, c.anomaly.Explanation = append(c.anomaly.Witnesses, int64(s.Len()-1)), "wrong"
				s.extraAnomalies = []checker.Anomaly{c.anomaly}
			}).finishAndCheck(t)
			for i := range j.Anomalies {
				j.Anomalies[i].Permitted = c.lossAllowed && j.Anomalies[i].Class != c.anomaly.Class
			}
			analysis, lines := outline(t, run, j)
			if c.joins {
				require.Len(t, lines, 2)
				require.Contains(t, lines[0], "forbidden lost-write (cut-off)")
				require.Contains(t, lines[0], c.anomaly.Class)
				return
			}
			require.Len(t, lines, 3)
			for _, inc := range analysis.Incidents {
				if inc.Class == c.anomaly.Class {
					require.Equal(t, []judge.IncidentAnomalies{{Class: inc.Class, Ruling: judge.Forbidden, Count: 1}}, inc.Anomalies)
					require.NotEqual(t, cause.CutOff, inc.Cause.Name)
					return
				}
			}
			t.Fatalf("no incident is named after the anomaly: %q", lines)
		})
	}
}

// n2 replaces message 7 at 3 s. Its log end keeps up until 5 s, and then stays behind.
func TestDivergenceNamesTheStallThatFollows(t *testing.T) {
	for stalled, want := range map[string][]string{
		"n2": {"forbidden replica-divergence (not-known): 1 stall, 1 replica-divergence"},
		"n3": {"forbidden replica-divergence (not-known): 1 replica-divergence", "forbidden stall (not-known): 1 stall"},
	} {
		s := newScenario()
		s.events = nil
		s.Send(1, 0, 8).Info()
		s.addScan(3*time.Second, "n2", 8)
		divergence := checker.Anomaly{
			Class: checker.ReplicaDivergence, Kind: checker.Interim, Values: []int64{8}, Offsets: []int64{0},
			Witnesses: []int64{int64(s.Len() - 1)}, Explanation: "n2 has another message at offset 0",
		}
		for second, end := range []int64{4: 1, 5: 1, 6: 5, 7: 9} {
			if at := int64(second) * 1e9; end > 0 {
				logs := []histories.ReplicaLog{{Node: "n1", End: end}, {Node: stalled, End: 1}}
				o := histories.Observation{Asked: at, Answered: at, Leader: "n1", Logs: logs}
				s.At(time.Duration(at)).Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{o}}))
			}
		}
		s.Did(histories.NewNote(histories.NoteLags, stalled))
		s.Recovered(stalled + " lags")
		s.reportAnomaly(checker.Stall, -1, "")
		s.extraAnomalies = append(s.extraAnomalies, divergence)
		run, j := s.finishAndCheck(t, 7)
		analysis, lines := outline(t, run, j)
		require.Equal(t, want, lines)
		l := analysis.Incidents[0].Cause.Location
		require.Equal(t, []string{"n2"}, l.Nodes)
		require.Less(t, l.Intact.AtMS, int64(3000), "n2 was not correct after its divergence")
		require.EqualValues(t, 3, l.Damaged.AtMS/1000)
		if stalled == "n2" {
			require.Equal(t, analysis.Incidents[0].Cause, analysis.Causes[0])
			require.EqualValues(t, 6000, analysis.Incidents[0].ToMS, "the incident lasts until the stall began")

			j.Anomalies[1].Permitted = true // an allowed divergence does not explain the stall, but still dates it
			analysis, lines = outline(t, run, j)
			require.Equal(t, "forbidden stall (not-known): 1 stall", lines[0])
			require.Equal(t, l.Intact, analysis.Incidents[0].Cause.Location.Intact)
		}
	}
}

func TestLostTransactionHasNodesAndTimes(t *testing.T) {
	b := histtest.New()
	b.Did(histories.NewGroupNote(0, "n1", "n2", "n3"))
	committed := b.At(2*time.Second).Txn(0, 1)
	committed.Send(0, 1).On("n1").OK(0)
	b.At(3*time.Second).Inject("kill", "n2")
	b.At(4*time.Second).Heal("kill", "n2")
	b.At(5 * time.Second)
	committed.Commit().On("n3").Done()
	b.At(20 * time.Second).Recovered("")
	b.Final(3, 0, 0).Next(2).OK(2, histtest.Msgs(0, 1)...)
	b.Final(4, 0, 0).Stable(2).OK(2)
	run := recorded.Of(b.History())
	j := judge.Judge(t.Context(), judge.Input{History: run, NoScans: true, Rules: func(contract.Terms) judge.Rules {
		return judge.Rules{Checkers: []checker.Checker{txn.New(txn.Config{})}}
	}})
	analysis, lines := outline(t, run, &j)
	require.Equal(t, []string{"forbidden lost-transaction (not-known): 1 lost-transaction"}, lines)
	inc := analysis.Incidents[0]
	require.Equal(t, []any{[]int64{1}, []int32{0}, []string{"n1", "n3"}, []int{0}}, []any{inc.Txns, inc.Parts, inc.Nodes, inc.Faults})
	require.Equal(t, []int64{2, 5}, []int64{inc.FromMS / 1000, inc.ToMS / 1000})
}

// countingChecker lists two violations of each of two rules, and counts more of the first.
type countingChecker struct{}

func (countingChecker) Name() string { return "counting" }

func (countingChecker) Check(context.Context, histories.Reader) checker.Result {
	r := checker.Result{
		Verdict: checker.Invalid, Figures: map[string]float64{string(checker.Invariant): 12},
		Rules: []checker.RuleCount{{Rule: "often", Violated: 10}, {Rule: "twice", Violated: 2}},
	}
	for i, rule := range []string{"often", "often", "twice", "twice"} {
		r.Anomalies = append(r.Anomalies, checker.Anomaly{Class: checker.Invariant, Part: -1, Rule: rule, Node: "n1", At: int64(1+i) * 2e9, Explanation: rule})
	}
	return r
}

func TestUnlistedViolationsCountForTheirRule(t *testing.T) {
	run := recorded.Of(newScenario().History())
	j := judge.Judge(t.Context(), judge.Input{History: run, Rules: func(contract.Terms) judge.Rules {
		return judge.Rules{Checkers: []checker.Checker{countingChecker{}}}
	}})
	analysis, lines := outline(t, run, &j)
	require.Equal(t, []string{"forbidden invariant (broken-rule): 10 invariant", "forbidden invariant (broken-rule): 2 invariant"}, lines)
	require.EqualValues(t, 8, analysis.Incidents[0].Anomalies[0].Unlisted)
	require.Equal(t, "There were 10 invariant violations. The first: often.", analysis.Incidents[0].Cause.Text)
}

func TestAnalysisThatRunsOutOfTimeSaysSo(t *testing.T) {
	run, j := twoFailovers(func(*scenario) {}).finishAndCheck(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	analysis := cause.Analyze(ctx, run, j, cause.System{})
	requireCompleteIncidents(t, j.Anomalies, analysis.Incidents)
	for _, inc := range analysis.Incidents {
		require.True(t, inc.Unanalyzed)
		require.Contains(t, inc.Cause.Text, "time limit")
	}
	require.Equal(t, analysis.Incidents[0].Cause, analysis.Causes[0])
	number, own := analysis.OfMessage(9)
	require.Equal(t, []any{1, ""}, []any{number, own.Text})
}

// BenchmarkAnalyze explains the loss of n messages with the only disk. Its time per loss should not grow
// with n.
func BenchmarkAnalyze(b *testing.B) {
	for _, n := range []int64{10_000, 100_000} {
		h := histtest.New()
		h.Did(histories.NewGroupNote(0, "n1"))
		for i := range n {
			h.Send(0, 0, i+1).On("n1").OK(i)
		}
		h.Did(histories.NewInject("wipe", histories.Event{Strike: 1, Harm: histories.HarmDisk, Traits: histories.Crashes}, "n1"))
		h.Did(histories.NewHeal("wipe", 1, "n1"))
		h.Send(0, 0, n+1).On("n1").OK(0)
		h.Whole(0, n+1)
		run := recorded.Of(h.History())
		j := judge.Judge(b.Context(), judge.Input{History: run, Rules: func(contract.Terms) judge.Rules {
			return judge.Rules{Checkers: []checker.Checker{delivery.New()}}
		}})
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				require.Equal(b, n, cause.Analyze(b.Context(), run, &j, cause.System{}).Incidents[0].Cause.Count)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(int64(b.N)*n), "ns/loss")
		})
	}
}

func TestWrongResponseIsOneIncident(t *testing.T) {
	s := newScenario()
	s.Poll(2, 0, 0).On("n1").OK(1)
	poll := []int64{int64(s.Len() - 2), int64(s.Len() - 1)}
	s.extraAnomalies = []checker.Anomaly{
		{Class: checker.PollSkip, Values: []int64{7}, Offsets: []int64{0}, Witnesses: poll},
		{Class: checker.Invariant, Part: -1, Rule: "response-matches-log", Node: "n1", Witnesses: poll},
	}
	run, j := s.finishAndCheck(t, 7)
	_, lines := outline(t, run, j)
	require.Len(t, lines, 1)
	require.Regexp(t, `^forbidden poll-skip .*: 1 poll-skip, 1 invariant$`, lines[0])
}
