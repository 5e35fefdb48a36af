package table

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/harness/cluster/sim"
	"github.com/assay-project/assay/internal/trials"
)

// TestMain lets the processes of simulations be this program.
func TestMain(m *testing.M) {
	sim.ChildMain(experiment.Standard().SimHandlers())
	os.Exit(m.Run())
}

const small = `
set: {topics: 1, partitions: 1}
rate: 20
clients: 5
faults:
  - {id: a, tries: 2, strikes: [{fault: "kill:leader", at: 1s}]}
  - {id: early, strikes: [{fault: "kill:leader", at: 0s}]}
  - {id: missed, strikes: [{fault: "kill:leader", at: 1s}, {fault: "kill:leader", at: 1s, for: 1s}]}
pairs:
  - {id: p, nodes: 1, hold: 20s, real: {target: kafka}, levels: [{id: l}]}
limits:
  - {rows: [p-l-a], real: [fails over], why: [It is quicker., 更快。]}
  - {rows: [p-l-a], why: [A remark., 备注。]}
`

func smallSheet(t *testing.T, pattern string, targets ...string) *Sheet {
	t.Helper()
	s, err := choose([]byte(small), experiment.Standard(), Choice{Targets: targets, Env: "sim", Rows: pattern})
	require.NoError(t, err)
	return s
}

func TestCompare(t *testing.T) {
	r := smallSheet(t, "p-l-a", "reference").rows[0]
	for _, c := range []struct {
		real, ours Cell
		status     Status
		reason     string
		exit       int
	}{
		{Cell{Service: Stops, Figures: Figures{Lost: 9}}, Cell{Service: Stops, Figures: Figures{Lost: 1}}, Agree, "A remark.", 0},
		{Cell{Service: FailsOver}, Cell{Service: Stops}, Limit, "It is quicker.", 0},
		{Cell{Service: Stops}, Cell{Service: FailsOver}, Differ, "kafka stops, but the reference broker fails over", 3},
		{Cell{Service: FailsOver, Figures: Figures{Lost: 1}}, Cell{Service: Stops}, Differ, "kafka loses messages, but the reference broker loses nothing", 3},
		{Cell{Service: Stops, Verdict: "invalid"}, Cell{Service: Stops}, Differ, "kafka violated its guarantees", 3},
		{Cell{Reason: "no time"}, Cell{Service: Stops, Verdict: "invalid"}, Differ, "reference violated its guarantees", 3},
		{Cell{Reason: "no time"}, Cell{Service: Stops}, Unknown, "kafka: no time", 2},
		{Cell{Reason: "no Java", Verdict: "error"}, Cell{Reason: "interrupted"}, Error, "kafka: no Java", 1},
	} {
		c.real.Target, c.ours.Target = "kafka", "reference"
		got := r.compare([]Cell{c.real, c.ours})
		require.Equal(t, c.status, got.Status, "%+v", c)
		require.Contains(t, got.Reason, c.reason)
		require.Equal(t, c.exit, (&Table{Rows: []Row{got}}).Matrix().Exit(), "%+v", c)
	}
}

func TestRunKeepsOnlyRunsThatNeedALook(t *testing.T) {
	store := t.TempDir()
	var shown []string
	got := smallSheet(t, "", "reference").Run(t.Context(), Options{Seed: 1, Jobs: 3, Store: store, Ended: func(r *Row) { shown = append(shown, r.ID) }})
	require.Equal(t, []string{"p-l-a", "p-l-early", "p-l-missed"}, shown)
	c := got.Rows[0].Cells[0]
	require.Equal(t, Stops, c.Service, c.Reason)
	require.Equal(t, 2, c.Seeds, "nothing was lost, so it tried again")
	require.InDelta(t, 20_000, c.PauseMS, 1000)
	require.Contains(t, got.Rows[1].Reason, "nothing was acknowledged before the fault")
	require.Contains(t, got.Rows[2].Reason, "fault kill:leader had no effect")
	require.DirExists(t, got.Rows[2].Cells[0].Run)
	left, err := os.ReadDir(store)
	require.NoError(t, err)
	require.Len(t, left, 2)
}

// A level that waits for more acknowledges less.
func TestThroughput(t *testing.T) {
	trials.Integration(t, "measures throughput in real time")
	s, err := Choose(experiment.Standard(), Choice{Targets: []string{"reference"}, Env: "sim", Rows: "ms-[af]*-load"})
	require.NoError(t, err)
	rows := s.Run(t.Context(), Options{Seed: 1, Store: t.TempDir()}).Rows
	alone, flushed := rows[0].Cells[0], rows[1].Cells[0]
	require.Positive(t, flushed.PerSecond, flushed.Reason)
	require.Greater(t, alone.PerSecond, 2*flushed.PerSecond)
	require.InEpsilon(t, alone.Acked/2, alone.PerSecond, 0.2, "it sends for two seconds")
}

