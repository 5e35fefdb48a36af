// A run's directory: its creation, its check, and its verdict.

package experiment

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/secret"
	"github.com/assay-project/assay/internal/process/program"
	"github.com/assay-project/assay/internal/records/datadirs"
	"github.com/assay-project/assay/nemesis"
)

// HarnessLog is the name of the harness's log in a run directory.
const HarnessLog = "harness.log"

// Recording is one run of a prepared experiment.
type Recording struct {
	Prepared
	Dir      *histories.Run
	Manifest *harness.Manifest
	Outcome  Outcome // set when Prepared.Record returns

	hooks        Hooks
	monitor      Monitor
	script       *scriptRun      // nil: the plan has the faults
	historyStart time.Time       // set by execute
	secrets      *secret.Set     // set by recordPrivately
	dataDirs     *datadirs.Store // set by Record, and closed by Check
}

// Outcome is the result of executing a run, before its history is checked. A simulation's child
// process returns it as JSON.
type Outcome struct {
	harness.Execution
	States   [][]harness.NodeState // by replication group, if ReplayHooks.States is set
	Stopped  time.Duration         // virtual time at which the run was stopped; 0: it completed
	WallTime time.Duration         `json:"-"`
	Err      error                 `json:"-"` // the harness failed
}

// Record creates a run directory, and records the experiment in it. An error means that there is no
// directory, and so nothing to check. A later failure of the harness is in the Outcome.
func (p *Prepared) Record(ctx context.Context, hooks Hooks) (_ *Recording, err error) {
	r := &Recording{Prepared: *p, hooks: hooks}
	r.warnings = slices.Clip(r.warnings)
	if hooks.Script != nil {
		r.script = &scriptRun{Script: hooks.Script}
	}
	if err := r.fetch(ctx, hooks); err != nil {
		return nil, err
	}
	if isSimulatedSwarm := r.isSwarm() && r.env.Virtual; hooks.Replay != nil && r.Plan.Plan == nil && !isSimulatedSwarm {
		r.plan = hooks.Replay.Of.Manifest.Plan // a standard test may have repeated attacks, and another version may plan differently
	}
	name := histories.RunName{Time: time.Now(), Mode: r.config.Mode, Workload: r.Workload, Seed: r.Seed}
	if r.Dir, err = histories.NewStore(r.Store).Create(name); err != nil {
		return nil, fmt.Errorf("%w (use --store to choose another directory)", err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.RemoveAll(r.Dir.Dir()))
		}
	}()
	if err := r.writeManifest(name.Time); err != nil {
		return nil, err
	}
	if r.monitor, err = r.openMonitor(); err != nil {
		return nil, err
	}
	r.dataDirs = datadirs.NewStore(r.Dir.Dir())
	if hooks.Started != nil {
		hooks.Started(r.Dir)
	}
	if r.Outcome, err = r.monitor.Record(ctx, func() Outcome { return r.recordPrivately(ctx) }); err != nil {
		r.monitor.Close()
		return nil, err
	}
	return r, nil
}

// writeManifest describes the run in its directory, before anything else happens.
func (r *Recording) writeManifest(start time.Time) error {
	if r.Plan.Plan != nil && r.Plan.File == "" { // the run's manifest contains the plan
		r.Plan.File, r.requested.Plan.File = r.Dir.Dir(), r.Dir.Dir()
	}
	faults := r.Nemesis
	if r.Plan.Plan != nil {
		faults = nemesis.FaultsOf(r.plan)
	}
	spec, err := json.Marshal(r.requested.Spec)
	if err != nil {
		return err
	}
	m := &harness.Manifest{
		Format: harness.ManifestFormat, Start: start.UTC(), Env: r.Env, Compose: r.Remote.Compose != "",
		Target: r.target.Name, Mode: r.config.Mode, Nodes: r.Nodes, Workload: r.Workload,
		Versions: harness.Versions{Assay: r.hooks.Version, Go: runtime.Version(), OS: runtime.GOOS + "/" + runtime.GOARCH},
		Nemesis:  append([]string{}, faults...), Seed: r.Seed, Options: r.options, Randomized: r.randomized, Plan: r.plan,
		Load:    r.loadProfile(),
		Command: r.hiddenCommand(), Reproduce: r.requested.Command(),
		Recording: r.replayMetadata(spec), Reachable: r.reachable, Waived: r.Waive, Untestable: r.untestable(),
	}
	if r.plan.TimeLimit > 0 && len(r.Reached) > 0 { // the plan depends on earlier runs, so the seed alone cannot reproduce it
		rechecked := explicitSpec(r.requested.Spec, m)
		rechecked.Plan.File = r.Dir.Dir()
		m.Reproduce = rechecked.command(r.catalog)
	}
	r.script.describeIn(m)
	r.Manifest = m
	return errors.Join(r.Dir.WriteJSON(histories.ManifestFile, m), r.saveTargetFile(r.Dir))
}

