package table

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/internal/trends/stats"
)

// Options configures the measurement of the table. A row of the table is one acknowledgement level
// under one fault, and a cell is the result of one system in that row.
type Options struct {
	Seed  uint64 // the first seed of each cell
	Seeds int    // seeds per cell; the worst run is reported
	Jobs  int    // concurrent rows
	Store string // directory for the runs of rows that are not measured, or in which cells differ
	// Ended is called with each finished row, in order and never concurrently. It may be nil.
	Ended func(r *Row)
	Hooks experiment.Hooks
	// Recognize returns Cell.Resembles for the directory of an invalid run. It may be nil.
	Recognize func(run string) []string
}

// Sheet is a selection of table rows that is ready to be measured.
type Sheet struct {
	choice  Choice
	catalog experiment.Catalog
	rows    []rowSpec
}

// Choose returns the rows that c selects. It rejects invalid targets, versions and patterns.
func Choose(catalog experiment.Catalog, c Choice) (*Sheet, error) {
	return newSheet(tableYAML, catalog, c)
}

func newSheet(data []byte, catalog experiment.Catalog, c Choice) (*Sheet, error) {
	rows, err := parseRows(data)
	if err != nil {
		return nil, err
	}
	if rows, err = c.selectRows(rows); err != nil {
		return nil, err
	}
	for _, t := range c.Targets {
		if _, err := catalog.ResolveOffline(experiment.Spec{Target: t}); err != nil {
			return nil, err
		}
	}
	return &Sheet{c, catalog, rows}, nil
}

// Len returns the number of rows.
func (s *Sheet) Len() int { return len(s.rows) }

// Run measures the rows. When ctx ends, the remaining cells are not measured.
func (s *Sheet) Run(ctx context.Context, o Options) *Table {
	// Every row needs a result, so an interruption stops the cells and not the pool.
	pool := series.Pool[int, Row]{
		Jobs: o.Jobs,
		Run:  func(_ context.Context, i int) Row { return s.measureRow(ctx, &s.rows[i], &o) },
	}
	t := &Table{Rows: make([]Row, len(s.rows))}
	for i, r := range pool.Results(context.WithoutCancel(ctx), series.Range(len(s.rows))) {
		t.Rows[i] = r
		if o.Ended != nil {
			o.Ended(&t.Rows[i])
		}
	}
	return t
}

// measureRow measures the cells of a row, one after the other. While a cell has lost no message, it
// gets as many seeds as the fault's Tries. It gets more if the row might otherwise fail by chance.
func (s *Sheet) measureRow(ctx context.Context, r *rowSpec, o *Options) Row {
	specs := s.choice.specs(r)
	cells := make([]Cell, len(specs))
	for i := range cells {
		c := &cells[i]
		*c = unmeasuredCell(&specs[i], "interrupted")
		for ctx.Err() == nil && (c.Seeds < max(1, o.Seeds) || c.Seeds < r.fault.Tries && c.Lost == 0) {
			s.runNextSeed(ctx, r, specs[i], c, o)
		}
	}
	for i := r.undecidedCell(cells); i >= 0 && ctx.Err() == nil; i = r.undecidedCell(cells) {
		s.runNextSeed(ctx, r, specs[i], &cells[i], o)
	}
	out := r.compare(cells)
	if out.Status == Agree || out.Status == Alone {
		for i := range cells {
			cells[i].removeRun()
		}
	}
	return out
}

// undecidedCell returns the index of a cell that needs another seed, or -1. Such a cell fails its
// row because it is not measured, or lacks the loss that the other system had. More seeds hide no
// loss or violation, because a cell reports its worst run.
func (r *rowSpec) undecidedCell(cells []Cell) int {
	if status := r.compare(cells).Status; status != Differ && status != Unknown {
		return -1
	}
	anyLoss := slices.ContainsFunc(cells, func(c Cell) bool { return c.Lost > 0 })
	return slices.IndexFunc(cells, func(c Cell) bool {
		lacksEvidence := c.Lost == 0 && (anyLoss || c.Service == NotMeasured)
		return lacksEvidence && !c.violatesGuarantees() && c.Seeds < stats.SeedLimit(1)
	})
}

// runNextSeed runs one more seed of a cell, and keeps the worse result in worst.
func (s *Sheet) runNextSeed(ctx context.Context, r *rowSpec, spec experiment.Spec, worst *Cell, o *Options) {
	measure := measureFault
	if r.fault.Copies {
		measure = measureSlowDisks
	} else if spec.Plan.Plan == nil {
		measure = measureThroughput
	}
	n := worst.Seeds
	spec.Seed, spec.Store = o.Seed+uint64(n), o.Store
	c, ran := runCell(ctx, s.catalog, spec, measure, o.Hooks)
	if !ran {
		return
	}
	if n == 0 || c.worseThan(worst) {
		c, *worst = *worst, c
	}
	c.removeRun()
	worst.Seeds = n + 1
}

// runCell runs one seed. ran is false if ctx ended before the run had a result.
func runCell(ctx context.Context, catalog experiment.Catalog, spec experiment.Spec, measure measureFunc, hooks experiment.Hooks) (c Cell, ran bool) {
	c = unmeasuredCell(&spec, "")
	switch res, err := catalog.Run(ctx, spec, hooks); {
	case res != nil:
		c.fillFromResult(res, measure)
	case ctx.Err() != nil:
		return c, false
	default:
		c.Verdict, c.Reason = judge.VerdictName(judge.ExitError), judge.OneLine(err)
	}
	c.Date = time.Now().UTC().Format(time.DateOnly)
	if !catalog.IsVirtual(spec.Env) {
		c.Load = loadPerCore()
	}
	return c, true
}

// unmeasuredCell returns a cell that has only its identity and the reason why it has no
// measurements.
func unmeasuredCell(spec *experiment.Spec, why string) Cell {
	name, version, _ := strings.Cut(spec.Target, "@")
	return Cell{Target: name, Version: version, Env: spec.Env, Setup: setupHash(spec), Reason: why}
}

// removeRun deletes the cell's run directory. If that fails, c.Run keeps the path.
func (c *Cell) removeRun() {
	if os.RemoveAll(c.Run) == nil {
		c.Run = ""
	}
}

// loadPerCore returns the one-minute load average per core, or 0 if it is unavailable.
func loadPerCore() float64 {
	var average float64
	b, err := os.ReadFile("/proc/loadavg")
	if _, scanErr := fmt.Sscan(string(b), &average); cmp.Or(err, scanErr) != nil {
		return 0
	}
	return math.Round(10*average/float64(runtime.NumCPU())) / 10
}
