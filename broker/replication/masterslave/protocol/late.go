package protocol

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/events"
	"github.com/assay-project/assay/broker/replication/internal/coded"
)

// This file handles followers that do not confirm an append in time, with on-timeout=refuse or
// degrade.

// outOfStep is what such a leader waits for. Followers keep up if enough of them reach a recent end
// of the log within an append's timeout. Then they will confirm the next append in time, too. They
// are in step again when they also have all that the leader acknowledged alone.
type outOfStep struct {
	goal   int64     // where the log ended when asked was set
	asked  time.Time // when the leader set this goal
	keepUp bool      // they did, in time. Nothing more is committed alone
}

// miss notes that an append up to a position has timed out. The followers are to blame only if the
// leader has done its part.
func (s *State) miss(position int64, now time.Time) {
	l := s.lead
	if l == nil || s.failure != "" || s.cfg.OnTimeout == Weak {
		return
	}
	if position = max(position, l.epochEnd); position <= l.copied || position > s.ownCopy() {
		return
	}
	if l.late == nil {
		s.tell(events.Event{Kind: events.OutOfStep, End: position})
		s.cfg.Logger.Warn(map[OnTimeout]string{
			Refuse:  "rejecting writes: replication timed out",
			Degrade: "degraded, acknowledging without followers: replication timed out",
		}[s.cfg.OnTimeout], "group", s.cfg.Self.Group, "epoch", s.meta.Epoch, "copied", l.copied, "end", s.log.End())
	}
	l.late = &outOfStep{goal: s.log.End(), asked: now}
	s.Advance(now)
}

// watchLate looks whether followers are back in step.
func (s *State) watchLate(now time.Time) {
	l, late := s.lead, s.lead.late
	if l.copied >= late.goal && now.Sub(late.asked) > s.cfg.Timeout {
		late.goal, late.asked = s.log.End(), now // they have caught up; now see whether they keep up
	}
	late.keepUp = late.keepUp || l.copied >= late.goal
	if !late.keepUp || l.copied < l.committed {
		return
	}
	l.late = nil
	s.tell(events.Event{Kind: events.InStep, End: l.copied})
	s.cfg.Logger.Info("followers have caught up",
		"group", s.cfg.Self.Group, "epoch", s.meta.Epoch, "copied", l.copied, "end", s.log.End())
}

// committable returns the position up to which everything has its copies. A degraded leader counts
// only its own.
func (s *State) committable() int64 {
	l := s.lead
	if own := s.ownCopy(); s.cfg.OnTimeout == Degrade && l.late != nil && !l.late.keepUp && own >= l.epochEnd {
		return max(l.copied, own)
	}
	return l.copied
}

// RefuseCopies returns why this leader takes no append that waits for copies, nil when it does.
func (s *State) RefuseCopies() error {
	if l := s.lead; l == nil || l.late == nil || s.cfg.OnTimeout != Refuse {
		return nil
	}
	return coded.Errorf(kerr.NotEnoughReplicas, "%d copies are wanted, and followers do not confirm in time", s.cfg.Copies)
}
