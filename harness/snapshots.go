package harness

import "context"

// Snapshotter makes a node take a snapshot or compact its log.
type Snapshotter interface {
	// Snapshot returns when the node has done so, or has accepted the request.
	Snapshot(ctx context.Context, n NodeID) error
}
