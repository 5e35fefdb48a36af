package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/internal/wall"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// The frame kinds that a server writes itself. The Owner must use other kinds.
const (
	// KindEpoch is the no-op entry with which a leader starts its term. Its payload is the leader's
	// node id, in four bytes.
	KindEpoch commitlog.Kind = 3
	// KindMembers is a Raft configuration entry. Its payload is the voter count in one byte, the
	// voters' node ids in four bytes each, and then all members, as raft.EncodeConfiguration writes
	// them.
	KindMembers commitlog.Kind = 5
	// KindVoid is an empty placeholder frame, for an entry to which no proposal added a frame.
	KindVoid commitlog.Kind = 6
)

// ID identifies a Raft server by its node id and disk id. A node that has lost its disk is a
// different server, because it has forgotten its votes and the entries that it acknowledged.
type ID struct {
	Node int32
	Disk string
}

// String returns the form <node>@<disk>.
func (id ID) String() string { return strconv.Itoa(int(id.Node)) + "@" + id.Disk }

// ParseID is the inverse of String.
func ParseID(s string) (ID, error) {
	node, disk, ok := strings.Cut(s, "@")
	n, err := strconv.ParseInt(node, 10, 32)
	if !ok || err != nil || n < 1 || disk == "" {
		return ID{}, fmt.Errorf("bad server %q (want <node>@<disk>)", s)
	}
	return ID{Node: int32(n), Disk: disk}, nil
}

// Member is a server of a group, and its address.
type Member struct {
	ID     ID
	Addr   string // host:port
	Learns bool   // it is a learner: still catching up, and not a voter
}

// State is the replicated state machine, built by applying the frames of a log.
type State interface {
	// Load restores the state that Save wrote, before any Apply. The snapshot at the log start is
	// loaded first, and then a checkpoint if there is one.
	Load(from io.Reader) error
	// Apply applies the next frame. It must not retain the payload.
	Apply(f commitlog.Frame) error
	// Save returns a snapshot of the current state, which may be written while later frames are
	// applied. The frames before position from are about to be deleted from the log.
	Save(from int64) io.WriterTo
}

// Owner is the application whose log a Server replicates. The server calls its methods from several
// goroutines. They must not block, and must not call the server, except in Enter and State.Save.
type Owner interface {
	// Fresh returns the state of an empty log.
	Fresh() State
	// Replace installs a new state. nil means that the state is being rebuilt after a truncation or
	// from a snapshot. With Options.Unflushed, the truncated entries may have been committed.
	Replace(s State)
	// Enter appends the frames of the proposals to a new entry, in order, or rejects proposals. The
	// state reflects all earlier entries. Enter must apply each frame that it adds to the state.
	Enter(e *Entry, proposals []Proposal)
	// Commit advances the high watermark: the log is committed up to position. term is the term of
	// the entry that ends there.
	Commit(position int64, term uint32)
	// Lead is called when this server becomes leader, becomes ready, or steps down.
	Lead(l Leadership)
}

// Proposal is a request to append data to the log.
type Proposal interface {
	// Size returns its approximate size in the log, in bytes.
	Size() int
	// Refuse rejects the proposal: it is not in the log, and never will be. The reason matches
	// ErrNotLeader or ErrBusy.
	Refuse(reason error)
}

// Entry is a Raft log entry that the leader is building from frames.
type Entry struct {
	Term uint32
	*commitlog.Run
}

// Leadership is this server's leader status.
type Leadership struct {
	Term uint32 // the term in which it is leader; 0 if it is not the leader
	// Ready is set once this leader has committed an entry of its own term. From then on, its
	// commit index covers all entries committed in earlier terms.
	Ready bool
}

var (
	// ErrNotLeader is returned if this server is not the leader, or is transferring leadership.
	ErrNotLeader = errors.New("this node does not lead the group")
	// ErrNotReady is returned by a new leader that has not yet committed an entry of its own term.
	ErrNotReady = errors.New("this node has just become the leader of the group")
	// ErrBusy is returned if the proposal queue is full.
	ErrBusy = errors.New("too many requests are waiting to be appended")
	// ErrUnclear is returned by Add and Remove if the outcome is indeterminate: the change may have
	// been applied, or may be applied later.
	ErrUnclear = errors.New("the membership may have changed")
	// ErrCopying is returned if Add times out while the new member is catching up. The member
	// remains a learner and keeps replicating.
	ErrCopying = errors.New("is still catching up, and is not a voter yet")
	// ErrDamaged is returned by Open if the disk has lost a vote or acknowledged entries. Such a
	// server would violate Raft's safety. It must rejoin as a new member, with an empty disk.
	ErrDamaged = errors.New("the disk is missing data that this node has acknowledged")
	// ErrFailed is returned after the disk has failed.
	ErrFailed = errors.New("the disk has failed")
)

