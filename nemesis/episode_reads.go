package nemesis

import (
	"context"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
)

// This file implements harness.Strike.ReadsFirst: clients read what a fault has left, before any new
// write.

// maxReadsFirst is well below the time after which the load ends without news from the nemesis.
const maxReadsFirst = 20 * time.Second

// suspendWrites follows the injection, so that the fault still hits writes in flight.
func (e *episode) suspendWrites(s *episodeStep) {
	if s.planned.ReadsFirst > 0 && e.stage.SuspendWrites != nil {
		s.resumeWrites = sync.OnceFunc(e.stage.SuspendWrites())
	}
}

// heal starts the heal of a step. If the step has suspended writes, it returns once the clients have
// read from the healed cluster.
func (e *episode) heal(ctx context.Context, s *episodeStep) error {
	if s.resumeWrites == nil {
		s.healDue.fire()
		return nil
	}
	defer s.resumeWrites()
	limit := harness.DefaultOpTimeout - s.planned.For // a client would otherwise retry its write after the heal
	for began := time.Now(); e.stage.PendingWrites() > 0 && time.Since(began) < limit && ctx.Err() == nil; {
		harness.Sleep(ctx, statePollInterval)
	}
	s.healDue.fire()
	ready := action{kind: actHeal, step: s, when: &harness.When{Moment: harness.StateCaughtUp, Optional: true}}
	if isObservable(e.stage.Cluster, ready.when.Moment) {
		if err := e.prepare(ctx, ctx, ready, 0); err != nil {
			return err
		}
	} else if s.healed.await(ctx) {
		harness.Sleep(ctx, e.nemesis.servers.Timeouts.Election)
	}
	if e.stage.Reread != nil {
		if _, err := e.stage.Reread(ctx); err != nil {
			return err
		}
	}
	e.scan(ctx)
	harness.Sleep(ctx, s.planned.ReadsFirst)
	return nil
}
