package external

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/process/owner"
)

// Report lists the results of a cleanup. Topics are formatted as "NAME at HOST:PORT".
type Report struct {
	Healed  []string // commands of the user's --operator script that healed a fault
	Removed []string // deleted topics
	Kept    []string // kept topics, or runs that have no topic
	Groups  []string // consumer groups that were removed
}

func (r *Report) addRemoved(rec *cleanupRecord) {
	suffix := " at " + strings.Join(rec.Bootstrap, ",")
	if rec.Canary != "" {
		suffix += ", and the state of its canary"
	}
	if rec.Topic != "" {
		r.Removed = append(r.Removed, rec.Topic+suffix)
	}
	if rec.Group != "" {
		r.Groups = append(r.Groups, rec.Group+suffix)
	}
}

// cleanUp undoes the changes listed in a run's cleanup record, a file that outlives the run's
// process. It heals the outstanding faults and, unless keep is set, deletes the run's topic and
// consumer group. It deletes the record once nothing remains to undo.
func (r *cleanupRecord) cleanUp(ctx context.Context, targets []*target.Target, keep bool, report *Report) error {
	healed, err := r.runPendingHeals(ctx)
	report.Healed = append(report.Healed, healed...)
	if r.hasResources() && keep {
		report.Kept = append(report.Kept, r.String())
	} else if r.hasResources() {
		if deleteErr := r.deleteResources(ctx, targets); deleteErr != nil {
			err = errors.Join(err, fmt.Errorf("%s was not removed: %w", r, deleteErr))
		} else {
			report.addRemoved(r)
			r.Topic, r.Group = "", ""
			err = errors.Join(err, r.removeCanaryState())
		}
	}
	r.Finished = true
	if r.hasResources() || len(r.PendingHeals) > 0 {
		return errors.Join(err, r.save())
	}
	path, _ := recordPath(r.ID) // cannot fail: the record was read from this path
	return errors.Join(err, os.Remove(path))
}

// Release cleans up a run after Stop. With keep, the topic remains until Clean removes it.
func Release(ctx context.Context, t *target.Target, runID string, keep bool) (report Report, err error) {
	path, err := recordPath(runID)
	if _, statErr := os.Stat(path); err != nil || statErr != nil {
		return report, nil // a run without a record has made no changes
	}
	r, err := readRecord(path)
	if err != nil {
		return report, err
	}
	r.Canary = ""
	err = r.cleanUp(ctx, []*target.Target{t}, keep, &report)
	return report, err
}

// Clean heals the faults and removes the topics of finished runs. A nonzero pid restricts it to the
// runs of that process. With force, it includes runs that may still be active.
func Clean(ctx context.Context, targets []*target.Target, pid int, force bool) (Report, error) {
	return forEachFinishedRun(pid, force, func(r *cleanupRecord, report *Report) error {
		return r.cleanUp(ctx, targets, false, report)
	})
}

// Left is a dry run of Clean: it lists the leftovers and changes nothing. Healed lists the runs
// with outstanding faults.
func Left(force bool) (Report, error) {
	return forEachFinishedRun(0, force, func(r *cleanupRecord, report *Report) error {
		if len(r.PendingHeals) > 0 {
			report.Healed = append(report.Healed, "run "+r.ID)
		}
		report.addRemoved(r)
		return nil
	})
}

// forEachFinishedRun calls fn with the record of each run that has finished or died, and reports
// the other runs as kept.
func forEachFinishedRun(pid int, force bool, fn func(*cleanupRecord, *Report) error) (report Report, err error) {
	dir, err := recordsDir()
	if err != nil {
		return report, nil // without a state directory, no run has written a record
	}
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return report, nil
	}
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if filepath.Ext(path) != ".json" {
			continue
		}
		r, recordErr := readRecord(path)
		if recordErr != nil {
			err = errors.Join(err, recordErr)
			continue
		}
		switch o, _ := owner.Parse(r.Owner); { // an unparsable owner is never considered dead
		case !o.InScopeOf(owner.Self()):
		case pid != 0 && o.PID != pid:
		case pid != 0 && r.Canary != "": // a crashed canary (continuous check) reuses its topic on restart
		case r.Canary != "":
			recordErr = r.ifCanaryStopped(force, &report, fn)
		case !force && !r.Finished && o.Liveness(owner.Self()) != owner.Dead:
			report.Kept = append(report.Kept, r.String())
		default:
			recordErr = fn(r, &report)
		}
		if recordErr != nil {
			err = errors.Join(err, fmt.Errorf("%w (if that cluster is gone, remove %s)", recordErr, path))
		}
	}
	return report, err
}
