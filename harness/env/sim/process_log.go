package sim

import (
	"context"
	"log/slog"
	"sync"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// processLog is the slog handler of one node process. It is closed when the process crashes. The
// goroutines of a crashed process keep running, so their later log lines are discarded, like their
// disk writes and network traffic.
type processLog struct {
	slog.Handler
	gate *logGate
}

// logGate is the closed flag that a processLog shares with the handlers derived from it.
type logGate struct {
	mu     sync.RWMutex // guards closed; held while writing a line, which never waits in virtual time
	closed bool
}

var _ slog.Handler = processLog{}

func newProcessLog(next slog.Handler) processLog { return processLog{next, new(logGate)} }

// close discards all further output. When it returns, no write is in progress.
func (l processLog) close() {
	l.gate.mu.Lock()
	defer l.gate.mu.Unlock()
	l.gate.closed = true
}

// Handle implements slog.Handler.
func (l processLog) Handle(ctx context.Context, r slog.Record) error {
	l.gate.mu.RLock()
	defer l.gate.mu.RUnlock()
	if l.gate.closed {
		return nil
	}
	return l.Handler.Handle(ctx, r)
}

// eventSink returns a function that adds the node's ID to each event and forwards it to next, until
// the log is closed.
func (l processLog) eventSink(node harness.NodeID, next func(histories.NodeEvent)) func(histories.NodeEvent) {
	return func(e histories.NodeEvent) {
		l.gate.mu.RLock()
		defer l.gate.mu.RUnlock()
		if !l.gate.closed {
			e.Node = string(node)
			next(e)
		}
	}
}

// WithAttrs implements slog.Handler.
func (l processLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	return processLog{l.Handler.WithAttrs(attrs), l.gate}
}

// WithGroup implements slog.Handler.
func (l processLog) WithGroup(name string) slog.Handler {
	return processLog{l.Handler.WithGroup(name), l.gate}
}
