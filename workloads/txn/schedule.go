// When actors act, and when they fail. Each choice depends only on the seed, the actor and the time
// in the whole load, so it stays the same when shrinking removes other parts of the load.

package txn

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/assay-project/assay/harness"
)

// How --rate is divided: there is one step of each kind per this many operations.
const (
	opsPerSend        = 5
	opsPerPoll        = 5
	opsPerTransaction = 12
	opsPerTransform   = 20
)

// Streams of random numbers. An actor adds its index.
const (
	producerStream = (1 + iota) << 40
	memberStream
	consumerStream
	failureStream = 1 << 48
)

// A failure is what happens to a client during a transaction.
type failure uint8

const (
	noFailure       failure = iota
	crash                   // before it ends the transaction
	crashInCommit           // before the response to its commit
	zombieWrites            // a successor initializes before its last write
	zombieCommits           // a successor initializes before its commit
	pauseThenWrite          // it exceeds its transaction or session timeout before its last write
	pauseThenCommit         // it exceeds that timeout before its commit
	failureCount
)

// schedule paces one actor.
type schedule struct {
	*scene
	stream  uint64
	period  time.Duration
	phase   time.Duration
	at      time.Duration // of the current step, in the whole load
	pending int64         // the first churn interval whose failure has not happened yet
}

// newSchedule returns a schedule with one step per the given number of operations.
func (s *scene) newSchedule(stream uint64, ops int) *schedule {
	period := max(time.Microsecond, time.Duration(float64(ops)*float64(time.Second)/s.Rate))
	phase := rand.New(rand.NewPCG(s.Seed, stream)).Int64N(int64(period))
	return &schedule{scene: s, stream: stream, period: period, phase: time.Duration(phase), at: -1}
}

// due returns the next step's time in the whole load, and the wait until then. Steps that the actor
// was too busy for are skipped.
func (c *schedule) due(now time.Duration) (at, wait time.Duration) {
	const forever = 1 << 62
	windows := c.Windows
	if len(windows) == 0 {
		windows = []harness.Window{{For: forever}}
	}
	wait = forever
	for _, w := range windows {
		earliest := max(max(now, w.At)+w.Sooner, c.at+1)
		step := (earliest-c.phase+c.period-1)/c.period*c.period + c.phase
		if start := step - w.Sooner; start < w.At+w.For && start-now < wait {
			at, wait = step, start-now
		}
	}
	return at, wait
}

// next waits for the next step and returns its random source, or nil after the load.
func (c *schedule) next(ctx context.Context) *rand.Rand {
	var wait time.Duration
	if c.at, wait = c.due(time.Since(c.start)); !c.sleep(ctx, wait) {
		return nil
	}
	return rand.New(rand.NewPCG(c.Seed^c.stream, uint64(c.at)))
}

// failure returns the failure of the current step. Each churn interval has at most one.
func (c *schedule) failure() failure {
	if c.cfg.churn == 0 {
		return noFailure
	}
	interval := int64(c.at / c.cfg.churn)
	rng := rand.New(rand.NewPCG(c.Seed^c.stream^failureStream, uint64(interval)))
	if interval < c.pending || int64(c.at%c.cfg.churn) < rng.Int64N(int64(c.cfg.churn)) {
		return noFailure
	}
	c.pending = interval + 1
	return failure(1 + rng.IntN(int(failureCount)-1))
}

// sleep waits for d, and reports whether the load is still running.
func (s *scene) sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-s.LoadOver:
	case <-ctx.Done():
	}
	select {
	case <-s.LoadOver:
		return false
	default:
		return ctx.Err() == nil
	}
}
