package nemesis_test

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/nemesis/planfile"
)

// episodeRun runs a plan in virtual time, on a cluster whose one partition follows a script.
type episodeRun struct {
	*fakecluster.Cluster
	// script maps a second to the partition's state from then on, as "leader/ISR/other replicas".
	script         map[int]string
	log            map[int]string // the line that n3 logs at each second
	unhealthyUntil time.Duration  // until then, no follower catches up
	scanTime       time.Duration
	keepLoad       bool
	exited         harness.NodeID // it is down from the start, and does not restart

	start         time.Time
	mu            sync.Mutex // guards scans and reassignments
	scans         []float64
	reassignments []float64
	loadEnd       float64
	writeChanges  []float64 // when writes were suspended and resumed
	plan          harness.Plan
	events        *histories.Events
}

func (r *episodeRun) now() float64 { return time.Since(r.start).Seconds() }

func (r *episodeRun) recordTime(times *[]float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	*times = append(*times, r.now())
}

func (r *episodeRun) Partitions(context.Context) (map[int32]harness.Partition, error) {
	state := "n1/n1 n2 n3/"
	for second := range int(r.now()) + 1 {
		if next, ok := r.script[second]; ok {
			state = next
		}
	}
	var nodes [3][]harness.NodeID
	fields := strings.Split(state, "/")
	for i, field := range fields {
		for n := range strings.FieldsSeq(field) {
			nodes[i] = append(nodes[i], harness.NodeID(n))
		}
	}
	return map[int32]harness.Partition{0: {Leader: harness.NodeID(fields[0]), InSync: nodes[1], Behind: nodes[2]}}, nil
}

func (r *episodeRun) OnExit(func(harness.Exit)) {}

func (r *episodeRun) HasExited(n harness.NodeID) bool { return n == r.exited }

func (r *episodeRun) FewestReplicas() int { return 2 }

func (r *episodeRun) Balance(context.Context) (elected, rejected int, err error) { return 0, 0, nil }

func (r *episodeRun) Reassign(context.Context, []harness.NodeID) error {
	r.recordTime(&r.reassignments)
	return nil
}

func readSteps(t *testing.T, steps ...string) (harness.Plan, error) {
	return builtinSet(t).ReadPlan(strings.NewReader("strikes: [{"+strings.Join(steps, "}, {")+"}]"), time.Minute)
}

func (r *episodeRun) run(t *testing.T, steps ...string) {
	t.Helper()
	if len(steps) > 0 {
		plan, err := readSteps(t, steps...)
		require.NoError(t, err)
		r.plan.Strikes = plan.Strikes
	}
	dir := t.TempDir()
	log, err := os.Create(filepath.Join(dir, "n3"))
	require.NoError(t, err)
	defer log.Close()
	synctest.Test(t, func(t *testing.T) {
		r.start = time.Now()
		r.Cluster = startCluster(t, fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
			s.CaughtUp = s.CaughtUp && time.Since(r.start) >= r.unhealthyUntil
			s.Up = s.Up && s.Node != r.exited
			return s
		}}, 3)
		for second, line := range r.log {
			time.AfterFunc(time.Duration(second)*time.Second-time.Millisecond, func() {
				_, err := log.WriteString(line + "\n")
				assert.NoError(t, err)
			})
		}
		n, err := builtinSet(t).New(r.plan)
		require.NoError(t, err)
		require.NoError(t, n.Supports(r))
		n.SetServers(nemesis.Servers{LogFile: func(node string) string { return filepath.Join(dir, node) }})
		if r.keepLoad {
			n.KeepLoad()
		}
		rec := histories.NewRecorder(io.Discard, func() time.Duration { return time.Since(r.start) }).Keep()
		require.NoError(t, n.Run(t.Context(), harness.Stage{
			Cluster: r, Start: r.start, Record: rec.Record, Logger: slog.New(slog.DiscardHandler),
			EndLoad:       func() { r.loadEnd = r.now() },
			PendingWrites: func() int { return 1 },
			SuspendWrites: func() func() {
				r.recordTime(&r.writeChanges)
				return func() { r.recordTime(&r.writeChanges) }
			},
			Scan: func(ctx context.Context) error {
				r.recordTime(&r.scans)
				harness.Sleep(ctx, r.scanTime)
				return nil
			},
		}))
		require.Empty(t, r.Hurt())
		r.events = histories.EventsOf(rec.History())
	})
}

