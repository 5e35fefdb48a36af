package protocol

import (
	"errors"
	"fmt"
	"time"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/replication/internal/kafkaerr"
)

// This file detects data loss after a restart. A log is complete if it has every message that this
// node has acknowledged and that still exists on any disk of the group. The log's proof file, which
// records how far the log was durable, may show this at startup. Otherwise the log is unproven
// until a comparison with the peers shows it.
//
// An unproven node does not count toward an election quorum. Neither does a node that has not yet
// verified the part of its log before its checkpoint. A node that is known to have lost data
// rejoins the group, like one with an empty disk.
//
// ../README.md, "Proof", argues why this is enough.

// TakeProof handles the result of log recovery, which shows whether the log is complete, unproven,
// or has lost data. Call it before the node acknowledges anything.
func (s *State) TakeProof(rec commitlog.Recovery) error {
	s.scrubPending = rec.Unchecked > 0
	s.unproven = s.hasMeta && (s.meta.Joining || rec.Proof != commitlog.Proven)
	if s.hasMeta && !s.meta.Joining && rec.Proof == commitlog.Disproven {
		s.cfg.Logger.Error("the log has lost flushed data: rejoining the group as if the disk were empty",
			"group", s.cfg.Self.Group,
			"end", s.log.End(), "was_durable_to", rec.Durable, "epoch", s.meta.Epoch, "leading", s.meta.Leading)
		// Persist this first, because the next write to the proof file erases the evidence of the
		// loss.
		s.meta.Joining, s.meta.Kept = true, true
		if err := s.persistMeta("record that the log has lost data"); err != nil {
			return err
		}
	}
	return s.persistCompleteness()
}

// persistCompleteness sets whether the proof file marks the log as complete from now on. Without
// flush=sync, replicas acknowledge unflushed data, so only a clean shutdown can mark it.
func (s *State) persistCompleteness() error {
	err := s.disk.Prove(s.cfg.Flush == FlushSync && !s.unproven)
	if err != nil {
		s.Fail("record whether the log is complete", err)
	}
	return err
}

// maybeMarkProven marks an unproven log as complete, if possible. A follower must have caught up
// with a leader whose log is complete. A leader must know that no peer has frames that it lacks.
func (s *State) maybeMarkProven() {
	if !s.unproven || s.meta.Joining || s.failure != "" {
		return
	}
	if isLeader := s.leader != nil; isLeader && s.missingDataReason() != "" || !isLeader && !s.reachedRecoveryTarget() {
		return
	}
	s.unproven = false
	if s.persistCompleteness() != nil {
		return
	}
	s.cfg.Logger.Info("the log is complete again: it contains all records that this node may have acknowledged",
		"group", s.cfg.Self.Group, "epoch", s.meta.Epoch, "end", s.log.End())
}

// reachedRecoveryTarget reports whether this log has reached a log end that this epoch's leader
// reported while its own log was complete. That log includes all data that this node acknowledged
// before it restarted.
func (s *State) reachedRecoveryTarget() bool {
	reached := func() bool { return s.recoveryTarget.Epoch == s.meta.Epoch && s.coversPeerLog(s.recoveryTarget) }
	if reached() {
		return true
	}
	leader := s.peerStatuses[s.leaderNode()]
	if sameLeader := leader.Epoch == s.recoveryTarget.Epoch && leader.Incarnation == s.recoveryTarget.Incarnation; !sameLeader && leader.Role == RoleLeader && leader.Epoch == s.meta.Epoch && !leader.Unproven {
		s.recoveryTarget = leader
		return reached()
	}
	return false
}

// coversPeerLog reports whether this log is known to contain a peer's. If the peer's log ends in an
// older epoch, this log has all of its acknowledged frames, because the leader that began the newer
// epoch had them.
func (s *State) coversPeerLog(st Status) bool {
	covers, err := s.comparePeerLog(st)
	return covers && err == nil
}

// comparePeerLog is like coversPeerLog, but distinguishes a read error from a real difference.
func (s *State) comparePeerLog(st Status) (covers bool, err error) {
	tail := s.log.Tail()
	local := logTip{LastEpoch: int32(tail.Epoch), End: tail.Position}
	if local.less(st.logTip()) {
		return false, nil
	}
	if st.End == 0 || st.LastEpoch != local.LastEpoch || st.End < s.log.Start().Position { // in the last case, retention has deleted the peer's frames here
		return true, nil
	}
	chain, err := s.log.ChainAt(st.End)
	if errors.Is(err, commitlog.ErrPosition) {
		return false, nil
	}
	return err == nil && chain == st.Chain, err
}

// missingDataReason explains why this log may lack messages that peers have, or returns "". An
// acknowledged message is on Copies nodes, so n-Copies+1 peers with complete logs include one of
// them. Responses from all peers are always enough.
func (s *State) missingDataReason() string {
	complete := 0
	for _, id := range s.ids {
		st, ok := s.peerStatuses[id]
		if !ok {
			continue
		}
		if !s.coversPeerLog(st) {
			return fmt.Sprintf("node %d has messages that this node has lost: promote node %d", id, id)
		}
		if !st.Joining && !st.Unproven {
			complete++
		}
	}
	if unresponsive := s.unresponsivePeers(); len(unresponsive) > 0 && complete < len(s.group)-s.cfg.Copies+1 {
		return fmt.Sprintf("%s may have messages that this node has lost: start %s, or promote another node",
			formatNodes(unresponsive), pronounFor(unresponsive))
	}
	return ""
}

