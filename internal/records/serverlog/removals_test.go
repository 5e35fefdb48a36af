package serverlog

import (
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	segment       = "LogSegment(baseOffset=0, size=41023, lastModifiedTime=1799069277240, largestRecordTimestamp=0)"
	retentionLine = "13:28:07.594 [kafka-scheduler-3] INFO  org.apache.kafka.storage.internals.log.UnifiedLog - " +
		"[UnifiedLog partition=log-2-2, dir=/var/lib/kafka/data] Deleting segment " + segment + " due to log retention time 604800000ms breach"
)

func TestRemovalsOfRealServers(t *testing.T) {
	for want, lines := range map[Removal][]string{
		Deletion: {
			retentionLine,
			"INFO UnifiedLog - [UnifiedLog partition=log-2] Deleting segments due to log start offset 12 breach: " + segment,
			"INFO LogManager - Log for partition log-0 is renamed to data/log-0.ab1e-delete and is scheduled for deletion",
			"INFO StoreScheduledThread1 - delete file[REF:0] /data/store/commitlog/00000000000000000000 OK, W:1048576 M:1048576, 1",
			"[WRN] Resetting stream cluster state for '$G > assay-0'",
			"[WRN] Detected orphaned stream '$G > assay-0', will cleanup",
		},
		Compaction: {"INFO Cleaner - Cleaner 0: Cleaning " + segment + " in log txn-4 into 0,retaining deletes."},
		Truncation: {
			"INFO AutoSwitchHAClient - truncate dirty files to 11870",
			"INFO LocalLog - [LocalLog partition=log-2] Deleting segments as part of log truncation: " + segment,
		},
		NoRemoval: {
			"INFO AutoSwitchHAClient - Dispatch complete, skip truncate",
			"INFO main - no need to truncate files, truncate offset is 28810",
			"INFO UnifiedLog - Truncating to 12 has no effect",
			"INFO SnapshotFile - Deleted producer state snapshot data/log-0/00000000000000000060.snapshot",
			"INFO LogSegment - Deleted offset index data/log-0/00000000000000000000.index.deleted.",
			"INFO LogManager - Created log for partition txn-0 in data/txn-0 with properties {cleanup.policy=compact}",
			"INFO LogManager - The cleaning for partition log-0 is aborted and paused",
			"INFO ReplicaFetcherManager - Removed fetcher for partitions Set(log-0)",
			"INFO StoreScheduledThread1 - delete file[REF:0] /data/store/commitlog/00000000000000000000 Failed, W:1 M:1, 1",
			"[WRN] JetStream cluster failed to purge stream \"assay-0\" for account \"$G\": timeout",
		},
	} {
		for _, line := range lines {
			require.Equal(t, want, Line{Text: line}.Removal(), line)
		}
	}
}

func TestQuotedDeletionKeepsItsPartitionAndReason(t *testing.T) {
	require.Equal(t, "... partition=log-2-2 ... Deleting segment "+segment+" due to log retention time 604800000ms breach",
		Line{Text: retentionLine}.QuoteRemoval())
}
