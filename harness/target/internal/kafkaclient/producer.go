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
	"github.com/assay-project/assay/harness/internal/pinned"
)

// producer sends batches for one process (a logical client, as in Jepsen), or for several
// concurrent processes that share it. Its batches for a partition are appended in the order in
// which they were sent, and each result reports the batch's position in that order.
//
//   - A partition's batches are pipelined on one connection. A batch for another broker waits until
//     all earlier batches have a response or are lost.
//   - An idempotent producer assigns sequence numbers. If a batch is rejected, the partition's
//     later batches are rejected too, because of the sequence gap. In that case, and after an
//     indeterminate send, the producer bumps its epoch, as Kafka's producer does.
//   - When a send times out or its process exits, the connection is closed, as if a real producer
//     had crashed. All other in-flight batches on that connection become indeterminate.
//   - A retried batch keeps its sequence numbers. Lost batches are retried in their original order,
//     before any new batch. Without idempotence, new batches do not wait for retries.
type producer struct {
	idempotent bool
	acks       int16
	retry      retryPolicy
	linger     time.Duration
	varietyOn  bool // also send deliberate duplicates, and linger while busy (Variety.On)

	// sendLock is a channel of capacity 1 that serves as a cancelable mutex. Its holder assigns
	// sequence numbers and writes the next request, and may block on the network.
	sendLock chan struct{}

	mu      sync.Mutex // guards the fields below; never held while blocking
	current *producerEpoch
	queues  map[int32]*partitionQueue // by partition number, which is unique across topics
	conns   map[string]*brokerConn    // by address
}

// producerEpoch is a producer id and epoch, with the sequence numbers of that epoch.
type producerEpoch struct {
	id           int64
	epoch        int16
	nextSequence map[int32]int32 // sequence number of the next record, by partition
}

// bumped returns the state for the next epoch. It returns nil if the epochs are exhausted, in which
// case the producer needs a new id.
func (p *producerEpoch) bumped() *producerEpoch {
	if p.epoch == math.MaxInt16 {
		return nil
	}
	return &producerEpoch{id: p.id, epoch: p.epoch + 1, nextSequence: make(map[int32]int32)}
}

// partitionQueue tracks a producer's batches for one partition.
type partitionQueue struct {
	sent      int64           // number of batches sent, including rejected ones
	inFlight  []*pendingBatch // unfinished batches, in send order
	lastAcked *duplicate      // set only if the producer sends deliberate duplicates
	changed   chan struct{}   // closed by notify; nil if there are no waiters
}

// pendingBatch is the state of one batch across all its attempts.
type pendingBatch struct {
	outgoingBatch
	sendOrder    int64          // position among the partition's batches, from 1; 0 if unassigned
	epoch        *producerEpoch // nil without idempotence
	baseSequence int32
	conn         *brokerConn // nil until the batch is written, and while it awaits a retry
	attempts
}

// newProducer returns a producer. Its number determines whether ResendSome applies to it.
func newProducer(o Options, number int) *producer {
	return &producer{
		idempotent: o.Idempotence, acks: o.Acks, retry: newRetryPolicy(o, number), linger: o.Linger, varietyOn: o.Variety.On,
		sendLock: make(chan struct{}, 1), queues: make(map[int32]*partitionQueue), conns: make(map[string]*brokerConn),
	}
}

// outgoingBatch is a batch to be sent. encode builds it once its sequence numbers are assigned.
type outgoingBatch struct {
	topic       string // as in histories.Op
	node        string // the broker to send it to; "": the leader
	firstValue  int64
	part        int32
	recordCount int32
	timeout     time.Duration // the timeout field of the Produce request
	encode      func(seq batchSequence) []byte
}

// sendResult describes where a batch was appended.
type sendResult struct {
	baseOffset    int64 // -1 if unknown
	sendOrder     int64 // see pendingBatch.sendOrder
	logAppendTime int64 // valid if positive
	node          int32 // the last broker tried, or -1
	degraded      bool  // the leader acknowledged without waiting for its followers
	seq           batchSequence
}

