package peer

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/broker/internal/task"
)

const (
	// reportAfter is how long a node waits to report missing nodes: the time of an election.
	reportAfter = 3 * time.Second
	// reportGap is the time between two reports.
	reportGap = 5 * time.Second
	// mostReported bounds how many nodes a report has.
	mostReported = 10
)

// Report logs every few seconds which nodes do not answer, at which addresses, and why. It does so
// while lacks returns what this node cannot do without them. It returns when ctx ends.
func (p *Port) Report(ctx context.Context, lacks func() string) {
	well, said := time.Now(), time.Time{}
	for range task.Ticks(ctx, nil, time.Second) {
		what, now := lacks(), time.Now()
		if what == "" {
			well = now
			continue
		}
		if now.Sub(well) >= reportAfter && now.Sub(said) >= reportGap {
			said = now
			p.cfg.Logger.Warn(what, "for", now.Sub(well).Round(time.Second).String(), "tried", p.contacts.unreached())
		}
	}
}

// unreached says which nodes have not answered when they were asked last.
func (c *contacts) unreached() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all []string
	for _, node := range slices.Sorted(maps.Keys(c.errs)) {
		if len(all) == mostReported {
			all = append(all, fmt.Sprintf("and %d more", len(c.errs)-mostReported))
			break
		}
		why, at := c.errs[node].Error(), c.failed[node]
		if !strings.Contains(why, at) {
			why = fmt.Sprintf("%s: %s", at, why)
		}
		all = append(all, fmt.Sprintf("node %d: %s", node, why))
	}
	if len(all) == 0 {
		return "all nodes that were asked have answered"
	}
	return strings.Join(all, "; ")
}
