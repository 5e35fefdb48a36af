package txn

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/internal/partitions"
)

const (
	// settleTime bounds each step of Settle. Kafka looks for expired transactions every 10 s.
	settleTime = 30 * time.Second
	// longestSession is how long a member that could not leave may keep its partitions. With the consumer
	// protocol the broker chooses the session timeout, and this is Kafka's default maximum.
	longestSession = time.Minute
)

// Settle implements harness.Settling. It commits one more transaction, fences every
// producer, and waits for the LSO. A transaction that is still open afterwards is hanging.
// Finally, it tests the consumer group.
func (w *Workload) Settle(ctx context.Context, run harness.Scene) {
	select {
	case <-w.stopped:
	case <-ctx.Done():
		return
	}
	s := &scene{Workload: w, Scene: run}
	var fences sync.WaitGroup
	for i := range w.cfg.producers {
		fences.Go(func() { s.fence(ctx, producerID(i)) })
	}
	for i := range w.cfg.members {
		fences.Go(func() { s.fence(ctx, memberID(i)) })
	}
	s.probe(ctx)
	s.fence(ctx, probeID)
	fences.Wait()
	s.awaitStable(ctx)
	if w.cfg.members > 0 {
		s.probeGroup(ctx)
		s.fence(ctx, probeID)
	}
}

// retry calls try until it succeeds or the time has passed.
func retry(ctx context.Context, limit time.Duration, try func() bool) {
	start := time.Now()
	for gap := retryGap; !try() && time.Since(start) < limit && harness.Sleep(ctx, gap); {
		gap = min(2*gap, time.Second)
	}
}

// fence ends the open transaction of an ID. InitTxn succeeds only after its markers are written.
func (s *scene) fence(ctx context.Context, id string) {
	p := s.newProducer(id, s.cfg.timeout)
	defer p.close()
	retry(ctx, settleTime, func() bool { return p.initialize(ctx) })
}

// probe shows that transactions work after the recovery. It has its own ID, because the markers of
// another producer would end that producer's hanging transactions.
func (s *scene) probe(ctx context.Context) {
	const mostPartitions = 16 // more might not fit in the timeout
	p := s.newProducer(probeID, s.cfg.longestTimeout())
	defer p.close()
	sendAll := func() {
		for part := range int32(min(s.cfg.partitions, mostPartitions)) {
			p.write(ctx, s.senderFor(s.Seed).Send(part, 1))
		}
	}
	retry(ctx, settleTime, func() bool { return p.initialize(ctx) && p.run(ctx, transaction{first: sendAll, last: func() {}}) })
}

// probeGroup shows that a new member can join and commit an offset after the recovery. It commits the
// current offset again, so it changes no evidence.
func (s *scene) probeGroup(ctx context.Context) {
	m := s.newMember(s.cfg.members, probeID)
	defer m.close()
	// The backoff of retry could exceed a short session.
	gap, deadline := min(retryGap, s.cfg.session/heartbeatsPerSession), time.Now().Add(longestSession+s.cfg.session+settleTime)
	for time.Now().Before(deadline) {
		if m.recommit(ctx) || !harness.Sleep(ctx, gap) {
			return
		}
	}
}

// recommit makes one attempt to commit the group's current offset in a transaction.
func (m *member) recommit(ctx context.Context) bool {
	if !m.producer.initialize(ctx) || !m.keepMembership(ctx) {
		return false
	}
	current := m.do(ctx, stableOffset(m.nextPartition()), harness.DefaultOpTimeout)
	commit := func() { m.commitOffset(ctx, current.Part, max(0, current.Offset), false) }
	return current.Type == histories.OK && m.producer.run(ctx, transaction{first: commit, last: func() {}})
}

// awaitStable polls until the LSO of every partition has reached its high watermark, and the group
// has no pending offsets.
func (s *scene) awaitStable(ctx context.Context) {
	actor := s.NewActor()
	defer actor.Close()
	open := partitions.Numbers(harness.Topic{Partitions: s.cfg.partitions})
	retry(ctx, s.cfg.longestTimeout()+settleTime, func() bool {
		open = slices.DeleteFunc(open, func(part int32) bool {
			op := committedPoll(part, max(0, s.stable[part].Swap(0)-1)) // after an error, from the start
			op.Bytes = 1
			op = s.poll(ctx, actor, op, harness.DefaultOpTimeout)
			pending := s.cfg.members > 0 && actor.Do(ctx, stableOffset(part), harness.DefaultOpTimeout).Type != histories.OK
			return op.Type == histories.OK && op.LSO >= op.HW && !pending
		})
		return len(open) == 0
	})
}
