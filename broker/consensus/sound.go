package consensus

import (
	"errors"
	"fmt"

	"github.com/assay-project/assay/broker/commitlog"
)

// This file decides whether a server may go on with its disk. Others count on what it has confirmed
// and on whom it has voted for:
//
//   - Without its vote, it might vote twice in a term, or follow a leader that it has helped to
//     replace. An older vote is noticed by an entry of a newer term in the log. A vote in a term of
//     which the log has an entry cannot do harm again: whoever has no entry of that term does not
//     get it.
//   - Without its name, nobody can tell whether the log is its own: a new disk of the same node
//     copies a log that names the old one.
//   - Without the record of how far the log was flushed, the log may have lost its end.
//
// So it refuses to start, and changes nothing. The only voter of a group, on the only node of its
// cluster, has nobody who counts on it. Its disk is all that there is, and the log tells the rest.

var (
	errMissing = errors.New("missing")
	errOlder   = errors.New("older than the log")
)

// lacks is the error for a disk that lacks something.
func (s *Server) lacks(why error) error {
	remedy := s.cfg.Remedy
	if s.cfg.Alone && len(s.store.roster()) <= 1 {
		remedy = "restore it: no other node has this log"
	}
	return fmt.Errorf("%w: %w; %s", ErrDamaged, why, remedy)
}

// sound returns why this server may not go on with its disk. disk is the name in the file identity,
// or empty. noName and noVote say why the two small files cannot be used, or are nil. If the server
// may go on all the same, sound makes their content again.
func (s *Server) sound(disk *string, noName, noVote error) error {
	r, tail := s.log.Recovery(), s.log.Tail()
	begun := tail.Ordinal > 0
	if noVote == nil && s.vote.get().Term < uint64(tail.Epoch) {
		noVote = errOlder
	}
	if r.Proof == commitlog.Disproven {
		return s.lacks(fmt.Errorf("the log (files %[1]s*.seg) ends at position %[2]d, or differs, but was flushed up to %[3]d (file %[1]sproof)", s.cfg.Prefix, tail.Position, r.Durable))
	}
	unproven := r.Proof == commitlog.Unproven && !s.cfg.Unflushed && !r.Anew
	only, alone := s.only(*disk)
	switch {
	case !begun && (*disk == "" || !unproven):
		return nil // it has confirmed nothing
	case alone:
		return s.restate(disk, only, noName, noVote)
	case noName != nil:
		return s.lacks(fmt.Errorf("file %s%s: %w", s.cfg.Prefix, identity.Name, noName))
	case noVote != nil:
		return s.lacks(fmt.Errorf("file %s%s: %w", s.cfg.Prefix, VoteFile.Name, noVote))
	case unproven && r.Loose:
		return s.lacks(fmt.Errorf("the log ends at position %d, and was flushed only up to %d when its last process was killed", tail.Position, r.Durable))
	case unproven:
		return s.lacks(fmt.Errorf("file %sproof: missing, damaged or older than the log", s.cfg.Prefix))
	}
	return nil
}

// only returns the name of this server's disk, if it is the only possible voter. disk is the stored
// name, or empty.
func (s *Server) only(disk string) (name string, alone bool) {
	all := s.store.roster()
	if !s.cfg.Alone || len(all) != 1 || all[0].ID.Node != s.cfg.Node {
		return "", false
	}
	name = all[0].ID.Disk
	return name, disk == "" || disk == name
}

// restate makes the small files of the only server again.
func (s *Server) restate(disk *string, only string, noName, noVote error) error {
	if noName != nil {
		s.cfg.Logger.Warn("recovered the disk id from the log", "file", s.cfg.Prefix+identity.Name, "why", noName)
		*disk = only
	}
	if noVote == nil {
		return nil
	}
	s.cfg.Logger.Warn("rebuilt the vote from the log: this node is the only voter",
		"file", s.cfg.Prefix+VoteFile.Name, "why", noVote)
	return s.vote.begin(Vote{Term: uint64(s.log.Tail().Epoch) + 1})
}
