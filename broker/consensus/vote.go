package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/assay-project/assay/broker/durable"
	"github.com/assay-project/assay/internal/vfs"
)

// VoteFile has the term and the vote of a server. It is always flushed, whatever the log does:
//
//	current term u64 | term of the last vote u64 | whom it went to, to the end
//
// The library writes a vote in two steps: the term, then the candidate. After a crash in between,
// it would vote in that term for the candidate of the previous one, without checking its log
// (https://github.com/hashicorp/raft/issues/661). Here the first step only changes memory, and the
// second one writes both.
var VoteFile = durable.File{Name: "vote", Magic: "ASSAYVO1", Most: 1024}

// Vote is the content of the file.
type Vote struct {
	Term      uint64 // the greatest known term
	VotedIn   uint64 // term of the last vote; 0: it has never voted
	Candidate string
}

func (v Vote) encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, v.Term)
	b = binary.BigEndian.AppendUint64(b, v.VotedIn)
	return append(b, v.Candidate...)
}

// DecodeVote decodes the content of the file.
func DecodeVote(b []byte) (Vote, error) {
	if len(b) < 16 {
		return Vote{}, fmt.Errorf("%w: bad size %d of a vote", durable.ErrDamaged, len(b))
	}
	return Vote{Term: binary.BigEndian.Uint64(b), VotedIn: binary.BigEndian.Uint64(b[8:]), Candidate: string(b[16:])}, nil
}

// vote implements raft.StableStore for the three keys that the library has. It is called by the
// library's main goroutine, and by those that answer heartbeats.
type vote struct {
	s    *Server
	fs   vfs.FS
	turn chan struct{} // a lock of capacity 1, held while the disk works: guards what follows
	now  Vote
	next uint64 // the term that is voted in, until the candidate is known; 0: none

	mu   sync.Mutex // guards seen; held for in-memory work only
	seen Vote       // the latest, for readers
}

var _ raft.StableStore = (*vote)(nil)

// Keys of hashicorp/raft's raft.go.
const (
	keyTerm      = "CurrentTerm"
	keyVotedIn   = "LastVoteTerm"
	keyCandidate = "LastVoteCand"
)

// errNotFound has the text by which the library knows that a key was never set.
var errNotFound = errors.New("not found")

// openVote returns the stored vote, or why there is none.
func openVote(fsys vfs.FS) (v *vote, lost, err error) {
	v = &vote{fs: fsys, turn: make(chan struct{}, 1)}
	b, found, err := VoteFile.Load(fsys)
	if err == nil && found {
		v.now, err = DecodeVote(b)
	}
	switch {
	case errors.Is(err, durable.ErrDamaged):
		lost, err = durable.ErrDamaged, nil
	case err == nil && !found:
		lost = errMissing
	}
	v.seen = v.now
	return v, lost, err
}

// begin replaces the vote before the server takes part.
func (v *vote) begin(with Vote) error {
	v.now, v.seen = with, with
	return VoteFile.Store(v.fs, with.encode())
}

// store replaces the file.
func (v *vote) store(next Vote) error {
	err := v.s.patiently(func() error { return VoteFile.Store(v.fs, next.encode()) })
	if errors.Is(err, errLeft) {
		return err
	}
	if err != nil {
		return v.s.fail("write a vote", err)
	}
	v.now = next
	v.mu.Lock()
	v.seen = next
	v.mu.Unlock()
	return nil
}

// take records a term, and this server's vote for itself in it.
func (v *vote) take(term uint64, id ID) error {
	v.turn <- struct{}{}
	defer func() { <-v.turn }()
	return v.store(Vote{Term: term, VotedIn: term, Candidate: id.String()})
}

func (v *vote) get() Vote {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.seen
}

// covers returns an error if the log must not get an entry of a term, because the server has left
// before it could write that term. The library does not know that, and goes on with the request.
// The next start would find a vote that is older than the log.
func (v *vote) covers(term uint64) error {
	if term > v.get().Term && v.s.hasLeft() {
		return errLeft
	}
	return nil
}

// SetUint64 implements raft.StableStore.
func (v *vote) SetUint64(key []byte, value uint64) error {
	v.turn <- struct{}{}
	defer func() { <-v.turn }()
	switch string(key) {
	case keyVotedIn:
		v.next = value
		return nil
	case keyTerm:
		return v.setTerm(value)
	}
	return fmt.Errorf("unknown key %q", key)
}

// setTerm never returns an error: the library would panic, and take all nodes of a simulation with
// it.
func (v *vote) setTerm(term uint64) error {
	next := v.now
	next.Term = term
	var err error
	switch {
	case term == v.now.Term:
		return nil
	case term < v.now.Term:
		// An answer to a heartbeat has raised the term meanwhile. Going on in the lower one could
		// break a promise.
		err = v.s.fail("keep the term", fmt.Errorf("it went back from %d to %d", v.now.Term, term))
	default:
		err = v.store(next)
	}
	if err != nil {
		v.s.halt()
	}
	return nil
}

// Set implements raft.StableStore. After an error the vote is not given.
func (v *vote) Set(key, value []byte) error {
	v.turn <- struct{}{}
	defer func() { <-v.turn }()
	if string(key) != keyCandidate {
		return fmt.Errorf("unknown key %q", key)
	}
	votedIn := v.next
	v.next = 0
	if votedIn > v.now.Term && v.s.hasLeft() { // it stopped before the term was written
		return errLeft
	}
	if votedIn < v.now.VotedIn || votedIn == v.now.VotedIn && string(value) != v.now.Candidate || votedIn > v.now.Term {
		return v.s.fail("keep a vote", fmt.Errorf("second vote: for %q in term %d, after %q in term %d", value, votedIn, v.now.Candidate, v.now.VotedIn))
	}
	return v.store(Vote{Term: v.now.Term, VotedIn: votedIn, Candidate: string(value)})
}

// GetUint64 implements raft.StableStore.
func (v *vote) GetUint64(key []byte) (uint64, error) {
	switch now := v.get(); string(key) {
	case keyTerm:
		return now.Term, nil
	case keyVotedIn:
		return now.VotedIn, nil
	}
	return 0, fmt.Errorf("unknown key %q", key)
}

// Get implements raft.StableStore.
func (v *vote) Get(key []byte) ([]byte, error) {
	now := v.get()
	if string(key) != keyCandidate || now.VotedIn == 0 {
		return nil, errNotFound
	}
	return []byte(now.Candidate), nil
}
