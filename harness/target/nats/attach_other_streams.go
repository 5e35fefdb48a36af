package nats

import (
	"context"
	"fmt"
	"time"

	"github.com/assay-project/assay/harness"
)

// listTimeout exceeds the 4 s for which a server waits for the leaders of the streams that it lists.
const listTimeout = 10 * time.Second

// laggingNodes implements target.Attached.Lagging. It covers the streams of the user's account.
func (a *attachedCluster) laggingNodes(ctx context.Context) (lagging []harness.NodeID, _ error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	c, _, err := a.connectAny(ctx, a.dial)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	for offset := 0; ; {
		var page struct {
			Total   int
			Streams []streamInfo
			Missing []string // streams whose leader did not respond
		}
		if err := c.request(ctx, apiRequest("STREAM.LIST", map[string]any{"offset": offset}), &page); err != nil {
			return nil, fmt.Errorf("listing streams: %w", err)
		}
		if len(page.Missing) > 0 {
			return nil, fmt.Errorf("stream %s has no leader", page.Missing[0])
		}
		for i := range page.Streams {
			lagging = append(lagging, a.partitionState(&page.Streams[i]).Behind...)
		}
		if offset += len(page.Streams); offset >= page.Total || len(page.Streams) == 0 {
			return lagging, nil
		}
	}
}
