package orders

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/cluster"
)

func TestEachOrderIsBilled(t *testing.T) {
	c := cluster.Start(t, cluster.Nodes(3), cluster.Mode("isr"))
	_ = Place(t.Context(), c.Brokers(), "order-1", "order-2", "order-3")
	c.Kill(c.Leader("orders", 0))
	crash := errors.New("the first charge fails")
	go Bill(t.Context(), c.Brokers(), func(id string) (err error) {
		if err, crash = crash, nil; err == nil {
			c.Ledger().Handled(id)
		}
		return err
	})
	c.Ledger().MustBeProcessed(t)
}

func TestProducerRetriesRejectedOrders(t *testing.T) {
	c := cluster.Start(t)
	c.Fail("Produce", kerr.NotLeaderForPartition, 3)
	_ = Place(t.Context(), c.Brokers(), "order-1")
	c.Ledger().MustBeStored(t)
}
