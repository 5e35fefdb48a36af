package main

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/assay-project/assay/experiment/series"
)

// store is the absolute path of a nightly run's output directory, which contains:
//
//	plan.json        the plan
//	results/ID.json  the result of a work item, written when the item finishes
//	runs/ID/         the item's runs that need investigation
//	hunts/ID/        the complete output of `assay hunt` on a real system
//	left/ID/         leftover files of a command that failed without reporting a run
//	bin-under-test/  the binaries under test; a finished run keeps only assay, and only after a failure
//
// All other files are derived from these.
type store string

func (s store) path(parts ...string) string {
	return filepath.Join(append([]string{string(s)}, parts...)...)
}

// relative returns a path relative to the output directory, unless it is so already.
func (s store) relative(name string) string {
	if rel, err := filepath.Rel(string(s), name); err == nil {
		return filepath.ToSlash(rel)
	}
	return name
}

// reportPage is the first page of a run, and of a hunt's failure group.
const reportPage = "report.html"

// reportIn returns the report of a retained run or failure group. Older hunts wrote only Markdown.
func (s store) reportIn(dir string) string {
	exists := func(name string) bool {
		_, err := os.Stat(s.path(dir, name))
		return err == nil
	}
	if !exists(reportPage) && exists("report.md") {
		return path.Join(dir, "report.md")
	}
	return path.Join(dir, reportPage)
}

// load reads the plan and the results. It returns fs.ErrNotExist if the directory has no plan.
func (s store) load() (*plan, results, error) {
	p := new(plan)
	if err := series.ReadJSON(s.path("plan.json"), p); err != nil {
		return nil, nil, err
	}
	return p, s.loadResults(), nil
}

// loadResults turns an unreadable file into a harness error, so that it hides no other result.
func (s store) loadResults() results {
	done := make(results)
	files, _ := fs.Glob(os.DirFS(string(s)), "results/*.json") // the pattern is valid
	for _, file := range files {
		var r result
		if err := series.ReadJSON(s.path(file), &r); err != nil {
			r = unreadableResult(strings.TrimSuffix(path.Base(file), ".json"), err)
		}
		done[r.Item.ID] = r
	}
	return done
}

// unreadableResult returns a harness error that belongs to no stage.
func unreadableResult(id string, err error) result {
	return result{Item: workItem{ID: id}, Outcomes: []outcome{{ID: id, Name: id, Mode: "stored files", Kind: series.Error, Reason: err.Error()}}}
}

// Limits on the directories that a nightly run retains, also after a merge. A bug that fails every
// seed would otherwise fill the disk. Seeds beyond the limit still have their rerun command.
const (
	maxRunDirs      = 100
	maxLeftoverDirs = 10
)

// usableQuota returns how much of the remaining quota of runs an outcome may use. Half of the total
// is reserved for violations.
func (o *outcome) usableQuota(remaining int) int {
	if o.Kind != series.Fail {
		remaining -= maxRunDirs / 2
	}
	return max(0, remaining)
}

// remainingQuota returns how many more run and leftover directories may be retained. It does not
// count the runs of item id.
func (s store) remainingQuota(id string) (runQuota, leftoverQuota int) {
	runQuota, leftoverQuota = maxRunDirs, maxLeftoverDirs
	all, _ := filepath.Glob(s.path("runs", "*", "*"))
	for _, run := range all {
		if i, err := os.Stat(run); err == nil && i.IsDir() && filepath.Base(filepath.Dir(run)) != id { // the mutants stage stores plain files
			runQuota--
		}
	}
	all, _ = filepath.Glob(s.path("left", "*"))
	return runQuota, leftoverQuota - len(all)
}

// saveResult prunes an item's runs and writes its result file.
func (s store) saveResult(r *result) error {
	var err error
	if r.Item.Stage != stageSystems { // a hunt on a real system limits its own output
		err = s.prune(r)
	}
	return errors.Join(err, s.writeResult(r))
}

func (s store) writeResult(r *result) error {
	return series.WriteJSON(s.path("results", r.Item.ID+".json"), r)
}

// prune keeps only the runs that need investigation, up to the quota.
func (s store) prune(r *result) error {
	itemDir := s.path(r.Item.dir())
	runQuota, leftoverQuota := s.remainingQuota(r.Item.ID)
	var keep []string
	for i := range r.Outcomes {
		o := &r.Outcomes[i]
		runs := o.Runs
		o.Runs = nil
		if !o.Kind.AtLeast(series.Inconclusive) {
			continue
		}
		if len(runs) == 0 && o.Kind == series.Error && leftoverQuota > 0 && len(r.Outcomes) == 1 {
			o.LeftoverDir = path.Join("left", r.Item.ID)
			err := errors.Join(os.MkdirAll(s.path("left"), 0o755),
				os.RemoveAll(s.path(o.LeftoverDir)), os.Rename(itemDir, s.path(o.LeftoverDir)))
			if err != nil {
				return err
			}
		}
		for _, run := range runs {
			if rel := s.relative(run); filepath.IsLocal(rel) && len(keep) < o.usableQuota(runQuota) {
				o.Runs, keep = append(o.Runs, rel), append(keep, s.path(rel))
			}
		}
	}
	if r.Item.Stage == stageMutants {
		return nil
	}
	return removeAllExcept(itemDir, keep)
}

// removeAllExcept removes each entry of dir that neither is nor contains a path in keep.
func removeAllExcept(dir string, keep []string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		entryPath := filepath.Join(dir, e.Name())
		if !slices.ContainsFunc(keep, func(k string) bool { return strings.HasPrefix(k+"/", entryPath+"/") }) {
			err = errors.Join(err, os.RemoveAll(entryPath))
		}
	}
	return err
}
