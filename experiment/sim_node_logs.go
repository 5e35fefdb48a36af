package experiment

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"

	"github.com/assay-project/assay/experiment/rundiff"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// nodeLogs are the log files of simulated nodes.
type nodeLogs struct {
	run   *histories.Run
	debug bool // keep debug-level lines

	mu    sync.Mutex // guards the fields below; held only to access the map and open a file
	files map[string]*os.File
	err   error
}

func newNodeLogs(run *histories.Run, debug bool) *nodeLogs {
	return &nodeLogs{run: run, debug: debug, files: make(map[string]*os.File)}
}

// handler returns the log handler of one node. It formats debug lines even if they are then
// dropped. Allocations determine garbage collection and memory layout, so they must be the same
// with and without tracing.
func (l *nodeLogs) handler(n harness.NodeID) slog.Handler {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.files[string(n)]
	if f == nil {
		var err error
		if f, err = os.OpenFile(l.run.NodeLog(string(n)), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644); err != nil {
			l.err = errors.Join(l.err, fmt.Errorf("writing the log of %s: %w", n, err))
			return slog.DiscardHandler
		}
		l.files[string(n)] = f
	}
	return slog.NewJSONHandler(logFile{f, l.debug}, &slog.HandlerOptions{Level: slog.LevelDebug})
}

// logFile is a node's log file. It drops debug-level lines unless debug is set.
type logFile struct {
	*os.File
	debug bool
}

// Write implements io.Writer. slog gives it one line at a time.
func (f logFile) Write(p []byte) (int, error) {
	if !f.debug && rundiff.IsDebugLine(p) {
		return len(p), nil
	}
	return f.File.Write(p)
}

func (l *nodeLogs) close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.files {
		l.err = errors.Join(l.err, f.Close())
	}
	return l.err
}
