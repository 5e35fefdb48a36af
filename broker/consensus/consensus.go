// Package consensus replicates a commitlog.Log with Raft, using hashicorp/raft.
//
// The library handles elections, commitment and membership. This package provides the log store,
// the vote store and the transport, with the guarantees that the library assumes of them. doc.go
// lists these guarantees and why each is needed.
//
// The package does not interpret entries: the Owner does. The Owner gets an entry when it is
// written, which is long before it is committed. It learns of a commit as a position of the log.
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
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/wall"
	"github.com/assay-project/assay/internal/vfs"
)

// The kinds of frames that a server writes by itself. The Owner must use others.
const (
	// KindEpoch is the first frame of a term. Its payload is the number of the node that leads it,
	// in four bytes.
	KindEpoch commitlog.Kind = 3
	// KindMembers lists the members from here on: the number of voters in a byte, the numbers of
	// their nodes in four bytes each, and then all members, as raft.EncodeConfiguration writes
	// them.
	KindMembers commitlog.Kind = 5
	// KindVoid has no content. It fills an entry whose proposals were all refused.
	KindVoid commitlog.Kind = 6
)

// ID identifies a server: a node with its disk. A node that has lost its disk is another server,
// because it no longer knows its promises.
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
	Learns bool   // it is still copying the log, and has no vote
}

// State is the state that follows from the frames of a log.
type State interface {
	// Load reads what Save has written, before any Apply. A checkpoint is loaded after the start.
	Load(from io.Reader) error
	// Apply takes the next frame. It must not keep the payload.
	Apply(f commitlog.Frame) error
	// Save returns the present state. It may be written while later frames are applied. Frames
	// before position from are removed from the log.
	Save(from int64) io.WriterTo
}

// Owner uses a server. The server calls its methods from several goroutines. They must not block,
// and must not call the server, except in Enter and Save.
type Owner interface {
	// Fresh returns the state of an empty log.
	Fresh() State
	// Replace replaces the state. nil means that the log is being read again, because a part of it
	// was removed. With Options.Unflushed, that part may have been committed.
	Replace(s State)
	// Enter adds the results of proposals to an entry, in their order, or refuses them. The state
	// has seen all earlier entries. The server also applies each added frame to it.
	Enter(e *Entry, proposals []Proposal)
	// Commit says that everything before a position is committed. term is the term of the entry
	// that ends there.
	Commit(position int64, term uint32)
	// Lead says whether this server leads now.
	Lead(l Leadership)
}

// Proposal is a request to put something into the log.
type Proposal interface {
	// Size returns its approximate size in the log, in bytes.
	Size() int
	// Refuse says that the proposal is not in the log, and never will be. The reason matches
	// ErrNotLeader or ErrBusy.
	Refuse(reason error)
}

// Entry is an entry that is being built.
type Entry struct {
	Term uint32
	*commitlog.Run
}

// Leadership says whether this server leads.
type Leadership struct {
	Term uint32 // the term in which it leads; 0: it does not lead
	// Ready says that this server has committed an entry of its own term. From then on, it knows
	// everything that was committed before.
	Ready bool
}

var (
	// ErrNotLeader is returned if this server does not lead, or is handing over the leadership.
	ErrNotLeader = errors.New("this node does not lead the group")
	// ErrNotReady is returned by a new leader that does not yet know what was committed before its
	// term.
	ErrNotReady = errors.New("this node has just become the leader of the group")
	// ErrBusy is returned if too many proposals wait for the log.
	ErrBusy = errors.New("too many requests wait for the log")
	// ErrUnclear is returned by Add and Remove if the change may have been made, or may still be
	// made.
	ErrUnclear = errors.New("the members may have changed")
	// ErrCopying is returned by Add when its time is over. The new member goes on copying, without
	// a vote.
	ErrCopying = errors.New("is still copying the log, and has no vote")
	// ErrDamaged is returned by Open if the disk has lost something that the server had confirmed.
	// Such a server would break its promises. It must return as another one, with an empty disk.
	ErrDamaged = errors.New("the disk lacks what this node has confirmed")
	// ErrFailed is returned after the disk has failed.
	ErrFailed = errors.New("the disk has failed")
)

