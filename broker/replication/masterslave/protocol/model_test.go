package protocol

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/events"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/purgatory"
)

// frame is an entry in the model's log. All frames have the same size, and a number as their
// payload. The first frame of an epoch has payload 0.
type frame struct {
	epoch        uint32
	payload      uint32
	deleteBefore uint32 // once this frame is committed, the frames before this index are deleted
	chain        uint64
}

const (
	frameSize = 16 // bytes in the log
	wireSize  = 20 // bytes in a fetch response
)

func (f frame) chainedTo(chain uint64) frame {
	f.chain = (chain ^ uint64(f.epoch)<<32 ^ uint64(f.payload) ^ uint64(f.deleteBefore)<<20) * 0x9e3779b97f4a7c15
	f.chain ^= f.chain >> 29
	return f
}

// memDisk is an in-memory implementation of Log and Disk.
type memDisk struct {
	frames           []frame
	logStart         int   // index of the first frame that retention has not deleted
	pendingDeletions []int // the log length after each frame with deleteBefore set
	flushed          int   // the number of durable frames
	meta             Meta
	hasMeta          bool
	proof            struct {
		exists, complete bool
		flushed          int
		chain            uint64
	}
	validateEpoch func(epoch uint32) error
	failCountdown int // operations until the disk fails; 0 or less means never
}

var errDisk = errors.New("input/output error")

// maybeFail counts a disk operation, and returns errDisk once the countdown has expired.
func (m *memDisk) maybeFail() error {
	if m.failCountdown--; m.failCountdown == 0 {
		m.failCountdown = 1 // all later operations fail too
		return errDisk
	}
	return nil
}

func (m *memDisk) Start() commitlog.Boundary { return m.boundary(m.logStart) }

func (m *memDisk) Tail() commitlog.Boundary { return m.boundary(len(m.frames)) }

func (m *memDisk) boundary(n int) commitlog.Boundary {
	if n == 0 {
		return commitlog.Boundary{}
	}
	f := &m.frames[n-1]
	return commitlog.Boundary{Position: int64(n) * frameSize, Ordinal: int64(n), Epoch: f.epoch, Chain: f.chain}
}

func (m *memDisk) End() int64     { return int64(len(m.frames)) * frameSize }
func (m *memDisk) Flushed() int64 { return int64(m.flushed) * frameSize }

func (m *memDisk) FlushedTail() commitlog.Boundary { return m.boundary(m.flushed) }

func (m *memDisk) ChainAt(position int64) (uint64, error) {
	if position < int64(m.logStart)*frameSize || position > m.End() || position%frameSize != 0 {
		return 0, commitlog.ErrPosition
	}
	return m.boundary(int(position / frameSize)).Chain, nil
}

func (m *memDisk) Boundaries(from, to int64, limit int) (all []commitlog.Boundary, err error) {
	from = max(from, int64(m.logStart)*frameSize)
	n := int(min(to, m.End())/frameSize) - int(from/frameSize)
	if n <= 0 {
		return nil, nil
	}
	limit = min(limit, n)
	for i := range limit {
		all = append(all, m.boundary(int(from/frameSize)+(i+1)*n/limit))
	}
	return all, nil
}

func (m *memDisk) Remember(meta Meta) error {
	if err := m.maybeFail(); err != nil {
		return err
	}
	m.meta, m.hasMeta = meta, true
	return nil
}

func (m *memDisk) append(f frame) {
	m.frames = append(m.frames, f.chainedTo(m.Tail().Chain))
	if f.deleteBefore > 0 {
		m.pendingDeletions = append(m.pendingDeletions, len(m.frames))
	}
}

// dropTail shortens the log without updating the proof, as data loss does.
func (m *memDisk) dropTail(to int) {
	m.frames, m.flushed = m.frames[:to], min(m.flushed, to)
	for len(m.pendingDeletions) > 0 && m.pendingDeletions[len(m.pendingDeletions)-1] > to {
		m.pendingDeletions = m.pendingDeletions[:len(m.pendingDeletions)-1]
	}
}

