package experiment

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/text"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/report"
)

// Compared is the result of Compare. `assay compare --json` prints it.
type Compared struct {
	report.Comparison
	// Plan is the first seed's plan. The other seeds' plans are generated in the same way.
	Plan *harness.Plan `json:"plan,omitempty"`
}

// Compare runs several configurations with the same consecutive seeds from spec.Seed. A harness
// error is reported in that configuration's column, and the other runs continue. Cancelling ctx
// stops all runs. An error means that nothing could be run.
func (c Catalog) Compare(ctx context.Context, spec Spec, all []Configuration, seeds Seeds, hooks Hooks) (*Compared, error) {
	if err := seeds.check(); err != nil {
		return nil, err
	}
	together, err := c.compare(spec, all)
	if err != nil {
		return nil, err
	}
	if err := together.each(func(_ int, s *side) error { return s.ready(ctx, hooks) }); err != nil {
		return nil, err
	}
	start := time.Now()
	// All configurations run one seed before any runs the next, so that an interrupted comparison
	// is still balanced.
	n := len(together.sides)
	warnings := warningLog{out: hooks.Stderr}
	pool := series.Pool[int, *Result]{
		Jobs: seeds.jobs(together.sides[0].env),
		Run: func(ctx context.Context, i int) *Result {
			res := c.runSeed(ctx, together.sides[i%n].spec, i/n, hooks)
			warnings.print(fmt.Sprintf("configuration %d: ", i%n+1), res.Warnings)
			return &Result{Document: res.Document, Stats: res.Stats} // free the history: the result may have to wait
		},
		Finished: func(i int, res *Result) { hooks.finished(i, res.Summary) },
	}
	for i, res := range pool.Results(ctx, series.Range(seeds.N*n)) {
		together.sides[i%n].add(res)
	}
	out := together.result(seeds)
	out.WallMS = time.Since(start).Milliseconds()
	return out, nil
}

// add records the next run of the configuration.
func (s *side) add(res *Result) {
	s.runs = append(s.runs, res.Summary)
	s.stats.Add(&res.Stats)
	for _, n := range res.Checkers {
		s.weakLost += int64(n.Figures["weak_lost"])
	}
}

// column sums a side up. One seed has the summary of its run.
func (s *side) column(seeds Seeds) report.Column {
	sum := s.sum(s.runs, seeds)
	if seeds.N == 1 && len(s.runs) == 1 {
		one := s.runs[0]
		one.Env, one.Mode, one.Workload, one.Nemesis, one.Reproduce = sum.Env, sum.Mode, sum.Workload, s.faultsText(), s.asked.command(s.catalog)
		sum = one
	}
	sum.Set = s.spec.Options
	col := report.NewColumn(s.name, sum, &s.stats)
	col.Target, col.WeakLost = s.target.Name, s.weakLost
	return col
}

// result puts the columns side by side.
func (c *comparison) result(seeds Seeds) *Compared {
	one := c.sides[0]
	out := &Compared{Plan: &one.plan, Comparison: report.Comparison{
		Seed: c.asked.Seed, Env: c.asked.Env, Workload: c.asked.Workload, Nemesis: one.faultsText(), LeftOut: append([]string{}, c.leftOut...),
		Inexact: c.catalog.Inexact(c.asked.Env), Reproduce: c.command(seeds), Program: c.catalog.Program,
	}}
	for _, s := range c.sides {
		col := s.column(seeds)
		out.Columns = append(out.Columns, col)
		out.Interrupted = out.Interrupted || col.Interrupted
		// What a configuration may lose is what a comparison is made to show.
		if col.Exit != judge.ExitPermitted {
			out.Exit = judge.WorseExit(out.Exit, col.Exit)
		}
	}
	return out
}

// faultsText names the faults, also those of a plan that was given.
func (p *prepared) faultsText() string {
	spec := Spec{Nemesis: p.Nemesis}
	if p.Plan.Plan != nil {
		spec.Nemesis = nemesis.FaultsOf(p.plan)
	}
	return spec.NemesisText()
}

// command returns the command that makes the comparison again.
func (c *comparison) command(seeds Seeds) string {
	spec, extra := c.asked, []string(nil)
	var modes []string
	for i, config := range c.configs {
		if config.Mode != "" {
			modes = append(modes, config.Mode)
		}
		for _, k := range slices.Sorted(maps.Keys(config.Options)) {
			extra = append(extra, "--set-"+Letters[i:i+1], text.ShellWord(k+"="+config.Options[k]))
		}
	}
	if len(modes) > 0 {
		spec.Mode = strings.Join(modes, ",")
	}
	if seeds.N > 1 {
		extra = append(extra, seeds.flags()...)
	}
	return spec.commandOf(c.catalog, "compare", extra...)
}
