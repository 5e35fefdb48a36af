// Merges the events that nodes have recorded in real time into the event log of the run.

package experiment

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/files/atomicfile"
	"github.com/assay-project/assay/internal/records/eventlog"
)

// nodeEventsDir is the subdirectory that holds the nodes' event files during a run.
const nodeEventsDir = "node-events"

// collectEvents returns the collector for a real-time run, and a function to call after the cluster
// has stopped. That function writes the run's event log and disk trace, or else warns: a run without
// them is still checked, from its history alone. If the disk is too full for them, the nodes' files stay.
func (c *ClusterConfig) collectEvents() (_ *eventlog.Collector, save func(), err error) {
	if c.historyStart == nil {
		return nil, func() {}, nil
	}
	dir, err := filepath.Abs(c.Run.Path(nodeEventsDir))
	if err != nil {
		return nil, nil, fmt.Errorf("finding the directory for the nodes' events: %w", err)
	}
	collector := eventlog.NewCollector(dir)
	collector.KeepRecoverable(c.historyStart)
	return collector, func() {
		traceErr := saveDiskTrace(c.Run, collector.Disks(), c.historyStart())
		recording, eventsErr := collector.Finish(c.historyStart())
		if eventsErr == nil && len(recording.Files) > 0 {
			eventsErr = atomicfile.Stream(c.Run.Path(histories.EventsFile), 0o600, func(w io.Writer) error { return mergeEvents(w, recording) })
		}
		if traceErr != nil {
			c.warn("the trace of the disks was not saved: " + judge.OneLine(traceErr))
		}
		if eventsErr != nil {
			c.warn("the nodes' events were not saved: " + judge.OneLine(eventsErr))
		}
		if err := errors.Join(traceErr, eventsErr); !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
			_ = os.RemoveAll(dir) // readers prefer the merged files
		}
	}, nil
}

// mergeEvents writes the events of all nodes in the order of their times, on the history's clock. The
// events of a killed run end with the first node's last one, because its later ones may be missing.
func mergeEvents(to io.Writer, r eventlog.Recording) (err error) {
	wasKilled := r.End == eventlog.EndUnknown
	var streams []*eventStream // those with an event left
	for _, files := range r.Files {
		s := startEventStream(r.FS, files)
		if s.advance() {
			streams = append(streams, s)
		}
		defer func() { err = errors.Join(err, s.err) }()
	}
	w := bufio.NewWriterSize(to, eventFlushBytes)
	for len(streams) > 0 {
		first := 0
		for i, s := range streams {
			if s.head.Time < streams[first].head.Time {
				first = i
			}
		}
		if e := streams[first].head; e.Time <= r.End {
			e.Time, e.RealTime, e.ClockError = max(0, e.Time-r.Origin), true, r.ClockError
			_, _ = w.Write(append(histories.AppendNodeEvent(w.AvailableBuffer(), &e), '\n')) // Flush returns the error
		}
		if last := streams[first].head.Time; !streams[first].advance() {
			if wasKilled {
				r.End = min(r.End, last)
			}
			streams = slices.Delete(streams, first, first+1)
		}
	}
	return w.Flush()
}

// eventStream decodes the files of one node in the background. It must be read to its end.
type eventStream struct {
	head   histories.NodeEvent      // the current event
	events chan histories.NodeEvent // closed after the last event, or an error
	err    error                    // set before events is closed
}

func startEventStream(dir fs.FS, files []string) *eventStream {
	s := &eventStream{events: make(chan histories.NodeEvent, 1024)}
	go func() {
		defer close(s.events)
		for _, path := range files {
			if s.err = s.decodeFile(dir, path); s.err != nil {
				return
			}
		}
	}()
	return s
}

func (s *eventStream) decodeFile(dir fs.FS, path string) error {
	f, err := dir.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := histories.ReadEachNodeEvent(f, func(e *histories.NodeEvent) { s.events <- *e }); err != nil {
		return fmt.Errorf("reading %s: %w", path, err)
	}
	return nil
}

// advance moves head to the next event, and reports whether there was one.
func (s *eventStream) advance() (ok bool) {
	s.head, ok = <-s.events
	return ok
}
