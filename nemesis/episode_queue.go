package nemesis

// This file lets the faults of an episode hit a queue whose consumers are offline with a backlog, or
// have a delivery in flight.

import (
	"context"
	"fmt"
	"time"

	"github.com/assay-project/assay/harness"
)

// OfflineConsumer is the decisive episode of a queue.
const OfflineConsumer = "offline-consumer"

const (
	// backlogTime is how long producers are expected to take for a backlog.
	backlogTime = 2 * time.Second
	// offlineWrites is how many writes follow the heal before the consumers return. A broker may
	// drop the messages of a subscription that it has recovered, but not yet seen again.
	offlineWrites = 10
	// offlineShare is the fraction of a queue's random episodes that begin with offline consumers.
	offlineShare = 0.3
)

// crashWithBacklog crashes all nodes while the consumers are offline.
func (d *episodeDraft) crashWithBacklog() {
	d.require(d.HasQueue, "the workload queue")
	crashed := d.inject(nil, d.crash+":"+d.widestRole())
	crashed.Offline = true
	d.now += briefDowntime
	d.heal(crashed)
	d.waits += backlogTime
}

// AddOfflineConsumers sets harness.Strike.Offline in the first step of some episodes of a plan. It
// skips a step that awaits a state, which could pass while the backlog grows.
func AddOfflineConsumers(plan *harness.Plan) {
	for i := range plan.Strikes {
		s := &plan.Strikes[i]
		isFirst := i == 0 || plan.Strikes[i-1].Episode != s.Episode
		s.Offline = isFirst && s.When == nil && Even(plan.Seed, fmt.Sprint("offline ", s.Episode)) < offlineShare
	}
}

// disconnectConsumers implements harness.Strike.Offline. It returns when the backlog is complete.
func (e *episode) disconnectConsumers(runCtx, ctx context.Context, s *episodeStep) {
	if !s.planned.Offline || e.stage.DisconnectConsumers == nil {
		return
	}
	reconnect := e.stage.DisconnectConsumers(ctx)
	e.running.Go(func() {
		if s.healDue.await(runCtx) && s.injected.hasFired() && s.healed.await(runCtx) {
			e.awaitWrites(runCtx, offlineWrites)
		}
		reconnect()
	})
}

// awaitWrites waits for a number of further acknowledgements. A full queue gives none.
func (e *episode) awaitWrites(ctx context.Context, count int64) {
	wanted := e.stage.Writes() + count
	for began := time.Now(); e.stage.Writes() < wanted && time.Since(began) < e.nemesis.servers.stateTimeout(); {
		if !harness.Sleep(ctx, statePollInterval) {
			return
		}
	}
}

// awaitDelivery lets a stall of a queue's deliveries last long enough to be proven. The next fault, or the
// end of the load, would hide it.
func (r *runner) awaitDelivery(ctx context.Context) {
	if r.stage.AwaitDelivery != nil {
		r.stage.AwaitDelivery(ctx, r.nemesis.servers.recoveryTimeout())
	}
}

// holdDelivery precedes an injection that stops nodes at once.
func (e *episode) holdDelivery(ctx context.Context, s *episodeStep) {
	if s.kind.Downs && s.spec.diskStep == "" && e.stage.HoldDelivery != nil {
		e.stage.HoldDelivery(ctx)
	}
}
