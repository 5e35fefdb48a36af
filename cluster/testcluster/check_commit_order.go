package testcluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/assay-project/assay/internal/output/text"
)

// ProcessedBeforeCommit is like Processed, but also fails if a group committed past a message
// before reporting it with Handled. Transactional commits are exempt, because a program calls
// Handled only after the transaction commits.
func (c *Cluster) ProcessedBeforeCommit(ctx context.Context, scope Scope) Verdict {
	return c.runReportCheck(ctx, scope, "committed before processing", (*check).checkProcessedBeforeCommit)
}

func (k *check) checkProcessedBeforeCommit(m *message) {
	if len(k.checkedGroups(m.topic)) == 0 {
		k.addMissing(m, nil, "it cannot be checked, because no consumer group reads its topic")
		return
	}
	byGroup := k.reportsByGroup(m)
	for _, group := range k.checkedGroups(m.topic) {
		reports := slices.Concat(byGroup[group], byGroup[""])
		if len(reports) == 0 {
			continue
		}
		if len(byGroup[group]) == 0 {
			k.addGroupHint(m.topic)
			k.addMissing(m, nil, fmt.Sprintf("no report says when group %q handled it", group))
			return
		}
		for _, s := range m.ackedRecords {
			if c, ok := k.firstCommitPast(group, s, m.sentAt); ok && c.txn == nil && c.seq < reports[0].seq {
				k.addMissing(m, s, fmt.Sprintf("group %q committed offset %d at %s, and handled the message only at %s: "+
					"a crash in between would lose it", group, c.offset, text.Seconds(c.at, 3), text.Seconds(reports[0].at, 3)))
				return
			}
		}
	}
}
