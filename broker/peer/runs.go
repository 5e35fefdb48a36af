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

	"github.com/assay-project/assay/broker/durable"
	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/internal/vfs"
)

// Somebody may restore an older copy of a disk. It lacks later confirmations and votes, and nothing
// on it shows that. But other nodes remember. Each process of a node is a run. A disk stores its
// own latest runs, and the latest known run of each other disk. If it lacks a run that another node
// knows, it is an older copy, and nobody talks to it.
//
// A copy made during the latest run has that run, and is not noticed.

// runsFile has them, in JSON.
var runsFile = durable.File{Name: "runs", Magic: "ASSAYRU1", Most: 1 << 20}

// mostRuns is how many runs a disk remembers. Older ones cannot be checked.
const mostRuns = 32

// Runs remembers the runs of a disk, and of others. Open it before the first connection.
type Runs struct {
	fsys   vfs.FS
	logger *slog.Logger
	saving chan struct{} // a lock of capacity 1, held while the file is written

	mu  sync.Mutex // guards what follows; held for in-memory work only
	now remembered
}

// remembered is the content of the file. A run is the time at which it began, in nanoseconds, or
// later. So runs grow.
type remembered struct {
	Own    []int64          `json:"own"`              // ascending
	Others map[string]int64 `json:"others,omitempty"` // by node and disk: <node>@<disk>
	// Older says that this disk is an older copy, as another node has noticed.
	Older bool `json:"older,omitempty"`
}

// olderText says what an operator does with an older copy.
const olderText = "node %d has an older copy of its disk: others know a later run of it; restore the latest copy, or empty the disk, so that it copies from the others; if they are gone, remove the file runs"

// ErrOlder is returned for a disk that another node has found to be an older copy.
var ErrOlder = errors.New("this disk is an older copy")

// OpenRuns begins a run. If the file is missing or damaged, others cannot notice an older copy of
// this disk for once. If it cannot be written, this run has no number of its own. Errors match
// ErrOlder, durable.ErrLater, or are the disk's.
func OpenRuns(fsys vfs.FS, node int32, now time.Time, logger *slog.Logger) (*Runs, error) {
	r := &Runs{fsys: fsys, logger: logger, saving: make(chan struct{}, 1)}
	_, err := runsFile.LoadJSON(fsys, &r.now)
	if errors.Is(err, durable.ErrDamaged) {
		logger.Warn("the record of this node's earlier incarnations is lost", "why", err)
		r.now, err = remembered{}, nil
	}
	if err != nil {
		return nil, err
	}
	if r.now.Older {
		return nil, fmt.Errorf("%w: "+olderText, ErrOlder, node)
	}
	if r.now.Others == nil {
		r.now.Others = make(map[string]int64)
	}
	before := r.now.Own
	run := now.UnixNano()
	if n := len(before); n > 0 {
		run = max(run, before[n-1]+1)
	}
	r.now.Own = append(slices.Clone(before[max(0, len(before)-mostRuns+1):]), run)
	if err := r.save(); err != nil {
		logger.Warn("cannot record this node's incarnation", "err", err)
		r.now.Own = before // a run that others know must be on this disk
	}
	return r, nil
}

// save writes the file.
func (r *Runs) save() error {
	r.saving <- struct{}{}
	defer func() { <-r.saving }()
	r.mu.Lock()
	b, err := json.Marshal(r.now)
	r.mu.Unlock()
	if err != nil {
		return err
	}
	return runsFile.Store(r.fsys, b)
}

// has reports whether a disk with these runs is as new as a run that others know. An older copy's
// latest run began after every run that it lacks. So a known run that is even later comes from a
// wrong clock, on a disk that lost the file. It could never be checked, and is accepted.
func has(runs []int64, known int64) bool {
	return len(runs) == 0 || known < runs[0] || known > runs[len(runs)-1] || slices.Contains(runs, known)
}

// greet completes what this node says when it dials.
func (r *Runs) greet(h *Hello) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	h.Runs, h.Knows = r.now.Own, r.now.Others[server(h.To, h.ToDisk)]
}

func server(node int32, disk string) string { return fmt.Sprintf("%d@%s", node, disk) }

// refuses returns why one of the two disks is an older copy, "" if none is. news says that there is
// something to save.
func (r *Runs) refuses(h Hello) (why string, news bool) {
	if r == nil || h.From == 0 || h.FromDisk == "" {
		return "", false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.now.Older || !has(r.now.Own, h.Knows) {
		why, news = fmt.Sprintf(olderText, h.To), !r.now.Older
		if news {
			r.logger.Error("this node has stopped communicating with its peers", "why", why, "from", h.From)
		}
		r.now.Older = true
		return why, news
	}
	from := server(h.From, h.FromDisk)
	if !has(h.Runs, r.now.Others[from]) {
		return fmt.Sprintf(olderText, h.From), false
	}
	if n := len(h.Runs); n > 0 && h.Runs[n-1] > r.now.Others[from] {
		r.now.Others[from], news = h.Runs[n-1], true
	}
	return "", news
}

// older says that this disk is an older copy. Then the node talks to nobody: others that do not
// know it could make a majority with it.
func (r *Runs) older() bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.now.Older
}

// isolate ends all connections except the one that still carries the reason.
func (p *Port) isolate(but *Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.conns {
		if c != but {
			_ = c.Close() // its user drops it
		}
	}
}

const (
	// announceGap is the time between the first two tries to tell a node of this run. It doubles up
	// to announceMost.
	announceGap  = time.Second
	announceMost = time.Minute
)

// announce tells a node about this run. It may be the only witness when the others are gone.
func (p *Port) announce(node int32) {
	for gap := announceGap; ; gap = min(2*gap, announceMost) {
		ctx, cancel := context.WithTimeout(p.ctx, CallTimeout)
		c, err := p.open(ctx, Hello{To: node}, "")
		cancel()
		if err == nil {
			_ = c.Close() // the greeting was sent
			return
		}
		if task.Sleep(p.ctx, gap) != nil {
			return
		}
	}
}