// applyDeletions advances the log start for the deletions that are committed and durable.
func (m *memDisk) applyDeletions(committed int64) {
	for i := len(m.pendingDeletions) - 1; i >= 0; i-- {
		if at := m.pendingDeletions[i]; at <= min(m.flushed, int(committed/frameSize)) {
			m.logStart, m.pendingDeletions = max(m.logStart, int(m.frames[at-1].deleteBefore)), m.pendingDeletions[i+1:]
			return
		}
	}
}

// resetTo replaces the log with an empty one that starts at index at, after the given frames.
func (m *memDisk) resetTo(at int, before []frame) {
	m.frames, m.logStart, m.flushed, m.pendingDeletions = append(m.frames[:0], before...), at, at, nil
	m.writeProof(m.proof.complete)
}

func (m *memDisk) Begin(epoch int32) (end int64, err error) {
	if m.Tail().Epoch != uint32(epoch) {
		if err := m.maybeFail(); err != nil {
			return 0, err
		}
		m.append(frame{epoch: uint32(epoch)})
	}
	first := len(m.frames)
	for first > 1 && m.frames[first-2].epoch == uint32(epoch) {
		first--
	}
	return int64(first) * frameSize, nil
}

func (m *memDisk) Copy(frames []byte) error {
	if err := m.maybeFail(); err != nil {
		return err
	}
	for ; len(frames) > 0; frames = frames[wireSize:] {
		f := frame{epoch: binary.LittleEndian.Uint32(frames), payload: binary.LittleEndian.Uint32(frames[4:]), deleteBefore: binary.LittleEndian.Uint32(frames[8:])}
		if f.chainedTo(m.Tail().Chain).chain != binary.LittleEndian.Uint64(frames[12:]) {
			return commitlog.ErrChain
		}
		if err := m.validateEpoch(f.epoch); err != nil {
			return err
		}
		m.append(f)
	}
	return nil
}

func (m *memDisk) read(buf []byte, from, end int64) []byte {
	for _, f := range m.frames[from/frameSize : end/frameSize] {
		buf = binary.LittleEndian.AppendUint32(buf, f.epoch)
		buf = binary.LittleEndian.AppendUint32(buf, f.payload)
		buf = binary.LittleEndian.AppendUint32(buf, f.deleteBefore)
		buf = binary.LittleEndian.AppendUint64(buf, f.chain)
	}
	return buf
}

func (m *memDisk) Flush() error {
	if err := m.maybeFail(); err != nil {
		return err
	}
	m.flushed = len(m.frames)
	m.writeProof(m.proof.complete)
	return nil
}

func (m *memDisk) Prove(complete bool) error {
	if err := m.Flush(); err != nil {
		return err
	}
	m.writeProof(complete)
	return nil
}

func (m *memDisk) writeProof(complete bool) {
	m.proof.exists, m.proof.complete, m.proof.flushed, m.proof.chain = true, complete, m.flushed, m.boundary(m.flushed).Chain
}

func (m *memDisk) truncate(to int) {
	m.dropTail(to)
	m.writeProof(m.proof.complete)
}

// recovery compares the log with its proof, the record of how far it was durable, as commitlog.Open
// does.
func (m *memDisk) recovery() (r commitlog.Recovery) {
	switch p := m.proof; {
	case !p.exists && len(m.frames) == 0:
		r.Proof = commitlog.Proven
	case !p.exists:
	case p.flushed > len(m.frames) || m.boundary(p.flushed).Chain != p.chain:
		r.Proof = commitlog.Disproven
	case p.complete:
		r.Proof = commitlog.Proven
	}
	return r
}

// node is one node of a model. A restart replaces its State, and keeps its disk.
type node struct {
	*State
	disk    *memDisk
	config  Config
	starts  uint64
	up      bool
	pending []pendingWrite // unacknowledged writes, in log order
}

type pendingWrite struct {
	waiter  *purgatory.Waiter
	frames  int // the log length after the append
	payload uint32
}

