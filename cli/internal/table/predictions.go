package table

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/cli/internal/assess"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/reference"
	"github.com/assay-project/assay/internal/output/usage"
	"github.com/assay-project/assay/internal/trends/stats"
)

// This file tests the data loss that `assay contract` predicts, and its remedies, which are the
// configuration changes that it recommends. Each row of the resulting table is one configuration in
// one failure scenario, such as a leader crash. Each cell of a row holds the measurements of one
// run.

const (
	predictionRate     = 50 // ops per second, which three JVMs sustain on two cores
	predictionAttempts = 3  // seeds to try while runs lack the allowed loss
	promotionAttempts  = 10 // after a disk wipe, a follower is promoted in only half of the seeds
	warmUpTime         = 8 * time.Second
	powerOutageTime    = 5 * time.Second
)

// baseline is a configuration of three replicas whose predictions and remedies are tested.
type baseline struct {
	name, mode string
	options    map[string]string
}

// baselines returns the configurations to test, by target. The one named "default" has the vendor's
// durability settings.
func baselines() map[string][]baseline {
	return map[string][]baseline{
		"kafka":        {{name: "default"}},
		"rocketmq":     {{name: "default", options: map[string]string{"brokerRole": "ASYNC_MASTER", "inSyncReplicas": "1"}}},
		"nats":         {{name: "default"}},
		"redis":        {{name: "default", options: map[string]string{"appendonly": "no"}}, {name: "everysec"}},
		reference.Name: {{name: "default", mode: "isr", options: map[string]string{"preset": "vendor"}}},
	}
}

// prediction is the loss that `assay contract` predicts for one configuration in one failure
// scenario.
type prediction struct {
	id   string
	risk contract.Risk
	// sizeBeforeRemedy is the predicted loss without the remedy. It equals risk.Size if the row
	// applies no remedy.
	sizeBeforeRemedy contract.Size
	spec             experiment.Spec
}

// Predictions are rows that compare a measured loss with the size that `assay contract` predicts.
type Predictions struct {
	catalog experiment.Catalog
	choice  Choice
	rows    []prediction
}

// ChoosePredictions returns rows for each failure scenario of each target, in up to three
// configurations: the default, the default with the scenario's remedy, and a safe one with all
// remedies.
func ChoosePredictions(catalog experiment.Catalog, c Choice) (*Predictions, error) {
	if _, err := path.Match(c.Rows, ""); err != nil {
		return nil, fmt.Errorf("--rows %q: %w", c.Rows, err)
	}
	p := &Predictions{catalog: catalog, choice: c}
	for _, t := range c.Targets {
		name, _, _ := strings.Cut(t, "@")
		if baselines()[name] == nil {
			return nil, usage.BadName(name, slices.Sorted(maps.Keys(baselines())), "--contract has no target %q", name)
		}
		for i, b := range baselines()[name] {
			s := catalog.Default()
			s.Target, s.Mode, s.Options, s.Env, s.Pinned = t, b.mode, b.options, experiment.EnvLinux, []string{"env", "nodes"}
			if name == reference.Name {
				s.Env = c.Env
			}
			if err := p.addBaseline(s, b.name, i == 0); err != nil {
				return nil, err
			}
		}
	}
	p.rows = slices.DeleteFunc(p.rows, func(r prediction) bool {
		matches, _ := path.Match(cmp.Or(c.Rows, "*"), r.id) // the pattern was checked above
		return !matches
	})
	if len(p.rows) == 0 {
		return nil, fmt.Errorf("no row of these targets matches %q (want an id or a pattern, such as *-safe-* or *-leader-alone)", c.Rows)
	}
	p.rows = series.Select(c.Shard, p.rows)
	return p, nil
}

func (p *Predictions) addBaseline(s experiment.Spec, name string, withSafe bool) error {
	risks, err := assess.Contract(p.catalog, s, nil)
	if err != nil {
		return err
	}
	var all []assess.RemedyChange
	for i := range risks.Risks {
		r := &risks.Risks[i]
		id := s.Target + "-" + name + "-" + r.Scenario
		err = cmp.Or(err, p.addRow(id, s, nil, r))
		if r.Remedy != nil && len(r.Remedy.Changes) > 0 {
			err = cmp.Or(err, p.addRow(id+"-remedy", s, r.Remedy.Changes, r))
			all = append(all, r.Remedy.Changes...)
		}
	}
	if withSafe {
		for i := range risks.Risks {
			err = cmp.Or(err, p.addRow(s.Target+"-safe-"+risks.Risks[i].Scenario, s, all, &risks.Risks[i]))
		}
	}
	return err
}

// addRow adds the row for the failure scenario of a risk, after some changes to its configuration.
func (p *Predictions) addRow(id string, s experiment.Spec, changes []assess.RemedyChange, before *assess.Risk) error {
	for i := range changes {
		s = changes[i].Apply(s)
	}
	risks, err := assess.Of(p.catalog, s)
	if err != nil {
		return err
	}
	r := &risks.Risks[slices.IndexFunc(risks.Risks, func(r assess.Risk) bool { return r.Scenario == before.Scenario })]
	spec, err := p.delayedSpec(r)
	p.rows = append(p.rows, prediction{id: id, risk: r.Risk, sizeBeforeRemedy: before.Size, spec: spec})
	return err
}

