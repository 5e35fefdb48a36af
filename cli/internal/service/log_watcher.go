package service

import (
	"os"
	"sync"
	"time"

	"github.com/assay-project/assay/internal/records/serverlog"
)

// logPollInterval is the resolution of the times of the service's log lines.
const logPollInterval = 10 * time.Millisecond

// logWatcher records when a log grows. Unless its output has secrets to mask, the service writes to
// the file itself.
type logWatcher struct {
	path    string
	started time.Time
	stop    func() // returns after a last poll

	mu    sync.Mutex
	marks serverlog.Marks
}

// watchLog polls on its own goroutine, because the driving one may be waiting for a fault.
func watchLog(path string, started time.Time) *logWatcher {
	w, done := &logWatcher{path: path, started: started}, make(chan struct{})
	var polling sync.WaitGroup
	polling.Go(func() {
		for ticks := time.Tick(logPollInterval); ; {
			select {
			case <-ticks:
				w.poll()
			case <-done:
				w.poll()
				return
			}
		}
	})
	w.stop = sync.OnceFunc(func() {
		close(done)
		polling.Wait()
	})
	return w
}

// poll records the log's size. A call before an event orders all lines so far before that event.
func (w *logWatcher) poll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if info, err := os.Stat(w.path); err == nil { // the report mentions a missing log
		w.marks = w.marks.With(serverlog.Mark{AtMS: time.Since(w.started).Milliseconds(), Size: info.Size()})
	}
}

func (w *logWatcher) marksSoFar() serverlog.Marks {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.marks // With never changes an element
}
