package partitions

import (
	"context"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/availability"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// AvailabilityChecker returns a checker that detects stalls (long periods without an acknowledged
// write) in a workload that has no send ops. Ops of type f, such as put, must write unique values,
// and are treated as sends. t holds the configuration's guarantees.
func AvailabilityChecker(t contract.Terms, f string) checker.Checker {
	cfg := availabilityConfig(t)
	// Disable the tighter limits for follower and leader failures. They assume that the responding
	// node is the leader, but here any node may respond.
	cfg.Follower, cfg.Leader, cfg.Serves = 0, 0, false
	return stallChecker{availability.New(cfg), f}
}

// DeliveryStallChecker returns a checker that detects long periods in which a queue delivers nothing.
func DeliveryStallChecker(t contract.Terms) checker.Checker {
	return availability.DeliveryChecker{Config: availabilityConfig(t), Guarantee: t.Queue}
}

// stallChecker adapts the availability checker by presenting a workload's writes as sends.
type stallChecker struct {
	checker.Checker
	writeFunction string
}

// Check implements checker.Checker.
func (s stallChecker) Check(ctx context.Context, h histories.Reader) checker.Result {
	res := s.Checker.Check(ctx, recorded.Of(h).WritesAsSends(s.writeFunction))
	// The view has no polls, so the test writes made after the recovery always appear
	// unread. The workload's own checker detects whether they were lost.
	res.Anomalies = slices.DeleteFunc(res.Anomalies, func(a checker.Anomaly) bool { return a.Class == checker.Unseen })
	delete(res.Figures, string(checker.Unseen))
	if len(res.Anomalies) == 0 && res.Reason == "" {
		res.Verdict = checker.Valid
	}
	terms := []string{histories.Send, s.writeFunction}
	if s.writeFunction == histories.Enqueue {
		terms = append(terms, "partition 0", "the queue")
	}
	reword := strings.NewReplacer(terms...).Replace
	res.Reason = reword(res.Reason)
	for i := range res.Anomalies {
		res.Anomalies[i].Explanation = reword(res.Anomalies[i].Explanation)
	}
	return res
}