// send sends a batch for client c, with retries, and waits for the outcome. The error is classified
// as harness.Client.Invoke requires.
func (p *producer) send(ctx context.Context, c *Client, o outgoingBatch) (sendResult, error) {
	b := &pendingBatch{outgoingBatch: o, attempts: attempts{result: sendResult{baseOffset: -1, node: -1}}}
	for {
		err := p.sendOnce(ctx, c, b)
		if needsMetadataRefresh(err) {
			c.markMetadataStale(o.part)
		}
		if !p.retry.shouldRetry(&b.attempts, p.idempotent) || ctx.Err() != nil {
			break
		}
		if isSequenceError(err) { // the batch was not appended, and needs a sequence number in the next epoch
			p.finishBatch(b)
			b.sendOrder, b.epoch = 0, nil
		}
		p.markForRetry(b)
		if !harness.Sleep(ctx, retryBackoff) {
			break
		}
	}
	p.finishBatch(b)
	b.result.sendOrder = b.sendOrder
	b.result.seq = b.sequence()
	return b.result, b.finalError()
}

// sendOnce makes one attempt to send a batch, waits for the response, and records the outcome in b.
func (p *producer) sendOnce(ctx context.Context, c *Client, b *pendingBatch) (err error) {
	result := sendResult{baseOffset: -1, node: -1}
	defer func() { b.record(result, err) }()
	r, err := c.routeForSend(ctx, &b.outgoingBatch)
	if err != nil {
		return err
	}
	result.node = r.leader
	pending, err := p.write(ctx, c, r, b)
	switch {
	case err != nil:
		return err
	case p.acks == 0:
		return ErrNoAck
	}
	resp, err := b.conn.await(ctx, pending, c.timeoutAfter(ctx, p.retry.attemptTimeout(c.cfg.Timeout)))
	if err != nil {
		return err
	}
	part := findPartitionResponse(resp.(*kmsg.ProduceResponse), r)
	if part == nil {
		return errResponseMismatch
	}
	if part.ErrorCode == 0 && p.varietyOn && p.idempotent {
		p.onAcknowledged(ctx, c, b, r, part.BaseOffset)
	}
	result.baseOffset, result.logAppendTime = part.BaseOffset, part.LogAppendTime
	result.degraded = c.cfg.Dialect.Weak && part.ErrorCode == 0 && part.ErrorMessage != nil
	return c.cfg.Dialect.classify(part.ErrorCode, part.ErrorMessage, part.BaseOffset)
}

// write waits until the batch may be sent, assigns its sequence numbers unless it is a retry, and
// writes it. The error wraps ErrNotApplied if no byte was written.
func (p *producer) write(ctx context.Context, c *Client, r route, b *pendingBatch) (*pendingRequest, error) {
	if err := p.acquireSendLock(ctx, r.addr, b); err != nil {
		return nil, notApplied("%w: %w", errNotWritten, err)
	}
	defer func() { <-p.sendLock }()
	for reconnected := false; ; reconnected = true {
		conn, err := p.connTo(ctx, c, r.addr)
		if err != nil {
			return nil, notApplied("%w: %w", errNotWritten, err)
		}
		if err := p.ensureProducerID(ctx, c, r.leader); err != nil {
			return nil, err
		}
		undo := p.assignSequence(b, conn)
		pending, err := p.writeOrLinger(ctx, c, b, produceRequest(r, p.acks, b.timeout, b.encode(b.sequence())))
		if !errors.Is(err, errNotWritten) {
			return pending, err
		}
		undo()
		if reconnected || ctx.Err() != nil {
			return nil, notApplied("%w", err)
		}
	} // a connection that the broker closed while it was idle is replaced once
}

