package controller

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/internal/task"
)

// balanceGap is the time between two checks for partitions without their preferred leader: the
// default of Kafka's leader.imbalance.check.interval.seconds.
const balanceGap = 5 * time.Minute

// balances gives preferred leaders their partitions back. After a restart of all nodes the first
// one that was up leads everything.
func (c *Controller) balances() {
	for range task.Ticks(c.ctx, nil, balanceGap) {
		if c.Leadership().Ready {
			c.balance()
		}
	}
}

func (c *Controller) balance() {
	cluster, _ := c.Cluster()
	var elections []Command
	for _, t := range cluster.Sorted() {
		for i, p := range t.Partitions {
			if p.Leader >= 0 && p.Leader != p.Replicas[0] {
				elections = append(elections, Command{Elect: &Election{Topic: t.ID, Partition: int32(i)}})
			}
		}
	}
	c.doAll(elections, kerr.PreferredLeaderNotAvailable, kerr.ElectionNotNeeded, kerr.UnknownTopicOrPartition)
}