// delayedSpec returns the experiment that demonstrates a risk. It injects the failure once, and
// late enough that some messages are old enough to be guaranteed to survive.
func (p *Predictions) delayedSpec(r *assess.Risk) (experiment.Spec, error) {
	s := *r.Spec
	plan := new(harness.Plan)
	if len(s.Nemesis) > 0 {
		plan.Strikes, s.Time = []harness.Strike{{ID: 1, Fault: s.Nemesis[0], For: powerOutageTime}}, powerOutageTime+2*healSlack
	} else {
		file, err := p.catalog.ReadPlan(s.Plan.File)
		if err != nil {
			return s, err
		}
		plan = file.Plan
	}
	age, _ := maxLossAge(&r.Risk)
	first := &plan.Strikes[slices.IndexFunc(plan.Strikes, func(k harness.Strike) bool { return k.After == 0 })]
	delay := warmUpTime + age - first.At
	first.At += delay // the others are relative to it
	s.Nemesis, s.Plan, s.Time = nil, experiment.PlanFile{Plan: plan}, s.Time+delay
	s.Rate, s.Keep = predictionRate, experiment.KeepAlways
	return s, nil
}

// Len returns the number of rows.
func (p *Predictions) Len() int { return len(p.rows) }

// Save writes a result into a directory.
func (p *Predictions) Save(t *Table, dir string) error {
	return p.choice.Shard.Save(dir, "contract", t)
}

// Run measures the rows one after the other, whatever o.Jobs is. Rows with the same experiment share
// its runs. When ctx ends, the remaining rows are not measured.
func (p *Predictions) Run(ctx context.Context, o Options) *Table {
	t := &Table{Rows: make([]Row, len(p.rows))}
	measured := make(map[string][]Cell)
	for i := range p.rows {
		r := &p.rows[i]
		key := p.experimentKey(r.spec)
		if measured[key] == nil {
			measured[key] = p.measure(ctx, r, &o)
		}
		t.Rows[i] = r.compare(measured[key])
		if o.Ended != nil {
			o.Ended(&t.Rows[i])
		}
	}
	return t
}

// experimentKey identifies an experiment. Setting an option to its default does not change the key.
func (p *Predictions) experimentKey(s experiment.Spec) string {
	if resolved, err := p.catalog.ResolveOffline(s); err == nil { // otherwise the run reports the error
		if c, err := resolved.Configure(); err == nil {
			s.Options = c.EffectiveOptions()
		}
	}
	return s.Target + setupHash(&s)
}

// measure returns a cell for each seed. It keeps only the runs that need investigation.
func (p *Predictions) measure(ctx context.Context, r *prediction, o *Options) (cells []Cell) {
	settled, attempts := false, predictionAttempts
	if r.risk.UnlessPromoted {
		attempts = promotionAttempts
	}
	needsSeed := func(n int) bool {
		undecided := r.compare(cells).Status == Unknown
		return n < o.Seeds || !settled && n < attempts || undecided && n < stats.SeedLimit(1)
	}
	for n := 0; ctx.Err() == nil && needsSeed(n); n++ {
		spec := r.spec
		spec.Seed, spec.Store = o.Seed+uint64(n), o.Store
		for i := range spec.Plan.Plan.Strikes {
			spec.Plan.Plan.Strikes[i].Pick = spec.Seed // it decides which unflushed data survives
		}
		c, ran := runCell(ctx, p.catalog, spec, r.measureLoss, o.Hooks)
		if !ran {
			break
		}
		c.Seeds = 1
		if c.violatesGuarantees() && o.Recognize != nil {
			c.Resembles = o.Recognize(c.Run)
		}
		if c.Service != NotMeasured && r.describeExcessLoss(&c) == "" && !c.violatesGuarantees() {
			c.removeRun()
		}
		cells = append(cells, c)
		settled = settled || r.isConclusiveRun(&c) && (c.Lost > 0 || r.risk.Allowed == contract.SizeNone)
	}
	if cells == nil {
		return []Cell{unmeasuredCell(&r.spec, "interrupted")}
	}
	return cells
}

// isConclusiveRun reports whether the run in c can confirm the prediction. It must have been
// measured. If the prediction promises a smaller loss after a follower's promotion, the run must
// also have had one.
func (r *prediction) isConclusiveRun(c *Cell) bool {
	return c.Service != NotMeasured && (c.Promoted || !r.risk.UnlessPromoted)
}

// compare returns the row with its status. One excessive loss fails it, and it passes only if a run
// was measured.
func (r *prediction) compare(cells []Cell) Row {
	row := Row{ID: r.id, Predicted: &r.risk, Cells: cells, Status: Unknown}
	if r.risk.Size > r.sizeBeforeRemedy {
		row.Status, row.Reason = Differ, fmt.Sprintf("the remedy enlarges the loss from %s to %s",
			r.sizeBeforeRemedy, r.risk.Size)
		return row
	}
	for i := range cells {
		switch c := &cells[i]; {
		case r.describeExcessLoss(c) != "":
			row.Status, row.Reason = Differ, r.describeExcessLoss(c)
			return row
		case r.isConclusiveRun(c):
			row.Status, row.Reason = Agree, ""
		case row.Status == Agree:
		case c.Verdict == judge.VerdictName(judge.ExitError):
			row.Status, row.Reason = Error, c.Reason
		default:
			row.Status, row.Reason = Unknown, cmp.Or(c.Reason, "no run promoted a follower")
		}
	}
	return row
}