// timeline describes each injected fault as "kill n1 1s-2s".
func (r *episodeRun) timeline() (all []string) {
	for _, s := range r.events.Struck() {
		all = append(all, s.Name+" "+strings.Join(s.Nodes, ",")+" "+time.Duration(s.From).String()+"-"+time.Duration(s.To).String())
	}
	return all
}

// outcomes returns why each episode did not take place, or "".
func (r *episodeRun) outcomes() (all []string) {
	for _, n := range r.events.Notes {
		if n.Note == histories.NoteEpisode {
			all = append(all, n.Err)
		}
	}
	return all
}

func TestEpisodeKeepsOrderAndOverlapsWhileAStepWaitsForItsRole(t *testing.T) {
	r := episodeRun{script: map[int]string{1: "//n1 n2 n3", 6: "n2/n1 n2 n3/"}}
	r.run(t, `episode: 1, fault: slowdisk, nodes: n1, at: 0s, for: 4s`,
		`episode: 1, fault: "kill:leader", at: 1s, for: 500ms`,
		`episode: 1, fault: pause, nodes_of: 2, at: 2s, for: 1s`,
		`episode: 1, fault: "kill:all", except: [1, 2], at: 2500ms, for: 1s`)
	require.Equal(t, []string{"slowdisk n1 0s-9s", "kill n2 6s-6.5s", "pause n2 7s-8s", "kill n3 7.5s-8.5s"}, r.timeline())
	require.Equal(t, []string{""}, r.outcomes())
	require.Equal(t, 10.0, r.loadEnd)
}

func TestStepWaitsForItsState(t *testing.T) {
	const healthy = "n1/n1 n2 n3/"
	for _, c := range []struct{ state, cause, before, after, reached string }{
		{"new-leader", "partition/alone, nodes: n1, for: 3s", healthy, "n2/n2 n3/n1", "after a leader change"},
		{"no-leader", "partition/alone, nodes: n1, for: 3s", healthy, "//n1 n2 n3", "without a leader"},
		{"leader", "kill, nodes: n1, for: 3s", healthy, "n2/n2 n3/n1", "after a majority has returned"},
		{"shrunk-isr", "kill, nodes: n2, for: 3s", "n1/n1 n2/n3", "n1/n1 n3/n2", "with a shrunken ISR"},
		{"catching-up", "kill, nodes: n2, for: 1s", "/n1 n3/n2", "n1/n1 n3/n2", "during a catch-up"},
		{"caught-up", "kill, nodes: n2, for: 1s", "n1/n1 n3/n2", healthy, "after a catch-up"},
		{"reassigned", "reassign, nodes: n2, for: 3s", healthy, "n1/n1 n3/", "after a reassignment"},
		{"reassigning", "reassign, nodes: n2, for: 1s", "n1/n1 n3/", "n1/n1 n3/n2", "during a reassignment"},
	} {
		t.Run(c.state, func(t *testing.T) {
			steps := []string{"episode: 1, at: 0s, fault: " + c.cause, "episode: 1, fault: pause, nodes: n3, at: 2s, for: 2s, when: " + c.state + " of 1"}
			r := episodeRun{script: map[int]string{1: c.before, 5: c.after}}
			r.run(t, steps...)
			require.Contains(t, r.timeline(), "pause n3 5s-7s")
			require.Contains(t, nemesis.Reached(r.plan, r.events), "pause "+c.reached)

			never := episodeRun{script: map[int]string{1: c.before}}
			never.run(t, steps...)
			require.Equal(t, []string{"step 2 (pause): the state " + c.state + " was not observed (waited 6s)"}, never.outcomes())
			require.NotContains(t, nemesis.Reached(never.plan, never.events), "pause "+c.reached)
		})
	}
}

func TestEpisodeContinuesAfterAMissedCatchUp(t *testing.T) {
	var r episodeRun
	r.run(t, `episode: 1, fault: kill, nodes: n2, at: 0s, for: 1s`,
		`episode: 1, fault: "pause:leader", at: 2s, when: catching-up of 1, for: 1s`,
		`episode: 1, fault: kill, nodes: n3, at: 4s, for: 1s`)
	require.Equal(t, []string{"kill n2 0s-1s", "pause n1 2s-3s", "kill n3 4s-5s"}, r.timeline())
	require.Equal(t, []string{"step 2 (pause:leader) came late: the replicas were already in sync"}, r.outcomes())
	require.NotContains(t, nemesis.Reached(r.plan, r.events), "pause during a catch-up")
}

