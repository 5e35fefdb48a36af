package controller

import (
	"slices"

	"github.com/google/uuid"
)

// mostDeleted is how many deleted topics a cluster remembers. A broker that has missed more keeps
// the files of some of them.
const mostDeleted = 1000

// delete removes a topic, and remembers it. The list is replaced, because older clusters share it.
func (c *Cluster) delete(topic uuid.UUID) {
	delete(c.Topics, topic)
	c.Deleted = append(slices.Clone(c.Deleted[max(0, len(c.Deleted)-mostDeleted+1):]), topic)
}

// Knows reports whether a partition exists, or its topic was deleted. Otherwise the controllers may
// have lost it, and a replica may have the only copy of its messages.
func (c *Cluster) Knows(topic uuid.UUID, partition int32) bool {
	if t := c.Topics[topic]; t != nil {
		return int(partition) < len(t.Partitions)
	}
	return slices.Contains(c.Deleted, topic)
}
