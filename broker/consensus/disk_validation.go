package consensus

import (
	"errors"
	"fmt"

	"github.com/google/uuid"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/internal/durable"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// This file decides whether a server may start from its disk. Raft's safety depends on each server
// remembering its votes and the entries that it acknowledged:
//
//   - Without the vote file, it might vote twice in a term, or follow a leader that it helped to
//     replace. A stale vote file is detected by a log entry with a higher term. Forgetting a vote
//     in a term that has an entry in the log is harmless, because a candidate without an entry of
//     that term fails the up-to-date check.
//   - Without the identity file, it cannot tell whether it is the member that the log names: a new
//     disk of the same node replicates a log that names the old disk.
//   - Without the record of the flushed position (the "proof" file), it cannot detect a lost log
//     tail.
//
// In these cases the server refuses to start, and changes nothing. The exception is the sole voter
// of a single-node cluster. No other server depends on it, so it rebuilds the files from its log.

var (
	errMissing      = errors.New("missing")
	errOlderThanLog = errors.New("older than the log")
)

// damagedDiskError wraps cause in ErrDamaged, and adds advice for the operator.
func (s *Server) damagedDiskError(cause error) error {
	remedy := s.cfg.Remedy
	if s.cfg.Alone && len(s.store.latestMembers()) <= 1 {
		remedy = "restore it: no other node has this log"
	}
	return fmt.Errorf("%w: %w; %s", ErrDamaged, cause, remedy)
}

// validateDisk returns an error if it is unsafe to start from this disk. disk is the id from the
// identity file, or empty. identityErr and voteErr are set if the identity or vote file is
// unusable. For a sole voter, validateDisk rebuilds their content.
func (s *Server) validateDisk(disk *string, identityErr, voteErr error) error {
	recovery, tail := s.log.Recovery(), s.log.Tail()
	hasEntries := tail.Ordinal > 0
	if voteErr == nil && s.vote.get().Term < uint64(tail.Epoch) {
		voteErr = errOlderThanLog
	}
	if recovery.Proof == commitlog.Disproven {
		return s.damagedDiskError(fmt.Errorf("the log (files %[1]s*.seg) ends at position %[2]d, or differs, but was flushed up to %[3]d (file %[1]sproof)",
			s.cfg.Prefix, tail.Position, recovery.Durable))
	}
	mayBeIncomplete := recovery.Proof == commitlog.Unproven && !s.cfg.Unflushed && !recovery.Anew
	loggedDiskID, isSoleVoter := s.soleVoterDiskID(*disk)
	switch {
	case !hasEntries && (*disk == "" || !mayBeIncomplete):
		return nil // the server has not acknowledged any entry
	case isSoleVoter:
		return s.rebuildIdentityAndVote(disk, loggedDiskID, identityErr, voteErr)
	case identityErr != nil:
		return s.damagedDiskError(fmt.Errorf("file %s%s: %w", s.cfg.Prefix, identityFile.Name, identityErr))
	case voteErr != nil:
		return s.damagedDiskError(fmt.Errorf("file %s%s: %w", s.cfg.Prefix, VoteFile.Name, voteErr))
	case mayBeIncomplete && recovery.Loose:
		return s.damagedDiskError(fmt.Errorf("the log ends at position %d, and was flushed only up to %d when its last process was killed",
			tail.Position, recovery.Durable))
	case mayBeIncomplete:
		return s.damagedDiskError(fmt.Errorf("file %sproof: missing, damaged or older than the log", s.cfg.Prefix))
	}
	return nil
}

// soleVoterDiskID returns this server's disk id as recorded in the log, if it is the only possible
// voter. disk is the id from the identity file, or empty.
func (s *Server) soleVoterDiskID(disk string) (loggedDiskID string, isSoleVoter bool) {
	members := s.store.latestMembers()
	if !s.cfg.Alone || len(members) != 1 || members[0].ID.Node != s.cfg.Node {
		return "", false
	}
	loggedDiskID = members[0].ID.Disk
	return loggedDiskID, disk == "" || disk == loggedDiskID
}

// rebuildIdentityAndVote restores a sole voter's disk id and vote file from its log.
func (s *Server) rebuildIdentityAndVote(disk *string, loggedDiskID string, identityErr, voteErr error) error {
	if identityErr != nil {
		s.cfg.Logger.Warn("recovered the disk id from the log", "file", s.cfg.Prefix+identityFile.Name, "why", identityErr)
		*disk = loggedDiskID
	}
	if voteErr == nil {
		return nil
	}
	s.cfg.Logger.Warn("rebuilt the vote from the log: this node is the only voter",
		"file", s.cfg.Prefix+VoteFile.Name, "why", voteErr)
	return s.vote.reset(Vote{Term: uint64(s.log.Tail().Epoch) + 1})
}

// identityFile identifies the disk. It contains the scope, a newline and the disk id.
var identityFile = durable.File{Name: "identity", Magic: "ASSAYID1", Most: 1024}

// diskIDLength is the length of a disk id, which is a UUID in text form.
const diskIDLength = 36

// loadDiskID reads the disk id from the identity file. unusable is set if the file is missing or
// damaged, and err for other failures.
func loadDiskID(fsys vfs.FS, scope string) (disk string, unusable, err error) {
	b, found, err := identityFile.Load(fsys)
	i := len(b) - diskIDLength
	switch {
	case errors.Is(err, durable.ErrDamaged):
		return "", durable.ErrDamaged, nil
	case err != nil:
		return "", nil, err
	case !found:
		return "", errMissing, nil
	case i < 1 || b[i-1] != '\n':
		return "", durable.ErrDamaged, nil
	}
	if storedScope := string(b[:i-1]); storedScope != scope {
		return "", nil, fmt.Errorf("this disk belongs to %s (want %s)", storedScope, scope)
	}
	return string(b[i:]), nil, nil
}

// newDiskID generates a random version 4 UUID.
func (cfg *Config) newDiskID() string {
	var id uuid.UUID
	for i := range id {
		id[i] = byte(cfg.Rand.Uint32())
	}
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80
	return id.String()
}
