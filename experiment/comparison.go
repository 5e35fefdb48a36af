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
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/report"
)

// Compared is the result of Comparison.Run. `assay compare --json` prints it.
type Compared struct {
	report.Comparison
	// Plan is the first seed's fault schedule. Those of the other seeds are generated in the same
	// way.
	Plan *harness.Plan `json:"plan,omitempty"`
}

// Run runs the configurations with the same consecutive seeds from the spec's Seed. A harness
// error is reported in that configuration's column, and the other runs continue. Cancelling ctx
// stops all runs. An error means that nothing could be run.
func (c *Comparison) Run(ctx context.Context, seeds Seeds, hooks Hooks) (*Compared, error) {
	if err := seeds.validate(); err != nil {
		return nil, err
	}
	if err := c.forEachSide(func(_ int, s *side) error { return s.Ready(ctx, hooks) }); err != nil {
		return nil, err
	}
	start := time.Now()
	// All configurations run one seed before any runs the next, so that an interrupted comparison
	// is still balanced.
	n := len(c.sides)
	warnings := warningLog{out: hooks.Stderr}
	pool := series.Pool[int, *Result]{
		Jobs: seeds.jobs(c.sides[0].env),
		Run: func(ctx context.Context, i int) *Result {
			res := c.sides[i%n].spec.runSeed(ctx, i/n, hooks)
			warnings.print(fmt.Sprintf("configuration %d: ", i%n+1), res.Warnings)
			return &Result{Document: res.Document, Stats: res.Stats} // drop the history, because the pool may buffer this result
		},
		Finished: func(i int, res *Result) { hooks.notifyFinished(i, res.Summary) },
	}
	for i, res := range pool.Results(ctx, series.Range(seeds.N*n)) {
		c.sides[i%n].add(res)
	}
	out := c.result(seeds)
	out.WallMS = time.Since(start).Milliseconds()
	return out, nil
}

// add records the next run of a side, which is one of the configurations being compared.
func (s *side) add(res *Result) {
	s.runs = append(s.runs, res.Summary)
	s.stats.Add(&res.Stats)
	for _, n := range res.Checkers {
		s.lostWeakAcks += int64(n.Figures["weak_lost"])
	}
}

// column summarizes the runs of one side. With a single seed, it uses that run's own summary.
func (s *side) column(seeds Seeds) report.Column {
	sum := s.summarizeSeeds(s.runs, seeds)
	if seeds.N == 1 && len(s.runs) == 1 {
		first := s.runs[0]
		first.Env, first.Mode, first.Workload, first.Nemesis, first.Reproduce = sum.Env, sum.Mode, sum.Workload, s.faultsText(), s.requested.Command()
		sum = first
	}
	sum.Set = s.spec.Options
	col := report.NewColumn(s.name, sum, &s.stats)
	col.Target, col.WeakLost = s.target.Name, s.lostWeakAcks
	return col
}

// result builds the comparison report, with one column for each side.
func (c *Comparison) result(seeds Seeds) *Compared {
	first := c.sides[0]
	out := &Compared{Plan: &first.plan, Comparison: report.Comparison{
		Seed: c.commonSpec.Seed, Env: c.commonSpec.Env, Workload: c.commonSpec.Workload,
		Nemesis: first.faultsText(), LeftOut: append([]string{}, c.omittedFaults...),
		Inexact: c.catalog.Inexact(c.commonSpec.Env), Reproduce: c.command(seeds), Program: c.catalog.Program,
	}}
	for _, s := range c.sides {
		col := s.column(seeds)
		out.Columns = append(out.Columns, col)
		out.Interrupted = out.Interrupted || col.Interrupted
		// Allowed losses do not affect the exit code, because showing them is the purpose of a
		// comparison.
		if col.Exit != judge.ExitPermitted {
			out.Exit = judge.WorseExit(out.Exit, col.Exit)
		}
	}
	return out
}

// faultsText lists the faults of --nemesis or --plan.
func (p *Prepared) faultsText() string {
	if p.Plan.Plan != nil {
		return faultsText(nemesis.FaultsOf(p.plan))
	}
	return faultsText(p.Nemesis)
}

// command returns the command line that reproduces the comparison.
func (c *Comparison) command(seeds Seeds) string {
	spec, extra := c.commonSpec, []string(nil)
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
	return spec.subcommand(c.catalog, "compare", extra...)
}
