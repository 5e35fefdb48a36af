package queue

import (
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/internal/partitions"
)

// Judging returns the rules for checking a history of the workload.
func Judging(t contract.Terms) judge.Rules {
	stalls := partitions.DeliveryStallChecker(t)
	return judge.Rules{
		Checkers: []checker.Checker{
			deliveryChecker{t.Queue, stalls},
			partitions.AvailabilityChecker(t, histories.Enqueue),
			stalls,
			order.QueueChecker{Guarantee: t.Queue},
		},
		Evidence: judge.Evidence{
			Load:         []string{histories.Enqueue, histories.Dequeue},
			Acknowledged: []string{histories.Enqueue}, Answered: []string{histories.Dequeue},
		},
	}
}