// Options are the settings of a server.
type Options struct {
	// Heartbeat is how long a follower waits for its leader before it starts an election. Election
	// is how long a candidate waits for votes. Lease is how long a leader stays leader without
	// contact with a majority.
	Heartbeat, Election, Lease time.Duration
	// Commit is the idle replication interval. If no entry follows, followers learn of a commit
	// within twice this time.
	Commit time.Duration
	// Unflushed selects asynchronous flushing: unflushed entries count toward the quorum.
	Unflushed bool
	// Flush is the interval between background flushes. 0 means 500 ms.
	Flush time.Duration
	// SegmentBytes and CheckedBytes are passed to commitlog.Options.
	SegmentBytes, CheckedBytes int64
}

// Config configures a server. Everything except Watch, Flushed, Confirmed and Clock must be set.
type Config struct {
	Options
	Node  int32
	Scope string // identifies the log, for example by group number; Open rejects the disk of another log
	Owner Owner
	FS    vfs.FS
	// Yields makes a leader transfer leadership while its disk has no space for new messages.
	Yields bool
	// Alone is set if no other configured node could be a member of the group.
	Alone bool
	// Prefix and Remedy are used in error messages. Prefix is the path prefix of the files of FS on
	// the node's disk. Remedy tells the operator what to do if the disk has lost data that other
	// members have.
	Prefix, Remedy string
	// Dial opens a connection to a server.
	Dial   func(ctx context.Context, to ID, addr string) (*peer.Conn, error)
	Rand   *rand.Rand // generates a new disk's id; used only by Open
	Logger *slog.Logger
	// Watch, if not nil, is called for each frame that Open replays.
	Watch func(f commitlog.Frame)
	// Flushed, if not nil, is called with the duration of each flush.
	Flushed func(d time.Duration)
	// Confirmed, if not nil, is called with the log end position when this follower acknowledges
	// its whole log to the leader of a term. It must not block, and is called from several
	// goroutines.
	Confirmed func(term uint64, end int64)
	// Clock provides the timestamps of log segments. nil means the system clock.
	Clock wall.Clock
}

// Server is a Raft server: a current or future member of a group. Open creates it, and Start runs
// it.
type Server struct {
	cfg          Config
	id           ID
	log          *commitlog.Log
	vote         *voteStore
	store        *logStore
	queue        proposalQueue
	flushWaiters flushWaiters

	writeActivity, flushActivity diskActivity

	closing            context.Context // canceled when Close is called
	beginClose         context.CancelFunc
	ctx                context.Context // canceled by Close, once Raft has stopped
	cancel             context.CancelFunc
	wg                 sync.WaitGroup  // tracks the server's goroutines; see spawn
	flushRequests      chan struct{}   // wakes flushLoop; capacity 1
	checkpointRequests chan checkpoint // read by checkpointLoop; capacity 1
	failed             chan struct{}   // closed when the disk has failed
	recoveryTermJitter uint64          // random extra terms that Recover skips
	reads              readRounds

	notifyMu      sync.Mutex    // serializes calls of Owner.Lead
	lifecycleLock chan struct{} // semaphore of capacity 1, held while instance is replaced

	mu          sync.Mutex    // guards the fields below; never held during I/O
	instance    *raftInstance // nil while Raft is not running
	writer      *raftInstance // like instance, but set until its shutdown has completed
	leaderState Leadership
	diskErr     error // the first disk failure
	closed      bool
}

// ID identifies this server.
func (s *Server) ID() ID { return s.id }

// Log returns the log. The caller must only read it.
func (s *Server) Log() *commitlog.Log { return s.log }

// Failed returns a channel that is closed when the disk fails. The server then stops participating
// in the group.
func (s *Server) Failed() <-chan struct{} { return s.failed }

// Err returns the disk failure that stopped the server, or nil.
func (s *Server) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.diskErr
}

// fail stops the server after a disk error, and returns the first such error. The server then sends
// no responses, because the state of the disk is unknown.
func (s *Server) fail(operation string, cause error) error {
	s.mu.Lock()
	first := s.diskErr == nil
	if first {
		s.diskErr = fmt.Errorf("%w: %s: %w", ErrFailed, operation, cause)
	}
	reason, r := s.diskErr, s.instance
	var raftNode *raft.Raft
	if r != nil {
		raftNode = r.raft
	}
	s.mu.Unlock()
	if !first {
		return reason
	}
	if r != nil {
		r.stop(raftNode)
	}
	s.cfg.Logger.Error("the disk has failed: this node no longer takes part in the group", "operation", operation, "cause", cause)
	close(s.failed)
	s.onStepDown(0)
	return reason
}
