package kafkaclient

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
)

// producer sends batches for one process, or for several at once that share it. What it sends to a
// partition is stored in the order in which it was sent, and that order is counted.
//
//   - The batches of a partition go over one connection, without waiting for answers in between.
//     One for another broker waits until all before it are answered or lost.
//   - An idempotent producer numbers its batches. When one is refused, those behind it in the same
//     partition are refused too, since a number is missing. Then, and when nobody knows what became
//     of a batch, the producer begins a new epoch, as Kafka's does.
//   - When a send's time is over, or its process ends, the connection is closed, as when a real
//     producer dies. Nobody knows what became of other batches that were on their way there.
//   - A batch that is sent again keeps its numbers. All that were lost go in their old order, and
//     new ones behind them. Without numbers, nothing waits for a batch that will be sent again.
type producer struct {
	idempotent bool
	acks       int16
	again      repeats
	linger     time.Duration
	varied     bool // see Variety.On

	// turn is a lock of size 1. Who has it decides what is sent next, and writes it; meanwhile it may
	// wait for the network.
	turn chan struct{}

	mu    sync.Mutex // guards the rest; held for its access only
	named *producerID
	lanes map[int32]*lane  // by the partition's number within the run
	pipes map[string]*pipe // by address
}

// producerID is a producer as brokers know it.
type producerID struct {
	id    int64
	epoch int16
	next  map[int32]int32 // sequence number of the next record, by partition
}

// renewed returns the producer in its next epoch, or nil after the last one: then it needs a new
// id.
func (p *producerID) renewed() *producerID {
	if p.epoch == math.MaxInt16 {
		return nil
	}
	return &producerID{id: p.id, epoch: p.epoch + 1, next: make(map[int32]int32)}
}

// lane is what a producer sends to one partition.
type lane struct {
	sent    int64         // batches so far, those that were refused included
	open    []*sending    // on their way, in order
	acked   *duplicate    // the last acknowledged batch, if the producer resends those
	changed chan struct{} // closed by change; nil while nobody waits for that
}

// sending is one batch on its way.
type sending struct {
	outgoing
	order int64       // its place in what the producer sent to the partition; 0: none yet
	by    *producerID // nil without idempotence
	first int32       // sequence number
	on    *pipe       // nil: nowhere; it was lost
	attempts
}

// newProducer returns the producer of a number.
func newProducer(o Options, number int) *producer {
	return &producer{
		idempotent: o.Idempotence, acks: o.Acks, again: repeatsOf(o, number), linger: o.Linger, varied: o.Variety.On,
		turn: make(chan struct{}, 1), lanes: make(map[int32]*lane), pipes: make(map[string]*pipe),
	}
}

// outgoing is a batch to be sent. encode makes it with the numbers that it gets.
type outgoing struct {
	part    int32
	records int32
	timeout time.Duration // that the broker is told
	encode  func(by sequence) []byte
}

// stored is where a batch was stored.
type stored struct {
	base  int64 // -1: the answer did not say
	order int64 // its place in what the producer sent to the partition
	stamp int64 // the log append time, if positive
	node  int32 // who was asked last; -1: nobody
	alone bool  // the acknowledgement says that the leader did without its followers
}

// send sends a batch for a process, and waits until it is over. The error is classified as those of
// harness.Client.Invoke are.
func (p *producer) send(ctx context.Context, c *Client, o outgoing) (stored, error) {
	s := &sending{outgoing: o, attempts: attempts{stored: stored{base: -1, node: -1}}}
	for {
		err := p.try(ctx, c, s)
		if movedOn(err) {
			c.outdated(o.part)
		}
		if !p.again.after(&s.attempts, p.idempotent) || ctx.Err() != nil {
			break
		}
		if badSequence(err) { // it is nowhere, and needs numbers of the next epoch
			p.settle(s)
			s.order, s.by = 0, nil
		}
		p.lose(s)
		if !harness.Sleep(ctx, repeatAfter) {
			break
		}
	}
	p.settle(s)
	s.stored.order = s.order
	return s.stored, s.result()
}

// try sends a batch once, waits for the answer, and notes what came of it.
func (p *producer) try(ctx context.Context, c *Client, s *sending) (err error) {
	got := stored{base: -1, node: -1}
	defer func() { s.add(got, err) }()
	r, err := c.leader(ctx, s.part)
	if err != nil {
		return err
	}
	got.node = r.leader
	f, err := p.write(ctx, c, r, s)
	switch {
	case err != nil:
		return err
	case p.acks == 0:
		return ErrNoAck
	}
	resp, err := s.on.await(ctx, f, c.after(ctx, p.again.patience(c.cfg.Timeout)))
	if err != nil {
		return err
	}
	part := answerFor(resp.(*kmsg.ProduceResponse), r)
	if part == nil {
		return errNotAsked
	}
	if part.ErrorCode == 0 && p.varied && p.idempotent {
		p.acknowledged(ctx, s, r)
	}
	got.base, got.stamp = part.BaseOffset, part.LogAppendTime
	got.alone = c.cfg.Dialect.Weak && part.ErrorCode == 0 && part.ErrorMessage != nil
	return c.cfg.Dialect.classify(part.ErrorCode, part.ErrorMessage, part.BaseOffset)
}

