package consensus

import (
	"errors"
	"fmt"
	"time"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/internal/durable"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// errStopping is returned for a write that was abandoned because the server is stopping.
var errStopping = errors.New("the server is stopping")

// retryWrite calls write, and retries while the disk is full or the process is out of file
// descriptors, because the caller cannot continue without the write. The disk meanwhile appears
// stalled, so a leader transfers leadership; see watchDisk. If the server stops first, the error
// matches errStopping.
func (s *Server) retryWrite(write func() error) error {
	for logged := false; ; logged = true {
		err := write()
		if vfs.CauseOf(err) == vfs.MediaFailure || errors.Is(err, commitlog.ErrFailed) {
			return err
		}
		if !logged {
			s.cfg.Logger.Error("cannot write to the log; retrying", "err", err)
		}
		select {
		case <-s.writerStopping():
			return fmt.Errorf("%w: %w", errStopping, err)
		case <-s.failed:
			return fmt.Errorf("%w: %w", errStopping, err)
		case <-time.After(durable.RetryGap):
		}
	}
}

// writerStopping returns a channel that is closed when the current writer must give up. That is a
// Raft instance until it has shut down, and otherwise a bootstrap or an unsafe recovery.
func (s *Server) writerStopping() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writer != nil {
		return s.writer.stopping
	}
	return s.closing.Done()
}

// shouldTransferForFullDisk reports whether this server should give up leadership because its disk
// has no space for new messages.
func (s *Server) shouldTransferForFullDisk() bool { return s.cfg.Yields && vfs.Room(s.cfg.FS) != nil }
