package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/assay-project/assay/broker/internal/durable"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// VoteFile holds Raft's currentTerm and votedFor. It is always flushed, even with
// Options.Unflushed:
//
//	current term u64 | term of the last vote u64 | candidate (remaining bytes)
//
// hashicorp/raft writes a vote in two steps: the term, then the candidate. After a crash in
// between, it would vote in that term for the previous term's candidate, without checking that
// candidate's log (https://github.com/hashicorp/raft/issues/661). Here the first step only changes
// memory, and the second writes both values.
var VoteFile = durable.File{Name: "vote", Magic: "ASSAYVO1", Most: 1024}

// Vote is the content of VoteFile.
type Vote struct {
	Term      uint64 // the current term
	VotedIn   uint64 // term of the last vote; 0 if the server has never voted
	Candidate string
}

func (v Vote) encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, v.Term)
	b = binary.BigEndian.AppendUint64(b, v.VotedIn)
	return append(b, v.Candidate...)
}

// DecodeVote decodes the content of VoteFile.
func DecodeVote(b []byte) (Vote, error) {
	if len(b) < 16 {
		return Vote{}, fmt.Errorf("%w: the vote record is too short (%d bytes)", durable.ErrDamaged, len(b))
	}
	return Vote{Term: binary.BigEndian.Uint64(b), VotedIn: binary.BigEndian.Uint64(b[8:]), Candidate: string(b[16:])}, nil
}

// voteStore implements raft.StableStore for the three keys that hashicorp/raft uses. It is called
// from the library's main goroutine and from the goroutines that handle heartbeats.
type voteStore struct {
	s               *Server
	fs              vfs.FS
	writeLock       chan struct{} // semaphore of capacity 1, held during I/O; guards the next two fields
	current         Vote
	pendingVoteTerm uint64 // term of a vote whose candidate is not set yet; 0 if none

	mu        sync.Mutex // guards published; never held during I/O
	published Vote       // copy of current, so that readers do not wait for I/O
}

var _ raft.StableStore = (*voteStore)(nil)

// Keys of hashicorp/raft's raft.go.
const (
	keyTerm      = "CurrentTerm"
	keyVoteTerm  = "LastVoteTerm"
	keyCandidate = "LastVoteCand"
)

// errNotFound reports a key that was never set. hashicorp/raft matches its exact text.
var errNotFound = errors.New("not found")

// openVoteStore loads the vote file. unusable is set if the file is missing or damaged, and err for
// other failures.
func openVoteStore(fsys vfs.FS) (v *voteStore, unusable, err error) {
	v = &voteStore{fs: fsys, writeLock: make(chan struct{}, 1)}
	b, found, err := VoteFile.Load(fsys)
	if err == nil && found {
		v.current, err = DecodeVote(b)
	}
	switch {
	case errors.Is(err, durable.ErrDamaged):
		unusable, err = durable.ErrDamaged, nil
	case err == nil && !found:
		unusable = errMissing
	}
	v.published = v.current
	return v, unusable, err
}

// reset overwrites the vote. It may be called only before Raft starts.
func (v *voteStore) reset(vote Vote) error {
	v.current, v.published = vote, vote
	return VoteFile.Store(v.fs, vote.encode())
}

// persist replaces the vote file and publishes the new vote. The caller holds writeLock.
func (v *voteStore) persist(next Vote) error {
	err := v.s.retryWrite(func() error { return VoteFile.Store(v.fs, next.encode()) })
	if errors.Is(err, errStopping) {
		return err
	}
	if err != nil {
		return v.s.fail("write a vote", err)
	}
	v.current = next
	v.mu.Lock()
	v.published = next
	v.mu.Unlock()
	return nil
}

// voteForSelf records a term, and this server's vote for itself in it.
func (v *voteStore) voteForSelf(term uint64, id ID) error {
	v.writeLock <- struct{}{}
	defer func() { <-v.writeLock }()
	return v.persist(Vote{Term: term, VotedIn: term, Candidate: id.String()})
}

func (v *voteStore) get() Vote {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.published
}

// checkTermPersisted returns errStopping if the server began to stop before it could persist term.
// hashicorp/raft does not know that, and continues with the request. If it appended an entry of
// that term, the next startup would find a vote file older than the log.
func (v *voteStore) checkTermPersisted(term uint64) error {
	if term > v.get().Term && v.s.isStopping() {
		return errStopping
	}
	return nil
}

// SetUint64 implements raft.StableStore.
func (v *voteStore) SetUint64(key []byte, value uint64) error {
	v.writeLock <- struct{}{}
	defer func() { <-v.writeLock }()
	switch string(key) {
	case keyVoteTerm:
		v.pendingVoteTerm = value
		return nil
	case keyTerm:
		return v.setTerm(value)
	}
	return fmt.Errorf("unknown key %q", key)
}

// setTerm persists a new term. It never returns an error, because hashicorp/raft would panic, which
// would crash all nodes of a simulation.
func (v *voteStore) setTerm(term uint64) error {
	next := v.current
	next.Term = term
	var err error
	switch {
	case term == v.current.Term:
		return nil
	case term < v.current.Term:
		// A concurrent heartbeat has raised the term. Continuing in the lower term would be unsafe.
		err = v.s.fail("persist the term", fmt.Errorf("the term decreased from %d to %d", v.current.Term, term))
	default:
		err = v.persist(next)
	}
	if err != nil {
		v.s.blockUntilStopping()
	}
	return nil
}

// Set implements raft.StableStore. If it fails, the vote is not granted.
func (v *voteStore) Set(key, value []byte) error {
	v.writeLock <- struct{}{}
	defer func() { <-v.writeLock }()
	if string(key) != keyCandidate {
		return fmt.Errorf("unknown key %q", key)
	}
	voteTerm := v.pendingVoteTerm
	v.pendingVoteTerm = 0
	if voteTerm > v.current.Term && v.s.isStopping() { // the server stopped before the term was persisted
		return errStopping
	}
	if voteTerm < v.current.VotedIn || voteTerm == v.current.VotedIn && string(value) != v.current.Candidate ||
		voteTerm > v.current.Term {
		return v.s.fail("persist a vote",
			fmt.Errorf("second vote: for %q in term %d, after %q in term %d",
				value, voteTerm, v.current.Candidate, v.current.VotedIn))
	}
	return v.persist(Vote{Term: v.current.Term, VotedIn: voteTerm, Candidate: string(value)})
}

// GetUint64 implements raft.StableStore.
func (v *voteStore) GetUint64(key []byte) (uint64, error) {
	switch current := v.get(); string(key) {
	case keyTerm:
		return current.Term, nil
	case keyVoteTerm:
		return current.VotedIn, nil
	}
	return 0, fmt.Errorf("unknown key %q", key)
}

// Get implements raft.StableStore.
func (v *voteStore) Get(key []byte) ([]byte, error) {
	current := v.get()
	if string(key) != keyCandidate || current.VotedIn == 0 {
		return nil, errNotFound
	}
	return []byte(current.Candidate), nil
}
