package harness

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/assay-project/assay/histories"
)

// Test describes one run. Cluster, Workload, Recorder, Time, Rate and Clients are required.
type Test struct {
	// Seed determines every random choice of the load (the clients' ops). The faults are seeded by
	// the plan of the Nemesis.
	Seed     uint64
	Cluster  Cluster // started and stopped by Run
	Workload Workload
	Nemesis  Nemesis // nil: no faults
	// Closing injects the closing crash: see Plan.Closing. It may be nil.
	Closing Nemesis
	// DeposedReads is Plan.DeposedReads. It needs a Prober.
	DeposedReads bool
	// FinalShutdown is Plan.FinalShutdown.
	FinalShutdown bool
	// Time is how long load and faults last, without set-up, recovery and final reads. The load
	// continues if the faults take longer than planned: see Stage.HoldLoad.
	Time    time.Duration
	Rate    float64 // ops per second, sends and reads together
	Clients int     // the number of concurrent clients
	// Standby is the number of additional clients that get some ops during faults, so that every
	// node still gets requests. In an open loop, they do not raise Rate.
	Standby int
	// Windows are the periods in which operations start. Empty: the whole load phase.
	Windows []Window
	// Quiet makes the clients send one request at a time in every other second. See Plan.Quiet. Without it,
	// they do so only during Control.
	Quiet   bool
	Control time.Duration
	// Recovery is the timeout for the recovery after the faults. 0 means DefaultRecovery plus the
	// StartTime of a Deployment.
	Recovery time.Duration
	// Settle is how long a final read of a partition, or a scan of one replica, waits for a node to
	// expose an offset that is known to be committed: a follower's high watermark may lag by
	// seconds. 0: the first response is final.
	Settle time.Duration
	// CommittedScans means that scans return committed entries only. Otherwise Stage.Scan reads each
	// replica twice, to detect a truncation during the read.
	CommittedScans bool
	// Scans enables Stage.Scan and Stage.Reread in a simulation. See Plan.Scans.
	Scans bool
	// OpTimeout is the timeout of an op under load. 0 means DefaultOpTimeout.
	OpTimeout time.Duration
	// Divergence reports whether the configuration allows a leader to still reject one of the
	// group's replicas after the run. nemesis has the faults so far. nil: never.
	Divergence func(nemesis histories.Reader, group int) bool
	// Unsafe reports whether a group may have lost so much data that no promotion can be safe
	// again. Only then does the operator force a promotion in a leaderless group. nemesis has the
	// faults so far. nil: never.
	Unsafe func(nemesis histories.Reader, group int) bool
	// Quorum is the number of members without which a group can neither elect a leader nor commit. The run
	// does not wait for a group in which fewer are left after exits. 0 means that one may be enough.
	Quorum int
	// Owed returns how long a partition should have been available between from and until,
	// excluding the periods in which faults justify an outage. Both times are relative to the start
	// of Run, and nemesis holds the faults so far. If Owed is nil, the Nemesis is not informed of
	// unjustified outages.
	Owed func(nemesis histories.Reader, part int32, from, until time.Duration) time.Duration
	// RunnableThreadsPerCPU measures the load of the machine, so that the history records when it was
	// overloaded. It is nil if the cluster's speed does not depend on that load.
	RunnableThreadsPerCPU func() float64
	// Recorder gets every op. Its clock should start with Run.
	Recorder *histories.Recorder
	Logger   *slog.Logger // nil: no log
	// OnStart is called once the cluster has started. An error ends the run. It may be nil.
	OnStart func(Cluster) error
	// OnWait gets a line about each long wait, such as for a start or the recovery. It is called
	// from one goroutine. nil: waits are not reported.
	OnWait func(line string)
	// Enough ends load and faults early when it is closed. Recovery and final reads follow as usual.
	// nil: never.
	Enough <-chan struct{}
}

// Default values of Test fields.
const (
	DefaultRecovery  = 60 * time.Second
	DefaultOpTimeout = 5 * time.Second
)

// Fixed timeouts and polling intervals.
const (
	setupTimeout      = 5 * time.Minute  // Cluster.Start, which may build images, and Workload.Setup
	stopTimeout       = time.Minute      // Cluster.Stop
	healTimeout       = 2 * time.Minute  // the nemesis, after the load or after ctx ended
	finalTimeout      = 30 * time.Second // one final read or scan, with retries
	probeTimeout      = 30 * time.Second // all probes together, with retries
	cancelGrace       = time.Second      // an op, after its context ended
	actorPollInterval = 100 * time.Millisecond
	wakeInterval      = time.Second // the longest wait of the load between checks for its end
)

// ErrTest is wrapped by errors about a Test that cannot be run.
var ErrTest = errors.New("the test cannot be run")

// validate checks t and fills in defaults.
func (t *Test) validate() error {
	switch {
	case t.Cluster == nil || t.Workload == nil || t.Recorder == nil:
		return fmt.Errorf("%w: it needs a cluster, a workload and a recorder", ErrTest)
	case t.Time <= 0:
		return fmt.Errorf("%w: invalid time %v (want more than 0)", ErrTest, t.Time)
	case !(t.Rate > 0 && t.Rate <= 1e6): // also rejects NaN
		return fmt.Errorf("%w: invalid rate %v (want more than 0 and at most 1000000 ops per second)", ErrTest, t.Rate)
	case t.Clients <= 0 || t.Clients > 10_000:
		return fmt.Errorf("%w: invalid number of clients %d (want 1 to 10000)", ErrTest, t.Clients)
	case t.Standby < 0 || t.Standby > 10_000:
		return fmt.Errorf("%w: invalid number of standby clients %d (want 0 to 10000)", ErrTest, t.Standby)
	case t.Recovery < 0 || t.OpTimeout < 0 || t.Settle < 0:
		return fmt.Errorf("%w: a negative duration", ErrTest)
	case len(t.Cluster.Nodes()) == 0:
		return fmt.Errorf("%w: its cluster has no nodes", ErrTest)
	}
	t.Recovery, t.OpTimeout = cmp.Or(t.Recovery, DefaultRecovery+StartTimeOf(t.Cluster)), cmp.Or(t.OpTimeout, DefaultOpTimeout)
	if t.Logger == nil {
		t.Logger = slog.New(slog.DiscardHandler)
	}
	if _, err := functionsByName(t.Workload); err != nil {
		return fmt.Errorf("%w: %w", ErrTest, err)
	}
	for _, n := range []Nemesis{t.Nemesis, t.Closing} {
		if n == nil {
			continue
		}
		if err := n.Supports(t.Cluster); err != nil {
			return fmt.Errorf("%w: %w", ErrTest, err)
		}
	}
	return nil
}

// Execution summarises a run. It is not a verdict: see checker/judge.
type Execution struct {
	Ops histories.OpCounts // the ops of the load phase
	// Interrupted means that ctx ended the run early. The remaining phases were
	// skipped, so the recovery and the final reads may be missing or incomplete.
	Interrupted bool
	// Recovered: the cluster recovered within the time limit. If not, Unwell says why.
	Recovered bool
	Unwell    string
	// Took is the time of the whole run. Inside a synctest bubble it is virtual.
	Took time.Duration
	// Leftover describes cluster resources that could not be stopped or removed after the run, if
	// any. It does not affect the verdict, because the history was already complete.
	Leftover string
}
