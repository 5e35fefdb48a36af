package testcluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
)

// StoredOnce is like Stored, but also fails if a topic has stored a message more than once.
func (c *Cluster) StoredOnce(ctx context.Context, scope Scope) Verdict {
	if v := c.Stored(ctx, scope); !v.OK {
		return v
	}
	return c.runCheckOnce(c.readLogs(ctx, scope.Topics), scope, "stored more than once", (*check).checkStoredOnce)
}

// ProcessedOnce is like Processed, but also fails if a consumer group reported a message more than
// once. A report is a call to Handled with the message's ID.
func (c *Cluster) ProcessedOnce(ctx context.Context, scope Scope) Verdict {
	return c.runReportCheck(ctx, scope, "processed more than once", (*check).checkProcessedOnce)
}

// runReportCheck waits until all messages are processed, and then runs a check that depends on the
// test's calls to Handled.
func (c *Cluster) runReportCheck(ctx context.Context, scope Scope, problem string, checkMessage func(*check, *message)) Verdict {
	if v := c.Processed(ctx, scope); !v.OK {
		return v
	}
	var snapshot logSnapshot
	if c.ledger.hasTransactions() {
		snapshot = c.readLogs(ctx, scope.Topics)
	}
	return c.runCheckOnce(snapshot, scope, problem, checkMessage)
}

func (l *ledger) isReportingEnabled() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.reportingEnabled
}

// runCheckOnce runs a check once, because waiting cannot undo a duplicate or a reordering.
func (c *Cluster) runCheckOnce(snapshot logSnapshot, scope Scope, problem string, checkMessage func(*check, *message)) Verdict {
	k := &check{ledger: c.ledger, topics: scope.Topics, group: scope.Group, logs: snapshot}
	k.run(func(k *check, m *message) {
		if k.attemptsOf(m)[0] != m {
			return
		}
		k.Messages++
		if err := k.logs.readErrors[m.partition]; err != nil {
			k.addMissing(m, nil, "its partition cannot be read: "+err.Error())
			return
		}
		checkMessage(k, m)
	})
	v := k.buildVerdict(problem)
	if v.OK {
		v.Text = fmt.Sprintf("no messages %s: %d checked", problem, v.Messages)
	}
	return v
}

// attemptsOf returns all sends that count as the same message as m. With a custom ID function,
// their contents can differ.
func (k *check) attemptsOf(m *message) []*message {
	if k.extractID == nil {
		return []*message{m}
	}
	return slices.DeleteFunc(slices.Clone(k.byID[m.ids[0]]), func(o *message) bool { return o.topic != m.topic })
}

// attemptPositions returns the sorted positions at which any attempt of a message was stored.
func (k *check) attemptPositions(m *message) (all []position) {
	for _, attempt := range k.attemptsOf(m) {
		all = append(all, k.storedPositions(attempt)...)
	}
	slices.SortFunc(all, func(a, b position) int {
		return cmp.Or(cmp.Compare(a.index, b.index), cmp.Compare(a.offset, b.offset))
	})
	return all
}

func (k *check) addMissingAt(m *message, pos position, reason string) {
	k.Missing = append(k.Missing, Missing{
		Message:   m.name,
		Topic:     m.topic,
		Partition: int(pos.index),
		Offset:    pos.offset,
		Why:       reason,
	})
}

func (k *check) checkStoredOnce(m *message) {
	if all := k.attemptPositions(m); len(all) > 1 {
		k.addMissingAt(m, all[0], fmt.Sprintf("it was stored %d times, again at %s/%d offset %d; it was last sent at %s",
			len(all), m.topic, all[1].index, all[1].offset, k.describeTime(m.lastAttemptEnd)))
	}
}

// reportsByGroup returns the reports of a message for the checked groups. The key is "" for reports
// that cannot be attributed to a group.
func (k *check) reportsByGroup(m *message) map[string][]report {
	byGroup, groups := map[string][]report{}, k.subscribers(m.topic)
	for _, r := range k.reportsOf(m) {
		for _, group := range groups {
			if k.reportMatchesGroup(r, group, m.topic) || r.Group == "" && len(groups) == 1 {
				r.Group = group
			}
		}
		if k.group == "" || r.Group == "" || r.Group == k.group {
			byGroup[r.Group] = append(byGroup[r.Group], r)
		}
	}
	return byGroup
}

func (k *check) checkProcessedOnce(m *message) {
	byGroup := k.reportsByGroup(m)
	for _, group := range slices.Sorted(maps.Keys(byGroup)) {
		if all := byGroup[group]; len(all) > 1 {
			k.addMissing(m, nil, fmt.Sprintf("%s handled it %d times, again at %s",
				describeConsumer(group), len(all), k.describeTime(all[1].timestamp)))
			if group == "" && len(k.subscribers(m.topic)) > 1 {
				k.addGroupHint(m.topic)
			}
			return
		}
	}
}

func describeConsumer(group string) string {
	if group == "" {
		return "the program"
	}
	return fmt.Sprintf("group %q", group)
}
