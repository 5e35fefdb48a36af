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
	// fruitless is how long a run stays that ended as unknown or as an error, without an anomaly.
	fruitless = 7 * day
	// longestRun is how long a run without a verdict may still be going on.
	longestRun = day + time.Hour
)

// Rule names the runs that go, whatever they found. The zero value names none.
type Rule struct {
	All   bool
	Age   time.Duration // those that ended longer ago
	Bytes int64         // the oldest, until the others are no larger
}

var limit = regexp.MustCompile(`^([1-9]\d{0,4})(h|d|MB|GB)$`)

// Parse reads an age such as 12h or 7d, or a size such as 500MB or 2GB.
func Parse(text string) (r Rule, ok bool) {
	m := limit.FindStringSubmatch(text)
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
	// Judged is false for a run that is going on, or whose process was killed.
	Judged bool
}

var runName = regexp.MustCompile(`^\d{8}T\d{6}Z-.+-\d+-\d+$`)

// list returns the runs of a store, the newest first. One that was renamed is its user's own.
func list(store string) ([]Run, error) {
	entries, err := os.ReadDir(store)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("listing the runs: %w", err)
	}
	var all []Run
	for _, e := range entries {
		if !e.IsDir() || !runName.MatchString(e.Name()) {
			continue
		}
		run, err := histories.OpenRun(filepath.Join(store, e.Name()))
		if err != nil {
			continue
		}
		manifest, err := os.Stat(run.Path(histories.ManifestFile))
		if err != nil {
			continue
		}
		r := Run{Run: run, Ended: manifest.ModTime()}
		if verdict, err := os.Stat(run.Path(histories.VerdictFile)); err == nil {
			r.Ended, r.Judged = verdict.ModTime(), true
		}
		all = append(all, r)
	}
	slices.SortStableFunc(all, func(a, b Run) int { return b.Ended.Compare(a.Ended) })
	return all, nil
}

// MayGoOn reports whether a process may still be recording the run.
func (r *Run) MayGoOn(now time.Time) bool { return !r.Judged && now.Sub(r.Ended) < longestRun }

// Size returns the bytes of the run's files, as far as they can be looked at.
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

// wanted reports whether somebody asked to keep the run, or whether that cannot be told.
func (r *Run) wanted() bool {
	var m struct {
		Recording struct {
			Spec struct{ Keep string }
		}
	}
	return r.ReadJSON(histories.ManifestFile, &m) != nil || m.Recording.Spec.Keep != experiment.KeepOnFailure
}

// foundNothing reports whether the run's verdict can be read, and has no anomaly. It reads only the
// summary, which comes first: the anomalies behind it may be large.
func (r *Run) foundNothing() bool {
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

// Named returns the runs of a store that the rule names, the newest first.
func (r Rule) Named(store string, now time.Time) ([]Run, error) {
	all, err := list(store)
	return r.of(all, now), err
}

func (r Rule) of(all []Run, now time.Time) (named []Run) {
	var bytes int64
	for _, run := range all {
		if r.Bytes > 0 {
			bytes += run.Size()
		}
		if r.All || r.Age > 0 && now.Sub(run.Ended) > r.Age || bytes > r.Bytes {
			named = append(named, run)
		}
	}
	return named
}

// Tidy removes the runs that the rule names, and those that found nothing and are a week old. Then
// it packs the older ones of the rest. It leaves alone runs that were made with --keep always, and
// those that may be going on. It returns how many it removed.
func Tidy(store string, rule Rule, now time.Time) (removed int, err error) {
	all, err := list(store)
	named := make(map[string]bool)
	for _, r := range rule.of(all, now) {
		named[r.Dir()] = true
	}
	var left []Run
	for _, r := range all {
		goes := named[r.Dir()] && !r.MayGoOn(now) || now.Sub(r.Ended) > fruitless && r.foundNothing()
		if !goes || r.wanted() {
			left = append(left, r)
			continue
		}
		if failed := os.RemoveAll(r.Dir()); failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		removed++
	}
	return removed, errors.Join(err, packOlder(left, now, mostUnpacked))
}
