package testcluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"

	"github.com/assay-project/assay/internal/output/text"
)

// Processed waits until the test has reported every acknowledged message in the scope with Handled. If
// it never calls Handled, the check cannot pass.
func (c *Cluster) Processed(ctx context.Context, scope Scope) Verdict {
	return c.awaitCheck(ctx, scope, handled, "never processed", (*check).checkProcessed)
}

// Committed waits until every acknowledged message in the scope has been fetched for each consumer
// group of its topic, and each group has then committed an offset past it.
func (c *Cluster) Committed(ctx context.Context, scope Scope) Verdict {
	return c.awaitCheck(ctx, scope, committed, "never processed", (*check).checkProcessed)
}

// checkUnackedProcessed checks an unacknowledged message for Processed. It can fail only if the
// test expects the message, or if it was sent with acks=0.
func (k *check) checkUnackedProcessed(m *message) {
	k.inFlight = k.inFlight || m.pendingAttempts > 0
	if !m.fireAndForget && !slices.ContainsFunc(m.ids, func(id uint64) bool { return k.expected[id] }) ||
		k.anyAttempt(m, isAcked) {
		return
	}
	switch k.Messages++; {
	case k.anyAttempt(m, k.isProcessedWithoutAck):
	case !k.isStored(m) || m.lastAttemptEnd.seq == 0:
		k.addFailedSend(m)
	case m.fireAndForget:
		k.addMissing(m, nil, "it was sent with acks=0 at "+k.describeTime(m.sentAt)+", and is stored, but was not processed")
	default:
		k.addMissing(m, nil, "it "+m.lastFailure+" at "+k.describeTime(m.lastAttemptEnd)+", and is stored, but was not processed")
	}
}

// checkProcessed checks one message for Processed.
func (k *check) checkProcessed(m *message) {
	if !isAcked(m) {
		k.checkUnackedProcessed(m)
		return
	}
	if !k.CommitsOnly {
		k.Messages++
		if !k.isReported(m) && !k.isSuperseded(m) {
			k.addMissing(m, m.ackedRecords[0], k.explainUnhandled(m))
		}
		return
	}
	// Identical messages are indistinguishable from retries, so every acknowledged record must be
	// processed.
	for _, s := range m.ackedRecords {
		k.Messages++
		if reason := k.explainUncommitted(m, s); reason != "" && !k.isSafelyCompacted(s) {
			k.addMissing(m, s, reason)
		}
	}
}

// isSuperseded reports whether compaction removed every acknowledged record of a message.
func (k *check) isSuperseded(m *message) bool {
	return !slices.ContainsFunc(m.ackedRecords, func(s *storedRecord) bool { return !k.isSafelyCompacted(s) })
}

// isProcessedWithoutAck reports whether a message without an acknowledgement was stored and
// processed.
func (k *check) isProcessedWithoutAck(m *message) bool {
	if !k.CommitsOnly {
		return k.isReported(m)
	}
	return slices.ContainsFunc(k.recordsByContent[m.content], func(s *storedRecord) bool {
		return k.isCommittedOrNonTxn(s) && k.explainUncommitted(m, s) == ""
	})
}

// explainUnread explains why no client fetched a record.
func (k *check) explainUnread(m *message, s *storedRecord) string {
	if reason := k.explainInvisible(s); reason != "" {
		return cmp.Or(k.explainSequenceReuse(s), reason) + k.nextFaultSuffix(s.ackedAt)
	}
	if k.isLost(s) {
		return cmp.Or(k.explainSequenceReuse(s), "the brokers lost it before any client read it") + k.nextFaultSuffix(s.ackedAt)
	}
	if s.offset < k.logs.bounds[s.partition].logStartOffset {
		return "retention or DeleteRecords removed it before any client read it"
	}
	if k.logs.isRemoved(s.position) && k.isMissedTombstone(s) {
		return "a client read the key's earlier value, but this tombstone expired unread (see delete.retention.ms)"
	}
	for _, group := range k.checkedGroups(m.topic) {
		if c, ok := k.firstCommitPast(group, s, s.ackedAt); ok {
			return fmt.Sprintf("no client read it, but group %q skipped to offset %d at %s",
				group, c.offset, k.describeTime(c.timestamp))
		}
	}
	if len(k.checkedGroups(m.topic)) == 0 {
		k.addHint(fmt.Sprintf("No consumer group reads topic %q. Specify the topics to check, or report the handled messages.", m.topic))
	}
	return "no client read it" + k.nextFaultSuffix(s.ackedAt)
}

// explainUncommitted explains why the groups' offset commits do not show that a record was
// processed. It returns "" if they do.
func (k *check) explainUncommitted(m *message, s *storedRecord) string {
	groups := k.checkedGroups(m.topic)
	switch {
	case s.firstRead.seq == 0, k.isOnlyReadUncommitted(s):
		return k.explainUnread(m, s)
	case len(groups) == 0:
		k.addHint(fmt.Sprintf("No consumer group reads topic %q. Specify the topics to check, or report the handled messages.", m.topic))
		return "a client read it at " + text.Seconds(s.firstRead.at, 3) + ", but it was neither committed nor reported as handled"
	}
	for _, group := range groups {
		if !k.committedPastSinceRead(group, s) {
			return fmt.Sprintf("a client read it at %s, but group %q never committed past it%s",
				text.Seconds(s.firstRead.at, 3), group, k.nextFaultSuffix(s.firstRead))
		}
		if reason := k.explainSkippedInput(input{group, s}); reason != "" {
			k.addHint("An abort does not rewind the consumer. Seek back to the committed offsets.")
			return reason
		}
	}
	groups = k.groupsCommittedPast(s)
	if s.reads < len(groups) { // a fetch does not name its group
		return fmt.Sprintf("too few clients read it: one of the groups %q has skipped it", groups)
	}
	return ""
}

// groupsCommittedPast returns all groups that have committed past a record since it was first
// fetched.
func (k *check) groupsCommittedPast(s *storedRecord) []string {
	return slices.DeleteFunc(k.subscribers(s.topic), func(g string) bool { return !k.committedPastSinceRead(g, s) })
}

// firstCommitPast returns a group's first commit past a record after the given time.
func (k *check) firstCommitPast(group string, s *storedRecord, after timestamp) (commit, bool) {
	commits := k.commitsOf(group, s.partition)
	if i := slices.IndexFunc(commits, func(c commit) bool { return c.seq > after.seq && c.offset > s.offset }); i >= 0 {
		return commits[i], true
	}
	return commit{}, false
}

// committedPastSinceRead reports whether a group has committed past a record since it was first
// fetched. An earlier commit was for a different message at that offset, which the brokers have
// lost.
func (k *check) committedPastSinceRead(group string, s *storedRecord) bool {
	key := groupPartition{group, s.partition}
	highest, ok := k.maxCommits[key] // for each commit, the highest offset from then on
	if !ok {
		highest = slices.Clone(k.commitsOf(group, s.partition))
		slices.SortFunc(highest, func(a, b commit) int { return a.seq - b.seq })
		for i := len(highest) - 2; i >= 0; i-- {
			highest[i].offset = max(highest[i].offset, highest[i+1].offset)
		}
		k.maxCommits[key] = highest
	}
	i := sort.Search(len(highest), func(i int) bool { return highest[i].seq > s.firstRead.seq })
	return i < len(highest) && highest[i].offset > s.offset
}
