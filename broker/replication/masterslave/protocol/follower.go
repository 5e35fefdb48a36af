package protocol

import (
	"errors"
	"fmt"

	"github.com/assay-project/assay/broker/commitlog"
)

// ErrElsewhere means that leadership has changed: this node is no longer a follower in the given
// epoch, or the node that it contacted is not the active leader.
var ErrElsewhere = errors.New("not the current leader")

// NextFetchRequest builds this follower's next fetch request. It returns false if the node is no
// longer a follower in that epoch.
func (s *State) NextFetchRequest(epoch int32, session uint64) (FetchRequest, bool) {
	if s.meta.Epoch != epoch || s.leader != nil || s.failure != "" {
		return FetchRequest{}, false
	}
	tail := s.log.Tail()
	return FetchRequest{
		Group: s.cfg.Self.Group, Node: s.cfg.Self.ID, Config: s.fingerprint, Session: session, Epoch: epoch, From: tail.Position,
		Chain: tail.Chain, LastEpoch: int32(tail.Epoch), Flushed: s.log.Flushed(), Joining: s.meta.Joining,
	}, true
}

// HandleFetchResponse handles a successful fetch response: it appends the frames, and advances the
// follower's high watermark.
func (s *State) HandleFetchResponse(epoch int32, resp FetchResponse) error {
	if s.meta.Epoch != epoch || s.leader != nil || s.failure != "" {
		return ErrElsewhere
	}
	if s.rejectReason != "" {
		s.cfg.Logger.Info("role change: no longer rejected by the leader", "group", s.cfg.Self.Group, "epoch", epoch)
		s.rejectReason = ""
	}
	if s.meta.Joining && s.joinTarget < 0 {
		s.joinTarget = resp.End
		s.cfg.Logger.Info("joining", "group", s.cfg.Self.Group, "epoch", epoch, "end", s.log.End(), "to", resp.End)
	}
	if len(resp.Frames) > 0 {
		if err := s.disk.Copy(resp.Frames); err != nil {
			return s.handleAppendError(err)
		}
	}
	if resp.Serving {
		s.highWatermarkKnown = true
		s.followerHighWatermark = max(s.followerHighWatermark, min(resp.Committed, s.log.End()))
	}
	s.maybeFinishJoining()
	s.maybeMarkProven()
	return nil
}

// Fits validates the epoch of a replicated frame, which must not be above this node's epoch.
func (s *State) Fits(epoch uint32) error {
	if int64(epoch) > int64(s.meta.Epoch) {
		return fmt.Errorf("the leader of epoch %d sent a frame of epoch %d", s.meta.Epoch, epoch)
	}
	return nil
}

// handleAppendError handles an error from Disk.Copy, and returns it. Frames that the log rejected
// were not written, so the node continues. After a disk failure, or if invalid frames are now in
// the log, the node must stop writing.
func (s *State) handleAppendError(err error) error {
	if errors.Is(err, commitlog.ErrRefused) {
		return err
	}
	if errors.Is(err, commitlog.ErrPosition) || errors.Is(err, commitlog.ErrChain) || errors.Is(err, commitlog.ErrInvalid) {
		s.cfg.Logger.Error("rejected frames from the leader", "group", s.cfg.Self.Group, "err", err)
		return err
	}
	operation := "apply"
	if errors.Is(err, commitlog.ErrFailed) {
		operation = "append"
	}
	s.Fail(operation, err)
	return err
}

// TakeRefusal handles a fetch response that rejects this follower because the logs diverged within
// the leader's epoch. The follower keeps its log until an operator promotes a node.
func (s *State) TakeRefusal(epoch int32, req FetchRequest, resp FetchResponse) {
	if s.meta.Epoch != epoch {
		return
	}
	reason := fmt.Sprintf("diverged: this log and the leader's differ before position %d", req.From)
	if resp.Verdict == VerdictAhead {
		reason = fmt.Sprintf("ahead: this log ends at %d, the leader's ended at %d", req.From, resp.End)
	}
	if s.rejectReason == "" {
		s.rejectReason = reason
		s.cfg.Logger.Error("rejected by the leader: the logs diverged within one epoch; a promotion decides which one is kept",
			"group", s.cfg.Self.Group, "epoch", epoch, "reason", reason)
	}
}
