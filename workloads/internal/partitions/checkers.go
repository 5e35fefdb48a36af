package partitions

import (
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/availability"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/linear"
	"github.com/assay-project/assay/checker/lookups"
	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/checker/replicas"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// StallBudget is how long a partition may acknowledge no writes before that counts as a stall.
// Periods in which faults justify an outage are not counted.
const StallBudget = 10 * time.Second

// failoverMargin is the outage allowed in addition to the configuration's failover time. With
// typical timeouts, their sum is less than StallBudget.
const failoverMargin = 7 * time.Second

// These margins cover delays beyond the configured timeouts: controller elections, slow disks, and
// leader discovery by clients. In simulations, the reference broker needed less than a second.
const followerMargin, leaderMargin = 2 * time.Second, 4 * time.Second

// unlimitedBudget is a budget that no run exceeds.
const unlimitedBudget = 48 * time.Hour

// CheckerRules returns the checkers for a history, and the ops that must have succeeded for the run
// to be conclusive. t holds the configuration's guarantees.
func CheckerRules(t contract.Terms) judge.Rules {
	return judge.Rules{
		Checkers: []checker.Checker{
			delivery.New(),
			&order.Checker{SequentialReads: t.SequentialReads},
			replicas.New(replicas.Config{Copies: t.Copies, CommittedScans: t.CommittedScans, LaggingScans: t.LocalScans}),
			availability.New(availabilityConfig(t)),
			lookups.New(lookups.Config{OneLeader: t.OneLeader, Fresh: t.Linear, StableLeader: t.StableLeader, Removes: t.Removes}),
			// The slowest checker comes last.
			linear.New(linear.Config{ReadsUnderLoad: t.LinearReads, Counts: t.Linear, StableLeader: t.StableLeader}),
		},
		Evidence: judge.Evidence{
			Load:         []string{histories.Send, histories.Poll},
			Acknowledged: []string{histories.Send}, Answered: []string{histories.Poll}, Spread: true,
		},
	}
}

// availabilityConfig returns the limits on how long a partition may be unavailable. They depend on
// the configuration's failover time, t.Replaces.
func availabilityConfig(t contract.Terms) availability.Config {
	cfg := availability.Config{
		Budget: max(StallBudget, t.Replaces+failoverMargin),
		Exempt: allowedOutages(t),
		Serves: t.AckersServe,
	}
	switch {
	case t.NoAcks:
		cfg.Budget = unlimitedBudget // with acks=0, missing acknowledgements do not indicate a stall
	case t.Replaces > 0:
		// A leader detects a failed follower up to half a timeout late, and may then contact a
		// controller that is also down. A single send may hang for a whole op timeout.
		cfg.Follower = max(2*t.Replaces+followerMargin, harness.DefaultOpTimeout)
		cfg.Leader = t.Replaces + leaderMargin
	}
	return cfg
}

// allowedOutages returns a function that lists the periods in which a partition may be unavailable.
func allowedOutages(t contract.Terms) func(part int32) []availability.Span {
	if t.Silence == nil {
		return nil
	}
	return func(part int32) []availability.Span {
		var all []availability.Span
		for _, s := range t.Silence(part) {
			all = append(all, availability.Span{From: s.From, Until: s.Until})
		}
		return all
	}
}