func TestKeepLoadPreventsEarlyEndOfLoad(t *testing.T) {
	for keep, end := range map[bool]float64{false: 2, true: 0} {
		r := episodeRun{keepLoad: keep}
		r.run(t, `episode: 1, fault: kill, nodes: n2, at: 0s, for: 1s`)
		require.Equal(t, end, r.loadEnd)
	}
}

func TestHealAndSwapWaitForState(t *testing.T) {
	steps := []string{
		`episode: 1, fault: reassign/swap, nodes: [n1, n2], at: 0s, for: 4s, swap_when: shrunk-isr of 2`,
		`episode: 1, fault: kill, except: 1, at: 1s, for: 4s, heal_when: caught-up n2 1s within 3s`,
	}
	r := episodeRun{script: map[int]string{5: "n1/n1/n2 n3", 10: "n1/n1 n2/n3"}}
	r.run(t, steps...)
	require.Equal(t, []string{"reassign n1,n2 0s-7s", "kill n3 1s-11s"}, r.timeline())
	require.Equal(t, []float64{0, 5, 7}, r.reassignments[:3])

	never := episodeRun{script: map[int]string{5: "n1/n1/n2 n3"}}
	never.run(t, steps...)
	require.Equal(t, []string{"the heal of step 2 (kill): the state caught-up was not observed (waited 3s)"}, never.outcomes())
}

func TestOptionalWaitDoesNotEndTheEpisode(t *testing.T) {
	steps := []string{
		`episode: 1, fault: pause, nodes: n1, at: 0s, for: 1s, heal_when: new-leader of 1 1s within 3s optional`,
		`episode: 1, fault: kill, nodes: n2, at: 2s, for: 1s`,
	}
	observed := episodeRun{script: map[int]string{2: "n2/n2 n3/n1"}}
	observed.run(t, steps...)
	require.Equal(t, []string{"pause n1 0s-3s", "kill n2 4s-5s"}, observed.timeline())

	var never episodeRun
	never.run(t, steps...)
	require.Equal(t, []string{"pause n1 0s-4s", "kill n2 5s-6s"}, never.timeline())
	require.Equal(t, []string{""}, never.outcomes())
	isExpiry := func(n histories.Noted) bool { return n.Note == histories.NoteWaitExpired }
	require.False(t, slices.ContainsFunc(observed.events.Notes, isExpiry))
	expiry := never.events.Notes[slices.IndexFunc(never.events.Notes, isExpiry)]
	require.Equal(t, "the heal of step 1 (pause): the state new-leader was not observed (waited 3s)", expiry.Err)

	reread, err := builtinSet(t).ReadPlan(bytes.NewReader(planfile.Marshal(never.plan)), time.Minute)
	require.NoError(t, err)
	require.Equal(t, never.plan.Strikes, reread.Strikes)
}

func TestReadsComeFirstAfterAHeal(t *testing.T) {
	r := episodeRun{script: map[int]string{1: "n1/n1/n2 n3", 9: "n1/n1 n2 n3/"}}
	r.run(t, `episode: 1, fault: "kill:all", at: 1s, for: 1s, reads_first: 2s`)
	require.Equal(t, []string{"kill n1,n2,n3 1s-6s"}, r.timeline(), "the writes in flight time out first")
	require.Equal(t, []float64{1, 11}, r.writeChanges)
	require.Contains(t, string(planfile.Marshal(r.plan)), "reads_first: 2s")

	var abandoned episodeRun
	abandoned.run(t, `episode: 1, fault: kill, nodes: n3, at: 1s, for: 1s, heal_when: new-leader of 1 within 1s, reads_first: 2s`)
	require.Equal(t, []float64{1, 3}, abandoned.writeChanges)
}

func TestRareLogLineSelectsItsNode(t *testing.T) {
	r := episodeRun{log: map[int]string{1: "flushed 10 bytes", 4: "flushed 99 bytes", 6: "installing snapshot 7"}}
	r.run(t, `episode: 1, fault: slow, nodes: n1, at: 2s, for: 2s`, `episode: 1, fault: kill, at: 3s, when: rare-log, for: 1s`)
	require.Contains(t, r.timeline(), "kill n3 6s-7s")
}

