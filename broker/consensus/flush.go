package consensus

import (
	"cmp"
	"errors"
	"time"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/internal/task"
)

// settleInterval is the time between two syncs of the log's own record, and the default of
// Options.Flush.
const settleInterval = 500 * time.Millisecond

// flushSoon asks for a flush now, if somebody waits for flushes. One serves all entries before it.
func (s *Server) flushSoon() {
	if s.cfg.Unflushed {
		return
	}
	task.Wake(s.wanted)
}

// flush flushes the log, and releases the waiters.
func (s *Server) flush() error {
	_, cuts := s.gate.state()
	end, start := s.log.Tail(), time.Now()
	if err := s.flushing.do(func() error { _, err := s.log.Flush(); return err }); err != nil {
		return s.fail("flush the log", err)
	}
	if s.cfg.Flushed != nil {
		s.cfg.Flushed(time.Since(start))
	}
	s.gate.advance(uint64(end.Ordinal), cuts)
	return nil
}

// flushes is the flusher.
func (s *Server) flushes() {
	background := time.NewTicker(cmp.Or(s.cfg.Flush, settleInterval))
	defer background.Stop()
	settle := time.NewTicker(settleInterval)
	defer settle.Stop()
	for s.Err() == nil {
		select {
		case <-s.ctx.Done():
			return
		case <-s.failed:
			return
		case <-s.wanted:
		case <-background.C:
		case <-settle.C:
			if err := s.flushing.do(s.log.Settle); err != nil {
				_ = s.fail("record a flush", err)
				return
			}
			continue
		}
		if through, _ := s.gate.state(); s.log.Flushed() == s.log.End() && through >= uint64(s.log.Tail().Ordinal) {
			continue
		}
		_ = s.flush() // an error has stopped the server
	}
}

// saving is a checkpoint that is to be written.
type saving struct {
	at    commitlog.Boundary
	state saved
}

// saveSoon asks for a checkpoint if one is due. Only the goroutine that writes the log may call it.
func (s *Server) saveSoon(atEnd bool) {
	if s.store.unwritten || !s.log.CheckpointDue(atEnd) {
		return
	}
	select {
	case s.toSave <- saving{at: s.log.Tail(), state: s.store.save()}:
	default: // one is being written
	}
}

// saves writes checkpoints. First it reads the part of the log that Open did not.
func (s *Server) saves() {
	err := s.log.Scrub(s.ctx, commitlog.ScrubRate)
	if s.ctx.Err() != nil {
		return
	}
	if err != nil {
		_ = s.fail("check the log", err)
		return
	}
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-s.failed:
			return
		case c := <-s.toSave:
			s.save(c)
			if err := s.log.Err(); errors.Is(err, commitlog.ErrFailed) { // else an idle server would pass for sound
				_ = s.fail("write a checkpoint", err)
			}
		}
	}
}

// save writes a checkpoint. An error only slows the next start, unless the log has failed with it.
func (s *Server) save(c saving) {
	if err := s.log.Checkpoint(c.at, c.state); err != nil && !errors.Is(err, commitlog.ErrPosition) {
		s.cfg.Logger.Warn("no checkpoint was written", "position", c.at.Position, "err", err)
	}
}
