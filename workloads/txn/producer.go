package txn

import (
	"context"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/internal/partitions"
)

const (
	// opTimeout bounds a transactional op with all its retries. It outlasts most failovers.
	opTimeout = 10 * time.Second
	// crashDelay is how long a producer that crashes during a commit waits for the response.
	crashDelay = 500 * time.Microsecond
	retryDelay = 200 * time.Millisecond
)

func producerID(index int) string { return "producer-" + strconv.Itoa(index+1) }
func memberID(index int) string   { return "member-" + strconv.Itoa(index+1) }

// producer is one instance of a transactional producer. It belongs to one goroutine.
type producer struct {
	*txnRun
	actor *harness.Actor
	state histories.Transactor
	// ready means that every op since the last InitTxn was ok. Otherwise the producer must not write
	// or commit until it has a new epoch.
	ready bool
	txn   int64
	sends []histories.Op // those of the current transaction, if cfg.trims is set
}

func (r *txnRun) newProducer(id string, timeout time.Duration) *producer {
	name := "p" + strconv.FormatInt(r.instances.Add(1), 10)
	state := histories.Transactor{ID: id, Name: name, Protocol: r.cfg.protocol, Timeout: timeout.Milliseconds()}
	return &producer{txnRun: r, actor: r.NewActor(), state: state}
}

// successor returns a new instance with the same transactional ID.
func (p *producer) successor() *producer {
	return p.newProducer(p.state.ID, time.Duration(p.state.Timeout)*time.Millisecond)
}

// replace closes the instance without notifying the coordinator, and continues as next.
func (p *producer) replace(next *producer) {
	p.close()
	*p = *next
}

func (p *producer) close() { p.actor.Close() }

func (p *producer) invoke(ctx context.Context, op histories.Op, timeout time.Duration) histories.Op {
	op.Txn, op.Transactor = p.txn, p.state.Clone()
	op = p.actor.Do(ctx, op, timeout)
	p.state = *op.Transactor
	p.ready = op.Type == histories.OK && (p.ready || op.F == histories.InitTxn)
	return op
}

// initialize gets a new epoch if the producer needs one, and reports whether it is ready. After an
// error the producer restarts, because it may have been fenced.
func (p *producer) initialize(ctx context.Context) bool {
	p.txn = 0
	if !p.ready && p.invoke(ctx, newOp(histories.InitTxn, 0), opTimeout).Type != histories.OK {
		p.replace(p.successor())
	}
	return p.ready
}

// write performs a send or an offset commit, unless the transaction has failed.
func (p *producer) write(ctx context.Context, op histories.Op) histories.Op {
	if !p.ready {
		return op
	}
	op = p.invoke(ctx, op, opTimeout)
	if p.cfg.trims && op.F == histories.Send {
		p.sends = append(p.sends, op)
	}
	return op
}

// transaction is the script of one transaction.
type transaction struct {
	firstWrites, lastWrite func() // the writes before and after the first failure point
	pause                  func() // waits until a timeout has passed
	abort                  bool
	failure                failure
}

// run performs a transaction, and reports whether it is known to have committed.
func (p *producer) run(ctx context.Context, t transaction) bool {
	p.txn = p.transactions.Add(1)
	p.sends = nil
	var successor *producer
	interrupt := func(zombie, pause failure) {
		switch {
		case p.ready && t.failure == zombie:
			successor = p.successor()
			successor.initialize(ctx)
		case p.ready && t.failure == pause:
			t.pause()
		}
	}
	t.firstWrites()
	interrupt(zombieWrites, pauseThenWrite)
	t.lastWrite()
	interrupt(zombieCommits, pauseThenCommit)
	committed := false
	switch {
	case t.failure == crash:
		successor = p.successor()
	case !p.ready || t.abort && t.failure == noFailure:
		p.invoke(ctx, newOp(histories.AbortTxn, 0), opTimeout)
	case t.failure == crashInCommit:
		p.invoke(ctx, newOp(histories.CommitTxn, 0), crashDelay)
		successor = p.successor()
	default:
		committed = p.invoke(ctx, newOp(histories.CommitTxn, 0), opTimeout).Type == histories.OK
	}
	if committed {
		for i := range p.sends {
			p.expected.add(&p.sends[i])
		}
	}
	if successor != nil {
		p.replace(successor)
	}
	return committed
}

// runProducer runs the transactions of one transactional ID until the load ends.
func (r *txnRun) runProducer(ctx context.Context, index int) {
	steps := r.newSchedule(producerStream+uint64(index), opsPerTransaction*r.cfg.producers)
	p := r.newProducer(producerID(index), r.cfg.timeout)
	defer p.close()
	for rng := steps.next(ctx); rng != nil; rng = steps.next(ctx) {
		if p.initialize(ctx) {
			p.run(ctx, p.randomTransaction(ctx, rng, steps.takeFailure()))
		}
	}
}

// randomTransaction returns two to four sends, to consecutive partitions or the same one again.
// Some transactions also poll, and must not see their own records.
func (p *producer) randomTransaction(ctx context.Context, rng *rand.Rand, f failure) transaction {
	var sent histories.Op
	part := rng.IntN(p.cfg.partitions)
	send := func() {
		part = (part + min(1, rng.IntN(4))) % p.cfg.partitions
		sent = p.write(ctx, p.senderFor(p.Seed).Send(int32(part), 1+rng.IntN(3)))
	}
	first := func() {
		for range 1 + rng.IntN(3) {
			send()
		}
		if rng.IntN(4) == 0 && p.ready {
			op := committedPoll(sent.Part, max(0, partitions.LastOffset(&sent)-rng.Int64N(10)))
			op.Txn = p.txn
			p.poll(ctx, p.actor, op, harness.DefaultOpTimeout)
		}
	}
	// Only the coordinator's timeout can end the transaction and move the LSO past it.
	abandon := func() {
		for wait := p.cfg.timeout; p.sleep(ctx, wait) && p.lastStableOffsets[sent.Part].Load() <= partitions.LastOffset(&sent); {
			wait = retryDelay
		}
	}
	return transaction{firstWrites: first, lastWrite: send, pause: abandon, abort: rng.IntN(100) < p.cfg.abortPercent, failure: f}
}