func TestNextEpisodeStartsAfterRecoveryAndScan(t *testing.T) {
	steps := []string{`episode: 2, fault: kill, nodes: n2, at: 0s, for: 1s`, `episode: 7, fault: kill, nodes: n3, at: 1s, for: 1s`}
	r := episodeRun{unhealthyUntil: 4 * time.Second, scanTime: time.Second}
	r.run(t, steps...)
	require.Equal(t, []string{"kill n2 0s-1s", "kill n3 6s-7s"}, r.timeline())
	require.Equal(t, []float64{4}, r.scans)

	stalled := episodeRun{unhealthyUntil: time.Hour}
	stalled.run(t, steps...)
	require.Equal(t, []string{"kill n2 0s-1s"}, stalled.timeline())
	require.Equal(t, []string{"", "the cluster did not recover from episode 2"}, stalled.outcomes())
	require.Equal(t, 22.0, stalled.loadEnd)

	limited := episodeRun{unhealthyUntil: 4 * time.Second, plan: harness.Plan{TimeLimit: 5 * time.Second}}
	limited.run(t, steps...)
	require.Equal(t, []string{""}, limited.outcomes())
	require.Zero(t, limited.loadEnd, "the load runs until --time")
}

func TestEpisodeDoesNotWaitForANodeThatHasExited(t *testing.T) {
	for exited, want := range map[harness.NodeID][]string{
		"n2": {"pause n2 0s-1s"},
		"n3": {"pause n2 0s-1s", "pause n1 4s-5s"}, // the wait is for n2, which is only slow
	} {
		r := episodeRun{exited: exited, script: map[int]string{0: "n1/n1/n2 n3", 4: "n1/n1 n2/n3"}}
		r.run(t, `episode: 1, fault: pause, nodes: n2, at: 0s, for: 1s`,
			`episode: 1, fault: pause, nodes: n1, at: 2s, when: caught-up n2, for: 1s`)
		require.Equal(t, want, r.timeline())
		require.InDelta(t, map[harness.NodeID]float64{"n2": 2, "n3": 5}[exited], r.loadEnd, 0.5)
	}
}

func TestSlowScanDelaysNoFault(t *testing.T) {
	for _, prefix := range []string{"", "episode: 1, "} {
		r := episodeRun{scanTime: time.Minute}
		r.run(t, prefix+`fault: pause, nodes: n3, at: 2s, for: 5s`, prefix+`fault: wipe, nodes: n2, at: 5s, for: 1s`)
		require.Equal(t, []float64{3.5}, r.scans)
		require.EqualValues(t, 5*time.Second, r.events.Strikes[1].From)
	}
}

func TestBadEpisodesAreRejected(t *testing.T) {
	for keys, want := range map[string]string{
		"pick: 1":                           "either every strike has an episode",
		"episode: 2, nodes_of: 1":           "not an earlier step of episode 2",
		"episode: 1, except: 2":             "not an earlier step",
		"episode: 1, when: led n1":          `unknown state "led"`,
		"episode: 1, when: new-leeder of 1": "new-leader",
		"episode: 1, when: leader 3":        "want STATE",
		"episode: 1, reads_first: 1h":       "want at most",
		"episode: 1, until: leader":         "heal_when",
		"episode: 1, when: reassigned of 1": "the id of a reassign step",
		"episode: 1, swap_when: leader":     "needs reassign/swap",
	} {
		_, err := readSteps(t, "episode: 1, fault: kill, at: 0s, for: 1s", "fault: pause, at: 1s, for: 1s, "+keys)
		require.ErrorContains(t, err, want, keys)
	}
}

func TestRemovingStepUpdatesReferences(t *testing.T) {
	plan, err := readSteps(t, `episode: 1, fault: "pause:leader", at: 1s, for: 3s`,
		`episode: 1, fault: partition/alone, nodes_of: 1, after: 1, at: 1s, when: new-leader of 1, for: 1s`)
	require.NoError(t, err)
	require.Contains(t, string(planfile.Marshal(plan.Without(1))), `{id: 2, episode: 1, fault: "partition:leader/alone", at: 2s, for: 1s}`)
	require.Contains(t, string(planfile.Marshal(plan.Without(2))), `for: 3s, heal_when: new-leader of 1}`)
}
