package txn

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Claim is a producer's statement that it writes within a transaction.
type Claim struct {
	TransactionalID string
	Producer        Producer
	Add             bool // protocol version 2: the write adds its partitions to the transaction
}

// Verify asks the claim's coordinator, on any node, whether partitions are part of the ongoing
// transaction (KIP-890). It returns Kafka's error for each: TRANSACTION_ABORTABLE if the partition
// was not added, and a retriable one if the coordinator is unavailable.
func (c *Coordinator) Verify(ctx context.Context, claim Claim, partitions []Partition) []error {
	if err := checkID(claim.TransactionalID); err != nil || !claim.Add && !c.cfg.Options.Verify {
		return repeated(err, len(partitions))
	}
	if len(partitions) > maxPartitions {
		return repeated(errTooLarge, len(partitions))
	}
	node, err := coordinatorOf(claim.TransactionalID, c.coordinators(ctx))
	if err != nil {
		return repeated(err, len(partitions))
	}
	k := &call{node: node, request: request{kind: MsgVerify, claim: claim, partitions: partitions}}
	c.callAll(ctx, k)
	for i, err := range k.results {
		if code(err) == kerr.RequestTimedOut.Code {
			k.results[i] = reject(kerr.CoordinatorNotAvailable, "the transaction coordinator, node %d, did not respond", node)
		}
	}
	return k.results
}

// verify is the coordinator's side of Verify.
func (c *Coordinator) verify(ctx context.Context, claim Claim, partitions []Partition) []error {
	// A partition that this node does not know yet could later be taken for a deleted one, and miss
	// its marker.
	if claim.Add && slices.ContainsFunc(partitions, func(p Partition) bool { return !c.exists(p) }) {
		return repeated(kerr.UnknownTopicOrPartition, len(partitions))
	}
	errs := make([]error, len(partitions))
	err := c.update(ctx, claim.TransactionalID, func(t *state) error {
		if claim.Add {
			return t.add(claim.Producer, partitions)
		}
		for i, p := range partitions {
			if !t.includes(p) {
				errs[i] = kerr.TransactionAbortable
			}
		}
		return t.authorize(claim.Producer)
	})
	if err != nil {
		return repeated(err, len(partitions))
	}
	return errs
}

func repeated(err error, count int) []error { return slices.Repeat([]error{err}, count) }
