package experiment

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/report"
	"github.com/assay-project/assay/workloads/log"
)

// JudgeOptions control how a recorded history is checked.
type JudgeOptions struct {
	Timeout time.Duration // 0: the run's timeout, or a default that grows with the history
	// Assume gives the known settings of a history without a manifest; Catalog.Assumptions lists
	// the keys. The weakest guarantee is assumed for all other settings.
	Assume map[string]string
	// Progress receives updates. It may be nil.
	Progress Progress
	Gate     Gate

	stored *judge.Summary // the verdict that Open replaces, or nil
}

// Judge checks a run directory or a history file, and writes no files. A manifest in the same
// directory determines the checkers and guarantees. Without one, any anomaly makes a run unknown, and a
// bare history invalid. Judge returns an error if the catalog lacks the run's target, mode, workload or options.
func (c Catalog) Judge(ctx context.Context, path string, opts JudgeOptions) (*Result, error) {
	if err := opts.Gate.Validate(); err != nil {
		return nil, err
	}
	run, file, err := openRunOrHistory(path)
	if err != nil {
		return nil, err
	}
	var manifest *harness.Manifest
	if run != nil {
		if manifest, err = readManifest(run); err != nil {
			return nil, err
		}
	}
	if manifest != nil && len(opts.Assume) > 0 {
		return nil, fmt.Errorf("%s already records the run's configuration: omit --assume", run.Path(histories.ManifestFile))
	}
	eventsDir := run
	if manifest == nil {
		eventsDir = nil
	}
	recs := readRecords(file, eventsDir, opts.Progress)
	if err := cmp.Or(recs.historyErr, recs.eventsErr); err != nil {
		return nil, err
	}
	in := checkInput{dir: run, manifest: manifest, records: recs, JudgeOptions: opts}
	if s := opts.stored; s != nil { // the history shows neither
		if in.interrupted = s.Interrupted; s.Error != "" {
			in.err = errors.New(s.Error)
		}
	}
	res, err := c.checkRecords(ctx, in)
	if err != nil {
		return nil, err
	}
	if run != nil {
		res.Summary.Run = run.Dir()
		requireEvidence(res, run, manifest)
	}
	if recs.run.Len() == 0 {
		res.Warnings = append(res.Warnings, "the history is empty: nothing was recorded")
	}
	if run == nil {
		res.Warnings = append(res.Warnings, "there is no manifest, so the guarantees are unknown and every anomaly counts; "+
			"the weakest guarantee is assumed for every setting that --assume does not name")
	}
	if manifest == nil {
		c.withholdAssumedPass(&res.Summary, opts.Assume)
	}
	if recs.warnings.Any() {
		res.Warnings = append(res.Warnings, recs.warnings.String())
	}
	res.applyGate(opts.Gate)
	return res, nil
}

// checkInput holds everything that is needed to check a run.
type checkInput struct {
	dir      *histories.Run    // nil for a bare history
	manifest *harness.Manifest // nil: unknown
	records
	JudgeOptions
	err         error // the harness error of the run, if any
	interrupted bool
}

