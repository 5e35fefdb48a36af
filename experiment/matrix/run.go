package matrix

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/output/usage"
	"github.com/assay-project/assay/internal/trends/stats"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/report"
)

// Options configures Run. Each row of the matrix states how one configuration behaves under one
// fault, and its cases are the experiments that check that claim.
type Options struct {
	Env   string
	Seed  uint64 // the first seed; cases that expect an anomaly always start at 1
	Seeds int    // passing runs required of each case that expects no anomaly
	Jobs  int    // concurrent cases
	Store string // directory for the runs of rows that did not pass
	// Mutants builds brokers with deliberate bugs. If it is nil or returns ErrNoMutants, rows that
	// need them are unsupported.
	Mutants func(ctx context.Context, ids []string) (map[string]experiment.Build, error)
	// Ended is called for each row, in order. It may be nil.
	Ended func(r *report.MatrixRow)
	Hooks experiment.Hooks
}

// ErrNoMutants is returned by Options.Mutants if mutants cannot be built here.
var ErrNoMutants = errors.New("mutants need the Go toolchain and assay's source tree")

// Run runs rows, and returns their results in the same order. When ctx ends, unfinished rows are
// unknown. An error means that no row could be run.
func Run(ctx context.Context, catalog experiment.Catalog, rows []Row, o Options) ([]report.MatrixRow, error) {
	m := &runner{Options: o, catalog: catalog}
	if err := m.buildMutants(ctx, rows); err != nil {
		return nil, err
	}
	var jobs []job
	for i := range rows {
		for j := range max(1, len(rows[i].Cases)) {
			jobs = append(jobs, job{&rows[i], j})
		}
	}
	// Every case needs a result, so an interruption stops the cases and not the pool.
	pool := series.Pool[job, report.MatrixRow]{
		Jobs: o.Jobs,
		Run:  func(_ context.Context, j job) report.MatrixRow { return m.runCase(ctx, j) },
	}
	results := make([]report.MatrixRow, 0, len(rows))
	var cases []report.MatrixRow // of the current row
	for j, result := range pool.Results(context.WithoutCancel(ctx), series.Of(jobs)) {
		if cases = append(cases, result); len(cases) < len(j.row.Cases) {
			continue
		}
		row := mergeCaseResults(j.row, cases)
		results, cases = append(results, row), nil
		if o.Ended != nil {
			o.Ended(&row)
		}
	}
	return results, nil
}

// job is one case of a row.
type job struct {
	row   *Row
	index int
}

// runner runs cases.
type runner struct {
	Options
	catalog  experiment.Catalog
	builds   map[string]experiment.Build // by mutant
	buildErr error                       // why the mutants could not be built
}

