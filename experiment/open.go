// Opens a stored run for its views: `assay show`, and the reports and the list of `assay serve`.

package experiment

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/process/program"
	"github.com/assay-project/assay/report"
)

// Open returns a run directory or a history file with this build's verdict and causes, and writes no
// files. It checks the run, unless this build stored the verdict. Unlike Judge, it keeps what only
// the stored verdict knows: the pass conditions, a harness error and an interruption.
//
// The stored verdict remains if the run cannot be checked in full, or if it covers more than the saved history.
// Result.Note says so.
func (c Catalog) Open(ctx context.Context, path string, opts JudgeOptions) (*Result, error) {
	dir, _, err := openRunOrHistory(path)
	if err != nil {
		return nil, err
	}
	if dir == nil {
		return c.Judge(ctx, path, opts)
	}
	var stored report.Document
	if err := dir.ReadJSON(histories.VerdictFile, &stored); err != nil {
		return c.openWithoutVerdict(ctx, path, opts, err)
	}
	m, err := readManifest(dir)
	if err != nil {
		return nil, err
	}
	if m != nil && IsThisBuild(m.Recording.Build) {
		return c.openStored(ctx, path, "")
	}
	const coversMore = "This is the stored verdict, because it covers more than the saved history."
	if wasMonitored(m, &stored.Summary) {
		return c.openStored(ctx, path, coversMore)
	}
	opts.Gate, opts.stored = gateOf(stored.Summary.Gate), &stored.Summary
	res, err := c.Judge(ctx, path, opts)
	switch {
	case ctx.Err() != nil: // the check was cut short
		return nil, ctx.Err()
	case err != nil:
		return c.openStored(ctx, path, "This is the stored verdict, because the run could not be checked again: "+judge.OneLine(err))
	}
	s, old := &res.Summary, &stored.Summary
	isMilder := judge.WorseExit(s.Exit, old.Exit) != s.Exit
	switch wasCheckedLive := m != nil && m.Env == EnvExternal; {
	case s.Ops.OK < old.Ops.OK, isMilder && wasCheckedLive:
		return c.openStored(ctx, path, coversMore)
	case isMilder && (m == nil || hasLostEvidence(old, s)):
		return c.openStored(ctx, path, "This is the stored verdict, because a new check is inconclusive: "+strings.Join(s.Unknown, "; "))
	}
	for _, warning := range stored.Warnings { // only the run itself knew some, such as a failed cleanup
		if !slices.Contains(res.Warnings, warning) {
			res.Warnings = append(res.Warnings, "when it was recorded: "+warning)
		}
	}
	s.Set, s.VirtualMS, s.WallMS = old.Set, old.VirtualMS, old.WallMS
	res.Note = describeChange(old, s)
	return res, nil
}

// openWithoutVerdict checks a run whose verdict could not be read.
func (c Catalog) openWithoutVerdict(ctx context.Context, path string, opts JudgeOptions, readErr error) (*Result, error) {
	res, err := c.Judge(ctx, path, opts)
	if err != nil {
		return nil, err
	}
	res.Note = "The stored verdict cannot be read, so this is a new check: " + judge.OneLine(readErr)
	if errors.Is(readErr, os.ErrNotExist) {
		res.Note = "The run has no stored verdict, so it may be in progress or was killed. This is a check of what it has recorded."
	}
	return res, nil
}

// hasLostEvidence reports whether a new check lacks the files or the time with which the stored one decided everything.
func hasLostEvidence(stored, current *judge.Summary) bool {
	isUndecided := slices.Contains(current.Reasons, judge.ReasonUndecided) || slices.Contains(current.Reasons, judge.ReasonMissingEvidence)
	return isUndecided && len(stored.Incomplete) == 0
}

// IsThisBuild reports whether a manifest's build is that of this program. The verdict of its run is
// then the one that Open returns.
func IsThisBuild(build string) bool { return build != "" && build == program.BuildID() }

// wasMonitored reports whether a verdict includes what was found while the run was in progress: the
// other windows of a canary, or anomalies that fail a pass condition on an existing cluster.
func wasMonitored(m *harness.Manifest, stored *judge.Summary) bool {
	if m == nil || m.Env != EnvExternal {
		return false
	}
	isCanary := slices.Contains(strings.Fields(m.Reproduce), "--canary") // the recorded Spec omits the cluster
	return isCanary || stored.Gate != nil
}

// openStored returns a run with its stored verdict.
func (c Catalog) openStored(ctx context.Context, path, note string) (*Result, error) {
	d, err := c.ReadVerdict(ctx, path, JudgeOptions{})
	if err != nil {
		return nil, err
	}
	dir, r, err := readUnchecked(path)
	if err != nil {
		return nil, err
	}
	if r.eventsErr != nil {
		note = strings.TrimSpace(note + " The nodes' events are omitted: " + judge.OneLine(r.eventsErr))
	}
	d.Program, d.Summary.Run = c.Program, dir.Dir() // the run may have moved
	return &Result{Document: *d, Stats: report.Measure(r.run), Note: note, run: r.run, isStored: true}, nil
}

// gateOf returns the conditions of a gate's result, which may be nil. Each is named after its flag.
func gateOf(result *judge.GateResult) (g Gate) {
	if result == nil {
		return g
	}
	for _, c := range result.Conditions {
		switch flag, value, _ := strings.Cut(c.Name, " "); flag {
		case "fail-on":
			g.FailOn = append(g.FailOn, value)
		case "max-unavailable":
			g.MaxUnavailable, _ = time.ParseDuration(value) // formatDuration wrote it
		}
	}
	return g
}

// describeChange says how a new check differs from the stored verdict, or returns "" if they agree.
func describeChange(stored, current *judge.Summary) string {
	was, is := strings.ToUpper(stored.Verdict), strings.ToUpper(current.Verdict)
	if len(stored.Incidents) > 0 { // the first versions stored none
		was += " with " + text.Count(len(stored.Incidents), "incident")
		is += " with " + text.Count(len(current.Incidents), "incident")
	}
	if was == is {
		return ""
	}
	return fmt.Sprintf("The stored verdict is %s, but this version finds %s.", was, is)
}
