package cli

// This file finds and reads the runs that `assay serve` serves. Files are opened through an
// os.Root, so paths and symlinks cannot escape the directory.

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"

	"github.com/assay-project/assay/cli/internal/service"
	"github.com/assay-project/assay/histories"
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
	return r.has(histories.VerdictFile) || r.has(histories.ManifestFile) || r.has(service.ResultFile) || r.hasHistory()
}

func (r runFiles) hasHistory() bool { return r.has(r.recordedName(histories.HistoryFile)) }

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

// runVersion is a cache key that changes while a run is in progress, and when it gets its verdict.
type runVersion struct{ history, manifest, verdict, serviceResult fileVersion }

func (r runFiles) runVersion() runVersion {
	return runVersion{
		r.version(r.recordedName(histories.HistoryFile)), r.version(histories.ManifestFile),
		r.version(histories.VerdictFile), r.version(service.ResultFile),
	}
}

// isSelfContained reports whether the run's files can be read by their paths: no symlink leads out of
// the root or to a directory, and there is no special file.
func (r runFiles) isSelfContained() bool {
	err := fs.WalkDir(r, ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && !r.has(name) {
			return fs.ErrInvalid
		}
		return err
	})
	return err == nil
}

func (r runFiles) readJSON(name string, v any) error {
	f, err := r.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	return json.NewDecoder(f).Decode(v)
}

// foundRuns is what a served directory has.
type foundRuns struct {
	runs      []runFiles // in descending order of their names, most of which begin with a time
	hunts     []string   // their directories
	isPartial bool       // the search reached a limit
}

// findRuns returns the runs and hunts below root. It searches neither inside a run nor behind a symlink,
// which could form a cycle.
func findRuns(root *os.Root) (found foundRuns, err error) {
	level, searched := []string{"."}, 0
	for depth := 1; len(level) > 0; depth++ {
		var next []string
		for _, dir := range level {
			entries, err := fs.ReadDir(root.FS(), dir)
			if err != nil && dir == "." { // an unreadable subdirectory is skipped
				return found, err
			}
			if (runFiles{root, dir}).isHunt() {
				found.hunts = append(found.hunts, dir)
			}
			for _, e := range entries {
				switch files := (runFiles{root, path.Join(dir, e.Name())}); {
				case e.Type().IsRegular():
				case files.isRun():
					found.runs = append(found.runs, files)
				case !e.IsDir():
				case depth == maxRunDepth || searched == maxSearchedDirs:
					found.isPartial = true
				default:
					next = append(next, files.dir)
					searched++
				}
			}
		}
		level = next
	}
	slices.SortFunc(found.runs, func(a, b runFiles) int {
		return cmp.Or(cmp.Compare(path.Base(b.dir), path.Base(a.dir)), cmp.Compare(b.dir, a.dir))
	})
	return found, nil
}