// buildMutants builds the mutants that the rows name.
func (m *runner) buildMutants(ctx context.Context, rows []Row) error {
	var ids []string
	for i := range rows {
		for j := range rows[i].Cases {
			if id := rows[i].Cases[j].Mutant; id != "" && !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
	}
	if len(ids) == 0 {
		return nil
	}
	m.buildErr = ErrNoMutants
	if m.Mutants != nil && m.catalog.IsVirtual(m.Env) {
		m.builds, m.buildErr = m.Mutants(ctx, ids)
	}
	if errors.Is(m.buildErr, ErrNoMutants) || ctx.Err() != nil { // after an interruption, all rows become unknown
		return nil
	}
	return m.buildErr
}

func (m *runner) runCase(ctx context.Context, j job) report.MatrixRow {
	if j.row.Todo != "" {
		return report.MatrixRow{Status: report.RowTodo, Reason: j.row.Todo}
	}
	start := time.Now()
	r := m.runSeeds(ctx, &j.row.Cases[j.index])
	r.WallMS = time.Since(start).Milliseconds()
	return r
}

// runSeeds runs seeds until the case is decided.
func (m *runner) runSeeds(ctx context.Context, c *Case) report.MatrixRow {
	if ctx.Err() != nil {
		return withStatus(report.MatrixRow{}, report.RowUnknown, "interrupted")
	}
	if why := m.unsupportedReason(c); why != "" {
		return report.MatrixRow{Status: report.RowUnsupported, Reason: why}
	}
	required, maxSeeds := m.seedLimits(c)
	r := report.MatrixRow{Status: report.RowPass}
	passed, lastReason := 0, "" // why the latest inconclusive seed was inconclusive
	for n := range maxSeeds {
		if ctx.Err() != nil {
			return withStatus(r, report.RowUnknown, "interrupted")
		}
		seed := m.Seed + uint64(n)
		if c.expectsAnomaly() { // fixed seeds, so that finding the anomaly does not depend on luck
			seed = 1 + uint64(n)
		}
		s := m.runSeed(ctx, c, seed)
		r.Seeds++
		if s.run != "" { // keep only the latest unexpected run
			if err := removeRuns(&r); err != nil {
				return withStatus(r, report.RowError, err.Error())
			}
			r.Runs = []string{s.run}
		}
		if s.isViolation {
			r.Violations = r.Runs
		}
		switch s.outcome {
		case series.Pass:
			if passed++; passed < required {
				continue
			}
			if c.expectsAnomaly() {
				r.FoundAfter = r.Seeds
			}
			if err := removeRuns(&r); err != nil {
				return withStatus(r, report.RowError, err.Error())
			}
			return r
		case series.Inconclusive:
			lastReason = s.why
		default:
			r.FailedSeed = seed
			return withStatus(r, s.outcome.Status(), fmt.Sprintf("seed %d: %s", seed, s.why))
		}
	}
	return withStatus(r, report.RowFail, fmt.Sprintf("%d of %d seeds were inconclusive; last seed: %s",
		r.Seeds-passed, r.Seeds, lastReason))
}

// removeRuns removes the runs that a case has kept.
func removeRuns(r *report.MatrixRow) error {
	var errs []error
	for _, run := range r.Runs {
		errs = append(errs, os.RemoveAll(run))
	}
	r.Runs = nil
	return errors.Join(errs...)
}

// unsupportedReason explains why the case cannot run in this environment, or returns "" if it can.
func (m *runner) unsupportedReason(c *Case) string {
	if c.Unsupported != "" {
		return c.Unsupported
	}
	if _, ok := m.builds[c.Mutant]; !ok && c.Mutant != "" {
		if !m.catalog.IsVirtual(m.Env) {
			return "mutants run only in the simulation"
		}
		return m.buildErr.Error()
	}
	if spec, err := m.specFor(c, m.Seed); err == nil {
		if err := m.catalog.Validate(spec); errors.Is(err, harness.ErrUnsupported) {
			if env, ok := errors.AsType[*usage.EnvError](err); ok {
				err = env.Err
			}
			return err.Error()
		}
	}
	return ""
}

// seedLimits returns how many passing runs the case requires, and how many seeds it may try.
func (m *runner) seedLimits(c *Case) (required, maxSeeds int) {
	if c.expectsAnomaly() {
		return 1, cmp.Or(c.Seeds, stats.SeedLimit(1))
	}
	return m.Seeds, stats.SeedLimit(m.Seeds)
}

// seedResult is the result of one run of a case.
type seedResult struct {
	outcome     series.Outcome
	why         string
	run         string // its directory, which is kept only if the outcome is unexpected
	isViolation bool
}

func (m *runner) runSeed(ctx context.Context, c *Case, seed uint64) seedResult {
	hooks := m.Hooks
	if c.Mutant != "" {
		build := m.builds[c.Mutant]
		hooks.Build = &build
	}
	spec, err := m.specFor(c, seed)
	if err != nil {
		return seedResult{outcome: series.Error, why: err.Error()}
	}
	hooks.Removing = func(res *experiment.Result) error { // keep even a valid run if it is unexpected
		if outcome, why := c.evaluate(res); !c.isExpectedOutcome(outcome) {
			return errors.New(why)
		}
		return nil
	}
	res, err := m.catalog.Run(ctx, spec, hooks)
	if res == nil {
		res = &experiment.Result{}
		res.Summary.Fail(err)
	}
	s := seedResult{run: res.Summary.Run, isViolation: c.isViolatedBy(&res.Summary)}
	s.outcome, s.why = c.evaluate(res)
	// An interruption while the cluster starts ends the run with an error.
	wasInterrupted := ctx.Err() != nil && (res.Summary.Interrupted || s.outcome == series.Error)
	switch {
	case wasInterrupted && !s.isViolation:
		s.outcome, s.why = series.Aborted, "interrupted"
	case !c.isExpectedOutcome(s.outcome):
		return s
	}
	if err := os.RemoveAll(s.run); err != nil { // a run without anomalies is already removed
		return seedResult{outcome: series.Error, why: err.Error(), run: s.run}
	}
	s.run = ""
	return s
}

// withStatus returns r with the given status and reason.
func withStatus(r report.MatrixRow, s report.RowStatus, why string) report.MatrixRow {
	r.Status, r.Reason = s, why
	return r
}

// specFor returns the experiment for a case and a seed.
func (m *runner) specFor(c *Case, seed uint64) (experiment.Spec, error) {
	s := m.catalog.Default()
	s.Env, s.Mode, s.Options, s.Seed, s.Store = m.Env, c.Mode, c.Set, seed, m.Store
	if c.Mutant != "" { // after a crash, its run must not pass for a violation of the unmodified broker
		s.Store = filepath.Join(m.Store, "mutants")
	}
	if c.Plan == "" {
		s.Nemesis = strings.Split(cmp.Or(c.Nemesis, nemesis.None), ",")
	}
	s.Nodes, s.Rate, s.Clients = cmp.Or(c.Nodes, s.Nodes), cmp.Or(c.Rate, s.Rate), cmp.Or(c.Clients, s.Clients)
	s.Time, s.Interval = cmp.Or(c.Time, s.Time), cmp.Or(c.Interval, s.Interval)
	s.Workload = cmp.Or(c.Workload, s.Workload)
	if c.Plan == "" {
		return s, nil
	}
	var err error
	s.Plan, err = m.catalog.ReadPlan(c.Plan)
	return s, err
}

// mergeCaseResults combines the results of a row's cases. The row gets the worst status.
func mergeCaseResults(row *Row, caseResults []report.MatrixRow) report.MatrixRow {
	r := report.MatrixRow{ID: row.ID, What: row.What, Expected: row.Expected(), Status: caseResults[0].Status, Runs: []string{}}
	var got, reasons []string
	for i := range caseResults {
		p := &caseResults[i]
		if worse := report.WorseRow(r.Status, p.Status); worse != r.Status {
			r.Status, r.FailedSeed = worse, 0
		}
		r.Seeds += p.Seeds
		r.FoundAfter = max(r.FoundAfter, p.FoundAfter)
		if p.Status == r.Status { // report a seed that reproduces the row's status
			r.FailedSeed = cmp.Or(r.FailedSeed, p.FailedSeed)
		}
		r.WallMS += p.WallMS
		r.Runs = append(r.Runs, p.Runs...)
		r.Violations = append(r.Violations, p.Violations...)
		name := ""
		if len(row.Cases) > i && row.Cases[i].Name != "" {
			name = row.Cases[i].Name + ": "
		}
		got = append(got, name+describeResult(p))
		if p.Reason != "" && !slices.Contains(reasons, name+p.Reason) {
			reasons = append(reasons, name+p.Reason)
		}
	}
	r.Got, r.Reason = strings.Join(got, "; "), strings.Join(reasons, "; ")
	return r
}

func describeResult(r *report.MatrixRow) string {
	switch {
	case r.Status != report.RowPass:
		return string(r.Status)
	case r.FoundAfter > 0:
		return fmt.Sprintf("found after %s", text.Count(r.FoundAfter, "seed"))
	}
	return "as expected in " + text.Count(r.Seeds, "seed")
}

// Pick returns the rows whose ids match a pattern, such as VMS-*, and of these only the rows of one
// shard. An empty pattern matches all rows.
func Pick(rows []Row, pattern string, shard series.Shard) ([]Row, error) {
	if pattern != "" {
		var all []Row
		for _, r := range rows {
			ok, err := path.Match(pattern, r.ID)
			if err != nil {
				return nil, fmt.Errorf("--rows %q: %w", pattern, err)
			}
			if ok {
				all = append(all, r)
			}
		}
		if rows = all; len(rows) == 0 {
			return nil, fmt.Errorf("no row of the matrix matches %q (want an id or a pattern, such as VMS-04 or VKF-*)", pattern)
		}
	}
	return series.Select(shard, rows), nil
}
