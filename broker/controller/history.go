package controller

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"slices"
	"time"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/consensus"
)

// kindCommand is a frame whose payload is a Command in JSON. Other kinds are package consensus's.
const kindCommand commitlog.Kind = 1

// history is the state of the log: the committed cluster, and every later step, which another
// leader may take back. It implements consensus.State.
type history struct {
	c     *Controller
	start step // what is committed, or older
	steps []step
	kept  []step // the latest committed ones, without their clusters, for brokers that are nearly up to date
}

// step is a command and the cluster after it.
type step struct {
	end     int64 // position of the log
	term    uint32
	cmd     json.RawMessage
	cluster *Cluster
}

// mostKept is how many steps are kept for brokers. Those that are behind get the whole cluster.
const mostKept = 1024

var (
	_ consensus.State = (*history)(nil)
	_ consensus.Owner = (*Controller)(nil)
)

// latest is the cluster as of the end of the log.
func (h *history) latest() *Cluster {
	if n := len(h.steps); n > 0 {
		return h.steps[n-1].cluster
	}
	return h.start.cluster
}

// committed returns the committed cluster; none before the log was read.
func (h *history) committed() (*Cluster, int64) {
	if h == nil {
		return New(), 0
	}
	return h.start.cluster, h.start.end
}

// place is where what is committed ends.
func (h *history) place() Place {
	if h == nil {
		return Place{}
	}
	return Place{End: h.start.end, Term: h.start.term}
}

// commit notes that the log is committed up to a position.
func (h *history) commit(position int64) {
	n := 0
	for n < len(h.steps) && h.steps[n].end <= position {
		n++
	}
	if n == 0 {
		return
	}
	h.start = h.steps[n-1]
	for _, s := range h.steps[:n] {
		h.kept = append(h.kept, step{end: s.end, term: s.term, cmd: s.cmd})
	}
	if len(h.kept) > 2*mostKept {
		h.kept = append([]step(nil), h.kept[len(h.kept)-mostKept:]...)
	}
	h.steps = append([]step(nil), h.steps[n:]...)
}

// Load implements consensus.State.
func (h *history) Load(from io.Reader) error {
	var read image
	if err := json.NewDecoder(from).Decode(&read); err != nil {
		return fmt.Errorf("%w: %w", errDamaged, err)
	}
	if read.Cluster == nil || read.Cluster.Brokers == nil || read.Cluster.Topics == nil {
		return fmt.Errorf("%w: its start has no cluster", errDamaged)
	}
	h.start, h.steps, h.kept = step{end: read.End, term: read.Term, cluster: read.Cluster}, nil, nil
	return nil
}

// image is a cluster on its way to a disk or to another controller.
type image struct {
	End     int64    `json:"end"`
	Term    uint32   `json:"term"`
	Cluster *Cluster `json:"cluster"`
}

// WriteTo implements io.WriterTo.
func (i image) WriteTo(w io.Writer) (int64, error) {
	b, err := json.Marshal(i)
	if err != nil {
		return 0, err
	}
	n, err := w.Write(b)
	return int64(n), err
}

// Save implements consensus.State.
func (h *history) Save(int64) io.WriterTo {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	last := h.start
	if n := len(h.steps); n > 0 {
		last = h.steps[n-1]
	}
	return image{End: last.end, Term: last.term, Cluster: last.cluster}
}

// Apply implements consensus.State.
func (h *history) Apply(f commitlog.Frame) error {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	return h.apply(f)
}

// apply takes the next frame. The caller holds Controller.mu.
func (h *history) apply(f commitlog.Frame) error {
	if f.Kind != kindCommand {
		return nil
	}
	var cmd Command
	if err := json.Unmarshal(f.Payload, &cmd); err != nil {
		return fmt.Errorf("%w: position %d: %w", errDamaged, f.Position, err)
	}
	next, why := h.latest().Apply(f.End, cmd)
	if why != nil {
		return fmt.Errorf("%w: position %d: %w", errDamaged, f.Position, why)
	}
	h.steps = append(h.steps, step{end: f.End, term: f.Epoch, cmd: append(json.RawMessage(nil), f.Payload...), cluster: next})
	return nil
}

