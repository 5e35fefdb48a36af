package experiment

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// records holds the parsed history and node events of a run.
type records struct {
	run      *recorded.Run // never nil; it omits unreadable files
	warnings histories.Warnings
	// historyErr and eventsErr are the errors from reading the history and the node events.
	historyErr, eventsErr error
}

// readRecords reads a history file and, unless eventsDir is nil, that run's node events. It packs
// both, which needs a third of the memory. progress may be nil.
func readRecords(history string, eventsDir *histories.Run, progress Progress) (r records) {
	m := &progressMeter{progress: progress}
	var log *recorded.NodeLog
	var wg sync.WaitGroup
	f, err := m.open(history)
	if eventsDir != nil {
		if events, size, err := OpenEvidence(os.DirFS(eventsDir.Dir()), histories.EventsFile); err == nil {
			m.total += size
			wg.Go(func() {
				defer events.Close()
				if log, err = recorded.ReadNodeLog(meteredFile{m, events}); err != nil {
					r.eventsErr = fmt.Errorf("reading %s: %w", eventsDir.Recorded(histories.EventsFile), err)
				}
			})
		} else if !errors.Is(err, os.ErrNotExist) { // not every environment records them
			r.eventsErr = fmt.Errorf("reading the node event log: %w", err)
		}
	}
	if err != nil {
		r.historyErr = fmt.Errorf("reading a history: %w", err)
	} else {
		defer f.file.Close()
		if r.run, r.warnings, err = recorded.ReadPacked(f); err != nil {
			r.historyErr = fmt.Errorf("reading the history %s: %w", history, err)
		}
	}
	wg.Wait()
	if r.run == nil {
		r.run = recorded.Of(histories.History{})
	}
	r.run = r.run.WithNodeLog(log)
	return r
}

// readUnchecked reads the history, the node events and the disk trace of a run that is shown without a
// new check. dir is nil for a bare history. Unreadable events set only r.eventsErr.
func readUnchecked(path string) (dir *histories.Run, r records, err error) {
	dir, file, err := openRunOrHistory(path)
	if err != nil {
		return nil, r, err
	}
	if r = readRecords(file, dir, nil); r.historyErr != nil || dir == nil {
		return nil, r, r.historyErr
	}
	if m, err := readManifest(dir); err == nil && m != nil {
		disktrace.Attach(r.run, readDiskTrace(dir, m))
	}
	return dir, r, nil
}

// Progress reports the progress of a check, and is never called concurrently. The "reading" stage
// counts bytes, and the "judging" stage counts checkers.
type Progress func(stage string, done, total int64)

// progressMeter counts the bytes read from a set of files.
type progressMeter struct {
	progress    Progress   // may be nil
	mu          sync.Mutex // guards the fields below; held while progress is called
	done, total int64
}

// meteredFile is a file whose bytes are counted.
type meteredFile struct {
	*progressMeter
	file io.ReadCloser
}

var _ io.Reader = meteredFile{}

// open opens a file and adds its size to the total. All files must be opened before any is read.
func (m *progressMeter) open(path string) (meteredFile, error) {
	if info, err := os.Stat(path); err == nil {
		m.total += info.Size()
	}
	f, err := os.Open(path)
	return meteredFile{m, f}, err
}

func (m meteredFile) Read(b []byte) (int, error) {
	n, err := m.file.Read(b)
	if m.progress != nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.done += int64(n)
		m.progress("reading", m.done, max(m.done, m.total)) // a pipe has no size
	}
	return n, err
}

// ReadRecorded reads the history of a run directory, or a history file.
func ReadRecorded(path string) (*recorded.Run, error) {
	_, file, err := openRunOrHistory(path)
	if err != nil {
		return nil, err
	}
	r := readRecords(file, nil, nil)
	if r.historyErr != nil {
		return nil, r.historyErr
	}
	return r.run, nil
}
