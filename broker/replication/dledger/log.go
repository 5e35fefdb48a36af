package dledger

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/consensus"
	"github.com/assay-project/assay/broker/events"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication/internal/coded"
)

// This file is the node as the owner of its log.

var _ consensus.Owner = (*Broker)(nil)

// Both packages must number the kinds of frames alike. Otherwise this index does not compile.
var _ = [1]struct{}{}[uint8(consensus.KindEpoch)^partitions.KindEpoch|
	uint8(consensus.KindMembers)^partitions.KindMembers|
	uint8(consensus.KindVoid)^partitions.KindVoid]

// Apply implements consensus.State.
func (s *summary) Apply(f commitlog.Frame) error {
	s.b.mu.Lock()
	defer s.b.mu.Unlock()
	return s.apply(f)
}

// Load implements consensus.State.
func (s *summary) Load(from io.Reader) error {
	m, err := partitions.Load(from, s.b.self.Group, s.b.opts.Log.Groups)
	if err == nil {
		m.Adopt(s.machine)
		s.machine = m
	}
	return err
}

// Save implements consensus.State. Before a removal, trim has prepared the machine.
func (s *summary) Save(int64) io.WriterTo {
	s.b.mu.Lock()
	defer s.b.mu.Unlock()
	return s.machine.Image()
}

// Replace implements consensus.Owner.
func (b *Broker) Replace(s consensus.State) {
	b.mu.Lock()
	defer b.mu.Unlock()
	old := b.log
	if s == nil {
		b.rebuilding, b.cuts = true, b.cuts+1
	} else {
		b.log, b.rebuilding = s.(*summary), false
		if b.committed > 0 {
			b.committed = min(b.committed, b.server.Log().End()) // less only after a loss of power, with flush=async
		}
		b.adopt()
		b.log.machine.Show(b.committed)
	}
	if old != nil {
		old.machine.Wake()
	}
}

// Commit implements consensus.Owner.
func (b *Broker) Commit(position int64, term uint32) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if position <= b.committed {
		return
	}
	if end := b.server.Log().End(); position > end { // Replace lowers it where a log loses committed entries
		panic(fmt.Sprintf("position %d is committed, but the log ends at %d", position, end))
	}
	b.committed, b.settled = position, term
	b.log.machine.Show(position)
	if b.lead.Term > 0 && b.lead.Term != term {
		return // the leader's own first entry follows, and commits those before it
	}
	// A former leader may still learn of a commit, as long as nobody else leads.
	if b.lead.Term == term || b.led == term && b.server.Term() == uint64(term) {
		b.tell(events.Event{Kind: events.Committed, Epoch: int32(term), End: position})
	}
	if b.lead.Term != term { // waiters of an earlier leadership were answered when it ended
		return
	}
	b.waiting.Commit(position, b.cfg.Observer)
}

// Lead implements consensus.Owner.
func (b *Broker) Lead(l consensus.Leadership) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if l.Term != b.lead.Term {
		// The next leader may still commit what was not committed.
		b.waiting.Fail(coded.TimedOut("the leader changed before enough nodes had the batch; it may be stored or not"))
	}
	if l.Term > 0 && l.Term != b.lead.Term {
		b.tell(events.Event{Kind: events.Led, Epoch: int32(l.Term), End: b.server.Log().End()})
	}
	if l.Ready && b.led != l.Term {
		b.tell(events.Event{Kind: events.Shows, Epoch: int32(l.Term), Leading: true, End: b.committed})
	}
	b.lead = l
	if l.Ready {
		b.led = l.Term
	}
	b.log.machine.Wake()
}

func (b *Broker) tell(e events.Event) {
	if b.cfg.Events != nil {
		b.cfg.Events(e)
	}
}

// proposal is something that a producer, a client or the node itself wants in the log.
type proposal interface {
	consensus.Proposal
	// enter adds its frames. The caller holds Broker.mu.
	enter(l *leading)
}

// leading is the right to add to the log. It lasts for a call of proposal.enter.
type leading struct {
	b   *Broker
	e   *consensus.Entry
	now time.Time
}

// Enter implements consensus.Owner.
func (b *Broker) Enter(e *consensus.Entry, proposals []consensus.Proposal) {
	b.mu.Lock()
	defer b.mu.Unlock()
	l := &leading{b: b, e: e, now: time.Now()}
	for _, p := range proposals {
		p.(proposal).enter(l)
	}
}

// frame adds a frame to the entry. The error is Kafka's.
func (l *leading) frame(kind uint8, parts ...[]byte) (commitlog.Frame, error) {
	f, err := l.e.Add(commitlog.Kind(kind), l.e.Term, parts...)
	if err != nil {
		return f, coded.Errorf(kerr.MessageTooLarge, "%v", err)
	}
	if err := l.b.log.apply(f); err != nil {
		// This cannot happen: the frame came from the state itself. Every other node would refuse
		// it too.
		l.b.logger.Error("the log is inconsistent with the state derived from it", "position", f.Position, "err", err)
		return f, coded.TimedOut("the log is inconsistent with the state derived from it")
	}
	return f, nil
}

// refusal is Kafka's error for a proposal that cannot enter the log.
func refusal(err error) error {
	if errors.Is(err, consensus.ErrBusy) {
		return coded.Errorf(kerr.NotEnoughReplicas, "%v", err)
	}
	return coded.Errorf(kerr.NotLeaderForPartition, "%v", err)
}