// Options are the settings of a server.
type Options struct {
	// Heartbeat is how long a follower waits for its leader before it starts an election. Election
	// is how long a candidate waits for votes. Lease is how long a leader goes on without a
	// majority.
	Heartbeat, Election, Lease time.Duration
	// Commit bounds how late followers hear of a commit if no entry follows: at most twice this
	// time.
	Commit time.Duration
	// Unflushed counts copies that are not flushed to a disk.
	Unflushed bool
	// Flush is the time between two flushes that nobody waits for. 0: 500 ms.
	Flush time.Duration
	// SegmentBytes and CheckedBytes are passed to commitlog.Options.
	SegmentBytes, CheckedBytes int64
}

// Config configures a server. Everything except Watch, Flushed and Confirmed must be set.
type Config struct {
	Options
	Node  int32
	Scope string // identifies the log, for example by the group's number; a disk of another log is refused
	Owner Owner
	FS    vfs.FS
	// Yields makes a leader hand over the leadership while its disk has no space for new messages.
	Yields bool
	// Alone says that the configuration has no other node that could be a member of the group.
	Alone bool
	// Prefix starts the names of FS on the node's disk. Remedy says what an operator does if the
	// disk lacks data that other members have. Both are for errors.
	Prefix, Remedy string
	// Dial opens a connection to a server.
	Dial   func(ctx context.Context, to ID, addr string) (*peer.Conn, error)
	Rand   *rand.Rand // draws the name of a new disk; used only by Open
	Logger *slog.Logger
	// Watch, if not nil, gets the frames that the log has at the start.
	Watch func(f commitlog.Frame)
	// Flushed, if not nil, gets the duration of each flush.
	Flushed func(d time.Duration)
	// Confirmed, if not nil, gets the end of the log when this server confirms all of it to the
	// leader of a term. It must not block, and is called from several goroutines.
	Confirmed func(term uint64, end int64)
	// Clock dates the segments of the log. nil: the machine's.
	Clock wall.Clock
}

// Server is a member of a group, or will become one. Open makes it, and Start runs it.
type Server struct {
	cfg   Config
	id    ID
	log   *commitlog.Log
	vote  *vote
	store *store
	queue queue
	gate  gate

	writing, flushing diskWork

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wg     sync.WaitGroup // every goroutine of this package; see goes
	wanted chan struct{}  // has one token when a flush is asked for
	toSave chan saving    // to the goroutine that writes checkpoints; has room for one
	failed chan struct{}  // closed when the disk has failed
	leap   uint64         // random; see Recover
	reads  rounds

	telling sync.Mutex    // held while the owner is told of the leadership
	life    chan struct{} // a lock of capacity 1: guards the replacement of run

	mu     sync.Mutex // guards what follows; held for in-memory work only
	run    *run       // nil: it does not take part
	lead   Leadership
	reason error // why the disk has failed
	closed bool
}

// ID identifies this server.
func (s *Server) ID() ID { return s.id }

// Log returns the log. The caller must only read it.
func (s *Server) Log() *commitlog.Log { return s.log }

// Failed returns a channel that is closed when the disk fails. From then on, the server takes no
// part in the group.
func (s *Server) Failed() <-chan struct{} { return s.failed }

// Err returns why the disk has failed, or nil.
func (s *Server) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reason
}

// fail stops the server after a disk error, and returns the first one. The server then sends no
// answers, because the state of the disk is unknown.
func (s *Server) fail(what string, cause error) error {
	s.mu.Lock()
	first := s.reason == nil
	if first {
		s.reason = fmt.Errorf("%w: %s: %w", ErrFailed, what, cause)
	}
	reason, r := s.reason, s.run
	var lib *raft.Raft
	if r != nil {
		lib = r.raft
	}
	s.mu.Unlock()
	if !first {
		return reason
	}
	if r != nil {
		r.leave(lib)
	}
	s.cfg.Logger.Error("the disk has failed: this node no longer takes part in the group", "operation", what, "cause", cause)
	close(s.failed)
	s.lost(0)
	return reason
}
