package eventlog

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// Collector tracks the event files of a cluster's nodes. The environment reports what happens to the
// nodes, and the run calls Finish after the cluster has stopped. It is safe for concurrent use.
// Environments that record nothing have a nil Collector, on which Started, Reset and End do nothing.
type Collector struct {
	dir   string
	disks *Collector // nil in the collector of the disks itself

	mu           sync.Mutex // guards the fields below
	state        state
	historyStart func() time.Time // nil: the state is not saved
}

// state is what a reader must know besides the nodes' files.
type state struct {
	Owner  string         // the process that collects; see package owner
	Starts map[string]int // by node, the processes that are known to have started
	Start  int64          // the reading of Now at time 0 of the history
	End    int64          // the reading of Now when the cluster began to stop; 0 before that
	Offset Offset         // of the nodes' clock
	// AwaitsOffset means that the nodes have another clock, and Offset is not known yet.
	AwaitsOffset bool
	Failure      string // why the events cannot be used
}

// DisksDir is the subdirectory of the collector for the disks. No node's name has a dot.
const DisksDir = ".disks"

// NewCollector returns a Collector that keeps its files below dir, which must be an absolute path.
// The caller removes dir.
func NewCollector(dir string) *Collector {
	disks := &Collector{dir: filepath.Join(dir, DisksDir), state: state{Starts: make(map[string]int)}}
	return &Collector{dir: dir, disks: disks, state: state{Starts: make(map[string]int)}}
}

// Disks returns the collector for the traces of the nodes' disks, or nil if c is nil. Each of the two
// can fail without the other.
func (c *Collector) Disks() *Collector {
	if c == nil {
		return nil
	}
	return c.disks
}

// Dir returns the directory for the files of a node.
func (c *Collector) Dir(node string) string { return filepath.Join(c.dir, node) }

// Started notes that a process of a node has started, and must have created its file.
func (c *Collector) Started(node string) { c.update(func() { c.state.Starts[node]++ }) }

// Reset forgets all events, for a cluster that starts afresh. No node may be running.
func (c *Collector) Reset() {
	c.update(func() {
		clear(c.state.Starts)
		c.state.Failure = ""
		if err := os.RemoveAll(c.dir); err != nil {
			c.state.Failure = err.Error()
		}
	})
}

// SetOffset sets the bounds of the offset of the nodes' clock during the whole run. The default is
// that the nodes read this machine's clock.
func (c *Collector) SetOffset(o Offset) {
	c.update(func() { c.state.Offset, c.state.AwaitsOffset = o, false })
}

// AwaitOffset notes that the nodes read another machine's clock. Their events are unusable until SetOffset.
func (c *Collector) AwaitOffset() { c.update(func() { c.state.AwaitsOffset = true }) }

// Fail notes that the events cannot be used. The first reason is kept.
func (c *Collector) Fail(reason error) {
	c.update(func() { c.state.Failure = cmp.Or(c.state.Failure, reason.Error()) })
}

// End notes that the cluster begins to stop. Later events do not belong to the run: the history
// does not record that the nodes are killed one after another.
func (c *Collector) End() { c.update(func() { c.state.End = cmp.Or(c.state.End, Now()) }) }

func (c *Collector) update(change func()) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	c.saveState()
}

// Recording is the result of a Collector. Its times are in ns.
type Recording struct {
	FS         fs.FS
	Files      [][]string // in FS; for each node, the files of its processes, oldest first
	Origin     int64      // the nodes' clock at the start of the history
	End        int64      // the nodes' clock at the end of the run; EndUnknown if it was killed
	ClockError int64      // the most by which Origin can be wrong
}

// EndUnknown is the Recording.End of a run that did not stop its cluster.
const EndUnknown = math.MaxInt64

// Finish returns the recorded files, of which there are none if no node was started. historyStart is
// time 0 of the history. It returns an error if a process has stopped recording before its exit, or
// its file is missing.
func (c *Collector) Finish(historyStart time.Time) (Recording, error) {
	c.End()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state.Start = readingAt(historyStart)
	return c.state.recording(os.DirFS(c.dir))
}

func (s *state) recording(dir fs.FS) (Recording, error) {
	switch {
	case len(s.Starts) == 0:
		return Recording{}, nil
	case s.Failure != "":
		return Recording{}, errors.New(s.Failure)
	case s.AwaitsOffset:
		return Recording{}, errors.New("the nodes' clock was not measured at the end of the run")
	}
	clockError := (s.Offset.Max - s.Offset.Min + 1) / 2
	offset := s.Offset.Min + clockError
	r := Recording{FS: dir, Origin: s.Start + offset, End: EndUnknown, ClockError: clockError}
	if s.End != 0 {
		r.End = s.End + offset
	}
	for _, node := range slices.Sorted(maps.Keys(s.Starts)) {
		files, err := s.filesOf(dir, node)
		if err != nil {
			return Recording{}, err
		}
		r.Files = append(r.Files, files)
	}
	return r, nil
}

func (s *state) filesOf(dir fs.FS, node string) (files []string, err error) {
	entries, err := fs.ReadDir(dir, node)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), abandonedSuffix) {
			return nil, fmt.Errorf("%s reached its limit of %d MiB or could not write them (see its log)", node, maxDirBytes>>20)
		}
		files = append(files, path.Join(node, e.Name()))
	}
	if len(files) < s.Starts[node] {
		return nil, fmt.Errorf("a process of %s did not record them (its program may be an older assay)", node)
	}
	return files, nil
}
