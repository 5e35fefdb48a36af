package consensus

import (
	"errors"
	"fmt"
	"time"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/durable"
	"github.com/assay-project/assay/internal/vfs"
)

// errLeft is returned for something that was not written when the server stopped.
var errLeft = errors.New("the server stops")

// patiently calls write. While the disk is full, or the process has no file descriptor left, it
// waits and tries again: the caller must not go on without the write. To the rest of the server the
// disk seems to hang, so a leader hands over; see watchDisk. If the server stops meanwhile, the
// error is errLeft.
func (s *Server) patiently(write func() error) error {
	for said := false; ; said = true {
		err := write()
		if vfs.CauseOf(err) == vfs.Medium || errors.Is(err, commitlog.ErrFailed) {
			return err
		}
		s.mu.Lock()
		r := s.run
		s.mu.Unlock()
		if r == nil { // it does not take part yet
			return err
		}
		if !said {
			s.cfg.Logger.Error("cannot write to the log; retrying", "err", err)
		}
		select {
		case <-r.left:
			return fmt.Errorf("%w: %w", errLeft, err)
		case <-time.After(durable.RetryGap):
		}
	}
}

// noRoom reports whether another server should lead, because the disk has no space for new
// messages.
func (s *Server) noRoom() bool { return s.cfg.Yields && vfs.Room(s.cfg.FS) != nil }
