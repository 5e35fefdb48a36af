package external

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/process/owner"
)

// Report lists the results of a cleanup. Topics are formatted as "NAME at HOST:PORT".
type Report struct {
	Healed  []string // commands of the user's --operator script that healed a fault
	Removed []string // deleted topics
	Kept    []Kept
	Active  []string // topics of runs that may be in progress, or such runs if they have no topic
	Groups  []string // consumer groups that were removed
}

// Kept is a topic or consumer group that is deleted only by name, because it is evidence or a canary's.
type Kept struct{ Name, Description string }

// Selection says which runs a cleanup covers. The zero value covers all that have ended.
type Selection struct {
	PID   int  // only the runs of this process; 0: of any
	Force bool // also the runs that may still be active
	// Names, if there are any, selects only the runs with these topics or consumer groups, and deletes
	// those even if they were kept on purpose.
	Names []string
}

func (s *Selection) keeps(r *cleanupRecord) bool { return !r.Disposable && len(s.Names) == 0 }

func (r *Report) addKept(rec *cleanupRecord) {
	if !rec.hasResources() {
		return
	}
	description := rec.String()
	if rec.Canary != "" {
		description += ", and the state of its canary"
	}
	r.Kept = append(r.Kept, Kept{rec.name(), description})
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
	if keep {
		report.addKept(r)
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

// KeepTopic marks the topic of a started cluster as evidence, in case the run is killed before Release.
func (c *Cluster) KeepTopic() error {
	c.injector.mu.Lock()
	defer c.injector.mu.Unlock()
	r := c.injector.record
	if r == nil || !r.Disposable {
		return nil
	}
	r.Disposable = false
	return r.save()
}

// Release cleans up a run after Stop. With keep, the topic remains until Clean is given its name.
func Release(ctx context.Context, t *target.Target, runID string, keep bool) (report Report, err error) {
	path, err := recordPath(runID)
	if _, statErr := os.Stat(path); err != nil || statErr != nil {
		return report, nil // a run without a record has made no changes
	}
	r, err := readRecord(path)
	if err != nil {
		return report, err
	}
	r.Canary, r.Disposable = "", !keep
	err = r.cleanUp(ctx, []*target.Target{t}, keep, &report)
	return report, err
}

// Clean heals the faults of the selected runs, and removes their topics, except those that were kept
// on purpose.
func Clean(ctx context.Context, targets []*target.Target, s Selection) (Report, error) {
	return s.forEach(func(r *cleanupRecord, report *Report) error {
		return r.cleanUp(ctx, targets, s.keeps(r), report)
	})
}

// Left is a dry run of Clean: it lists the leftovers and changes nothing. Healed lists the runs
// with outstanding faults.
func Left(s Selection) (Report, error) {
	return s.forEach(func(r *cleanupRecord, report *Report) error {
		if len(r.PendingHeals) > 0 {
			report.Healed = append(report.Healed, "run "+r.ID)
		}
		if s.keeps(r) {
			report.addKept(r)
		} else {
			report.addRemoved(r)
		}
		return nil
	})
}

// forEach calls fn with the record of each selected run that has finished or died, and reports the
// other selected runs as active. It calls nothing if a name matches no record.
func (s *Selection) forEach(fn func(*cleanupRecord, *Report) error) (report Report, err error) {
	records, err := readRecords()
	for _, name := range s.Names {
		if !slices.ContainsFunc(records, func(r *cleanupRecord) bool { return r.name() == name }) {
			return report, errors.Join(err, fmt.Errorf("%q is no saved run, and no topic or consumer group that a run has left", name))
		}
	}
	for _, r := range records {
		var recordErr error
		switch o, _ := owner.Parse(r.Owner); { // an unparsable owner is never considered dead
		case len(s.Names) > 0 && !slices.Contains(s.Names, r.name()):
		case len(s.Names) == 0 && !o.InScopeOf(owner.Self()):
		case s.PID != 0 && o.PID != s.PID:
		case r.Canary != "":
			recordErr = r.ifCanaryStopped(s.Force, &report, fn)
		case !s.Force && !r.Finished && o.Liveness(owner.Self()) != owner.Dead:
			report.Active = append(report.Active, r.String())
		default:
			recordErr = fn(r, &report)
		}
		if recordErr != nil {
			path, _ := recordPath(r.ID) // cannot fail: the record was read from this path
			err = errors.Join(err, fmt.Errorf("%w (if that cluster is gone, remove %s)", recordErr, path))
		}
	}
	return report, err
}

// readRecords returns the readable records, and an error if there are others.
func readRecords() (records []*cleanupRecord, err error) {
	dir, err := recordsDir()
	if err != nil {
		return nil, nil // without a state directory, no run has written a record
	}
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if filepath.Ext(e.Name()) != ".json" {
			continue
		}
		if r, recordErr := readRecord(filepath.Join(dir, e.Name())); recordErr != nil {
			err = errors.Join(err, recordErr)
		} else {
			records = append(records, r)
		}
	}
	return records, err
}
