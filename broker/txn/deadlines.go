package txn

import (
	"time"

	"github.com/assay-project/assay/broker/internal/task"
)

const (
	// After a failover, a transaction and an idle id last at least this long, unless their whole
	// lifetime is shorter.
	timeoutGrace    = time.Second
	expirationGrace = time.Hour
	// expirationInterval is the longest time between two searches for expired ids.
	expirationInterval = time.Minute
)

// inheritDeadline converts a lifetime that began at a wall time (ms) of another coordinator into a
// monotonic deadline. Either clock may be wrong, so the rest is kept between grace and lifetime.
func (s *shard) inheritDeadline(began int64, lifetime, grace time.Duration) time.Time {
	elapsed := max(s.c.cfg.Clock.Now().Sub(time.UnixMilli(began)), 0)
	return time.Now().Add(min(max(lifetime-elapsed, grace), lifetime))
}

// enforceDeadlines aborts transactions and expires ids until the term ends.
func (s *shard) enforceDeadlines() {
	interval, searched := min(s.c.cfg.Options.IDExpiration/2, expirationInterval), time.Now()
	for range task.Ticks(s.ctx, nil, tick) {
		if !s.log.Current() {
			s.end(errDeposed)
			return
		}
		now := time.Now()
		for _, id := range s.abortTimedOut(now) {
			s.c.cfg.Logger.Info("aborting a transaction that has timed out", "transactional.id", id)
		}
		if now.Sub(searched) >= interval {
			searched = now
			s.expire(now)
		}
		task.Wake(s.wake)
	}
}

// abortTimedOut returns the ids whose transactions it has aborted. As in Kafka, their producers can
// recover only with transaction.version=2.
func (s *shard) abortTimedOut(now time.Time) (ids []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, e := range s.ongoing {
		if now.After(e.deadline) {
			ids = append(ids, id)
			_ = s.apply(e, func(t *state) error {
				t.fence(s.c.cfg.Options.Version >= 2, s.c.newProducerID)
				return nil
			})
		}
	}
	return ids
}

func (s *shard) expire(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, e := range s.entries {
		if e.idle() && now.After(e.deadline) {
			delete(s.entries, id)
			s.bytes -= entryBytes + len(id)
			e.state = newState()
			s.save(e)
		}
	}
}
