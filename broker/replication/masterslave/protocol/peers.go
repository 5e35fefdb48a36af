package protocol

import (
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/broker/events"
	"github.com/assay-project/assay/broker/replication"
)

// Ignore logs why this node ignores a peer, unless that reason was the last one logged for it.
func (s *State) Ignore(m replication.Member, reason error) {
	if s.ignoredPeers[m.ID] != reason.Error() {
		s.ignoredPeers[m.ID] = reason.Error()
		s.cfg.Logger.Error("peer ignored: the nodes' configurations differ", "peer", m.ID, "err", reason)
	}
}

// TakeAnswer handles a peer's status response, which may change this node's epoch and role. It
// ignores the response and returns false if the peer's configuration is incompatible.
func (s *State) TakeAnswer(m replication.Member, st Status, now time.Time) bool {
	if err := s.validatePeerConfig(m, st); err != nil {
		s.Ignore(m, err)
		return false
	}
	if m.Group != s.cfg.Self.Group {
		s.updateGroupLeader(st)
		return true
	}
	s.detectDiskRollback(st)
	s.peerStatuses[m.ID] = st
	s.rebuildPeerPositions()
	// Adopt the peer's epoch if it is higher.
	s.Hear(st.Epoch)
	s.maybeFinishJoining()
	s.maybeMarkProven()
	switch {
	case !s.ready && len(s.peerStatuses) == len(s.group)-1:
		s.FinishStart(now)
	case s.leader == nil:
		s.Resume(now)
	case s.leader != nil && s.failure == "" && s.provesLossOfFlushedFrames(st):
		s.stepDownAfterDataLoss(m.ID) // the peer was unreachable when this node became leader
	}
	return true
}

// updateGroupLeader updates the cached leader of another group, using the highest epoch among its
// nodes' latest statuses. Earlier statuses are ignored, because a group that has lost every disk
// restarts with a lower epoch.
func (s *State) updateGroupLeader(st Status) {
	s.otherGroupStatuses[st.Node] = st
	leader := Leader{Node: -1}
	for _, m := range s.cfg.Members {
		if latest := s.otherGroupStatuses[m.ID]; m.Group == st.Group && latest.Epoch > leader.Epoch {
			leader = Leader{Epoch: latest.Epoch, Node: latest.Leader}
		}
	}
	if s.groupLeaders[st.Group] != leader {
		s.groupLeaders = slices.Clone(s.groupLeaders) // published views share the old slice
		s.groupLeaders[st.Group] = leader
		if s.cfg.Events != nil {
			s.cfg.Events(events.Event{Kind: events.Named, Group: st.Group, Epoch: leader.Epoch, Leader: leader.Node})
		}
	}
}

// validatePeerConfig returns an error if a peer's status shows an incompatible configuration, or an
// invalid epoch.
func (s *State) validatePeerConfig(m replication.Member, st Status) error {
	switch {
	case st.Group != m.Group || st.Groups != s.cfg.Groups:
		return fmt.Errorf("node %d says that it is in group %d of %d, and not in group %d of %d",
			m.ID, st.Group, st.Groups, m.Group, s.cfg.Groups)
	case m.Group == s.cfg.Self.Group && !slices.Equal(st.Members, s.ids):
		return fmt.Errorf("node %d lists the nodes of group %d as %v, and this node as %v: they would disagree on each epoch's leader",
			m.ID, m.Group, st.Members, s.ids)
	case m.Group == s.cfg.Self.Group && st.Copies != s.cfg.Copies:
		return fmt.Errorf("node %d has copies=%d, but this node has copies=%d: a promotion could use too small a quorum",
			m.ID, st.Copies, s.cfg.Copies)
	case st.Epoch > MaxEpoch:
		return fmt.Errorf("node %d reports epoch %d, which is out of range (at most %d)", m.ID, st.Epoch, MaxEpoch)
	}
	return nil
}
