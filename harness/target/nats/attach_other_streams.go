package nats

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
)

// listTimeout exceeds the 4 s for which a server waits for the leaders of the streams that it lists.
const listTimeout = 10 * time.Second

// laggingNodes implements target.Attached.Lagging. It covers the streams of the user's account. The
// first call precedes all faults, so it ignores the streams that have no leader then.
func (a *attachedCluster) laggingNodes(ctx context.Context) (lagging []harness.NodeID, _ error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	c, _, err := a.connectAny(ctx, a.dial)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	var leaderless []string
	for offset, total := 0, 1; offset < total; {
		var page struct {
			Total   int
			Streams []streamInfo
			Missing []string // streams whose leader did not respond
		}
		if err := c.request(ctx, apiRequest("STREAM.LIST", map[string]any{"offset": offset}), &page); err != nil {
			return nil, fmt.Errorf("listing streams: %w", err)
		}
		for i := range page.Streams {
			lagging = append(lagging, a.partitionState(&page.Streams[i]).Behind...)
		}
		leaderless = append(leaderless, page.Missing...)
		offset, total = offset+max(1, len(page.Streams)), page.Total
	}
	if a.leaderlessAtStart == nil {
		a.leaderlessAtStart = &leaderless
	}
	for _, name := range leaderless {
		if !slices.Contains(*a.leaderlessAtStart, name) {
			return nil, fmt.Errorf("stream %s has no leader", name)
		}
	}
	return lagging, nil
}