// checkRecords runs the checkers, and collects the data for the reports.
func (c Catalog) checkRecords(ctx context.Context, in checkInput) (*Result, error) {
	run := in.run
	res := &Result{run: run}
	input, err := c.rulesForRun(in.manifest, in.Assume, run)
	if err != nil {
		return nil, err
	}
	input.Promise = input.Promise.WithCopies(run.Events.Groups())
	input.Promise.Unknown = in.dir != nil && in.manifest == nil
	input.History, input.Err, input.Interrupted = run, in.err, in.interrupted
	if m := in.manifest; m != nil {
		input.Faults, input.Timeout, input.Expected = m.Nemesis, m.Load.CheckTimeout, expectationsOf(m)
		input.Promise.SingleNode = m.Nodes == 1 && !input.Promise.NeedsHelpers
		input.UnverifiedFaults = m.Env == EnvExternal && !m.Compose
		if in.dir != nil {
			disktrace.Attach(run, readDiskTrace(in.dir, m))
		}
		input.Swarm = slices.ContainsFunc(m.Nemesis, nemesis.IsSwarm) || slices.Contains(m.Nemesis, nemesis.Standard)
		if input.Swarm && len(m.Plan.Strikes) == 0 && !slices.Contains(m.Nemesis, nemesis.Swarm) { // a control run
			input.Swarm, input.Faults = false, nil
		}
		res.Summary = summaryOf(m)
		res.Settings = settingsOf(m)
		if len(m.Randomized) > 0 {
			res.Randomized = describeRandomSettings(m)
		}
	}
	input.Timeout = cmp.Or(in.Timeout, checkTimeout(input.Timeout, run.Len()))
	if in.Progress != nil {
		input.Progress = func(done, all int) { in.Progress("judging", int64(done), int64(all)) }
	}
	j := judge.Judge(ctx, input)
	j.Fill(&res.Summary)
	res.Gaps = j.Gaps
	res.Checkers = checkerNotes(&j.Report)
	if m := in.manifest; m != nil && m.Env == EnvExternal {
		res.describeCluster(m, &j)
		res.reportSkippedFaults()
	}
	if m := in.manifest; m != nil && m.Plan.Episodic() {
		res.reportEpisodes(&m.Plan, j.EpisodeWrites, slices.Contains(m.Nemesis, nemesis.Swarm))
	}
	res.Warnings = append(res.Warnings, splitBrainWarnings(run)...)
	res.Warnings = append(res.Warnings, scriptWarnings(in.manifest)...)
	res.Warnings = append(res.Warnings, lostTopicWarnings(run.Events.Notes)...)
	res.Warnings = append(res.Warnings, exitWarnings(run.Events.Notes)...)
	if denied := run.Events.DeniedWrite(); denied != nil {
		res.Warnings = append(res.Warnings, judge.DescribeDeniedWrite(denied))
	}
	for _, n := range run.Events.Notes {
		if n.Note == histories.NoteHungCall {
			res.Warnings = append(res.Warnings, n.Err)
		}
	}
	res.reportSnapshots(run.Events.Notes)
	res.Summary.Versions = nodeVersions(run.Events.Notes)
	res.Warnings = append(res.Warnings, lateVersionChanges(run.Events.Notes)...)
	if m := in.manifest; m != nil && m.Nodes > 0 && res.Summary.Exit == judge.ExitValid {
		res.Summary.NotPromised = c.uncoveredScenarios(&input.Promise, m)
		c.withholdGuessedRisks(res, m)
	}
	if in.manifest != nil {
		res.reportUntested(in.manifest)
	}
	if input.Swarm && !slices.Contains(input.Faults, nemesis.Standard) {
		res.Summary.Covered = coverageOf(in.manifest, run)
		res.Summary.Covered.Events = c.serverEvents(&in)
	}
	res.explain(ctx, &j, c.describeSystem(&in, &input.Promise), input.Timeout)
	res.findArchives(in.dir)
	res.Program = c.Program
	res.Stats = report.Measure(run)
	res.Picture = visualizeFirstFinding(ctx, &j, run, res.Findings)
	return res, nil
}

// checkTimeout returns the time limit for checking a history with the given number of lines. If the
// requested limit is 0 or the default, the result grows with the history: the default applies per
// million operations.
func checkTimeout(requested time.Duration, lines int) time.Duration {
	const linesPerMillionOps = 2_000_000
	defaultTimeout := Default().CheckTimeout
	if requested != 0 && requested != defaultTimeout {
		return requested
	}
	return max(defaultTimeout, defaultTimeout/linesPerMillionOps*time.Duration(lines))
}

// expectationsOf returns the node count, duration and partition count that a run's history should
// show.
func expectationsOf(m *harness.Manifest) *judge.Expected {
	e := &judge.Expected{Nodes: m.Nodes, Time: m.Load.Time}
	if n, err := strconv.Atoi(m.Options[log.OptPartitions]); err == nil { // another workload may have no such option
		e.Partitions = n
	}
	return e
}

// rulesFor returns the checkers and the guarantee for the run that a manifest describes. If m is
// nil, they are derived from the assumed settings.
func (c Catalog) rulesFor(m *harness.Manifest, assume map[string]string) (in judge.Input, err error) {
	defer harness.Guard("a catalog entry", &err)
	if _, err := c.validateEntries(); err != nil {
		return judge.Input{}, err
	}
	if m == nil {
		return c.rulesFromAssumptions(assume)
	}
	t, err := c.TargetOf(recordedTarget(m))
	if err != nil {
		return judge.Input{}, missingComponentError(err)
	}
	w, err := c.workload(m.Workload)
	if err != nil {
		return judge.Input{}, missingComponentError(err)
	}
	if err := c.checkModeAndOptions(t, w, m); err != nil {
		return judge.Input{}, missingComponentError(err)
	}
	if m.Env == EnvExternal {
		t = asExternalTarget(t)
	}
	config := target.Config{Mode: m.Mode, Nodes: m.Nodes, Options: m.Options}
	guarantee, err := t.Promise(config)
	if err != nil {
		return judge.Input{}, fmt.Errorf("invalid manifest: %w", err)
	}
	return judge.Input{Rules: w.Judging, Promise: guarantee, NoScans: !t.Scans(config)}, nil
}

// checkModeAndOptions returns an error if this program does not know a run's mode or one of its
// options. Ignoring either would yield the guarantee of a different configuration.
func (c Catalog) checkModeAndOptions(t *target.Target, w Workload, m *harness.Manifest) error {
	if err := t.CheckMode(m.Mode); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(m.Options)) {
		if !c.isKnownOption(t, w, m.Mode, key) {
			return unknownOptionError(slices.Concat(t.Options, w.Options), m.Mode, key)
		}
	}
	return nil
}

// missingComponentError explains that a run was recorded by a program with a different catalog.
func missingComponentError(err error) error {
	return fmt.Errorf("this program cannot check the run: %w; use the program that recorded it", err)
}
