package cli

// This file finds and reads the runs that `assay serve` serves. Files are opened through an
// os.Root, so paths and symlinks cannot escape the directory.

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/cli/internal/service"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// Limits on the search for runs.
const (
	maxRunDepth     = 6      // levels of directories below the served one
	maxSearchedDirs = 20_000 // directories that are not runs
)

// runFiles is one directory below a root. It opens only regular files and directories, because
// opening a named pipe would block.
type runFiles struct {
	root *os.Root
	dir  string
}

var _ fs.StatFS = runFiles{}

// Stat implements fs.StatFS.
func (r runFiles) Stat(name string) (fs.FileInfo, error) {
	if !fs.ValidPath(r.dir) || !fs.ValidPath(name) {
		return nil, &fs.PathError{Op: "stat", Path: name, Err: fs.ErrInvalid}
	}
	return r.root.Stat(path.Join(r.dir, name))
}

// Open implements fs.FS.
func (r runFiles) Open(name string) (fs.File, error) {
	info, err := r.Stat(name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() && !info.IsDir() {
		return nil, fmt.Errorf("%s is not a regular file", name)
	}
	return r.root.FS().Open(path.Join(r.dir, name))
}

func (r runFiles) has(name string) bool {
	info, err := r.Stat(name)
	return err == nil && info.Mode().IsRegular()
}

// recordedName returns the name of a file, or of its compressed form if only that exists.
func (r runFiles) recordedName(name string) string {
	if !r.has(name) && r.has(name+histories.PackedSuffix) {
		return name + histories.PackedSuffix
	}
	return name
}

func (r runFiles) isRun() bool {
	return r.has(histories.VerdictFile) || r.has(histories.ManifestFile) || r.has(service.ResultFile) ||
		r.has(r.recordedName(histories.HistoryFile))
}

// fileVersion is a cache key that changes when a file is modified.
type fileVersion struct {
	name          string
	size, modTime int64
}

// version returns a file's version. That of a missing file has only its name.
func (r runFiles) version(name string) fileVersion {
	v := fileVersion{name: path.Join(r.dir, name)}
	if info, err := r.Stat(name); err == nil {
		v.size, v.modTime = info.Size(), info.ModTime().UnixNano()
	}
	return v
}

// isSelfContained reports whether the run and its server logs can be read by their paths: no
// symlink leads out of the root, and there is no special file.
func (r runFiles) isSelfContained() bool {
	for _, dir := range []string{".", histories.NodesDir} {
		entries, err := fs.ReadDir(r, dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false
		}
		for _, e := range entries {
			f, err := r.Open(path.Join(dir, e.Name()))
			if err != nil {
				return false
			}
			_ = f.Close() // nothing was written
		}
	}
	return true
}

func (r runFiles) readJSON(name string, v any) error {
	f, err := r.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	return json.NewDecoder(f).Decode(v)
}

// readRecords reads the history and, if the run has them, the nodes' events.
func (r runFiles) readRecords() (*recorded.Run, error) {
	history, err := r.Open(r.recordedName(histories.HistoryFile))
	if err != nil {
		return nil, err
	}
	defer history.Close()
	run, _, err := recorded.ReadPacked(history)
	if err != nil {
		return nil, err
	}
	events, _, err := experiment.OpenEvidence(r, histories.EventsFile)
	if errors.Is(err, fs.ErrNotExist) {
		return run, nil
	}
	if err != nil {
		return nil, err
	}
	defer events.Close()
	log, err := recorded.ReadNodeLog(events)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", histories.EventsFile, err)
	}
	return run.WithNodeLog(log), nil
}

// readDiskTrace returns the trace of the run's disks, or one that says why there is none.
func (r runFiles) readDiskTrace() *disktrace.Trace {
	f, _, err := experiment.OpenEvidence(r, disktrace.FileName)
	if errors.Is(err, fs.ErrNotExist) {
		return disktrace.Unavailable("the run has no " + disktrace.FileName)
	}
	if err != nil {
		return disktrace.Unavailable(err.Error())
	}
	defer f.Close()
	return disktrace.Read(f)
}

// findRuns returns the runs below root, newest first, and whether the search stayed within its
// limits. It searches neither inside a run nor behind a symlink, which could form a cycle.
func findRuns(root *os.Root) (runs []runFiles, complete bool, err error) {
	complete = true
	level, searched := []string{"."}, 0
	for depth := 1; len(level) > 0; depth++ {
		var next []string
		for _, dir := range level {
			entries, err := fs.ReadDir(root.FS(), dir)
			if err != nil && dir == "." { // an unreadable subdirectory is skipped
				return nil, false, err
			}
			for _, e := range entries {
				switch files := (runFiles{root, path.Join(dir, e.Name())}); {
				case e.Type().IsRegular():
				case files.isRun():
					runs = append(runs, files)
				case !e.IsDir():
				case depth == maxRunDepth || searched == maxSearchedDirs:
					complete = false
				default:
					next = append(next, files.dir)
					searched++
				}
			}
		}
		level = next
	}
	slices.SortFunc(runs, func(a, b runFiles) int { // a run's name begins with its time
		return cmp.Or(cmp.Compare(path.Base(b.dir), path.Base(a.dir)), cmp.Compare(b.dir, a.dir))
	})
	return runs, complete, nil
}
