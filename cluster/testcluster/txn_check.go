package testcluster

import (
	"fmt"
	"slices"
)

// This file finds transactions that were left open, or whose effects differ from their outcome.
// Every check includes it.

// txnCheck is what a check derives about transactions.
type txnCheck struct {
	outcomes       map[*transaction]outcome
	committedSends map[*message]committedSend
	due            []*message            // of all topics, in the order of their first attempts
	dueByID        map[uint64][]*message // the same

	commits  map[passedKey][]commit  // caches commitsOf
	tears    map[*transaction]string // caches torn
	lastTxns map[uint64]*transaction // built by neverCommitted

	inputs        map[*transaction][]input // caches inputsOf
	redoneTxns    map[*transaction]bool    // caches redone
	skipped       map[input]string         // built by findSkipped
	unreportables map[groupContent]bool    // built by unreportable

	uncommittedSends int // in the checked topics
	broken           int // entries of Missing that checkTransactions added
}

// checkTransactions adds what is wrong with transactions, besides the loss of committed messages.
func (k *check) checkTransactions() {
	before := len(k.Missing)
	for _, t := range k.txns {
		if k.before > 0 && t.began.at > k.before || k.outcomes[t] == txnRunning {
			continue
		}
		if k.outcomes[t] == txnOpen || k.outcomes[t] == txnAborted {
			k.checkUncommitted(t)
		}
		for _, o := range t.offsets {
			if !k.inScope(o.topic) || k.group != "" && k.group != o.group {
				continue
			}
			if why := k.wrongOffset(t, o); why != "" {
				k.failAt(&message{name: "the commit of group " + shortened(o.group), content: content{topic: o.topic}}, o.place, why)
			}
		}
	}
	k.broken = len(k.Missing) - before
	k.Messages += k.broken
}

// describe names a transaction with what its producer knows about it.
func (k *check) describe(t *transaction) string {
	name := "its transaction (" + shortened(t.id) + ")"
	switch {
	case t.told == txnCommitted:
		return name + " was committed at " + k.when(t.ended)
	case t.intended && t.outcome() == txnAborted:
		return name + " failed to commit"
	case t.told == txnAborted:
		return name + " was aborted at " + k.when(t.ended)
	case t.outcome() == txnIndeterminate:
		return name + " got no definite response to its commit"
	case t.outcome() == txnAborted:
		return name + " failed"
	}
	return name + " began at " + k.when(t.began) + ", and was left open"
}

// checkUncommitted checks the messages of an open or aborted transaction.
func (k *check) checkUncommitted(t *transaction) {
	copies := map[content][]*stored{}
	for _, s := range t.copies {
		if s.txn == t {
			copies[s.what] = append(copies[s.what], s)
		}
	}
	for _, send := range t.sends {
		m := send.m
		if !k.inScope(m.topic) {
			continue
		}
		k.uncommittedSends++
		at := place{partition{m.topic, -1}, -1}
		if len(copies[m.content]) > 0 {
			at = copies[m.content][0].place
		}
		if why := k.wrongUncommitted(t, send, copies[m.content]); why != "" {
			k.failAt(m, at, k.describe(t)+why)
		}
	}
}

// wrongUncommitted ends the sentence about an uncommitted message. It returns "" if all is well.
func (k *check) wrongUncommitted(t *transaction, send txnSend, copies []*stored) string {
	m := send.m
	if slices.ContainsFunc(copies, k.visible) || !k.isDue(m) && len(k.logs.has[m.content]) > 0 {
		return ", but read_committed consumers get the message" + k.torn(t)
	}
	if i := slices.IndexFunc(copies, k.unstable); i >= 0 {
		k.hint("A transaction stays open until its producer ends it, a successor with its transactional ID starts, " +
			"or transaction.timeout.ms passes.")
		return "; " + k.blocked(copies[i])
	}
	if who := k.processedBy(send, copies); who != "" {
		k.hint("Consumers of transactional topics need isolation.level=read_committed.")
		return ", but " + who
	}
	// A producer may abort on purpose. After a failed commit, it has given up like any other producer.
	if k.outcomes[t] != txnOpen && (!t.intended || !k.allSends) {
		return ""
	}
	if err := k.logs.unread[m.partition]; err != nil && k.outcomes[t] == txnOpen {
		return "; its partition cannot be read: " + err.Error()
	}
	// It was aborted against its producer's will. That is harmless if another transaction did its work.
	if k.resent(m) || k.redone(t) {
		return ""
	}
	return "; no transaction has committed the message"
}

func (k *check) blocked(s *stored) string {
	return fmt.Sprintf("an open transaction stops read_committed consumers at offset %d", k.logs.stable[s.partition])
}

// processedBy says who has processed an uncommitted message, or returns "".
func (k *check) processedBy(send txnSend, copies []*stored) string {
	m := send.m
	if k.reports {
		return k.handledBy(send)
	}
	for _, s := range copies {
		// A fetch does not name its group, so any read_committed fetch may have been the group's.
		if s.read.n == 0 || k.isolated[s.partition] {
			continue
		}
		for _, group := range k.groupsOf(m.topic) {
			if k.passedSince(group, s) {
				return fmt.Sprintf("group %q read the message with read_uncommitted, and committed past it", group)
			}
		}
	}
	return ""
}