// maybeResumeLeadership makes a restarted leader the leader again, unless a peer may have flushed
// data that this log has lost.
func (s *State) maybeResumeLeadership(now time.Time) {
	peerAhead, witness := s.findPeer(s.isPeerAheadInEpoch), s.findPeer(s.provesLossOfFlushedFrames)
	switch {
	case witness != 0 && !s.meta.Joining:
		s.stepDownAfterDataLoss(witness)
		return
	case s.meta.Joining && (s.missingDataReason() != "" || !s.hasRecoveredEpoch()):
		return // retried after the next status response; see WaitsFor
	case s.meta.Joining:
		msg := "leading with the remaining log: no other node has a longer one"
		if s.meta.Kept {
			msg = "leading without the lost part of the log: no other node has it"
		}
		s.cfg.Logger.Warn(msg, "group", s.cfg.Self.Group, "epoch", s.meta.Epoch, "end", s.log.End())
		s.meta.Joining, s.meta.Kept = false, false
		if s.persistMeta("clear the joining flag") != nil {
			return
		}
	case peerAhead != 0:
		s.cfg.Logger.Warn("resuming leadership with a shorter log than another node: unflushed records are lost, "+
			"as flush=async and flush=leader allow; promote that node to keep them",
			"group", s.cfg.Self.Group, "epoch", s.meta.Epoch, "node", peerAhead, "end", s.log.End())
	}
	_ = s.becomeLeader(now) // becomeLeader records a disk failure
}

// stepDownAfterDataLoss handles the loss of flushed frames of this leader's epoch, which a peer
// has. Further writes would make the logs diverge within the epoch, and every promotion unsafe.
func (s *State) stepDownAfterDataLoss(peerAhead int32) {
	s.cfg.Logger.Error("not leading: another node has more records from this node's epoch",
		"group", s.cfg.Self.Group, "epoch", s.meta.Epoch, "node", peerAhead, "end", s.log.End())
	s.leader = nil
	s.waiters.FailAll(kafkaerr.TimedOut("the leader has lost a part of its log"))
	// The whole disk may be an older copy with a valid proof file, so the epoch may be stale too.
	s.unproven, s.meta.Joining, s.meta.Kept = true, true, false
	_ = s.persistMeta("record that the log has lost data") // persistMeta records a disk failure
}

// rebuildPeerPositions collects the last reported position of each peer. This node's status echoes
// them, for the peers' detectDiskRollback.
func (s *State) rebuildPeerPositions() {
	positions := make([]Heard, 0, len(s.peerStatuses)) // published views share the old slice
	for _, id := range s.ids {
		if st, ok := s.peerStatuses[id]; ok {
			positions = append(positions, Heard{
				Node: id, Epoch: st.Epoch, LastEpoch: st.LastEpoch, Flushed: st.Flushed, FlushedEpoch: st.FlushedEpoch,
			})
		}
	}
	s.peerPositions = positions
}

// detectDiskRollback detects that this node's disk was replaced by an older, self-consistent copy:
// a peer has seen this node report flushed frames that its log now lacks. The copy may be longer
// than the reported log, if it still has a divergent tail of an older epoch. A log can legitimately
// be truncated until it has frames of the current epoch, so earlier reports are ignored.
func (s *State) detectDiskRollback(peer Status) {
	if !s.hasMeta || s.leader != nil || s.meta.Joining || s.failure != "" {
		return
	}
	for _, pos := range peer.Heard {
		applies := pos.Epoch > s.meta.Epoch || pos.Epoch == s.meta.Epoch && pos.LastEpoch == pos.Epoch
		lacksFlushed := pos.Flushed > s.log.End() || pos.FlushedEpoch > int32(s.log.Tail().Epoch)
		if pos.Node != s.cfg.Self.ID || !applies || !lacksFlushed {
			continue
		}
		s.cfg.Logger.Error("another node reports that this disk is an older copy: rejoining the group as if the disk were empty",
			"group", s.cfg.Self.Group, "epoch", s.meta.Epoch, "end", s.log.End(),
			"node", peer.Node, "had_epoch", pos.Epoch, "had_flushed", pos.Flushed)
		s.unproven, s.joinTarget, s.meta.Joining, s.meta.Kept = true, -1, true, false
		_ = s.persistMeta("record that the disk is an older copy") // persistMeta records a disk failure
	}
}

// provesLossOfFlushedFrames reports whether a peer has frames of this leader's epoch that this log
// lacks, although it had flushed them. With flush=sync, only flushed frames are replicated. With
// flush=leader, only flushed ones are committed.
func (s *State) provesLossOfFlushedFrames(st Status) bool {
	lacksCommitted := st.Committed > s.log.End()
	wasFlushed := s.cfg.Flush == FlushSync || s.cfg.Flush == FlushLeader && lacksCommitted
	return wasFlushed && s.isPeerAheadInEpoch(st)
}

// findPeer returns a peer whose last status matches, or 0.
func (s *State) findPeer(matches func(Status) bool) int32 {
	for _, id := range s.ids {
		if st, ok := s.peerStatuses[id]; ok && matches(st) {
			return id
		}
	}
	return 0
}

// isPeerAheadInEpoch reports whether a peer has frames of this leader's epoch that this log lacks.
func (s *State) isPeerAheadInEpoch(st Status) bool {
	if st.LastEpoch != s.meta.Epoch {
		return false
	}
	covers, err := s.comparePeerLog(st)
	return !covers && err == nil
}