// model is an in-memory replication group that tests drive step by step.
type model struct {
	t             testing.TB
	opts          Options
	members       []replication.Member
	ids           []int32
	nodes         []*node
	now           time.Time
	sent          uint32
	history       []uint64 // the hashes of all frames that were acknowledged or read; all nodes must agree with it
	damagedNode   int      // index of the node that has lost data and not caught up, or -1
	fakeProgress  bool     // the test sets follower progress directly, which disables checkLeaderEvent
	lastDecisions []leaderDecision
	degradedAcks  int // messages that a degraded leader has acknowledged
}

// leaderDecision is a leader's state according to the events that it has emitted.
type leaderDecision struct {
	epoch         int32
	incarnation   uint64
	highWatermark int64
	lagging       bool // its followers are out of sync
}

func newModel(t testing.TB, n int, o Options) *model {
	o.Groups, o.Timeout = 1, time.Second
	m := &model{t: t, opts: o, now: time.Unix(0, 0), damagedNode: -1, lastDecisions: make([]leaderDecision, n)}
	for i := range n {
		id := int32(i + 1)
		m.members, m.ids = append(m.members, replication.Member{ID: id}), append(m.ids, id)
		m.nodes = append(m.nodes, &node{disk: &memDisk{}})
	}
	return m
}

func (m *model) start(i int) {
	n := m.nodes[i]
	n.starts++
	n.config = Config{
		Options: m.opts, Cluster: "model", Self: m.members[i], Members: m.members, Group: m.members, IDs: m.ids,
		Incarnation: n.starts<<8 | uint64(i+1), Log: n.disk, Disk: n.disk, Show: func() {}, Logger: slog.New(slog.DiscardHandler),
		Events: func(e events.Event) { m.checkLeaderEvent(i, e) },
	}
	n.State, n.up, n.pending = New(n.config), true, n.pending[:0]
	n.disk.validateEpoch, n.disk.failCountdown = n.Fits, 0
	n.Restore(n.disk.meta, n.disk.hasMeta)
	require.NoError(m.t, n.TakeProof(n.disk.recovery()))
}

// checkLeaderEvent validates a leader's event against the actual contents of all disks.
func (m *model) checkLeaderEvent(i int, e events.Event) {
	if m.fakeProgress {
		return
	}
	n, last := m.nodes[i], &m.lastDecisions[i]
	current := leaderDecision{epoch: e.Epoch, incarnation: n.config.Incarnation, highWatermark: e.End, lagging: last.lagging}
	sameLeadership := current.epoch == last.epoch && current.incarnation == last.incarnation
	violation := ""
	switch e.Kind {
	case events.Led:
		current.highWatermark, current.lagging = 0, false
		if sameLeadership {
			violation = "became leader twice in one epoch"
		}
	case events.OutOfStep:
		current.highWatermark, current.lagging = last.highWatermark, true
		if m.opts.OnTimeout == Weak || last.lagging || n.disk.End() < e.End || n.leader.replicated >= e.End {
			violation = "marked followers as lagging without cause"
		}
	case events.Committed, events.InStep:
		at := int(e.End / frameSize)
		copies := 0
		for _, other := range m.nodes {
			if other.disk.hasPrefix(n.disk, at, m.opts.Flush) && (other == n || !other.disk.meta.Joining) {
				copies++
			}
		}
		if h := m.damagedNode; h >= 0 && h != i && !m.nodes[h].disk.hasPrefix(n.disk, at, m.opts.Flush) {
			if f := n.leader.follower(m.ids[h]); f.matched && f.appended >= e.End {
				copies++ // the node had the frames before its disk was damaged
			}
		}
		if e.Alone && last.lagging && m.opts.OnTimeout == Degrade {
			copies = m.opts.Copies
		}
		if e.Kind == events.InStep {
			current.lagging, current.highWatermark = false, last.highWatermark
			last.highWatermark = min(last.highWatermark, e.End-1)
		}
		switch {
		case !sameLeadership:
			violation = "not the leader"
		case e.End <= last.highWatermark:
			violation = fmt.Sprintf("the high watermark was already %d", last.highWatermark)
		case n.disk.frames[at-1].epoch != uint32(e.Epoch):
			violation = "the frame belongs to an older epoch"
		case copies < m.opts.Copies:
			violation = fmt.Sprintf("only %d replicas have the frame", copies)
		case m.opts.Flush != FlushAsync && n.disk.flushed < at:
			violation = "the leader has not flushed the frame"
		}
	}
	if violation != "" {
		require.FailNow(m.t, fmt.Sprintf("node %d, epoch %d, position %d, event %d: %s", i+1, e.Epoch, e.End, e.Kind, violation))
	}
	*last = current
}

