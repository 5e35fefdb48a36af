package steplearn

import (
	"cmp"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// This file remembers the names that each directory has had. A name was generated if it never returns, while
// similar ones keep appearing.

const (
	// burstTime is the period in which files count as created together, as the fixed ones of a server are.
	burstTime = int64(100 * time.Millisecond)
	// maxFilesPerKind limits the remembered files of a server that creates one for each write.
	maxFilesPerKind = 16
)

// fileNames gives files their kinds. The zero value is ready for use.
type fileNames struct {
	runs     int
	files    map[string]*fileHistory   // by real path; it includes directories
	kinds    map[string][]*fileHistory // by the kind of path
	patterns map[string][]namePattern  // by the kind of directory; they never change, so neither do episodes
}

// fileHistory is what the runs have shown of one path.
type fileHistory struct {
	path        string
	first       moment
	createdOn   disk // the latest
	isShortTerm bool // it was created during the load, or removed
	isShared    bool // several nodes have had it
	hasReturned bool // it was created again, or another run has had it
}

// disk is one node in one run.
type disk struct {
	run  int
	node string
}

// moment is a burst of steps. All steps before the load are one.
type moment struct {
	disk
	burst int64
}

func pathOf(o disktrace.Occurrence) string { return cmp.Or(o.Path, o.Kind.Path) }

// prefixesOf yields the directories of a path from the outermost, and then the path.
func prefixesOf(file string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for i, c := range file + "/" {
			if c == '/' && !yield(file[:i]) {
				return
			}
		}
	}
}

// learn adds the files of a run, and the patterns that their names show.
func (fn *fileNames) learn(run *recorded.Run) {
	if fn.runs++; fn.files == nil {
		fn.files, fn.kinds, fn.patterns = map[string]*fileHistory{}, map[string][]*fileHistory{}, map[string][]namePattern{}
	}
	for _, d := range disktrace.Of(run).Disks {
		for _, o := range d.Steps {
			at := moment{disk: disk{fn.runs, d.Node}}
			if o.At >= run.LoadFrom {
				at.burst = 1 + o.At/burstTime
			}
			fn.add(o, at)
		}
	}
	for fn.learnPattern() {
		files := slices.SortedFunc(maps.Values(fn.files), func(a, b *fileHistory) int { return cmp.Compare(a.path, b.path) })
		clear(fn.kinds)
		for _, f := range files {
			kind := fn.kindOf(f.path)
			fn.kinds[kind] = append(fn.kinds[kind], f)
		}
	}
}

func (fn *fileNames) add(o disktrace.Occurrence, at moment) {
	for file := range prefixesOf(pathOf(o)) {
		f := fn.files[file]
		if f == nil {
			kind := fn.kindOf(file)
			if len(fn.kinds[kind]) >= maxFilesPerKind {
				continue
			}
			f = &fileHistory{path: file, first: at}
			fn.files[file], fn.kinds[kind] = f, append(fn.kinds[kind], f)
		}
		f.isShared = f.isShared || f.first.node != at.node
		f.hasReturned = f.hasReturned || f.first.run != at.run
		switch {
		case file != pathOf(o):
		case o.Kind.Op == disktrace.OpCreate:
			f.hasReturned = f.hasReturned || f.createdOn == at.disk
			f.createdOn, f.isShortTerm = at.disk, f.isShortTerm || at.burst > 0
		case o.Kind.Op.RemovesName():
			f.isShortTerm = true
		}
	}
}

// kindOf returns a path with a glob for each name of a known pattern, and an N for each number in the others.
func (fn *fileNames) kindOf(file string) string {
	kind := "."
	for name := range strings.SplitSeq(file, "/") {
		patterns := fn.patterns[kind]
		if i := slices.IndexFunc(patterns, func(p namePattern) bool { return p.fits(name) }); i >= 0 {
			kind = path.Join(kind, patterns[i].glob)
		} else {
			kind = path.Join(kind, disktrace.KindOfName(name))
		}
	}
	return kind
}

// mayBeGenerated reports whether a kind has a single file, which a later run may not have. The first run cannot
// tell that of the files that a server keeps from its start.
func (fn *fileNames) mayBeGenerated(kind string) bool {
	files := fn.kinds[kind]
	return len(files) == 1 && !files[0].hasReturned && (files[0].isShortTerm || fn.runs > 1)
}

// seenOnce returns the file or directory in a kind of path that has not recurred yet, or "".
func (fn *fileNames) seenOnce(kind string) string {
	for prefix := range prefixesOf(kind) {
		if fn.mayBeGenerated(prefix) && !fn.kinds[prefix][0].isShared {
			return prefix
		}
	}
	return ""
}

// learnPattern adds one pattern, in the outermost directory that has a new one, and reports whether there is any.
func (fn *fileNames) learnPattern() bool {
	unique, all := make(map[string][]*fileHistory), make(map[string][]string)
	for _, kind := range slices.Sorted(maps.Keys(fn.kinds)) {
		dir := path.Dir(kind)
		for _, f := range fn.kinds[kind] {
			all[dir] = append(all[dir], f.name())
			if dir != "." { // a step may omit directories, so a glob in the root matches in each of them
				all["."] = append(all["."], f.name())
			}
		}
		if f := fn.kinds[kind][0]; fn.mayBeGenerated(kind) && path.Base(kind) == disktrace.KindOfName(f.name()) {
			unique[dir] = append(unique[dir], f)
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(unique)) {
		if p, ok := findPattern(unique[dir], all[dir]); ok && !slices.Contains(fn.patterns[dir], p) {
			fn.patterns[dir] = append(fn.patterns[dir], p)
			return true
		}
	}
	return false
}

func (f *fileHistory) name() string { return path.Base(f.path) }
