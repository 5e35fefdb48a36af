// Package keep limits the size of a run store: it compresses old runs and deletes those that match
// a Rule.
//
// It touches only directories that have a run's name and manifest. Without a Rule it never deletes
// a run that has findings or has not been checked.
package keep

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
)

const (
	day = 24 * time.Hour
	// inconclusiveRetention is how long a run is kept if its verdict is unknown or an error, and it
	// has no anomaly.
	inconclusiveRetention = 7 * day
	// maxRunDuration is how long a run without a verdict is assumed to be still in progress.
	maxRunDuration = day + time.Hour
)

// Rule is a retention rule: it selects runs for deletion, regardless of their verdicts. The zero
// value selects none.
type Rule struct {
	All   bool
	Age   time.Duration // selects the runs that ended longer ago than this
	Bytes int64         // selects the oldest runs until the rest fit in this size
}

var rulePattern = regexp.MustCompile(`^([1-9]\d{0,4})(h|d|MB|GB)$`)

// Parse reads an age such as 12h or 7d, or a size such as 500MB or 2GB.
func Parse(text string) (r Rule, ok bool) {
	m := rulePattern.FindStringSubmatch(text)
	if m == nil {
		return r, false
	}
	n, _ := strconv.ParseInt(m[1], 10, 64) // it has five digits at most
	r.Age = time.Duration(n) * map[string]time.Duration{"h": time.Hour, "d": day}[m[2]]
	r.Bytes = n * map[string]int64{"MB": 1e6, "GB": 1e9}[m[2]]
	return r, true
}

// Run is a recorded run.
type Run struct {
	*histories.Run
	Ended time.Time // when its verdict was written; without one, when it began
	// Judged reports whether the run has a verdict. It is false if the run is in progress or its
	// process was killed.
	Judged bool
}

var runNamePattern = regexp.MustCompile(`^\d{8}T\d{6}Z-.+-\d+-\d+$`)

// listRuns returns the runs in a store, newest first. It ignores directories that the user has
// renamed.
func listRuns(store string) ([]Run, error) {
	entries, err := os.ReadDir(store)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("listing the runs: %w", err)
	}
	var all []Run
	for _, e := range entries {
		if r, ok := Open(filepath.Join(store, e.Name())); ok {
			all = append(all, r)
		}
	}
	slices.SortStableFunc(all, func(a, b Run) int { return b.Ended.Compare(a.Ended) })
	return all, nil
}

// Open returns the run in a directory, if that has a run's name and manifest.
func Open(dir string) (_ Run, ok bool) {
	if info, err := os.Lstat(filepath.Clean(dir)); err != nil || !info.IsDir() || !runNamePattern.MatchString(info.Name()) {
		return Run{}, false
	}
	run, err := histories.OpenRun(dir)
	if err != nil {
		return Run{}, false
	}
	manifest, err := os.Stat(run.Path(histories.ManifestFile))
	if err != nil {
		return Run{}, false
	}
	r := Run{Run: run, Ended: manifest.ModTime()}
	if verdict, err := os.Stat(run.Path(histories.VerdictFile)); err == nil {
		r.Ended, r.Judged = verdict.ModTime(), true
	}
	return r, true
}

// MayGoOn reports whether the run may still be in progress.
func (r *Run) MayGoOn(now time.Time) bool { return !r.Judged && now.Sub(r.Ended) < maxRunDuration }

// Size returns the total size of the run's files in bytes, skipping inaccessible files.
func (r *Run) Size() (n int64) {
	_ = filepath.WalkDir(r.Dir(), func(_ string, e fs.DirEntry, err error) error { // never fails
		if err == nil && e.Type().IsRegular() {
			if info, err := e.Info(); err == nil {
				n += info.Size()
			}
		}
		return nil
	})
	return n
}

// keepSetting returns the run's value of --keep, or "" if its manifest is unreadable.
func (r *Run) keepSetting() string {
	var m struct {
		Recording struct {
			Spec struct{ Keep string }
		}
	}
	_ = r.ReadJSON(histories.ManifestFile, &m)
	return m.Recording.Spec.Keep
}

// IsKeptAlways reports whether the run was saved with --keep always. It is deleted only by name.
func (r *Run) IsKeptAlways() bool { return r.keepSetting() == experiment.KeepAlways }

// isPinned reports whether the user may have asked to keep the run.
func (r *Run) isPinned() bool { return r.keepSetting() != experiment.KeepOnFailure }

// isInconclusive reports whether the run has a readable verdict that is unknown or an error, with
// no anomaly. It decodes only the summary at the start of the file, because the anomaly list after
// it may be large.
func (r *Run) isInconclusive() bool {
	f, err := os.Open(r.Path(histories.VerdictFile))
	if err != nil {
		return false
	}
	defer f.Close()
	d := json.NewDecoder(f)
	for _, want := range []json.Token{json.Delim('{'), "summary"} {
		if got, err := d.Token(); err != nil || got != want {
			return false
		}
	}
	var s judge.Summary
	return d.Decode(&s) == nil && len(s.Anomalies) == 0 && (s.Exit == judge.ExitUnknown || s.Exit == judge.ExitError)
}

// Named returns the runs in a store that the rule selects for deletion, newest first.
func (r Rule) Named(store string, now time.Time) ([]Run, error) {
	all, err := listRuns(store)
	return r.selectRuns(all, now), err
}

func (r Rule) selectRuns(all []Run, now time.Time) (selected []Run) {
	var bytes int64
	for _, run := range all {
		if r.Bytes > 0 {
			bytes += run.Size()
		}
		if r.All || r.Age > 0 && now.Sub(run.Ended) > r.Age || bytes > r.Bytes {
			selected = append(selected, run)
		}
	}
	return selected
}

// Tidy deletes the runs that the rule selects, and inconclusive runs that are over a week old. It
// then compresses the older remaining runs. It skips runs recorded with --keep always, and runs
// that may be in progress. It returns the number of deleted runs.
func Tidy(store string, rule Rule, now time.Time) (removed int, err error) {
	all, err := listRuns(store)
	selected := make(map[string]bool)
	for _, r := range rule.selectRuns(all, now) {
		selected[r.Dir()] = true
	}
	var kept []Run
	for _, r := range all {
		expired := selected[r.Dir()] && !r.MayGoOn(now) || now.Sub(r.Ended) > inconclusiveRetention && r.isInconclusive()
		if !expired || r.isPinned() {
			kept = append(kept, r)
			continue
		}
		if removeErr := os.RemoveAll(r.Dir()); removeErr != nil {
			err = errors.Join(err, removeErr)
			continue
		}
		removed++
	}
	return removed, errors.Join(err, compressOlder(kept, now, maxUncompressedBytes))
}
