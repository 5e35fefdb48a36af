package txn

import (
	"context"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/internal/partitions"
)

const (
	// consumers is the number of consumers outside the group. The first is read_uncommitted.
	consumers = 4
	// rewind is how far a consumer seeks back when its position is past the end of the log.
	rewind = 50
	// smallFetch, in bytes, makes a response end inside a transaction.
	smallFetch = 1024
)

func committedPoll(part int32, from int64) histories.Op {
	op := newOp(histories.Poll, part)
	op.From, op.ReadCommitted = from, true
	return op
}

// poll performs a poll, and remembers the LSO.
func (s *scene) poll(ctx context.Context, actor *harness.Actor, op histories.Op, limit time.Duration) histories.Op {
	if op = actor.Do(ctx, op, limit); op.Type == histories.OK && op.ReadCommitted {
		s.stable[op.Part].Store(op.LSO)
	}
	return op
}

// consume follows all partitions until the load ends. Some polls reread a short range at a random
// offset, for which the broker must find the overlapping aborted transactions.
func (s *scene) consume(ctx context.Context, index int) {
	actor := s.NewActor()
	defer actor.Close()
	steps := s.newSchedule(consumerStream+uint64(index), opsPerPoll*consumers)
	positions := make([]int64, s.cfg.partitions)
	part := index * s.cfg.partitions / consumers
	for rng := steps.next(ctx); rng != nil; rng = steps.next(ctx) {
		part = (part + 1) % s.cfg.partitions
		op := committedPoll(int32(part), positions[part])
		op.ReadCommitted = index > 0
		if rng.IntN(4) == 0 {
			op.From, op.Bytes = rng.Int64N(op.From+1), 1+rng.Int64N(smallFetch)
		}
		switch op = s.poll(ctx, actor, op, harness.DefaultOpTimeout); {
		case op.Type == histories.OK:
			positions[part] = max(positions[part], partitions.Position(&op))
		case op.ErrorCode() == histories.CodePastEnd:
			positions[part] = max(0, op.From-rewind)
		}
	}
}
