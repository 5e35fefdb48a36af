package reference

import (
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/kafkaclient"
	"github.com/assay-project/assay/harness/target/reference/promise"
)

// timeouts returns how long the cluster takes to detect a failed leader (Election) and a lagging
// follower (Lag), for target.Target.Timeouts.
func timeouts(c target.Config) harness.Timeouts {
	cfg, _ := promise.Parse(c.Mode, c.Nodes, c.Options) // Promise reports the error
	switch {
	case cfg.Mode == promise.DLedger:
		// A follower checks for heartbeats at random intervals of one to two timeouts, so it notices
		// a failure after one to three. The faster follower starts the election.
		return harness.Timeouts{Election: cfg.Heartbeat * 5 / 2}
	case cfg.Mode == promise.ISR: // includes failover=controller
		return harness.Timeouts{Election: cfg.Session, Lag: cfg.Lag}
	case cfg.Replication == promise.Sync:
		return harness.Timeouts{Lag: cfg.Timeout}
	}
	return harness.Timeouts{}
}

// shortestSendTimeout returns how long the workload's least patient producer waits for replication.
func shortestSendTimeout(c target.Config) time.Duration {
	hurry, err := time.ParseDuration(c.Options["hurry"])
	if err != nil { // "never", or a workload without that option
		return kafkaclient.DefaultTimeout
	}
	return kafkaclient.SendTimeout(hurry)
}