// handledBy describes a report of an uncommitted message that no due message accounts for.
func (k *check) handledBy(send txnSend) string {
	m := send.m
	if !slices.ContainsFunc(k.copies[m.content], func(s *stored) bool { return s.read.n > 0 && !k.counts(s) }) {
		return ""
	}
	for _, id := range m.ids {
		for _, r := range k.handled[id] {
			otherGroup := k.group != "" && r.Group != "" && r.Group != k.group
			if r.n < send.sent.n || otherGroup || !k.covers(r, m.topic) {
				continue
			}
			if !slices.ContainsFunc(k.dueByID[id], func(o *message) bool { return o.sent.n < r.n && k.covers(r, o.topic) }) {
				return handler(r.Group) + " handled the message at " + k.when(r.moment)
			}
		}
	}
	return ""
}

// invisible explains why read_committed consumers do not get a copy of a committed transaction. It
// returns "" if they do, and for other copies.
func (k *check) invisible(s *stored) string {
	switch {
	case s.txn == nil:
		return ""
	case k.lost(s):
		return k.describe(s.txn) + ", but the brokers have lost the message" + k.torn(s.txn)
	case k.hidden(s) || k.compactedAsAborted(s):
		return k.describe(s.txn) + ", but the brokers treat the message as aborted" + k.torn(s.txn)
	case k.unstable(s):
		return k.describe(s.txn) + ", but " + k.blocked(s)
	}
	return ""
}

// onlyReadUncommitted reports whether a partition has read_committed consumers that cannot get a
// committed copy. A fetch does not name its group, so other clients' reads then prove nothing.
func (k *check) onlyReadUncommitted(s *stored) bool {
	return k.isolated[s.partition] && !s.readCommitted && k.invisible(s) != ""
}

// compactedAsAborted reports whether compaction removed the last committed value of a key.
func (k *check) compactedAsAborted(s *stored) bool {
	return k.logs.removed(s.place) && s.offset >= k.logs.ends[s.partition].start &&
		!k.byText[s.what].tombstone && k.keyHistory(s).newest == s.offset
}

// torn ends a sentence if only a part of a transaction is visible.
func (k *check) torn(t *transaction) string {
	text, ok := k.tears[t]
	if ok {
		return text
	}
	visible := slices.IndexFunc(t.copies, k.visible)
	missing := slices.IndexFunc(t.copies, func(s *stored) bool { return !k.visible(s) && (k.hidden(s) || k.lost(s)) })
	if visible >= 0 && missing >= 0 {
		text = fmt.Sprintf("; the transaction is torn: %s is visible, and %s is not",
			k.byText[t.copies[visible].what].name, k.byText[t.copies[missing].what].name)
	}
	k.tears[t] = text
	return text
}

// wrongOffset explains how a group's offset contradicts a transaction's outcome, or returns "".
func (k *check) wrongOffset(t *transaction, o txnOffset) string {
	has, exists := k.logs.offsets[passedKey{o.group, o.partition}]
	isLast := func(commits []commit) bool {
		return len(commits) > 0 && commits[len(commits)-1].txn == t && commits[len(commits)-1].offset == o.offset
	}
	switch outcome := k.outcomes[t]; {
	case !k.logs.offsetsRead[o.group]:
		if outcome == txnOpen || isLast(k.commitsOf(o.group, o.partition)) {
			return k.describe(t) + "; the group's offsets cannot be read"
		}
	case has.pending:
		if outcome == txnOpen || k.lastTxnCommit(o) == t {
			return k.describe(t) + "; the offset is still pending, which blocks consumers that start"
		}
	case outcome == txnAborted && k.tookEffect(t, o):
		return k.describe(t) + ", but the offset took effect"
	case outcome == txnCommitted && o.acked && isLast(k.commitsOf(o.group, o.partition)):
		if exists && has.offset < o.offset || !exists && k.deleted.n < t.began.n {
			return k.describe(t) + ", but the brokers have lost the offset, so the input will be processed again"
		}
	}
	return ""
}

// lastTxnCommit returns the last transaction that had an offset for a group's partition.
func (k *check) lastTxnCommit(o txnOffset) *transaction {
	for _, c := range slices.Backward(k.groups[o.group][o.topic][o.number]) {
		if c.txn != nil {
			return c.txn
		}
	}
	return nil
}

// neverCommitted explains why an expected message that reached a broker is not due, or returns "".
func (k *check) neverCommitted(id uint64) string {
	if k.lastTxns == nil {
		k.lastTxns = map[uint64]*transaction{}
		for _, m := range k.messages {
			if m.lastTxn != nil && k.inScope(m.topic) {
				for _, id := range m.ids {
					k.lastTxns[id] = m.lastTxn
				}
			}
		}
	}
	if t := k.lastTxns[id]; t != nil {
		return k.describe(t) + ", and none has committed it"
	}
	return ""
}