func TestInterruptedCellsAreNotMeasured(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	got := smallSheet(t, "p-l-a", "kafka", "reference").Run(ctx, Options{Store: t.TempDir()})
	require.Equal(t, "reference: interrupted", got.Rows[0].Reason)
	require.Equal(t, 2, got.Matrix().Exit())
}

func TestMergeJoinsCells(t *testing.T) {
	s := smallSheet(t, "p-l-a", "kafka", "reference")
	specs := s.choice.specs(&s.rows[0])
	piece := func(side int, change func(*Cell)) string {
		c, dir := blank(&specs[side], ""), t.TempDir()
		c.Service, c.Seeds = Stops, 1
		change(&c)
		require.NoError(t, s.Save(&Table{Rows: []Row{{ID: "p-l-a", Cells: []Cell{c}}}}, dir))
		return dir
	}
	theirs, ours := piece(0, func(*Cell) {}), piece(1, func(*Cell) {})
	status := func(dirs ...string) Status {
		got, err := s.Merge(dirs)
		require.NoError(t, err)
		return got.Rows[0].Status
	}
	require.Equal(t, Agree, status(theirs, ours))
	require.Equal(t, Unknown, status(theirs))
	require.Equal(t, Unknown, status(theirs, piece(1, func(c *Cell) { c.Setup = "older" })))
	require.Equal(t, Unknown, status(theirs, piece(1, func(c *Cell) { c.Env = "linux" })))
	require.Equal(t, Agree, status(piece(0, func(c *Cell) { c.Service = NotMeasured }), theirs, ours))
	lossy := piece(0, func(c *Cell) { c.Lost = 1 })
	require.Equal(t, Differ, status(theirs, lossy, ours), "the worst one counts")
	require.Equal(t, Differ, status(lossy, theirs, ours), "in any order")
	_, err := s.Merge([]string{t.TempDir()})
	require.ErrorContains(t, err, "has no table-*.json")
}

func TestChoose(t *testing.T) {
	n := func(c Choice) int {
		s, err := Choose(experiment.Standard(), c)
		require.NoError(t, err)
		return s.Len()
	}
	require.Equal(t, 49, n(Choice{Targets: []string{"reference"}}))
	require.Equal(t, 21, n(Choice{Targets: []string{"kafka", "reference"}}))
	require.Equal(t, 2, n(Choice{Targets: []string{"rocketmq"}, Rows: "*-power", Shard: series.Shard{Index: 2, Count: 2}}))
	for want, c := range map[string]Choice{
		`no target "nats" (want kafka, rocketmq or reference)`: {Targets: []string{"nats"}},
		"names kafka twice": {Targets: []string{"kafka", "kafka@3.9.1"}},
		"has no versions":   {Targets: []string{"reference@1"}},
		`matches "ms-*"`:    {Targets: []string{"kafka"}, Rows: "ms-*"},
		"syntax error":      {Targets: []string{"kafka"}, Rows: "["},
	} {
		_, err := Choose(experiment.Standard(), c)
		require.ErrorContains(t, err, want)
	}
	_, err := read([]byte(strings.Replace(small, "[p-l-a]", "[p-l-b]", 1)))
	require.ErrorContains(t, err, `unknown row "p-l-b"`)
}

// TestStoredResultHolds fails when a row, a limit or the reference broker has changed, so that the
// pages are not true any more.
func TestStoredResultHolds(t *testing.T) {
	all, last := stored(t)
	var text strings.Builder
	for i := range last.Rows {
		r := &last.Rows[i]
		require.Contains(t, []Status{Agree, Limit, Unknown}, r.Status, "%s: %s; %s", r.ID, r.Reason, again)
		require.NotEqual(t, NotMeasured, r.Cells[1].Service, "%s has changed: %s", r.ID, again)
		require.NoError(t, r.Text(&text))
	}
	for line := range strings.Lines(text.String()) {
		require.LessOrEqual(t, len(line), 81, line)
	}
	for _, id := range []string{"isr-alone-split", "isr-copied-last", "ms-alone-last", "ms-copied-slow", "dledger-copied-leader"} {
		s, err := Choose(all.catalog, Choice{Targets: []string{"reference"}, Env: "sim", Rows: id})
		require.NoError(t, err)
		got := s.Run(t.Context(), Options{Seed: 1, Store: t.TempDir()}).Rows[0]
		want := last.Rows[slices.IndexFunc(last.Rows, func(r Row) bool { return r.ID == id })]
		require.Equal(t, Alone, got.Status, got.Reason)
		require.Equal(t, want.Cells[1].words(), got.Cells[0].words(), "%s: %s", id, again)
	}
}
