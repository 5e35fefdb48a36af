package testcluster

import (
	"hash/maphash"
	"slices"
	"time"
)

// This file gives the ledger's view of each message as data, for a caller that observes a program's
// output and does its own waiting. It needs Config.ID.

// DeliveryState says how far a program has come with a message.
type DeliveryState int

// The states of a message.
const (
	Pending   DeliveryState = iota // not handled, but a consumer can still get it
	Handled                        // reported at least once
	Unhandled                      // not handled, although its consumer groups have committed past it
	Aborted                        // sent only in an aborted transaction, so it must not be handled
)

// Delivery is the progress of one message.
type Delivery struct {
	State     DeliveryState
	Committed bool // its consumer groups have committed past it
	Reports   int
}

// DeliveryHistory is what happened to one message. Times count from Started.
type DeliveryHistory struct {
	Acknowledged time.Duration
	Fetched      []time.Duration
	Reported     []time.Duration
	// Committed is the first commit past the message since its last fetch, or else the first of all.
	// It is 0 if there is none.
	Committed time.Duration
	// FirstCommit is true if the partition had no committed offset before that.
	FirstCommit bool
}

// Started returns the time from which the ledger counts.
func (c *Cluster) Started() time.Time { return c.ledger.start }

// SetHandled sets the number of reports for a message. Unlike Handled, it can also withdraw reports.
func (c *Cluster) SetHandled(topic, id string, times int) {
	l := c.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	hash := maphash.String(l.seed, id)
	reports := l.handled[hash]
	for len(reports) < times {
		reports = append(reports, report{Scope{Topics: []string{topic}}, shortened(id), l.now()})
	}
	l.reports, l.handled[hash] = true, reports[:times]
}

// Deliveries returns the progress of a topic's messages with the given IDs. It reads no logs, so the
// offsets of a transaction count only once its producer has learned that it committed.
func (c *Cluster) Deliveries(topic string, ids []string) []Delivery {
	all := make([]Delivery, len(ids))
	c.eachAcknowledged(topic, ids, func(k *check, i int, m *message) {
		d := Delivery{Committed: k.consumed(m), Reports: len(k.handled[m.ids[0]])}
		switch {
		case !k.isDue(m) && k.outcomes[m.lastTxn] == txnAborted:
			d.State = Aborted
		case d.Reports > 0:
			d.State = Handled
		case d.Committed && k.isDue(m) && !k.forwarded(m):
			d.State = Unhandled
		}
		all[i] = d
	})
	return all
}

// DeliveryHistories is like Deliveries, but returns what happened when.
func (c *Cluster) DeliveryHistories(topic string, ids []string) []DeliveryHistory {
	all := make([]DeliveryHistory, len(ids))
	c.eachAcknowledged(topic, ids, func(k *check, i int, m *message) {
		s, h := m.acks[0], &all[i]
		h.Acknowledged = s.acked.at
		lastFetch := m.sent
		for _, fetch := range append([]moment{s.read}, s.rereads...) {
			if fetch.n > 0 {
				h.Fetched, lastFetch = append(h.Fetched, fetch.at), fetch
			}
		}
		for _, r := range k.handled[m.ids[0]] {
			h.Reported = append(h.Reported, r.at)
		}
		for _, group := range k.subscribers(topic) {
			commit, found := k.firstBeyond(group, s, lastFetch)
			if !found {
				commit, found = k.firstBeyond(group, s, m.sent)
			}
			if found && commit.txn != nil {
				commit.at = commit.txn.ended.at
			}
			if found && commit.at > h.Committed {
				h.Committed, h.FirstCommit = commit.at, commit.n == k.commitsOf(group, s.partition)[0].n
			}
		}
	})
	return all
}

// eachAcknowledged calls f, under the ledger's lock, for the first acknowledged message with each ID.
func (c *Cluster) eachAcknowledged(topic string, ids []string, f func(k *check, index int, m *message)) {
	k := &check{ledger: c.ledger}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.resolve()
	for i, id := range ids {
		sends := k.messagesByID[maphash.String(k.seed, id)]
		if j := slices.IndexFunc(sends, func(m *message) bool { return m.topic == topic && acked(m) }); j >= 0 {
			f(k, i, sends[j])
		}
	}
}

// consumed reports whether the groups of a message's topic would resume after all its copies. A group
// without members cannot hold it back, because a program may use a new group at each start.
func (k *check) consumed(m *message) bool {
	passed := false
	for group, topics := range k.groups {
		if topics[m.topic] == nil {
			continue
		}
		behind := func(s *stored) bool { return lastOffset(k.commitsOf(group, s.partition)) <= s.offset }
		if !slices.ContainsFunc(m.acks, behind) {
			passed = true
		} else if k.hasMembers(group) {
			return false
		}
	}
	return passed
}

func (l *ledger) hasMembers(group string) bool {
	for key := range l.members {
		if key.group == group {
			return true
		}
	}
	return false
}

// forwarded reports whether a message waits for a consumer elsewhere, such as in a retry topic.
func (k *check) forwarded(m *message) bool {
	return slices.ContainsFunc(k.messagesByID[m.ids[0]], func(other *message) bool {
		return acked(other) && k.isDue(other) && len(k.subscribers(other.topic)) > 0 && !k.consumed(other)
	})
}

// lastOffset returns the offset at which a group resumes, or 0 if it has no commits.
func lastOffset(commits []commit) int64 {
	if len(commits) == 0 {
		return 0
	}
	return commits[len(commits)-1].offset
}
