package checker_test

// This file turns the complete event logs of simulations into real-time logs that lack events, and
// checks that they accuse no node, excuse no loss, and give no wrong cause.

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/checker/replay/replaytest"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
)

func TestMain(m *testing.M) {
	sim.ChildMain(experiment.Standard().SimHandlers())
	os.Exit(m.Run())
}

// simulated is a run of the correct broker.
type simulated struct {
	*experiment.Result
	manifest []byte
	history  histories.History // with the samples that a real-time run has
}

func simulate(t *testing.T, mode string, seed uint64) simulated {
	spec := experiment.Default()
	spec.Mode, spec.Seed, spec.Nemesis, spec.Time = mode, seed, []string{"swarm"}, 20*time.Second
	spec.Store, spec.Keep = t.TempDir(), experiment.KeepAlways
	res, err := experiment.Standard().Run(t.Context(), spec, experiment.Hooks{})
	require.NoError(t, err)
	run, err := histories.OpenRun(res.Summary.Run)
	require.NoError(t, err)
	var m map[string]json.RawMessage
	require.NoError(t, run.ReadJSON(histories.ManifestFile, &m))
	delete(m, "evidence") // the test chooses the events
	manifest, err := json.Marshal(m)
	require.NoError(t, err)
	return simulated{res, manifest, replaytest.Outside(res.Recorded())}
}

// check stores the run with the given events, which may be nil, and checks it.
func (s simulated) check(t *testing.T, events []histories.NodeEvent) *judge.Summary {
	var history bytes.Buffer
	require.NoError(t, histories.Write(&history, s.history))
	files := map[string][]byte{histories.ManifestFile: s.manifest, histories.HistoryFile: history.Bytes()}
	for i := range events {
		files[histories.EventsFile] = append(histories.AppendNodeEvent(files[histories.EventsFile], &events[i]), '\n')
	}
	dir := t.TempDir()
	for name, content := range files {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), content, 0o644))
	}
	res, err := experiment.Standard().Judge(t.Context(), dir, experiment.JudgeOptions{})
	require.NoError(t, err)
	return &res.Summary
}

// loseEvents returns the events as a real-time log. Most processes lose their last events, and some
// lose all. The clock is ahead of the history's by a constant.
func loseEvents(run *recorded.Run, rng *rand.Rand) (kept []histories.NodeEvent) {
	ends := make(map[string][]int64) // by node: the time of each process's last event
	for _, r := range replay.TraceOf(run).Restarts {
		endsProcess := timeline.With(histories.Crashes | histories.Restarts | histories.StopsCleanly)
		if run.Timeline.Any(timeline.Between(r.LastEvent, r.Opened), timeline.On(r.Node), endsProcess) {
			ends[r.Node] = append(ends[r.Node], r.LastEvent)
		}
	}
	type process struct {
		node   string
		number int
	}
	lostFrom := make(map[process]int64)
	tails := []time.Duration{0, 0, time.Millisecond, 20 * time.Millisecond, 300 * time.Millisecond, 3 * time.Second, time.Hour}
	clockError := int64(rng.IntN(2)) * int64(5*time.Millisecond)
	for _, e := range run.NodeLog().All() {
		number, _ := slices.BinarySearch(ends[e.Node], e.Time)
		p := process{e.Node, number}
		if _, drawn := lostFrom[p]; !drawn {
			end := run.End()
			if number < len(ends[e.Node]) {
				end = ends[e.Node][number]
			}
			lostFrom[p] = end + 1 - int64(tails[rng.IntN(len(tails))])
		}
		if e.Time < lostFrom[p] {
			c := *e
			c.Time, c.RealTime, c.ClockError = c.Time+clockError, true, clockError
			kept = append(kept, c)
		}
	}
	return kept
}

// delayEvents delays each node's events by up to a second, and keeps only the node's own order.
func delayEvents(events []histories.NodeEvent, rng *rand.Rand) []histories.NodeEvent {
	events, last := slices.Clone(events), make(map[string]int64)
	for i := range events {
		e := &events[i]
		if rng.IntN(500) == 0 {
			e.Time += rng.Int64N(int64(time.Second))
		}
		e.Time = max(e.Time, last[e.Node]+1)
		last[e.Node] = e.Time
	}
	slices.SortStableFunc(events, func(a, b histories.NodeEvent) int { return cmp.Compare(a.Time, b.Time) })
	return events
}

// forgeLoss removes the last fully acknowledged message of the workload from all reads. It reports
// whether there was one.
func (s *simulated) forgeLoss() bool {
	run := recorded.Of(s.history)
	for i, send := range slices.Backward(run.Sends) {
		if !send.Full() || send.Txn != 0 || send.Done > run.LoadOver || !run.InFinalLog(int32(i)) {
			continue
		}
		s.history = slices.Clone(s.history)
		for j := range s.history {
			if op := &s.history[j]; op.F != histories.Send {
				op.Msgs = slices.DeleteFunc(slices.Clone(op.Msgs), func(m histories.Message) bool { return m.Value == send.Value })
			}
		}
		return true
	}
	return false
}

func requireSameRulings(t *testing.T, want, got *judge.Summary) {
	t.Helper()
	require.Equal(t, want.Anomalies, got.Anomalies)
	require.Equal(t, want.Losses, got.Losses)
	require.Equal(t, want.Verdict, got.Verdict)
	require.Equal(t, want.Unknown, got.Unknown)
}

func lossCauses(s *judge.Summary) (names []string) {
	for _, c := range s.Causes {
		if c.Class == checker.LostWrite {
			names = append(names, c.Name)
		}
	}
	return names
}

func TestMissingEventsChangeNoVerdict(t *testing.T) {
	trials.Integration(t, "runs many simulations")
	for _, mode := range []string{"master-slave", "dledger", "isr"} {
		var commitsChecked, forgedLossesForbidden int
		for seed := range uint64(trials.Seeds(6)) {
			t.Run(fmt.Sprintf("%s/%d", mode, seed+1), func(t *testing.T) {
				s, rng := simulate(t, mode, seed+1), rand.New(rand.NewPCG(seed, 0))
				blackBox := s.check(t, nil)
				var events []histories.NodeEvent
				for range 3 {
					events = loseEvents(s.Recorded(), rng)
					got := s.check(t, events)
					requireSameRulings(t, blackBox, got)
					require.Subset(t, append(lossCauses(&s.Summary), lossCauses(blackBox)...), lossCauses(got), "%+v", got.Causes)
					for _, r := range got.Rules {
						if r.Rule == "commit-quorum" {
							commitsChecked += r.Checked
						}
					}
				}
				// Only these rules compare the times of two nodes. A follower emits an event before
				// it responds, so no real delay can put that event after the leader's.
				for _, r := range s.check(t, delayEvents(events, rng)).Rules {
					if r.Rule != "commit-quorum" && r.Rule != "replica-ack-truthful" {
						require.Zero(t, r.Violated, r.Rule)
					}
				}
				if s.forgeLoss() {
					blackBox = s.check(t, nil)
					requireSameRulings(t, blackBox, s.check(t, events))
					if slices.ContainsFunc(blackBox.Anomalies, func(a judge.AnomalySummary) bool { return a.Class == checker.LostWrite && !a.Permitted }) {
						forgedLossesForbidden++
					}
				}
			})
		}
		require.Positive(t, commitsChecked, mode)
		require.Positive(t, forgedLossesForbidden, mode)
	}
}