// hasPrefix reports whether m has the given number of leading frames of other. With FlushSync, they
// must be durable.
func (m *memDisk) hasPrefix(other *memDisk, frames int, flush Flush) bool {
	return len(m.frames) >= frames && m.frames[frames-1].chain == other.frames[frames-1].chain && (flush != FlushSync || m.flushed >= frames)
}

func (n *node) status() Status {
	v := n.View()
	return n.config.Status(&v)
}

// send produces a message to node i, and reports whether the node accepted it.
func (m *model) send(i int) bool {
	n := m.nodes[i]
	if n.RefuseWrite() != nil || n.RefuseCopies() != nil {
		return false
	}
	m.sent++
	n.disk.append(frame{epoch: uint32(n.Epoch()), payload: m.sent})
	n.pending = append(n.pending, pendingWrite{waiter: n.Await(n.disk.End(), m.now), frames: len(n.disk.frames), payload: m.sent})
	n.Advance(m.now)
	m.collectAcks(i)
	return true
}

// canceledCtx makes Waiter.Wait return without blocking.
var canceledCtx = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// collectAcks processes a node's completed writes. Each fully acknowledged write must agree with
// the history.
func (m *model) collectAcks(i int) {
	n := m.nodes[i]
	done := 0
	for _, w := range n.pending {
		err := w.waiter.Wait(canceledCtx)
		if errors.Is(err, context.Canceled) {
			break
		}
		if err == nil {
			if w.frames > len(n.disk.frames) || n.disk.frames[w.frames-1].payload != w.payload {
				require.FailNow(m.t, fmt.Sprintf("node %d acknowledges a message that it does not have", i+1))
			}
			if w.waiter.Note == "" {
				m.checkAndExtendHistory(i, w.frames)
			} else {
				m.degradedAcks++
			}
		}
		done++
	}
	n.pending = n.pending[:copy(n.pending, n.pending[done:])]
}

// checkAndExtendHistory treats the given number of leading frames on node i as committed. It checks
// them against the history, and adds the new ones.
func (m *model) checkAndExtendHistory(i, frames int) {
	log := m.nodes[i].disk.frames
	common := min(frames, len(m.history))
	if common > 0 && log[common-1].chain != m.history[common-1] {
		require.FailNow(m.t, fmt.Sprintf("node %d diverges from the committed history: %d of %d frames", i+1, common, len(m.history)))
	}
	for _, f := range log[common:frames] {
		m.history = append(m.history, f.chain)
	}
}

// hasFullHistory reports whether a node's log has all frames that were acknowledged or read.
func (m *model) hasFullHistory(i int) bool {
	n, log := len(m.history), m.nodes[i].disk.frames
	return n == 0 || len(log) >= n && log[n-1].chain == m.history[n-1]
}

// flush makes a node's log durable.
func (m *model) flush(i int) {
	n := m.nodes[i]
	if err := n.disk.Flush(); err != nil {
		n.Fail("flush", err)
	}
	n.Advance(m.now)
	m.collectAcks(i)
}

// deliverStatus passes one node's current status to another.
func (m *model) deliverStatus(to, from int) {
	m.nodes[to].TakeAnswer(m.members[from], m.nodes[from].status(), m.now)
	m.collectAcks(to)
}

// startAll starts all nodes, and exchanges statuses until they have their roles.
func (m *model) startAll() {
	for i := range m.nodes {
		m.start(i)
	}
	for range 2 {
		for i := range m.nodes {
			for j := range m.nodes {
				if i != j {
					m.deliverStatus(i, j)
				}
			}
		}
	}
}
