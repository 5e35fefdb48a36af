package testcluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/assay-project/assay/internal/text"
)

// ProcessedBeforeCommit is like Processed, but also fails if a group committed past a message before
// it reported it. Commits in transactions are exempt, because their reports come afterwards.
func (c *Cluster) ProcessedBeforeCommit(ctx context.Context, scope Scope) Verdict {
	return c.inspectReports(ctx, scope, "when a message was processed", "committed before processing", (*check).processedBeforeCommit)
}

func (k *check) processedBeforeCommit(m *message) {
	if len(k.groupsOf(m.topic)) == 0 {
		k.miss(m, nil, "it cannot be checked, because no consumer group reads its topic")
		return
	}
	byGroup := k.reportsByGroup(m)
	for _, group := range k.groupsOf(m.topic) {
		reports := slices.Concat(byGroup[group], byGroup[""])
		if len(reports) == 0 {
			continue
		}
		if len(byGroup[group]) == 0 {
			k.hintAtGroups(m.topic)
			k.miss(m, nil, fmt.Sprintf("no report says when group %q handled it", group))
			return
		}
		for _, s := range m.acks {
			if c, ok := k.firstBeyond(group, s, m.sent); ok && c.txn == nil && c.n < reports[0].n {
				k.miss(m, s, fmt.Sprintf("group %q committed offset %d at %s, and handled the message only at %s: "+
					"a crash in between would lose it", group, c.offset, text.Seconds(c.at, 3), text.Seconds(reports[0].at, 3)))
				return
			}
		}
	}
}
