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
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/internal/trends/stats"
	"github.com/assay-project/assay/systems"
)

// TestMain lets the test binary act as a simulation's child process.
func TestMain(m *testing.M) {
	sim.ChildMain(experiment.Standard().SimHandlers())
	os.Exit(m.Run())
}

const smallTableYAML = `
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
	s, err := newSheet([]byte(smallTableYAML), systems.Catalog(), Choice{Targets: targets, Env: "sim", Rows: pattern})
	require.NoError(t, err)
	return s
}

func TestCompare(t *testing.T) {
	r := smallSheet(t, "p-l-a", "reference").rows[0]
	for _, c := range []struct {
		real, reference Cell
		status          Status
		reason          string
		exit            int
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
		c.real.Target, c.reference.Target = "kafka", "reference"
		got := r.compare([]Cell{c.real, c.reference})
		require.Equal(t, c.status, got.Status, "%+v", c)
		require.Contains(t, got.Reason, c.reason)
		require.Equal(t, c.exit, (&Table{Rows: []Row{got}}).Matrix().Exit(), "%+v", c)
	}
}

func TestUndecidedCell(t *testing.T) {
	r := smallSheet(t, "p-l-a", "reference").rows[0]
	keeps, loses := Cell{Service: Stops}, Cell{Service: Stops, Figures: Figures{Lost: 1}}
	for name, c := range map[string]struct {
		cells []Cell
		want  int
	}{
		"agreement":                  {[]Cell{keeps, keeps}, -1},
		"only the reference loses":   {[]Cell{keeps, loses}, 0},
		"only the real system loses": {[]Cell{loses, keeps}, 1},
		"not measured":               {[]Cell{{}, keeps}, 0},
		"no seeds left":              {[]Cell{{Service: Stops, Seeds: stats.SeedLimit(1)}, loses}, -1},
		"a violation":                {[]Cell{{Service: Stops, Verdict: "invalid"}, loses}, -1},
		"an error":                   {[]Cell{{Verdict: "error"}, loses}, -1},
	} {
		require.Equal(t, c.want, r.undecidedCell(c.cells), name)
	}
}

func TestRunKeepsOnlyUnexpectedRuns(t *testing.T) {
	trials.Integration(t, "runs the cells of a table")
	store := t.TempDir()
	var reported []string
	got := smallSheet(t, "", "reference").Run(t.Context(), Options{Seed: 1, Jobs: 3, Store: store, Ended: func(r *Row) { reported = append(reported, r.ID) }})
	require.Equal(t, []string{"p-l-a", "p-l-early", "p-l-missed"}, reported)
	c := got.Rows[0].Cells[0]
	require.Equal(t, Stops, c.Service, c.Reason)
	require.Equal(t, 2, c.Seeds, "nothing was lost, so it tried again")
	require.InDelta(t, 20_000, c.PauseMS, 1000)
	require.Contains(t, got.Rows[1].Reason, "nothing was acknowledged before the fault")
	require.Contains(t, got.Rows[2].Reason, "fault kill:leader had no effect")
	require.Equal(t, stats.SeedLimit(1), got.Rows[2].Cells[0].Seeds)
	require.DirExists(t, got.Rows[2].Cells[0].Run)
	kept, err := os.ReadDir(store)
	require.NoError(t, err)
	require.Len(t, kept, 2)
}

// A stronger acknowledgement level must have lower throughput.
func TestThroughput(t *testing.T) {
	trials.Integration(t, "measures throughput in real time")
	s, err := Choose(experiment.Standard(), Choice{Targets: []string{"reference"}, Env: "sim", Rows: "ms-[af]*-load"})
	require.NoError(t, err)
	rows := s.Run(t.Context(), Options{Seed: 1, Store: t.TempDir()}).Rows
	leaderOnly, flushed := rows[0].Cells[0], rows[1].Cells[0]
	require.Positive(t, flushed.PerSecond, flushed.Reason)
	require.Greater(t, leaderOnly.PerSecond, 2*flushed.PerSecond)
	require.InEpsilon(t, leaderOnly.Acked/2, leaderOnly.PerSecond, 0.2, "it sends for two seconds")
}

func TestCopiesAreMeasuredAtEachLevel(t *testing.T) {
	s, err := Choose(experiment.Standard(), Choice{Targets: []string{"reference"}, Env: "sim", Rows: "isr-[af]*-acks"})
	require.NoError(t, err)
	rows := s.Run(t.Context(), Options{Seed: 1, Store: t.TempDir()}).Rows
	for i, want := range []string{"at least 1 node and synced on at least 0", "at least 3 nodes and synced on at least 3"} {
		var text strings.Builder
		require.NoError(t, rows[i].Text(&text))
		require.Contains(t, strings.Join(strings.Fields(text.String()), " "), want)
	}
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
	saveCell := func(side int, change func(*Cell)) string {
		c, dir := unmeasuredCell(&specs[side], ""), t.TempDir()
		c.Service, c.Seeds = Stops, 1
		change(&c)
		require.NoError(t, s.Save(&Table{Rows: []Row{{ID: "p-l-a", Cells: []Cell{c}}}}, dir))
		return dir
	}
	realDir, referenceDir := saveCell(0, func(*Cell) {}), saveCell(1, func(*Cell) {})
	status := func(dirs ...string) Status {
		got, err := s.Merge(dirs)
		require.NoError(t, err)
		return got.Rows[0].Status
	}
	require.Equal(t, Agree, status(realDir, referenceDir))
	require.Equal(t, Unknown, status(realDir))
	require.Equal(t, Unknown, status(realDir, saveCell(1, func(c *Cell) { c.Setup = "older" })))
	require.Equal(t, Unknown, status(realDir, saveCell(1, func(c *Cell) { c.Env = "linux" })))
	require.Equal(t, Agree, status(saveCell(0, func(c *Cell) { c.Service = NotMeasured }), realDir, referenceDir))
	lossy := saveCell(0, func(c *Cell) { c.Lost = 1 })
	require.Equal(t, Differ, status(realDir, lossy, referenceDir), "the worst one counts")
	require.Equal(t, Differ, status(lossy, realDir, referenceDir), "in any order")
	_, err := s.Merge([]string{t.TempDir()})
	require.ErrorContains(t, err, "has no table-*.json")
}

func TestChoose(t *testing.T) {
	countRows := func(c Choice) int {
		s, err := Choose(systems.Catalog(), c)
		require.NoError(t, err)
		return s.Len()
	}
	require.Equal(t, 56, countRows(Choice{Targets: []string{"reference"}}))
	require.Equal(t, 24, countRows(Choice{Targets: []string{"kafka", "reference"}}))
	require.Equal(t, 2, countRows(Choice{Targets: []string{"rocketmq"}, Rows: "*-power", Shard: series.Shard{Index: 2, Count: 2}}))
	for want, c := range map[string]Choice{
		`no target "nats" (want kafka, rocketmq or reference)`: {Targets: []string{"nats"}},
		"names kafka twice": {Targets: []string{"kafka", "kafka@3.9.1"}},
		"has no versions":   {Targets: []string{"reference@1"}},
		`matches "ms-*"`:    {Targets: []string{"kafka"}, Rows: "ms-*"},
		"syntax error":      {Targets: []string{"kafka"}, Rows: "["},
	} {
		_, err := Choose(systems.Catalog(), c)
		require.ErrorContains(t, err, want)
	}
	_, err := parseRows([]byte(strings.Replace(smallTableYAML, "[p-l-a]", "[p-l-b]", 1)))
	require.ErrorContains(t, err, `unknown row "p-l-b"`)
}

// This test fails if a change to a row, a known difference or the reference broker has made the
// manual's tables out of date.
func TestStoredResultHolds(t *testing.T) {
	all, stored := loadStoredTable(t)
	var text strings.Builder
	for i := range stored.Rows {
		r := &stored.Rows[i]
		require.Contains(t, []Status{Agree, Limit, Unknown}, r.Status, "%s: %s; %s", r.ID, r.Reason, regenerateHint)
		require.NotEqual(t, NotMeasured, r.Cells[1].Service, "%s has changed: %s", r.ID, regenerateHint)
		require.NoError(t, r.Text(&text))
	}
	for line := range strings.Lines(text.String()) {
		require.LessOrEqual(t, len(line), 81, line)
	}
	for _, id := range []string{"isr-alone-split", "isr-copied-last", "ms-alone-last", "ms-copied-slow", "dledger-copied-leader"} {
		s, err := Choose(all.catalog, Choice{Targets: []string{"reference"}, Env: "sim", Rows: id})
		require.NoError(t, err)
		got := s.Run(t.Context(), Options{Seed: 1, Store: t.TempDir()}).Rows[0]
		want := stored.Rows[slices.IndexFunc(stored.Rows, func(r Row) bool { return r.ID == id })]
		require.Equal(t, Alone, got.Status, got.Reason)
		require.Equal(t, want.Cells[1].outcomes(), got.Cells[0].outcomes(), "%s: %s", id, regenerateHint)
	}
}