// write waits for the batch's turn, numbers it unless it has its numbers from before, and writes
// it. Its errors are ErrNotApplied when no byte was written.
func (p *producer) write(ctx context.Context, c *Client, r route, s *sending) (*flight, error) {
	if err := p.take(ctx, r.addr, s); err != nil {
		return nil, notApplied("%w: %w", errNotWritten, err)
	}
	defer func() { <-p.turn }()
	for fresh := false; ; fresh = true {
		pipe, err := p.pipeTo(ctx, c, r.addr)
		if err != nil {
			return nil, notApplied("%w: %w", errNotWritten, err)
		}
		if err := p.identify(ctx, c, r.leader); err != nil {
			return nil, err
		}
		undo := p.number(s, pipe)
		f, err := p.post(ctx, c, s, produceRequest(r, p.acks, s.timeout, s.encode(s.sequence())))
		if !errors.Is(err, errNotWritten) {
			return f, err
		}
		undo()
		if fresh || ctx.Err() != nil {
			return nil, notApplied("%w", err)
		}
	} // a connection that the broker closed while it was idle is replaced once
}

// take waits for the producer's turn, and until nothing that was sent to the partition before can
// be stored after what is sent now.
func (p *producer) take(ctx context.Context, addr string, s *sending) error {
	for {
		select {
		case p.turn <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
		wait := p.blocked(addr, s)
		if wait == nil {
			return nil
		}
		<-p.turn
		select {
		case <-wait:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// blocked returns a channel that is closed when it is worth looking again, or nil when the batch
// may be sent to that address now.
func (p *producer) blocked(addr string, s *sending) <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.lane(s.part)
	for _, before := range l.open {
		if before == s {
			return nil // what is behind it waits for it
		}
		if before.on == nil && !p.idempotent {
			continue
		}
		if before.on == nil || before.on != p.pipes[addr] || !before.on.alive() {
			if l.changed == nil {
				l.changed = make(chan struct{})
			}
			return l.changed
		}
	}
	return nil
}

// lane returns what is sent to a partition. The caller holds the lock.
func (p *producer) lane(part int32) *lane {
	l := p.lanes[part]
	if l == nil {
		l = &lane{}
		p.lanes[part] = l
	}
	return l
}

func (l *lane) change() {
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

// pipeTo returns a connection to a broker. The caller has the turn.
func (p *producer) pipeTo(ctx context.Context, c *Client, addr string) (*pipe, error) {
	p.mu.Lock()
	old := p.pipes[addr]
	p.mu.Unlock()
	if old.alive() {
		return old, nil
	}
	fresh, err := c.openPipe(ctx, addr)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pipes[addr] = fresh
	return fresh, nil
}

// identify gets the producer an id, if it needs one. The caller has the turn.
func (p *producer) identify(ctx context.Context, c *Client, broker int32) error {
	p.mu.Lock()
	need := p.idempotent && p.named == nil
	p.mu.Unlock()
	if !need {
		return nil
	}
	resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, c.link.Broker(int(broker)))
	if err == nil {
		err = Refusal(resp.ErrorCode, nil)
	}
	if err != nil {
		return notApplied("asking n%d for a producer id: %w", broker, err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.named = &producerID{id: resp.ProducerID, epoch: resp.ProducerEpoch, next: make(map[int32]int32)}
	return nil
}

// number gives a batch its place and its numbers, unless it has them from an earlier try, and notes
// where it goes. undo takes all that back, as long as nothing was written. The caller has the turn.
func (p *producer) number(s *sending, on *pipe) (undo func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.lane(s.part)
	s.on = on
	if s.order > 0 {
		l.change() // others may follow it
		return func() { p.lose(s) }
	}
	l.sent++
	s.order, s.by = l.sent, p.named
	if s.by != nil {
		s.first = s.by.next[s.part]
		s.by.next[s.part] += s.records // a producer does not live long enough to wrap
	}
	l.open = append(l.open, s)
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		l.sent--
		if s.by != nil {
			s.by.next[s.part] = s.first
		}
		l.open = l.open[:len(l.open)-1]
		s.order, s.on, s.by = 0, nil, nil
		l.change()
	}
}

func (s *sending) sequence() sequence {
	if s.by == nil {
		return sequence{id: -1, epoch: -1, first: -1}
	}
	return sequence{id: s.by.id, epoch: s.by.epoch, first: s.first}
}

// lose notes that a batch is nowhere any more and will be sent again: others wait for it.
func (p *producer) lose(s *sending) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s.on = nil
	p.lane(s.part).change()
}

// settle notes that a batch needs its place and its numbers no more.
func (p *producer) settle(s *sending) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.order == 0 {
		return // it was never written
	}
	l := p.lane(s.part)
	l.open = slices.DeleteFunc(l.open, func(o *sending) bool { return o == s })
	l.change()
	switch agreed := !s.unclear && !badSequence(s.last); {
	case s.by == nil || s.by != p.named || s.last == nil:
	case errors.Is(s.last, harness.ErrWeak), agreed && s.weak != nil: // it has used its numbers
	case agreed && l.sent == s.order:
		s.by.next[s.part] = s.first // the next batch takes its place
	default:
		p.named = p.named.renewed()
	}
}
