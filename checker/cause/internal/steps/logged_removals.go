// This file adds to the timeline of a loss what the servers logged about deleting, compacting or
// truncating its partition.

package steps

import (
	"maps"
	"slices"

	"github.com/assay-project/assay/checker/cause/internal/onset"
	"github.com/assay-project/assay/internal/records/serverlog"
)

// isLossInPartition reports whether the subject is a missing message of one partition.
func (b *timelineBuilder) isLossInPartition() bool {
	return onset.IsAboutMissingData(b.anomaly.Class) && b.subject.part >= 0 && b.onset.FirstBad.Seen()
}

// ignoresInternalTopics reports whether a change to the log of an internal topic is unrelated to the
// subject. A transaction also depends on its coordinator's logs.
func (b *timelineBuilder) ignoresInternalTopics() bool {
	return b.isLossInPartition() && b.subject.txn == 0
}

// addLoggedRemovals requires each affected node's removals. Those of other replicas are only decisive, and
// their truncations are left to addLogLines, because a follower truncates after every election.
func (b *timelineBuilder) addLoggedRemovals() {
	if !b.isLossInPartition() {
		return
	}
	unrelated := b.nodesWithoutReplica(b.subject.part)
	for _, node := range slices.Sorted(maps.Keys(b.Logs)) {
		if slices.Contains(unrelated, node) {
			continue
		}
		isAffected, removals := slices.Contains(b.affected, node), b.removalsBy(node)
		for _, kind := range slices.Sorted(maps.Keys(removals)) {
			if e := removals[kind]; isAffected || kind != serverlog.Truncation {
				line := onset.LogSighting(node, e.Line, e.Quote())
				b.add(step{Sighting: line, Kind: logKind, Relevance: Decisive, isRequired: isAffected, change: onset.ChangeIn(e.Line)})
			}
		}
	}
}

// removalsBy returns a node's first removal of each kind during the onset, or else its last one since the
// message was sent. An earlier removal does not count on the node that was then seen with the message.
func (b *timelineBuilder) removalsBy(node string) map[serverlog.Removal]serverlog.Entry {
	intact := b.onset.LastGood
	from, until := intact.At, b.onset.FirstBad.At+onset.LogDelay
	if send := b.SendOf(b.anomaly); send != nil && node != intact.Node {
		from = min(from, send.Call)
	}
	found := make(map[serverlog.Removal]serverlog.Entry)
	for e := range serverlog.Entries(b.Logs[node]) {
		if at := int64(e.At); at < from || at > until || e.Removal() == serverlog.NoRemoval {
			continue
		}
		previous, hasPrevious := found[e.Removal()]
		isBetter := !hasPrevious || int64(previous.At) < intact.At
		if isBetter && (e.NamesCommitLog() || slices.Contains(b.onsets.PartitionsIn(e), b.subject.part)) {
			found[e.Removal()] = e
		}
	}
	return found
}
