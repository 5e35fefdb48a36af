// This file schedules the steps and failures of the actors: the producers, group members and
// consumers. A step is one transaction or poll. Shrinking a run keeps only some time windows of its
// client traffic, the "full load", and may move them earlier. Each choice depends only on the seed,
// the actor and the time in the full load, so shrinking does not change it.

package txn

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/assay-project/assay/harness"
)

// These constants divide --rate among the actors: there is one step of each kind per this many
// operations.
const (
	opsPerSend        = 5
	opsPerPoll        = 5
	opsPerTransaction = 12
	opsPerTransform   = 20
	opsPerTrim        = 50
)

// Random stream IDs. Each actor adds its own index.
const (
	producerStream = (1 + iota) << 40
	memberStream
	consumerStream
	trimStream
	failureStream = 1 << 48
)

// A failure is a simulated client failure during a transaction.
type failure uint8

const (
	noFailure       failure = iota
	crash                   // the client crashes before it ends the transaction
	crashInCommit           // the client crashes with its commit in flight
	zombieWrites            // a successor initializes before the client's last write
	zombieCommits           // a successor initializes before the client's commit
	pauseThenWrite          // the client exceeds its transaction or session timeout before its last write
	pauseThenCommit         // the client exceeds that timeout before its commit
	failureCount
)

// schedule paces one actor.
type schedule struct {
	*txnRun
	stream  uint64
	period  time.Duration
	phase   time.Duration
	at      time.Duration // the time of the current step in the full load
	pending int64         // the first churn interval whose failure has not happened yet
}

// newSchedule returns a schedule with one step per the given number of operations.
func (r *txnRun) newSchedule(stream uint64, ops int) *schedule {
	period := max(time.Microsecond, time.Duration(float64(ops)*float64(time.Second)/r.Rate))
	phase := rand.New(rand.NewPCG(r.Seed, stream)).Int64N(int64(period))
	return &schedule{txnRun: r, stream: stream, period: period, phase: time.Duration(phase), at: -1}
}

// nextStepTime returns the next step's time in the full load, and the delay until then. Steps that
// the actor missed while it was busy are skipped.
func (s *schedule) nextStepTime(now time.Duration) (at, wait time.Duration) {
	const forever = 1 << 62
	windows := s.Windows
	if len(windows) == 0 {
		windows = []harness.Window{{For: forever}}
	}
	wait = forever
	for _, w := range windows {
		earliest := max(max(now, w.At)+w.Sooner, s.at+1)
		step := (earliest-s.phase+s.period-1)/s.period*s.period + s.phase
		if start := step - w.Sooner; start < w.At+w.For && start-now < wait {
			at, wait = step, start-now
		}
	}
	return at, wait
}

// next waits for the next step and returns its random source, or nil after the load.
func (s *schedule) next(ctx context.Context) *rand.Rand {
	var wait time.Duration
	if s.at, wait = s.nextStepTime(time.Since(s.start)); !s.sleep(ctx, wait) {
		return nil
	}
	return rand.New(rand.NewPCG(s.Seed^s.stream, uint64(s.at)))
}

// takeFailure returns the failure of the current step. Time is divided into churn intervals of
// length cfg.churn, and each has at most one failure.
func (s *schedule) takeFailure() failure {
	if s.cfg.churn == 0 {
		return noFailure
	}
	interval := int64(s.at / s.cfg.churn)
	rng := rand.New(rand.NewPCG(s.Seed^s.stream^failureStream, uint64(interval)))
	if interval < s.pending || int64(s.at%s.cfg.churn) < rng.Int64N(int64(s.cfg.churn)) {
		return noFailure
	}
	s.pending = interval + 1
	return failure(1 + rng.IntN(int(failureCount)-1))
}

// sleep waits for d, and reports whether the load is still running.
func (r *txnRun) sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-r.LoadOver:
	case <-ctx.Done():
	}
	select {
	case <-r.LoadOver:
		return false
	default:
		return ctx.Err() == nil
	}
}
