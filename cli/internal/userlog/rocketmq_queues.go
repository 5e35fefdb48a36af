package userlog

import (
	"slices"
	"strings"

	"github.com/assay-project/assay/cli/internal/userlog/internal/table"
)

// This file makes RocketMQ's queues (its partitions) comparable between the producer and consumer
// logs. Each broker numbers its queues from 0, so a queue number alone may be ambiguous.

// isRetry reports whether a read came from a retry topic. It is a redelivery, and has no position
// in the original queue.
func (r *record) isRetry() bool { return r.origin.partition == table.RetryQueue }

// alignQueues makes queues comparable when only some rows name their broker. With one broker, the
// number identifies a queue. With several, the number alone identifies none.
func (c *checkPass) alignQueues() {
	all := slices.Concat(c.sent.origins, c.read.origins)
	brokers := make(map[string]bool)
	var qualified []*origin
	for _, o := range all {
		if broker, _, ok := strings.Cut(o.partition, table.QueueSeparator); ok && o.file.table.HasQualifiedQueues() {
			brokers[broker], qualified = true, append(qualified, o)
		}
	}
	switch {
	case len(brokers) == 1:
		for _, o := range qualified {
			_, o.partition, _ = strings.Cut(o.partition, table.QueueSeparator)
		}
	case len(brokers) > 1:
		for _, o := range all {
			if isNumber([]byte(o.partition)) {
				o.partition, o.multiBroker = "", true
			}
		}
	}
}
