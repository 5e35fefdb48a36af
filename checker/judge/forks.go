package judge

// With complete event logs, the invariants check every response against its node's log. Responses
// that pass can disagree only if those logs differ. This file rules on such an anomaly by the lost
// entries in which they differ, without any inference from timing.

import (
	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/internal/nodelogs"
	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/checker/recorded"
)

// partitionVersions returns the versions of the partition's log that the anomaly compares. It is
// nil without complete event logs.
func (a anomaly) partitionVersions() nodelogs.Versions {
	logs := a.nodeLogs()
	if logs == nil {
		return nil
	}
	return append(logs.BehindResponses(nodelogs.Partition, a.Part, a.Witnesses...), logs.WithMessages(a.Values...)...)
}

// rulingFromFork looks for a loss at some offsets that separates two versions of the partition's log.
func (a anomaly) rulingFromFork(versions nodelogs.Versions, offsets intervals.Interval) ruling {
	return a.losses.ExplainAt(a.Part, offsets, func(l *losses.Loss) bool { return versions.Fork(l.EntriesAt(offsets)) })
}

// rulingFromLostCopy looks for a lost copy of a message at an offset, which one of the anomaly's
// versions lacks. A retry or a later leader may have restored the message.
func (a anomaly) rulingFromLostCopy(offset, value int64) ruling {
	copies := a.nodeLogs().WithMessages(value)
	return a.losses.ExplainAt(a.Part, intervals.At(offset), func(l *losses.Loss) bool {
		lost := l.EntriesAt(intervals.At(offset))
		return copies.EndIn(lost) && a.partitionVersions().Fork(lost)
	})
}

// mayHaveSeen reports whether a read can have been served from a log with the lost entries.
func (f *runFacts) mayHaveSeen(read *recorded.Read, l *losses.Loss) bool {
	if logs := f.nodeLogs(); logs != nil {
		return logs.BehindResponses(nodelogs.Partition, read.Part, read.Done).Have(l.Entries())
	}
	return l.StoredFrom <= read.Return && read.Call <= l.Latest
}

// nodeLogs returns nil without complete event logs.
func (f *runFacts) nodeLogs() *nodelogs.Logs { return f.losses.NodeLogs() }
