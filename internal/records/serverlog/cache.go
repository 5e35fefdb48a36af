// This file reads and classifies a log once, for all incidents of a run and for its report.

package serverlog

import (
	"fmt"
	"io/fs"
	"iter"
	"sync/atomic"
	"time"
)

const (
	// maxCachedBytes limits the memory for one log. A larger one is read again on each iteration.
	maxCachedBytes = 128 << 20
	// lineBytes estimates the memory for a cached line, besides its text and its class.
	lineBytes = 64
	// chunkLines is the number of lines in one allocation. A single slice would be copied as it grows.
	chunkLines = 1024
)

// Run keeps values that are derived from a run, such as a recorded.Run.
type Run interface {
	Derived(key any, build func() any) any
}

// File is a node's log. It is safe for concurrent use.
type File struct {
	// Lines can be iterated more than once. It is empty if the file cannot be opened.
	Lines   iter.Seq[Line]
	problem atomic.Pointer[string]
}

// fileKey identifies a version of a log, and how its lines are dated.
type fileKey struct {
	name, jumps           string
	size, modified, start int64
}

// Open returns a log of a run that began at start. The file is read when its lines are first needed,
// and all callers with the same run, start and jumps share them.
func Open(run Run, files fs.FS, path string, start time.Time, jumps []Jump) *File {
	f := new(File)
	f.Lines = cached(func(yield func(Line) bool) {
		log, err := files.Open(path)
		if err != nil {
			f.problem.Store(new("cannot be opened: " + err.Error()))
			return
		}
		defer log.Close()
		reader := Reader{Log: log, Start: start, Jumps: jumps}
		for line := range reader.Lines {
			if !yield(line) {
				return
			}
		}
		switch {
		case reader.Err != nil:
			f.problem.Store(new("cannot be read to its end: " + reader.Err.Error()))
		case reader.Untimed:
			f.problem.Store(new("has no timestamps, so its text is listed at 0 s"))
		}
	})
	info, err := fs.Stat(files, path)
	if err != nil {
		return f
	}
	key := fileKey{name: info.Name(), jumps: fmt.Sprint(jumps), size: info.Size(), modified: info.ModTime().UnixNano(), start: start.UnixNano()}
	return run.Derived(key, func() any { return f }).(*File)
}

// Problem says what is wrong with the log, such as "cannot be opened: ...", or returns "". It is valid
// after a complete iteration.
func (f *File) Problem() string {
	if problem := f.problem.Load(); problem != nil {
		return *problem
	}
	return ""
}

// cached returns a log whose lines are classified, and kept in memory after the first complete iteration.
func cached(log iter.Seq[Line]) iter.Seq[Line] {
	var kept atomic.Pointer[[][]Line]
	return func(yield func(Line) bool) {
		if chunks := kept.Load(); chunks != nil {
			yieldChunks(*chunks, yield)
			return
		}
		var chunks [][]Line
		classes, size := newClassifier(), 0
		for line := range log {
			line.class = classes.classOf(line.Text)
			if !yield(line) {
				return
			}
			if size += lineBytes + len(line.Text); size+classes.bytes > maxCachedBytes {
				chunks = nil
				continue
			}
			if len(chunks) == 0 || len(chunks[len(chunks)-1]) == chunkLines {
				chunks = append(chunks, make([]Line, 0, chunkLines))
			}
			chunks[len(chunks)-1] = append(chunks[len(chunks)-1], line)
		}
		if size+classes.bytes <= maxCachedBytes {
			kept.Store(&chunks)
		}
	}
}

func yieldChunks(chunks [][]Line, yield func(Line) bool) {
	for _, chunk := range chunks {
		for _, line := range chunk {
			if !yield(line) {
				return
			}
		}
	}
}
