package experiment

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/assay-project/assay/histories"
)

// eventChunk is how many bytes of events are written at once.
const eventChunk = 256 << 10

// eventLog keeps what simulated nodes say that they do, in one order.
type eventLog struct {
	start time.Time

	mu   sync.Mutex // guards what follows; held while a chunk is written, which waits for nothing in the bubble
	file *os.File
	buf  []byte
	err  error
}

func newEventLog(run *histories.Run) (*eventLog, error) {
	f, err := os.Create(run.Path(histories.EventsFile))
	if err != nil {
		return nil, fmt.Errorf("creating the node event log: %w", err)
	}
	return &eventLog{start: time.Now(), file: f, buf: make([]byte, 0, eventChunk+4096)}, nil
}

// add takes the next event. Its time is the one at which it is added.
func (l *eventLog) add(e histories.NodeEvent) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.Time = int64(time.Since(l.start))
	l.buf = append(histories.AppendNodeEvent(l.buf, &e), '\n')
	if len(l.buf) >= eventChunk {
		l.write()
	}
}

// write writes what is buffered; the caller holds mu. The first error is kept for close.
func (l *eventLog) write() {
	if _, err := l.file.Write(l.buf); l.err == nil {
		l.err = err
	}
	l.buf = l.buf[:0]
}

func (l *eventLog) close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.write()
	if err := errors.Join(l.err, l.file.Close()); err != nil {
		return fmt.Errorf("writing the node event log: %w", err)
	}
	return nil
}
