package nemesis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// This file runs the episodes of a plan one after another. An episode is an ordered group of fault
// injections (steps), and the cluster must recover from it before the next one starts. The load
// (the clients' traffic) continues throughout. episode.go runs a single episode.

const (
	statePollInterval = 100 * time.Millisecond
	// maxOverrun is how long the last episode may continue beyond harness.Plan.TimeLimit.
	maxOverrun = 5 * time.Second
	// finalLoadDuration is how long the load continues after the last recovery of a plan without a
	// limit.
	finalLoadDuration = time.Second
)

// Servers describes the system under test to the episode runner.
type Servers struct {
	Timeouts harness.Timeouts         // determine how long a step waits for a state
	LogFile  func(node string) string // the path of a node's log; nil: logs are not available
}

// SetServers describes the system under test. Call it before Run.
func (n *Nemesis) SetServers(s Servers) { n.servers = s }

// KeepLoad lets the load run for its full time after the last episode or the script. Call it before
// Run.
func (n *Nemesis) KeepLoad() { n.keepLoad = true }

// stateTimeout is the default of harness.When.Within.
func (s Servers) stateTimeout() time.Duration {
	return 6*time.Second + max(s.Timeouts.Election, s.Timeouts.Lag)*3/2
}

// recoveryTimeout is how long the cluster gets to recover from an episode.
func (s Servers) recoveryTimeout() time.Duration { return 15*time.Second + s.stateTimeout() }

// runEpisodes runs an episodic plan. It returns only harness errors.
func (r *runner) runEpisodes(ctx context.Context) (err error) {
	defer harness.Guard("running an episode", &err)
	limit, deadlineCtx := r.nemesis.plan.TimeLimit, ctx
	if limit > 0 {
		var cancel func()
		deadlineCtx, cancel = context.WithDeadlineCause(ctx, r.stage.Start.Add(limit+maxOverrun), errTimeOver)
		defer cancel()
	}
	if control := r.nemesis.plan.Control; control > 0 && !harness.Sleep(ctx, control) {
		return nil
	}
	logs := newLogWatcher(r.nemesis.servers.LogFile, r.stage.Cluster.Nodes())
	episodes := r.newEpisodes(logs)
	for i, e := range episodes {
		r.awaitDelivery(deadlineCtx)
		if i > 0 && limit > 0 && time.Since(r.stage.Start)+min(e.length(), maxOverrun) > limit {
			return nil
		}
		if i > 0 {
			r.scan(ctx)
		}
		if err := e.run(ctx, deadlineCtx); err != nil || ctx.Err() != nil {
			return err
		}
		if err := e.finishHeals(ctx); err != nil {
			return err
		}
		if limit > 0 && time.Since(r.stage.Start) >= limit {
			return nil
		}
		unhealthy := e.unhealthy
		if unhealthy == nil {
			unhealthy = r.awaitRecovery(deadlineCtx)
		}
		if deadlineCtx.Err() != nil {
			return nil
		}
		if unhealthy != nil {
			return r.halt(e, unhealthy, episodes[i+1:])
		}
	}
	if limit == 0 && harness.Sleep(ctx, finalLoadDuration) && !r.nemesis.keepLoad {
		r.awaitDelivery(ctx)
		r.endLoad()
	}
	return nil
}

func (r *runner) endLoad() {
	if r.stage.EndLoad != nil {
		r.stage.EndLoad()
	}
}

// halt ends the load after a failed recovery. Another fault would mask the outage: it could end it,
// or the checkers would accept it as a consequence of that fault.
func (r *runner) halt(last *episode, unhealthy error, remaining []*episode) error {
	defer r.endLoad()
	note := histories.NewNote(histories.NoteFaultsHalted)
	waited := fmt.Sprint(" within ", r.nemesis.servers.recoveryTimeout())
	if errors.Is(unhealthy, harness.ErrNodeExited) {
		waited = ""
	}
	note.Err = fmt.Sprintf("the cluster did not recover from episode %d%s: %v", last.number, waited, unhealthy)
	_, err := r.stage.Record(note)
	if r.nemesis.plan.TimeLimit > 0 { // a time-limited plan need not run all its episodes
		return err
	}
	for _, e := range remaining {
		err = cmp.Or(err, e.recordOutcome(fmt.Errorf("the cluster did not recover from episode %d", last.number)))
	}
	return err
}
