package experiment

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/linux"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/eventlog"
	"github.com/assay-project/assay/internal/testing/dockertest"
	"github.com/assay-project/assay/internal/testing/trials"
)

func flushedLine(node string, at int64) string {
	return fmt.Sprintf(`{"t":%d,"node":%q,"did":"flushed"}`+"\n", at, node)
}

func TestNodeEventsAreMergedOnTheHistorysClock(t *testing.T) {
	files := fstest.MapFS{}
	file := func(lines ...string) string {
		name := fmt.Sprint(len(files))
		files[name] = &fstest.MapFile{Data: []byte(strings.Join(lines, ""))}
		return name
	}
	var merged strings.Builder
	r := eventlog.Recording{FS: files, Origin: 1000, End: 1050, ClockError: 3, Files: [][]string{
		{file(flushedLine("n1", 1010), `{"t":1015,"no`), file(), file(flushedLine("n1", 1040), flushedLine("n1", 1060))},
		{file()},
		{file(flushedLine("n3", 999), flushedLine("n3", 1020), flushedLine("n3", 1050))},
	}}
	require.NoError(t, mergeEvents(&merged, r))
	require.Equal(t, `{"t":0,"node":"n3","did":"flushed","real_time":1,"clock_error":3}
{"t":10,"node":"n1","did":"flushed","real_time":1,"clock_error":3}
{"t":20,"node":"n3","did":"flushed","real_time":1,"clock_error":3}
{"t":40,"node":"n1","did":"flushed","real_time":1,"clock_error":3}
{"t":50,"node":"n3","did":"flushed","real_time":1,"clock_error":3}
`, merged.String())

	var killed strings.Builder
	r.End = eventlog.EndUnknown
	require.NoError(t, mergeEvents(&killed, r))
	require.Equal(t, merged.String(), killed.String(), "n3's events after 1050 may be missing")
}

// If the events of one node are unusable, the run gets a warning, and no event log.
func TestUnusableNodeEventsOnlyWarn(t *testing.T) {
	for wantWarning, files := range map[string][]string{
		"a process of n2 did not record them": nil,
		`unknown key "new"`:                   {`{"t":1,"node":"n2","did":"flushed","new":1}` + "\n", flushedLine("n2", 2)},
	} {
		run, err := histories.NewStore(t.TempDir()).Create(histories.RunName{Mode: "m", Workload: "w"})
		require.NoError(t, err)
		var warnings []string
		c := ClusterConfig{Run: run, historyStart: time.Now, warn: func(text string) { warnings = append(warnings, text) }}
		collector, save, err := c.collectEvents()
		require.NoError(t, err)
		for node, files := range map[string][]string{"n1": {flushedLine("n1", 1)}, "n2": files} {
			collector.Started(node)
			require.NoError(t, os.MkdirAll(collector.Dir(node), 0o755))
			for i, text := range files {
				require.NoError(t, os.WriteFile(filepath.Join(collector.Dir(node), fmt.Sprint(i)), []byte(text), 0o644))
			}
		}
		save()
		require.Len(t, warnings, 1)
		require.Contains(t, warnings[0], wantWarning)
		require.NoFileExists(t, run.Path(histories.EventsFile))
		require.NoDirExists(t, run.Path(nodeEventsDir))
	}
}

