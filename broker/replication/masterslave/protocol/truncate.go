package protocol

import (
	"errors"
	"fmt"

	"github.com/assay-project/assay/broker/commitlog"
)

// boundariesPerRound is how many frame boundaries a follower asks about at once.
const boundariesPerRound = 128

// ErrNothingCommon says that two logs differ wherever they overlap.
var ErrNothingCommon = errors.New("nothing is left that both logs have")

// Compare answers OpMatch or OpHolds. v is the node's latest view.
func (c *Config) Compare(v *View, req Request) Response {
	if !v.Leading && req.Op == OpMatch || v.Epoch != req.Epoch || len(req.Boundaries) > MaxBoundaries {
		return Response{Error: fmt.Sprintf("node %d does not lead epoch %d", c.Self.ID, req.Epoch)}
	}
	start := BoundaryOf(c.Log.Start())
	i, err := c.lastCommon(req.Boundaries, req.Op == OpHolds)
	if err != nil {
		c.Logger.Error("a follower's log cannot be compared with this node's", "err", err)
		return Response{Error: err.Error()}
	}
	return Response{Match: i, Start: &start}
}

// lastCommon returns the index of the newest boundary that this log has too, or -1. With gone,
// boundaries before the log's start count. A read error is returned as an error: a follower cuts
// off what does not match, so an unreadable place must not look like a difference.
func (c *Config) lastCommon(boundaries []Boundary, gone bool) (int, error) {
	for i, b := range boundaries {
		if gone && b.Position < c.Log.Start().Position {
			return i, nil
		}
		switch chain, err := c.Log.ChainAt(b.Position); {
		case err == nil && chain == b.Chain:
			return i, nil
		case err != nil && !errors.Is(err, commitlog.ErrPosition):
			return -1, fmt.Errorf("compare logs at position %d: %w", b.Position, err)
		}
	}
	return -1, nil
}

// Matcher sends boundaries to a leader, newest first. It returns the index of the first one that
// the leader's log has, or -1, and where that log starts.
type Matcher func(boundaries []Boundary) (match int, start Boundary, err error)

// bounded is a log whose frames can be counted off.
type bounded interface {
	Log
	Boundaries(from, to int64, limit int) ([]commitlog.Boundary, error)
}

// CommonPrefix returns the end of the common prefix of a follower's log and its leader's. It
// narrows the range round by round.
func CommonPrefix(log bounded, ask Matcher) (int64, error) {
	low, err := firstCommon(log, ask)
	if err != nil {
		return 0, err
	}
	high := log.End() // low is common; what is above high is not
	for {
		bs, err := log.Boundaries(low, high, boundariesPerRound)
		if err != nil || len(bs) == 0 {
			return low, err
		}
		from := make([]Boundary, len(bs))
		for i, b := range bs {
			from[len(bs)-1-i] = BoundaryOf(b)
		}
		match, _, err := ask(from)
		if err != nil {
			return 0, err
		}
		last := -1 // index into bs of the last common one
		if match >= 0 {
			last = len(bs) - 1 - match
		}
		if last >= 0 {
			low = bs[last].Position
		}
		if last == len(bs)-1 {
			return low, nil
		}
		high = bs[last+1].Position - 1
	}
}

// firstCommon returns the first boundary that both logs still have.
func firstCommon(log Log, ask Matcher) (int64, error) {
	first := log.Start()
	match, start, err := ask([]Boundary{BoundaryOf(first)})
	if err != nil {
		return 0, err
	}
	if match == 0 {
		return first.Position, nil
	}
	if start.Position <= first.Position {
		return 0, ErrNothingCommon
	}
	chain, err := log.ChainAt(start.Position)
	if errors.Is(err, commitlog.ErrPosition) || err == nil && chain != start.Chain {
		err = ErrNothingCommon
	}
	return start.Position, err
}

// Cut truncates this follower's log to its common prefix with the leader's. The last frame of the
// log must be older than the leader's epoch. If the promote was safe, nothing that the leader lacks
// was ever acknowledged.
func (s *State) Cut(epoch int32, to int64, cut func() error) error {
	tail := s.log.Tail()
	if s.meta.Epoch != epoch || s.lead != nil || s.failure != "" {
		return ErrElsewhere
	}
	if int32(tail.Epoch) >= epoch || to > tail.Position {
		return fmt.Errorf("not truncating from %d (epoch %d) to %d under epoch %d", tail.Position, tail.Epoch, to, epoch)
	}
	s.cfg.Logger.Warn("truncating to the common prefix with the leader's log", "group", s.cfg.Self.Group, "epoch", epoch,
		"from", tail.Position, "to", to, "last_epoch", tail.Epoch)
	return s.change("truncate", min(s.committed, to), cut)
}

// Replace replaces this follower's log with an empty one that begins where the leader's does. There
// are three cases: the disk was empty, the leader has removed what comes next, or the logs have
// nothing in common. Everything that is given up is older than the leader's log, or was not
// acknowledged.
func (s *State) Replace(epoch int32, at commitlog.Boundary, replace func() error) error {
	if s.meta.Epoch != epoch || s.lead != nil || s.failure != "" || int64(at.Epoch) > int64(epoch) {
		return ErrElsewhere
	}
	s.cfg.Logger.Warn("resetting the log to the leader's log start",
		"group", s.cfg.Self.Group, "epoch", epoch, "from", s.log.End(), "to", at.Position)
	return s.change("begin the log anew", at.Position, replace)
}

// change removes a part of the log. Readers are told first.
func (s *State) change(what string, committed int64, change func() error) error {
	s.rebuild = true
	s.cuts++
	before := s.committed
	s.committed = min(s.committed, committed)
	s.cfg.Show()
	err := change()
	if errors.Is(err, commitlog.ErrRefused) { // nothing has happened
		s.committed, s.rebuild = before, false
		return err
	}
	if err != nil {
		s.Fail(what, err)
		return err
	}
	s.committed, s.rebuild, s.refused = committed, false, ""
	return nil
}