func (p *Prepared) loadProfile() harness.LoadProfile {
	return harness.LoadProfile{
		Time:         p.Time,
		Interval:     p.Interval,
		Rate:         float64(p.Rate),
		Clients:      p.Clients,
		CheckTimeout: p.CheckTimeout,
	}
}

// replayMetadata returns the data needed to replay the run, including how deterministic it is.
func (r *Recording) replayMetadata(spec []byte) harness.Recording {
	meta := harness.Recording{Build: program.BuildID(), Inexact: r.catalog.Inexact(r.Env), Spec: spec}
	if replay := r.hooks.Replay; replay != nil {
		meta.ReplayOf, meta.Draws = replay.Of.Dir.Dir(), replay.RuntimeSeed
	}
	if r.isInBubble() {
		meta.Inexact = "it ran inside a test process"
	} else if r.env.Virtual {
		layers := sim.Repeatable()
		meta.Seeded, meta.Ordered, meta.Still = layers.Seeded, layers.Ordered, layers.Still
	}
	return meta
}

// Inexact explains why an environment is not deterministic on this machine, or returns "" if it is.
func (c Catalog) Inexact(env string) string {
	if !c.IsVirtual(env) {
		return "it runs in real time"
	}
	return sim.Repeatable().Why
}

// Check checks the run's recorded files. It writes only the data directories that are evidence of an
// incident. If it returns both a result and an error, the error is the run's harness error.
func (r *Recording) Check(ctx context.Context) (*Result, error) {
	defer r.dataDirs.Close()
	run, m, out := r.Dir, r.Manifest, r.Outcome
	r.script.describeIn(m)
	recs := readRecords(run.HistoryPath(), run, nil)
	if errors.Is(recs.historyErr, os.ErrNotExist) && out.Err != nil {
		recs.historyErr = nil // it ended before there was anything to record
	}
	out.Err = errors.Join(out.Err, recs.historyErr, recs.eventsErr)
	// An interrupted run is still checked. Its context is already canceled, and the checkers have
	// their own timeout.
	in := checkInput{dir: run, manifest: m, records: recs, err: out.Err, interrupted: out.Interrupted}
	res, err := r.catalog.checkRecords(context.WithoutCancel(ctx), in)
	if err != nil {
		return nil, errors.Join(out.Err, err)
	}
	r.monitor.Complete(res)
	s := &res.Summary
	s.Set = r.Options
	s.Run, s.VirtualMS, s.WallMS = run.Dir(), out.Took.Milliseconds(), out.WallTime.Milliseconds()
	res.Warnings = append(res.Warnings, r.warnings...)
	if note := r.overridesNote(); note != "" {
		res.Warnings = append(res.Warnings, note)
	}
	if out.Leftover != "" {
		res.Warnings = append(res.Warnings,
			"the verdict is unaffected, but cleanup failed (assay clean retries it): "+judge.OneLine(errors.New(out.Leftover)))
	}
	if recs.warnings.Any() {
		res.Warnings = append(res.Warnings, recs.warnings.String())
	}
	res.applyGate(r.Gate)
	r.saveDataDirs(res)
	return res, out.Err
}

// Save either removes the run directory, or saves the verdict and the report in it. res is the
// result of Check.
func (r *Recording) Save(res *Result) error {
	res.Removed = r.Keep == KeepOnFailure && !r.hooks.KeepValid && res.Summary.Exit == judge.ExitValid
	if res.Removed && r.hooks.Removing != nil {
		res.Removed = r.hooks.Removing(res) == nil
	}
	if res.Removed {
		if err := os.RemoveAll(r.Dir.Dir()); err != nil {
			res.Warnings = append(res.Warnings,
				fmt.Sprintf("the verdict is unaffected, but the run could not be removed: %v", err))
		}
		return nil
	}
	m := r.Manifest
	m.Recording.Stopped, m.Plan = r.Outcome.Stopped, trimUnstartedEpisodes(m.Plan, res.run.Events)
	var listErr, saveErr error
	m.Evidence, listErr = listEvidence(r.Dir)
	if r.hooks.Scratch {
		saveErr = r.Dir.WriteJSON(histories.ManifestFile, m)
	} else {
		saveErr = res.Save(r.Dir, m)
	}
	err := errors.Join(listErr, saveErr)
	if err != nil {
		res.Summary.Fail(err)
	}
	return err
}

// RunID returns the unique suffix of a run directory's name, which labels the run's containers and
// processes.
func RunID(run *histories.Run) string {
	name := filepath.Base(run.Dir())
	return strings.ToLower(name[strings.LastIndexByte(name, '-')+1:])
}
