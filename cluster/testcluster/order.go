package testcluster

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
)

// sender identifies a producer by its connection or, if conn is nil, by its producer ID.
type sender struct {
	conn     net.Conn
	producer int64
}

// Ordered is like Stored, but also fails if a partition has a producer's messages in another order
// than they were first sent. If the test reports handled messages, it waits for those too, and each
// group must handle the messages of one key in log order. Duplicates are ignored.
func (c *Cluster) Ordered(ctx context.Context, scope Scope) Verdict {
	v := c.Stored(ctx, scope)
	if v.OK && c.ledger.reporting() {
		v = c.Processed(ctx, scope)
	}
	if !v.OK {
		return v
	}
	var reordered map[*message]string
	return c.inspect(c.readLogs(ctx, scope.Topics), scope, "out of order", func(k *check, m *message) {
		if reordered == nil {
			reordered = k.reordered()
		}
		if why := reordered[m]; why != "" {
			k.failAt(m, k.recordsOf(m)[0], why)
		}
	})
}

// stream is a sequence of messages that must stay in order: a sender's, or one key's in a group.
type stream struct {
	partition
	sender sender
	group  string
	key    uint64
}

// reordered explains each message that was sent or handled before one with a lower offset.
func (k *check) reordered() map[*message]string {
	type entry struct {
		m  *message
		at place
		n  int // when it was sent or handled
	}
	var log []entry
	for _, m := range k.due {
		if all := k.recordsOf(m); len(all) > 0 && k.attempts(m)[0] == m {
			log = append(log, entry{m: m, at: all[0]})
		}
	}
	slices.SortStableFunc(log, func(a, b entry) int { return cmp.Compare(a.at.offset, b.at.offset) })
	found, latest := map[*message]string{}, map[stream]entry{}
	for _, e := range log {
		follow := func(s stream, when moment, action string) {
			before := latest[s]
			if when.n > before.n {
				latest[s] = entry{e.m, e.at, when.n}
				return
			}
			why := fmt.Sprintf("it is stored after %s (offset %d), but %s it first, at %s",
				before.m.name, before.at.offset, action, k.when(when))
			found[e.m] = max(found[e.m], why) // independent of map order
		}
		for from := range e.m.senders {
			follow(stream{partition: e.at.partition, sender: from}, e.m.sent, "its producer sent")
		}
		for group, reports := range k.reportsByGroup(e.m) {
			follow(stream{partition: e.at.partition, group: group, key: e.m.key}, reports[0].moment, handler(group)+" handled")
		}
	}
	return found
}
