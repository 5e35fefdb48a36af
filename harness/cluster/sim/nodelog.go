package sim

import (
	"context"
	"log/slog"
	"sync"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// processLog is the log of one process of a node. It ends when the process is crashed: what the
// dead process goes on to say never happened, like what it goes on to write or to send.
type processLog struct {
	slog.Handler
	end *logEnd
}

// logEnd says whether a log is over.
type logEnd struct {
	mu   sync.RWMutex // guards dead, and is held while a line is written, which waits for nothing in the bubble
	dead bool
}

var _ slog.Handler = processLog{}

func newProcessLog(to slog.Handler) processLog { return processLog{to, new(logEnd)} }

// cut ends the log. When it returns, no line is on its way any more.
func (l processLog) cut() {
	l.end.mu.Lock()
	defer l.end.mu.Unlock()
	l.end.dead = true
}

// Handle implements slog.Handler.
func (l processLog) Handle(ctx context.Context, r slog.Record) error {
	l.end.mu.RLock()
	defer l.end.mu.RUnlock()
	if l.end.dead {
		return nil
	}
	return l.Handler.Handle(ctx, r)
}

// events returns what takes the events of a process, until its log ends.
func (l processLog) events(node harness.NodeID, to func(histories.NodeEvent)) func(histories.NodeEvent) {
	return func(e histories.NodeEvent) {
		l.end.mu.RLock()
		defer l.end.mu.RUnlock()
		if !l.end.dead {
			e.Node = string(node)
			to(e)
		}
	}
}

// WithAttrs implements slog.Handler.
func (l processLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	return processLog{l.Handler.WithAttrs(attrs), l.end}
}

// WithGroup implements slog.Handler.
func (l processLog) WithGroup(name string) slog.Handler {
	return processLog{l.Handler.WithGroup(name), l.end}
}
