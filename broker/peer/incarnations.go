package peer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/broker/internal/durable"
	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// This file detects a stale disk: one that was restored from an old copy. Such a disk has lost
// acknowledged writes and votes, and only other nodes can detect that. Each start of a node gets an
// incarnation number. A disk stores its own recent incarnations, and the latest one seen from each
// peer's disk. A disk that lacks an incarnation known to a peer is stale, and its connections are
// rejected.
//
// A copy taken during the latest incarnation contains that incarnation, so it is not detected.

// incarnationsFile stores an incarnationState as JSON.
var incarnationsFile = durable.File{Name: "runs", Magic: "ASSAYRU1", Most: 1 << 20}

// maxIncarnations is how many of its own incarnations a disk stores. Older ones cannot be checked.
const maxIncarnations = 32

// Runs tracks the incarnations (process starts) of this node and its peers, to detect a disk that
// was restored from an old copy. Call OpenRuns before the first connection.
type Runs struct {
	fsys     vfs.FS
	logger   *slog.Logger
	saveLock chan struct{} // a lock of capacity 1, held while the file is written

	mu    sync.Mutex // guards state; never held during I/O
	state incarnationState
}

// incarnationState is the content of incarnationsFile. An incarnation number is the start time in
// Unix nanoseconds, raised if necessary to exceed the previous number.
type incarnationState struct {
	Own   []int64          `json:"own"`              // ascending
	Peers map[string]int64 `json:"others,omitempty"` // latest incarnation, keyed by <node>@<disk>
	// Stale is set once a peer's handshake has shown that this disk is an old copy.
	Stale bool `json:"older,omitempty"`
}

// staleDiskFormat is the error message for a stale disk, with recovery steps for the operator.
const staleDiskFormat = "node %d has an older copy of its disk: its peers have seen a later incarnation; restore the latest copy, or empty the disk so that the node replicates from its peers; if they are permanently lost, remove the file named runs"

// ErrOlder is returned if this node's disk is known to be stale, that is, restored from an old
// copy.
var ErrOlder = errors.New("this disk is an older copy")

// OpenRuns loads the incarnation history and records a new incarnation. If the file is missing or
// corrupt, the history restarts, and peers cannot detect whether the disk is stale at this start.
// If the file cannot be written, this start gets no new incarnation number. An error matches
// ErrOlder or durable.ErrLater, or is a disk error.
func OpenRuns(fsys vfs.FS, node int32, now time.Time, logger *slog.Logger) (*Runs, error) {
	r := &Runs{fsys: fsys, logger: logger, saveLock: make(chan struct{}, 1)}
	_, err := incarnationsFile.LoadJSON(fsys, &r.state)
	if errors.Is(err, durable.ErrDamaged) {
		logger.Warn("the record of this node's earlier incarnations is lost", "why", err)
		r.state, err = incarnationState{}, nil
	}
	if err != nil {
		return nil, err
	}
	if r.state.Stale {
		return nil, fmt.Errorf("%w: "+staleDiskFormat, ErrOlder, node)
	}
	if r.state.Peers == nil {
		r.state.Peers = make(map[string]int64)
	}
	previous := r.state.Own
	incarnation := now.UnixNano()
	if n := len(previous); n > 0 {
		incarnation = max(incarnation, previous[n-1]+1)
	}
	r.state.Own = append(slices.Clone(previous[max(0, len(previous)-maxIncarnations+1):]), incarnation)
	if err := r.save(); err != nil {
		logger.Warn("cannot record this node's incarnation", "err", err)
		r.state.Own = previous // never advertise an incarnation that is not durable
	}
	return r, nil
}

// save writes the state to incarnationsFile.
func (r *Runs) save() error {
	r.saveLock <- struct{}{}
	defer func() { <-r.saveLock }()
	r.mu.Lock()
	b, err := json.Marshal(r.state)
	r.mu.Unlock()
	if err != nil {
		return err
	}
	return incarnationsFile.Store(r.fsys, b)
}

// isUpToDate reports whether a disk's incarnations are consistent with known, the latest one that a
// peer has seen. A stale disk's current incarnation started after all those that it lacks, so they
// fall in a gap of its history. If known is even later than the current one, it came from a wrong
// clock, and the disk has since lost the file. Such a value could never be verified, so it is
// accepted.
func isUpToDate(incarnations []int64, known int64) bool {
	return len(incarnations) == 0 || known < incarnations[0] || known > incarnations[len(incarnations)-1] ||
		slices.Contains(incarnations, known)
}

// fillHello adds the incarnation numbers to an outgoing handshake.
func (r *Runs) fillHello(h *Hello) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	h.Runs, h.Knows = r.state.Own, r.state.Peers[diskKey(h.To, h.ToDisk)]
}

func diskKey(node int32, disk string) string { return fmt.Sprintf("%d@%s", node, disk) }

// checkHello returns a rejection reason if the handshake shows that either side's disk is stale,
// and "" otherwise. changed reports whether the caller must save the state.
func (r *Runs) checkHello(h Hello) (reason string, changed bool) {
	if r == nil || h.From == 0 || h.FromDisk == "" {
		return "", false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.state.Stale || !isUpToDate(r.state.Own, h.Knows) {
		reason, changed = fmt.Sprintf(staleDiskFormat, h.To), !r.state.Stale
		if changed {
			r.logger.Error("this node has stopped communicating with its peers", "why", reason, "from", h.From)
		}
		r.state.Stale = true
		return reason, changed
	}
	from := diskKey(h.From, h.FromDisk)
	if !isUpToDate(h.Runs, r.state.Peers[from]) {
		return fmt.Sprintf(staleDiskFormat, h.From), false
	}
	if n := len(h.Runs); n > 0 && h.Runs[n-1] > r.state.Peers[from] {
		r.state.Peers[from], changed = h.Runs[n-1], true
	}
	return "", changed
}

// isStale reports whether this disk is known to be stale. The node must then stop communicating
// with all peers, because those that are unaware of it could form a majority with this node.
func (r *Runs) isStale() bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state.Stale
}

// closeAllExcept closes all connections but one, which is still needed to send the rejection.
func (p *Port) closeAllExcept(except *Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.conns {
		if c != except {
			_ = c.Close() // the connection's owner calls Drop
		}
	}
}

const (
	// The bounds of the exponential backoff between attempts to announce this incarnation to a
	// peer.
	minAnnounceBackoff = time.Second
	maxAnnounceBackoff = time.Minute
)

// announceIncarnation retries until it has sent a handshake to a peer. Every peer should learn this
// incarnation, because it may later be the only one left to detect a stale disk.
func (p *Port) announceIncarnation(node int32) {
	for backoff := minAnnounceBackoff; ; backoff = min(2*backoff, maxAnnounceBackoff) {
		ctx, cancel := context.WithTimeout(p.ctx, CallTimeout)
		c, err := p.open(ctx, Hello{To: node}, "")
		cancel()
		if err == nil {
			_ = c.Close() // the handshake was sent
			return
		}
		if task.Sleep(p.ctx, backoff) != nil {
			return
		}
	}
}