// Fresh implements consensus.Owner.
func (c *Controller) Fresh() consensus.State {
	return &history{c: c, start: step{cluster: New()}}
}

// Replace implements consensus.Owner.
func (c *Controller) Replace(s consensus.State) {
	if s == nil {
		return // what was committed stays
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.log
	c.log = s.(*history)
	if old != nil {
		c.log.commit(old.start.end)
		c.tell()
	}
}

// Enter implements consensus.Owner.
func (c *Controller) Enter(e *consensus.Entry, proposals []consensus.Proposal) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(proposals) > 0 && e.Term >= c.log.term()+consensus.Unheard { // see forgot
		proposals = append([]consensus.Proposal{leap(c.server.ID())}, proposals...)
	}
	for _, one := range proposals {
		p := one.(*proposal)
		if _, why := c.log.latest().Apply(math.MaxInt64, p.cmd); why != nil {
			p.answer(placed{end: c.log.last(), why: why})
			continue
		}
		f, err := e.Add(kindCommand, e.Term, p.data)
		if err == nil {
			err = c.log.apply(f)
		}
		if err != nil {
			c.cfg.Logger.Error("cannot append a command to the metadata log", "err", err)
			p.answer(placed{why: notActive(err)})
			continue
		}
		p.answer(placed{end: f.End})
	}
}

// leapBy exceeds the number of epochs that the controllers can have forgotten for any partition.
const leapBy = 1 << 20

// forgot reports whether this controller has gone on alone and has not raised the epochs yet. Until
// then, nobody gets the cluster. A false yes after a thousand elections does no harm. The caller
// holds mu.
func (c *Controller) forgot() bool { return c.lead.Term >= c.log.start.term+consensus.Unheard }

// leap returns the first command of a controller that has gone on alone. Each disk leaps by another
// number: if this one is lost too, the next may start from the same state, and must not repeat
// epochs.
func leap(by consensus.ID) *proposal {
	cmd := Command{Leap: leapBy + int32(crc32.ChecksumIEEE([]byte(by.String()))%leapBy)}
	data, err := json.Marshal(cmd)
	if err != nil {
		panic(err) // it has numbers only
	}
	return &proposal{cmd: cmd, data: data, done: make(chan placed, 1)}
}

// term is that of the last command.
func (h *history) term() uint32 {
	if n := len(h.steps); n > 0 {
		return h.steps[n-1].term
	}
	return h.start.term
}

// last is the position behind the last command.
func (h *history) last() int64 {
	if n := len(h.steps); n > 0 {
		return h.steps[n-1].end
	}
	return h.start.end
}

// Commit implements consensus.Owner.
func (c *Controller) Commit(position int64, _ uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.log.start.end
	c.log.commit(position)
	c.finish(position, nil)
	if c.log.start.end != before {
		c.tell()
	}
}

// Lead implements consensus.Owner.
func (c *Controller) Lead(l consensus.Leadership) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.Term != c.lead.Term {
		c.finish(math.MaxInt64, notActive(consensus.ErrNotLeader))
	}
	if l.Ready && !c.lead.Ready {
		c.sessionsBegin(time.Now())
	}
	c.lead = l
	c.tell()
}

// sessionsBegin restarts all sessions, so that the time without an active controller does not
// count. The broker on the previous controller's node is different: it has probably been silent as
// long as that controller. So that time counts, up to the length of an election. The limit matters
// if this controller was frozen itself, and heard from nobody. A node that follows this one was not
// the silent one.
func (c *Controller) sessionsBegin(now time.Time) {
	clear(c.sessions)
	for id := range c.log.start.cluster.Brokers {
		c.sessions[id] = now
	}
	follows := func(f consensus.Follower) bool { return f.ID.Node == c.before && f.Matched > 0 }
	if _, ok := c.sessions[c.before]; ok && !slices.ContainsFunc(c.server.Followers(), follows) {
		election := 2 * (c.cfg.Consensus.Heartbeat + c.cfg.Consensus.Election)
		c.sessions[c.before] = later(c.server.Heard(), now.Add(-min(election, c.cfg.Session/2)))
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
