package retention

import (
	"sort"

	"github.com/assay-project/assay/histories"
)

// Size bounds in bytes: the overhead of a batch and of a record, the total of a log's other
// entries, and the shortest value.
const maxBatchOverhead, maxRecordOverhead, maxOtherBytes, minValueBytes = 256, 64, 8 << 10, 24

// maxStateEntryBytes bounds the bytes of one entry of an internal topic.
const maxStateEntryBytes = 512

// logGrowth gives an upper bound on the bytes that were appended to a replication group's log over
// time.
type logGrowth struct{ invoked, completed []runningTotal } // by invocation time, and by completion time

// runningTotal is the cumulative number of bytes up to a time in ns.
type runningTotal struct{ at, bytes int64 }

// newLogGrowths returns an empty logGrowth for each replication group.
func newLogGrowths(groups int) []*logGrowth {
	all := make([]*logGrowth, groups)
	for g := range all {
		all[g] = &logGrowth{invoked: []runningTotal{{at: -1}}, completed: []runningTotal{{at: -1}}}
	}
	return all
}

// growthFromHistory estimates the growth of each replication group's log from the clients' ops.
func (c *retentionChecker) growthFromHistory() []*logGrowth {
	all := newLogGrowths(c.groups)
	size := make(map[int]int64) // by process: the record bytes of its pending op
	for op := range c.run.WalkOps() {
		state := c.coordinatorEntries(op) * maxStateEntryBytes
		if op.F != histories.Send && state == 0 || op.Type == histories.Info { // an indeterminate op may be stored at any time
			continue
		}
		if op.Type == histories.Invoke {
			size[op.Process] = recordBytes(op)
		}
		for group, l := range all {
			sums, bytes := &l.completed, state // the coordinator may be in any group
			if op.Type == histories.Invoke {
				sums = &l.invoked
			}
			if group == histories.GroupOf(op.Part, c.groups) {
				bytes += size[op.Process]
			}
			if bytes > 0 {
				*sums = append(*sums, runningTotal{op.Time, (*sums)[len(*sums)-1].bytes + bytes})
			}
		}
	}
	return all
}

// recordBytes returns an upper bound on the bytes that an op appends to its own partition.
func recordBytes(op *histories.Op) int64 {
	if op.F != histories.Send {
		return 0
	}
	bytes := maxBatchOverhead + int64(max(1, len(op.Msgs)))*(maxRecordOverhead+max(minValueBytes, op.Bytes))
	if op.Txn != 0 {
		bytes += maxBatchOverhead // its marker, which a new coordinator may repeat
	}
	return bytes
}

// coordinatorEntries bounds how many entries an op appends to the internal topics, which may share a
// log with the messages.
func (c *retentionChecker) coordinatorEntries(op *histories.Op) int64 {
	switch {
	case op.F == histories.InitTxn: // it may abort a transaction first
		return 3
	case op.F == histories.Commit && op.Txn != 0: // AddOffsetsToTxn, the offset and its marker
		return 3
	case op.F == histories.CommitTxn, op.F == histories.AbortTxn: // prepare and complete
		return 2
	case op.F == histories.Commit, op.F == histories.Join, op.F == histories.Send && op.Txn != 0:
		return 1
	case op.F == histories.Committed && c.policy.OffsetFetchesAppend:
		return 1
	}
	return 0
}

// maxBytesBetween returns how many bytes may have been appended between two times, at most.
func (l *logGrowth) maxBytesBetween(from, to int64) int64 {
	before := func(all []runningTotal, at int64) int64 {
		return all[sort.Search(len(all), func(i int) bool { return all[i].at >= at })-1].bytes
	}
	return before(l.invoked, to+1) - before(l.completed, from) + maxOtherBytes
}
