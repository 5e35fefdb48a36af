package harness

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/waits"
)

const (
	recoveryPollInterval = 200 * time.Millisecond
	// stuckGracePeriod is how long a replication group must lack a leader, or exclude a member,
	// before the simulated operator intervenes. If the leader still rejects a member for this long
	// afterwards, that state is accepted as final.
	stuckGracePeriod = 5 * time.Second
	// repeatSetupTimeout limits a repeated call of Workload.Setup.
	repeatSetupTimeout = 20 * time.Second
)

// runRecovery waits until every replication group is healthy, and records the outcome. It then runs
// the probes (a test write to each partition), and records the leader of each partition.
//
// A group is healthy when its leader is serving and all other members have caught up. If a group
// cannot recover on its own, the operator intervenes once: see repairStuckGroups.
func (r *run) runRecovery(ctx context.Context) error {
	if err := r.checkAdmission(); err != nil { // after a load that was shorter than its timeout
		return err
	}
	g, ok := Can[Groups](r.test.Cluster)
	if !ok {
		if err := r.restartExited(ctx); err != nil {
			return err
		}
		r.result.Recovered = true // the state is unknown; the probes and final reads will show any failure
		if err := r.recordRecovery("not measured: the cluster does not report its state"); err != nil {
			return err
		}
		return r.runFinalWrites(ctx)
	}
	m := r.healthMonitor(g)
	if err := r.awaitHealthy(ctx, m); err != nil || ctx.Err() != nil {
		return err
	}
	if r.result.Recovered {
		r.repeatSetup(ctx)
	}
	if err := r.runFinalWrites(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	if r.result.Recovered { // wait for the followers to replicate those writes
		if err := r.awaitHealthy(ctx, m); err != nil || ctx.Err() != nil {
			return err
		}
	}
	return r.recordLeaders(ctx, g)
}

// healthMonitor returns the monitor that all waits for the recovery share.
func (r *run) healthMonitor(g Groups) *healthMonitor {
	if r.health == nil {
		r.health = r.newHealthMonitor(g)
	}
	return r.health
}

// awaitHealthy waits until the groups are healthy. It records every failure in the history, but
// only the first success.
func (r *run) awaitHealthy(ctx context.Context, m *healthMonitor) error {
	elapsed, err := r.pollUntilHealthy(ctx, m)
	if err != nil || ctx.Err() != nil {
		return err
	}
	if err := r.checkCatchUpIsReported(m); err != nil {
		return err
	}
	first := !r.result.Recovered
	for _, p := range m.problems {
		if err := r.recordNote(p.toNote()); err != nil {
			return err
		}
	}
	r.result.Recovered, r.result.Unwell = len(m.problems) == 0, m.describe()
	switch {
	case !r.result.Recovered:
		op := histories.NewNote(histories.NoteRecovery)
		op.Err = fmt.Sprintf("not healthy after %v: %s", elapsed.Round(time.Second), r.result.Unwell)
		return r.recordNote(op)
	case first:
		return r.recordRecovery(fmt.Sprintf("healthy after %v", elapsed.Round(time.Millisecond)))
	}
	return nil
}

// pollUntilHealthy polls the groups until they are healthy, only permanent problems remain, the
// recovery times out, or the run is interrupted. It returns the elapsed time, not counting restarts.
func (r *run) pollUntilHealthy(ctx context.Context, m *healthMonitor) (time.Duration, error) {
	ctx, end := waits.Begin(ctx, "the cluster to recover")
	defer end()
	start := time.Now().Add(-r.recoveryWait)
	for {
		restarting := time.Now()
		if err := r.restartExited(ctx); err != nil {
			return 0, err
		}
		start = start.Add(time.Since(restarting))
		if err := m.poll(ctx); err != nil {
			if ctx.Err() != nil {
				err = nil
			}
			return 0, err
		}
		elapsed := time.Since(start)
		mayRecover := slices.ContainsFunc(m.problems, func(p healthProblem) bool {
			return r.mayResolve(&p, m.cluster.Groups()[p.group])
		})
		if !mayRecover || elapsed >= r.test.Recovery {
			return elapsed, nil
		}
		waits.Explain(ctx, m.describe())
		if err := r.repairStuckGroups(ctx, m); err != nil {
			return elapsed, err
		}
		if !Sleep(ctx, recoveryPollInterval) {
			return elapsed, nil
		}
	}
}

// recordRecovery records a successful recovery.
func (r *run) recordRecovery(description string) error {
	op := histories.NewNote(histories.NoteRecovery)
	op.Effect = description
	return r.recordNote(op)
}

// repeatSetup calls Workload.Setup again if any fault was injected. A group that lost all its
// disks, one after another, may have lost its topics. The final reads need those topics to exist in
// order to show which messages were lost.
func (r *run) repeatSetup(ctx context.Context) {
	if len(histories.EventsOf(r.nemesisOps()).Strikes) == 0 {
		return
	}
	ctx, end := waits.Begin(ctx, "the workload to be set up again")
	defer end()
	ctx, cancel := context.WithTimeout(ctx, repeatSetupTimeout)
	defer cancel()
	if err := r.test.Workload.Setup(ctx, r.test.Cluster); err != nil {
		// This is not a harness error: the final reads will show any missing data.
		r.test.Logger.Warn("setting up the workload again after the recovery", "err", err)
	}
}

// recordLeaders records the leader of each partition that has a final read.
func (r *run) recordLeaders(ctx context.Context, g Groups) error {
	groups := g.Groups()
	leaders := make([]NodeID, len(groups))
	for i, members := range groups {
		states, err := States(ctx, g, i, members)
		if err != nil {
			return err
		}
		if leader, ok := LeaderOf(states); ok {
			leaders[i] = leader.Node
		}
	}
	partitioned, ok := Can[Partitioned](r.test.Cluster)
	var partitions map[int32]Partition
	if ok {
		var err error
		if partitions, err = partitioned.Partitions(ctx); err != nil {
			return err
		}
	}
	recorded := make(map[int32]bool)
	for _, read := range slices.Concat(r.test.Workload.Finals(r.test.Cluster)...) {
		part := read.Op.Part
		leader := leaders[histories.GroupOf(part, len(groups))]
		if ok {
			leader = partitions[part].Leader
		}
		if recorded[part] || leader == "" {
			continue
		}
		recorded[part] = true
		op := histories.NewNote(histories.NoteLeader, string(leader))
		op.Part = part
		if err := r.recordNote(op); err != nil {
			return err
		}
	}
	return nil
}
