package protocol

import (
	"errors"
	"fmt"

	"github.com/assay-project/assay/broker/commitlog"
)

// ErrElsewhere says that this node should no longer follow a leader, or that it does not lead.
var ErrElsewhere = errors.New("not the leader to follow")

// NextPull says what this follower has; false when it does not follow in that epoch any more.
func (s *State) NextPull(epoch int32, session uint64) (Pull, bool) {
	if s.meta.Epoch != epoch || s.lead != nil || s.failure != "" {
		return Pull{}, false
	}
	tail := s.log.Tail()
	return Pull{
		Group: s.cfg.Self.Group, Node: s.cfg.Self.ID, Config: s.config, Session: session, Epoch: epoch, From: tail.Position,
		Chain: tail.Chain, LastEpoch: int32(tail.Epoch), Flushed: s.log.Flushed(), Joining: s.meta.Joining,
	}, true
}

// TakeShipment appends what the leader sent.
func (s *State) TakeShipment(epoch int32, sh Shipment) error {
	if s.meta.Epoch != epoch || s.lead != nil || s.failure != "" {
		return ErrElsewhere
	}
	if s.refused != "" {
		s.cfg.Logger.Info("role change: no longer refused", "group", s.cfg.Self.Group, "epoch", epoch)
		s.refused = ""
	}
	if s.meta.Joining && s.joinEnd < 0 {
		s.joinEnd = sh.End
		s.cfg.Logger.Info("joining", "group", s.cfg.Self.Group, "epoch", epoch, "end", s.log.End(), "to", sh.End)
	}
	if len(sh.Frames) > 0 {
		if err := s.disk.Copy(sh.Frames); err != nil {
			return s.copyError(err)
		}
	}
	if sh.Serving {
		s.told = true
		s.committed = max(s.committed, min(sh.Committed, s.log.End()))
	}
	s.endJoining()
	s.endDoubt()
	return nil
}

// Fits returns an error if this node may not copy a frame of an epoch.
func (s *State) Fits(epoch uint32) error {
	if int64(epoch) > int64(s.meta.Epoch) {
		return fmt.Errorf("the leader of epoch %d shipped a frame of epoch %d", s.meta.Epoch, epoch)
	}
	return nil
}

// copyError separates three cases: frames that do not fit and were not appended, a failed disk, and
// invalid frames that are now in the log. This node must not build on the last.
func (s *State) copyError(err error) error {
	if errors.Is(err, commitlog.ErrRefused) {
		return err
	}
	if errors.Is(err, commitlog.ErrPosition) || errors.Is(err, commitlog.ErrChain) || errors.Is(err, commitlog.ErrInvalid) {
		s.cfg.Logger.Error("rejected frames from the leader", "group", s.cfg.Self.Group, "err", err)
		return err
	}
	what := "apply"
	if errors.Is(err, commitlog.ErrFailed) {
		what = "append"
	}
	s.Fail(what, err)
	return err
}

// TakeRefusal notes that this log and the leader's are two histories of one epoch. Nothing is
// overwritten: an operator decides.
func (s *State) TakeRefusal(epoch int32, p Pull, sh Shipment) {
	if s.meta.Epoch != epoch {
		return
	}
	reason := fmt.Sprintf("diverged: this log and the leader's differ before position %d", p.From)
	if sh.Verdict == VerdictAhead {
		reason = fmt.Sprintf("ahead: this log ends at %d, the leader's ended at %d", p.From, sh.End)
	}
	if s.refused == "" {
		s.refused = reason
		s.cfg.Logger.Error("rejected by the leader: the logs diverged within one epoch; a promotion decides which one is kept",
			"group", s.cfg.Self.Group, "epoch", epoch, "reason", reason)
	}
}

// Rest sends a candidate what this log has after the candidate's end. read reads the frames after a
// position. v is this node's latest view.
func (c *Config) Rest(v *View, epoch int32, from Boundary, read func(from, end int64) ([]byte, error)) Shipment {
	if v.Epoch != epoch || v.Leading {
		return Shipment{Verdict: VerdictEpoch, Epoch: v.Epoch}
	}
	end := c.Log.End()
	s := Shipment{Verdict: VerdictOK, Epoch: v.Epoch, End: end}
	chain, err := c.Log.ChainAt(from.Position)
	if err == nil && chain == from.Chain && from.Position < end {
		s.Frames, err = read(from.Position, end)
	}
	switch {
	case errors.Is(err, commitlog.ErrPosition) || err == nil && chain != from.Chain:
		s.Verdict = VerdictDiverged
	case err != nil:
		c.Logger.Error("the rest of this node's log cannot be read for a candidate", "group", c.Self.Group, "position", from.Position, "err", err)
		s.Verdict = VerdictBusy
	}
	return s
}

// TakeRest appends what another node has after from, this log's end at the time of the request.
// Both have recorded the epoch, and nobody leads it yet.
func (s *State) TakeRest(epoch int32, from int64, frames []byte) error {
	switch {
	case s.meta.Epoch != epoch || s.lead != nil || s.failure != "":
		return ErrElsewhere
	case s.log.End() != from: // another promoter has asked for the same fetch
		return nil
	}
	if err := s.disk.Copy(frames); err != nil {
		return s.copyError(err)
	}
	return nil
}
