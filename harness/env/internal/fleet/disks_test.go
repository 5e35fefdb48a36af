package fleet

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/nodes/powerfs"
)

// Signatures use the synced bytes to tell a lost directory entry from a missing fsync.
func TestDroppedFilesHaveTheirSyncedBytes(t *testing.T) {
	loss := powerfs.Loss{Dropped: map[string]int64{"1.blk": 9, "2.blk": 4}, Synced: map[string]int64{"1.blk": 5}}
	require.Equal(t, []histories.DroppedFile{
		{Node: "n1", Path: "1.blk", Bytes: 9, Synced: 5},
		{Node: "n1", Path: "2.blk", Bytes: 4},
	}, droppedFiles("n1", loss, new(target.System)).Files)
}
