package fleet

import (
	"log/slog"
	"sync"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/records/serverlog"
)

// LogTimes records when the lines of the nodes' logs arrive. The zero value is ready for use, and the
// methods may be called concurrently.
type LogTimes struct {
	mu   sync.Mutex   // guards stop; held only briefly
	stop func() error // nil before Start
}

// Start begins the recording, before any node runs. Call it at most once.
func (t *LogTimes) Start(dir string, nodes []harness.NodeID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var paths []string
	for _, id := range nodes {
		paths = append(paths, LogPath(dir, id))
	}
	t.stop = serverlog.Watch(paths...)
}

// Stop ends the recording, after all nodes have exited. A failure is only logged, because the lines
// may have timestamps of their own.
func (t *LogTimes) Stop(logger *slog.Logger) {
	t.mu.Lock()
	stop := t.stop
	t.mu.Unlock()
	if stop == nil {
		return
	}
	if err := stop(); err != nil {
		logger.Warn("the arrival times of the nodes' logs are incomplete", "err", err)
	}
}