// acquireSendLock acquires sendLock as soon as b can be sent to addr without overtaking an earlier
// batch of its partition.
func (p *producer) acquireSendLock(ctx context.Context, addr string, b *pendingBatch) error {
	for {
		select {
		case p.sendLock <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
		wait := p.checkBlocked(addr, b)
		if wait == nil {
			return nil
		}
		<-p.sendLock
		select {
		case <-wait:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// checkBlocked returns nil if the batch may be sent to addr now. Otherwise it returns a channel
// that is closed when the partition's queue changes.
func (p *producer) checkBlocked(addr string, b *pendingBatch) <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.queueFor(b.part)
	for _, earlier := range q.inFlight {
		if earlier == b {
			return nil // the remaining batches come after b and wait for it
		}
		if earlier.conn == nil && !p.idempotent {
			continue
		}
		if earlier.conn == nil || earlier.conn != p.conns[addr] || !earlier.conn.isOpen() {
			if q.changed == nil {
				q.changed = make(chan struct{})
			}
			return q.changed
		}
	}
	return nil
}

// queueFor returns a partition's queue, and creates it if necessary. The caller holds p.mu.
func (p *producer) queueFor(part int32) *partitionQueue {
	q := p.queues[part]
	if q == nil {
		q = &partitionQueue{}
		p.queues[part] = q
	}
	return q
}

func (q *partitionQueue) notify() {
	if q.changed != nil {
		close(q.changed)
		q.changed = nil
	}
}

// connTo returns an open connection to a broker. The caller holds sendLock.
func (p *producer) connTo(ctx context.Context, c *Client, addr string) (*brokerConn, error) {
	p.mu.Lock()
	old := p.conns[addr]
	p.mu.Unlock()
	if old.isOpen() {
		return old, nil
	}
	fresh, err := c.openConn(ctx, addr)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns[addr] = fresh
	return fresh, nil
}

// ensureProducerID sends InitProducerId if the producer is idempotent and has no id. The caller
// holds sendLock.
func (p *producer) ensureProducerID(ctx context.Context, c *Client, broker int32) error {
	p.mu.Lock()
	need := p.idempotent && p.current == nil
	p.mu.Unlock()
	if !need {
		return nil
	}
	resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, c.kgoClient.Broker(int(broker)))
	if err != nil && pinned.Is(ctx) { // kgo does not know a fenced broker, and any broker can assign an id
		resp, err = kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, c.kgoClient)
	}
	if err == nil {
		err = ResponseError(resp.ErrorCode, nil)
	}
	if err != nil {
		return notApplied("asking n%d for a producer id: %w", broker, err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.current = &producerEpoch{id: resp.ProducerID, epoch: resp.ProducerEpoch, nextSequence: make(map[int32]int32)}
	return nil
}

// assignSequence binds a batch to a connection, and assigns its send order and sequence numbers
// unless it has them from an earlier attempt. undo reverts this, and may be called only if nothing
// was written. The caller holds sendLock.
func (p *producer) assignSequence(b *pendingBatch, conn *brokerConn) (undo func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.queueFor(b.part)
	b.conn = conn
	if b.sendOrder > 0 {
		q.notify() // later batches may now follow the retry
		return func() { p.markForRetry(b) }
	}
	q.sent++
	b.sendOrder, b.epoch = q.sent, p.current
	if b.epoch != nil {
		b.baseSequence = b.epoch.nextSequence[b.part]
		b.epoch.nextSequence[b.part] += b.recordCount // a producer does not live long enough to wrap
	}
	q.inFlight = append(q.inFlight, b)
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		q.sent--
		if b.epoch != nil {
			b.epoch.nextSequence[b.part] = b.baseSequence
		}
		q.inFlight = q.inFlight[:len(q.inFlight)-1]
		b.sendOrder, b.conn, b.epoch = 0, nil, nil
		q.notify()
	}
}

func (b *pendingBatch) sequence() batchSequence {
	if b.epoch == nil {
		return batchSequence{producerID: -1, epoch: -1, baseSequence: -1}
	}
	return batchSequence{producerID: b.epoch.id, epoch: b.epoch.epoch, baseSequence: b.baseSequence}
}

// markForRetry detaches a batch from its connection. With idempotence, later batches wait until it
// is resent.
func (p *producer) markForRetry(b *pendingBatch) {
	p.mu.Lock()
	defer p.mu.Unlock()
	b.conn = nil
	p.queueFor(b.part).notify()
}

// finishBatch removes a batch from its queue. If the batch failed, the producer either reuses its
// sequence numbers or bumps the epoch.
func (p *producer) finishBatch(b *pendingBatch) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if b.sendOrder == 0 {
		return // it was never written
	}
	q := p.queueFor(b.part)
	q.inFlight = slices.DeleteFunc(q.inFlight, func(o *pendingBatch) bool { return o == b })
	q.notify()
	switch sequenceKnown := !b.indeterminate && !isSequenceError(b.lastErr); {
	case b.epoch == nil || b.epoch != p.current || b.lastErr == nil:
	case errors.Is(b.lastErr, harness.ErrWeak), sequenceKnown && b.weakErr != nil: // the append consumed the sequence numbers
	case sequenceKnown && q.sent == b.sendOrder:
		b.epoch.nextSequence[b.part] = b.baseSequence // the next batch reuses the sequence numbers
	default:
		p.current = p.current.bumped()
	}
}
