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
	return c.inspect(c.readLogs(ctx, scope.Topics), scope, "stored more than once", (*check).storedOnce)
}

// ProcessedOnce is like Processed, but also fails if a group reported a message more than once.
func (c *Cluster) ProcessedOnce(ctx context.Context, scope Scope) Verdict {
	return c.inspectReports(ctx, scope, "duplicate processing", "processed more than once", (*check).processedOnce)
}

// inspectReports waits until all messages are processed, and then runs a check that needs reports.
func (c *Cluster) inspectReports(ctx context.Context, scope Scope, subject, what string, judge func(*check, *message)) Verdict {
	if v := c.Processed(ctx, scope); !v.OK {
		return v
	}
	if !c.ledger.reporting() {
		return Verdict{Missing: []Missing{}, Text: "offset commits cannot show " + subject + ": report each handled message"}
	}
	var read logs
	if c.ledger.transactional() {
		read = c.readLogs(ctx, scope.Topics)
	}
	return c.inspect(read, scope, what, judge)
}

func (l *ledger) reporting() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.reports
}

// inspect runs a check once, because waiting cannot undo a duplicate or a reordering.
func (c *Cluster) inspect(read logs, scope Scope, what string, judge func(*check, *message)) Verdict {
	k := &check{ledger: c.ledger, topics: scope.Topics, group: scope.Group, logs: read}
	k.run(func(k *check, m *message) {
		if k.attempts(m)[0] != m {
			return
		}
		k.Messages++
		if err := k.logs.unread[m.partition]; err != nil {
			k.miss(m, nil, "its partition cannot be read: "+err.Error())
			return
		}
		judge(k, m)
	})
	v := k.verdict(what)
	if v.OK {
		v.Text = fmt.Sprintf("no messages %s: %d checked", what, v.Messages)
	}
	return v
}

// attempts returns the sends that are the same message: with an ID function, their contents can differ.
func (k *check) attempts(m *message) []*message {
	if k.id == nil {
		return []*message{m}
	}
	return slices.DeleteFunc(slices.Clone(k.byID[m.ids[0]]), func(o *message) bool { return o.topic != m.topic })
}

// recordsOf returns the places of all attempts of a message, in order.
func (k *check) recordsOf(m *message) (all []place) {
	for _, attempt := range k.attempts(m) {
		all = append(all, k.places(attempt)...)
	}
	slices.SortFunc(all, func(a, b place) int { return cmp.Or(cmp.Compare(a.number, b.number), cmp.Compare(a.offset, b.offset)) })
	return all
}

func (k *check) failAt(m *message, at place, why string) {
	k.Missing = append(k.Missing, Missing{Message: m.name, Topic: m.topic, Partition: int(at.number), Offset: at.offset, Why: why})
}

func (k *check) storedOnce(m *message) {
	if all := k.recordsOf(m); len(all) > 1 {
		k.failAt(m, all[0], fmt.Sprintf("it was stored %d times, again at %s/%d offset %d; it was last sent at %s",
			len(all), m.topic, all[1].number, all[1].offset, k.when(m.ended)))
	}
}

// reportsByGroup returns the reports of a message for the checked groups. The key is "" for reports
// that cannot be attributed to a group.
func (k *check) reportsByGroup(m *message) map[string][]report {
	byGroup, groups := map[string][]report{}, k.subscribers(m.topic)
	for _, r := range k.reportsOf(m) {
		for _, group := range groups {
			if k.sameGroup(r, group, m.topic) || r.Group == "" && len(groups) == 1 {
				r.Group = group
			}
		}
		if k.group == "" || r.Group == "" || r.Group == k.group {
			byGroup[r.Group] = append(byGroup[r.Group], r)
		}
	}
	return byGroup
}

func (k *check) processedOnce(m *message) {
	byGroup := k.reportsByGroup(m)
	for _, group := range slices.Sorted(maps.Keys(byGroup)) {
		if all := byGroup[group]; len(all) > 1 {
			k.miss(m, nil, fmt.Sprintf("%s handled it %d times, again at %s", handler(group), len(all), k.when(all[1].moment)))
			if group == "" && len(k.subscribers(m.topic)) > 1 {
				k.hintAtGroups(m.topic)
			}
			return
		}
	}
}

func handler(group string) string {
	if group == "" {
		return "the program"
	}
	return fmt.Sprintf("group %q", group)
}
