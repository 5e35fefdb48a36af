package testcluster

import (
	"fmt"
	"maps"
	"slices"
)

// This file relates a transaction's messages to the inputs that its offsets cover. A transaction that
// did not commit is harmless if the application did its work again.

// input is a copy of a message that a consumer group has to process.
type input struct {
	group string
	*stored
}

// inputsOf returns the records that clients have read between a transaction's offsets and those that
// its groups had committed before it began.
func (k *check) inputsOf(t *transaction) []input {
	all, ok := k.inputs[t]
	if ok {
		return all
	}
	for key, end := range t.consumed {
		var from int64
		for _, c := range k.commitsOf(key.group, key.partition) {
			if c.n < t.began.n {
				from = c.offset
			}
		}
		for offset := max(from, 0); offset < min(end, k.readEnd[key.partition]); offset++ {
			for _, s := range k.claims[place{key.partition, offset}] {
				if isMarker := s.what == (content{}); s.read.n > 0 && !isMarker && k.counts(s) {
					all = append(all, input{key.group, s})
				}
			}
		}
	}
	k.inputs[t] = all
	return all
}

// resent reports whether an uncommitted message, or one with its ID, is due after all.
func (k *check) resent(m *message) bool {
	sameTopic := func(o *message) bool { return o.topic == m.topic }
	return k.isDue(m) || k.id != nil && slices.ContainsFunc(k.dueByID[m.ids[0]], sameTopic)
}

// redone reports whether the application has processed all inputs of an uncommitted transaction
// again, and committed output for them. That output may differ, for example in a timestamp.
func (k *check) redone(t *transaction) bool {
	done, ok := k.redoneTxns[t]
	if ok {
		return done
	}
	for _, in := range k.inputsOf(t) {
		c, passed := k.firstBeyond(in.group, in.stored, t.began)
		if !passed || !k.retried(t, in, c) {
			done = false
			break
		}
		done = done || c.txn != nil && len(c.txn.sends) > 0
	}
	k.redoneTxns[t] = done
	return done
}

// retried reports whether the application went back to an input of an uncommitted transaction before
// it committed past that input. The offset alone proves nothing, because an abort does not rewind a
// consumer (KAFKA-17582).
func (k *check) retried(t *transaction, in input, c commit) bool {
	if c.txn != nil && maps.Equal(c.txn.consumed, t.consumed) && len(c.txn.sends) >= len(t.sends) {
		return true // the same batch, from the application's buffer
	}
	if k.logs.removed(in.place) && in.offset >= k.logs.ends[in.partition].start {
		return true // after compaction, it cannot be fetched again
	}
	// Another instance may have fetched the input before a zombie began its transaction.
	otherInstance := c.txn != nil && c.txn.id != t.id
	again := func(read moment) bool { return read.n < c.n && (read.n > t.began.n || otherInstance) }
	return slices.ContainsFunc(in.rereads, again) && in.reads > len(k.groupsPast(in.stored))
}

// findSkipped finds the inputs whose output was aborted, and that were then passed without a retry.
func (k *check) findSkipped() {
	k.skipped = map[input]string{}
	for _, t := range k.txns {
		lost := slices.IndexFunc(t.sends, func(s txnSend) bool { return !k.resent(s.m) })
		if lost < 0 || k.outcomes[t] != txnAborted && k.outcomes[t] != txnOpen {
			continue
		}
		for _, in := range k.inputsOf(t) {
			if c, passed := k.firstBeyond(in.group, in.stored, t.began); passed && !k.retried(t, in, c) {
				k.skipped[in] = fmt.Sprintf("%s, and the output %s was never committed; group %q committed offset %d at %s "+
					"without fetching the message again", k.describe(t), t.sends[lost].m.name, in.group, c.offset, k.when(c.moment))
			}
		}
	}
}

// skippedBy explains how a group skipped an input after an abort. It returns "" if it did not.
func (k *check) skippedBy(in input) string {
	if k.skipped == nil {
		k.findSkipped()
	}
	return k.skipped[in]
}

// abandoned reports whether the ID of t lost output between the last fetch of an input and t, in a
// transaction that ended before it named its inputs. That output may belong to this input.
func (k *check) abandoned(in input, t *transaction) bool {
	fetched := in.read
	for _, again := range in.rereads {
		if again.n < t.began.n {
			fetched = again
		}
	}
	return slices.ContainsFunc(k.txns, func(u *transaction) bool {
		between := u.id == t.id && fetched.n < u.began.n && u.began.n < t.began.n
		return between && len(u.consumed) == 0 &&
			slices.ContainsFunc(u.sends, func(s txnSend) bool { return !k.resent(s.m) })
	})
}

// groupContent is a message that a consumer group has to process.
type groupContent struct {
	group string
	content
}

// unreportable reports whether a group processed a message in a transaction that committed without
// its producer's knowledge. The application cannot report that message, and never gets it again. A
// transaction without output does not count: it may be a commit before processing.
func (k *check) unreportable(group string, m *message) bool {
	if k.unreportables == nil {
		k.unreportables = map[groupContent]bool{}
		for _, t := range k.txns {
			if k.outcomes[t] != txnCommitted || t.told == txnCommitted || len(t.sends) == 0 {
				continue
			}
			for _, in := range k.inputsOf(t) {
				if k.passedSince(in.group, in.stored) && k.skippedBy(in) == "" && !k.abandoned(in, t) {
					k.unreportables[groupContent{in.group, in.what}] = true
				}
			}
		}
	}
	return k.unreportables[groupContent{group, m.content}]
}
