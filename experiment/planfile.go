// Reading the argument of --plan, and resolving it for the target of a run.

package experiment

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/nemesis/planfile"
	"github.com/assay-project/assay/nemesis/plans"
	"github.com/assay-project/assay/nemesis/scenarios"
)

// ReadPlan reads a schedule of faults from a plan file, a manifest or a run directory. If the path
// does not exist, it may name a built-in plan or scenario.
func (c Catalog) ReadPlan(path string) (PlanFile, error) {
	set, err := nemesis.NewSet(c.Faults...)
	if err != nil {
		return PlanFile{}, err
	}
	file := path
	var timed *harness.Plan
	if run, err := histories.OpenRun(path); err == nil {
		file = run.Path(histories.ManifestFile)
		if timed, err = timedPlan(set, run); err != nil {
			return PlanFile{}, fmt.Errorf("--plan: %w", err)
		}
	}
	b, err := readPlanFile(file)
	if errors.Is(err, os.ErrNotExist) {
		if builtin, serr := plans.Read(path); serr == nil {
			b, err = builtin, nil
		} else if s := scenarios.Find(path); s != nil {
			plan := scenarios.Standalone(s, harness.Timeouts{}, 0)
			return PlanFile{File: path, Plan: &plan, Scenario: s.Name}, nil
		}
	}
	if err != nil {
		return PlanFile{}, fmt.Errorf("--plan: %w (want a file, a run directory, or a built-in plan; "+
			"see assay list plans --all and assay list scenarios)", err)
	}
	var manifest struct {
		Plan json.RawMessage `json:"plan"`
		Env  string          `json:"env"`

		Scripted  bool   `json:"scripted"`
		Reproduce string `json:"reproduce"`
	}
	if json.Unmarshal(b, &manifest) == nil && manifest.Plan != nil {
		if err := checkManifestFormat(b); err != nil {
			return PlanFile{}, fmt.Errorf("--plan: %s %w", file, err)
		}
		if manifest.Scripted {
			return PlanFile{}, fmt.Errorf("--plan: %w", scriptedRunError(path, manifest.Reproduce))
		}
		b = manifest.Plan
	}
	// Validate checks later that the plan fits into the load's duration, which is unknown here.
	plan, err := set.ReadPlan(bytes.NewReader(b), maxTime)
	if err != nil {
		return PlanFile{}, fmt.Errorf("--plan %s: %w", path, err)
	}
	result := PlanFile{File: path, Env: manifest.Env, Plan: &plan, Timed: timed}
	if parsed, err := planfile.Parse(b); err == nil && parsed.DependsOnTarget() {
		result.Source = base64.StdEncoding.EncodeToString(b)
	}
	return result, nil
}

// maxPlanBytes leaves room for the manifest of the longest run, which is JSON. YAML has a lower limit.
const maxPlanBytes = 256 << 20

func readPlanFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxPlanBytes+1))
	if len(b) > maxPlanBytes {
		return nil, fmt.Errorf("%s is larger than %d MiB", path, maxPlanBytes>>20)
	}
	return b, err
}

// timeouts returns the target's timeouts under the effective options.
func (p *Prepared) timeouts() (t harness.Timeouts, err error) {
	if p.target.Timeouts == nil {
		return t, nil
	}
	defer harness.Guard("the timeouts of target "+p.target.Name, &err)
	t = p.target.Timeouts(p.config)
	return harness.Timeouts{Election: max(t.Election, 0), Lag: max(t.Lag, 0)}, nil
}

// parseSource returns the scenario or file behind the plan, or nil if the plan is the same for all
// targets.
func (f *PlanFile) parseSource() (*planfile.File, error) {
	if f.Scenario != "" {
		if s := scenarios.Find(f.Scenario); s != nil {
			return s, nil
		}
		return nil, fmt.Errorf("unknown scenario %q (see assay list scenarios)", f.Scenario)
	}
	b, err := base64.StdEncoding.DecodeString(f.Source)
	if err != nil || len(b) == 0 {
		return nil, err
	}
	return planfile.Parse(b)
}

// resolveGivenPlan returns the plan of --plan, with its relative times resolved for the target.
func (p *Prepared) resolveGivenPlan() (harness.Plan, error) {
	file, err := p.Plan.parseSource()
	if file == nil {
		return *p.Plan.Plan, err
	}
	timeouts, err := p.timeouts()
	if err != nil {
		return harness.Plan{}, err
	}
	plan := file.Plan(timeouts)
	if p.Plan.Scenario != "" {
		plan = scenarios.Standalone(file, timeouts, p.Seed)
	}
	if p.Plan.Scenario == delayedSyncs {
		plan.Strikes = p.fitDelayedSyncs(plan.Strikes)
	}
	triggered := slices.ContainsFunc(plan.Strikes, func(s harness.Strike) bool { return hasTrigger(p.faults, &s) })
	if p.Plan.Scenario != "" && p.usesEpisodes() && !triggered {
		for i := range plan.Strikes {
			plan.Strikes[i].Episode = 1
		}
	}
	plan.Sort()
	return plan, p.warnOfMismatch(file, timeouts)
}

// delayedSyncs is the scenario that exposes an acknowledgement which does not wait for its sync.
const delayedSyncs = "delayed-syncs"

// fitDelayedSyncs omits the scenario's steps for the leader and the followers if a cluster lacks those roles.
func (p *Prepared) fitDelayedSyncs(steps []harness.Strike) []harness.Strike {
	c, err := p.idleCluster()
	if err != nil {
		return steps // adaptToCluster reports it
	}
	_, reportsLeaders := harness.Can[harness.Groups](c)
	if hasFollowers := p.Nodes > max(1, p.guarantee.Groups); reportsLeaders && hasFollowers {
		return steps
	}
	return steps[:1]
}

// warnOfMismatch warns if the run may not test what the plan was written for. That is not an error:
// the same plan without the feature is a useful control.
func (p *Prepared) warnOfMismatch(file *planfile.File, timeouts harness.Timeouts) error {
	c, err := p.idleCluster()
	if err != nil {
		return err
	}
	features := planfile.FeaturesOf(c, timeouts)
	if p.workloadPerforms(histories.CommitTxn) {
		features = append(features, planfile.Transactions)
	}
	for _, feature := range file.Missing(features...) {
		p.warnings = append(p.warnings, fmt.Sprintf("the plan needs the %q feature, which this configuration lacks", feature))
	}
	for _, assumed := range file.Assumed(timeouts) {
		p.warnings = append(p.warnings, "the plan used its default "+assumed+", because this configuration has no such timeout")
	}
	return nil
}