// In each real-time environment, the events of every process survive the faults, and are on the
// history's clock.
func TestNodesRecordEventsInRealTime(t *testing.T) {
	trials.Integration(t, "runs in real time")
	for env, faults := range map[string][]string{
		EnvLocal:  {"kill:all", "wipe"},
		EnvLinux:  {"power:all", "clock:all", "wipe"},
		EnvDocker: {"power:all", "wipe", "kill"},
	} {
		t.Run(env, func(t *testing.T) {
			switch env {
			case EnvDocker:
				dockertest.RequireDocker(t)
			case EnvLinux:
				if err := linux.Available(t.Context()); err != nil {
					require.NotEqual(t, "true", os.Getenv("CI"), "%v", err)
					t.Skipf("SKIPPED, NO NAMESPACES WERE TESTED: %v", err)
				}
			}
			s := Default()
			s.Env, s.Mode, s.Seed, s.Store, s.Keep = env, "dledger", 1, t.TempDir(), KeepAlways
			s.Options, s.Time = map[string]string{"batch": "1", "retries": "0"}, time.Duration(2+3*len(faults))*time.Second
			s.Plan.Plan = &harness.Plan{}
			for i, fault := range faults {
				s.Plan.Plan.Strikes = append(s.Plan.Plan.Strikes,
					harness.Strike{ID: i + 1, Fault: fault, At: time.Duration(2+3*i) * time.Second, For: 500 * ms})
			}
			var run *histories.Run
			res, err := Standard().Run(t.Context(), s, Hooks{Started: func(r *histories.Run) { run = r }})
			require.NoError(t, err)
			events, err := run.ReadNodeEvents()
			require.NoError(t, err)
			require.NotEmpty(t, events, "%q", res.Warnings)
			require.True(t, res.run.NodeLog().RealTime())
			require.True(t, slices.IsSortedFunc(events, func(a, b histories.NodeEvent) int { return cmp.Compare(a.Time, b.Time) }))
			require.NoDirExists(t, run.Path(nodeEventsDir))
			history, _, err := histories.ReadFile(run.HistoryPath())
			require.NoError(t, err)
			requireStartsAroundFaults(t, histories.EventsOf(history), events)
			requireAcksWithinSends(t, history, events)
		})
	}
}

// requireStartsAroundFaults checks that each node that a fault has killed logged a start both before
// and after it.
func requireStartsAroundFaults(t *testing.T, faults *histories.Events, events []histories.NodeEvent) {
	t.Helper()
	starts := make(map[string][]int64)
	for _, e := range events {
		if e.Kind == histories.NodeOpened {
			starts[e.Node] = append(starts[e.Node], e.Time)
		}
	}
	require.Len(t, starts, 3)
	killed := 0
	for _, fault := range faults.Strikes {
		if fault.Missed || fault.Traits.Has(histories.ShiftsClock) {
			continue
		}
		for _, node := range fault.Nodes {
			killed++
			require.Less(t, slices.Min(starts[node]), fault.From, "%s before %+v", node, fault)
			require.Greater(t, slices.Max(starts[node]), fault.From, "%s after %+v", node, fault)
		}
	}
	require.GreaterOrEqual(t, killed, 3)
}

// requireAcksWithinSends checks that a node acknowledged each batch while its send was in progress.
func requireAcksWithinSends(t *testing.T, history histories.History, events []histories.NodeEvent) {
	t.Helper()
	const topic = "log" // the first one, whose partitions have the same numbers in the history
	type position struct {
		part   int32
		offset int64
	}
	topicNames := make(map[uint64]string)
	acks := make(map[position][]histories.NodeEvent)
	for _, e := range events {
		if e.Makes != 0 {
			topicNames[e.Makes] = e.Name
		}
		if e.Kind == histories.NodeAcknowledged && topicNames[e.Topic] == topic {
			p := position{e.Part, e.Offset}
			acks[p] = append(acks[p], e)
		}
	}
	sends, matched := 0, 0
	for invoke, done := range histories.Pairs(history) {
		if done == nil || done.F != histories.Send || done.Type != histories.OK || done.Topic != topic {
			continue
		}
		sends++
		candidates := acks[position{done.Part, done.Offset}]
		if len(candidates) == 0 {
			continue
		}
		matched++
		duringSend := func(e histories.NodeEvent) bool {
			return invoke.Time-e.ClockError <= e.Time && e.Time <= done.Time+e.ClockError
		}
		require.True(t, slices.ContainsFunc(candidates, duringSend), "sent from %d to %d: %+v", invoke.Time, done.Time, candidates)
	}
	require.Greater(t, matched, sends/2, "only a kill may lose acknowledgements")
}
