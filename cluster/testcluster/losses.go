package testcluster

import (
	"fmt"
	"slices"
)

// This file distinguishes lost records from those that DeleteRecords, retention or compaction
// removed. A lost record's offset is assigned again, and the ledger remembers that after a removal.

// removed reports whether an offset was committed, but no longer has a record.
func (l *logs) removed(at place) bool {
	_, present := l.at[at]
	return !present && at.offset < l.ends[at.partition].committed
}

// occupant returns the content that an offset has, or had before it was removed.
func (k *check) occupant(at place) (content, bool) {
	if !k.logs.removed(at) {
		what, ok := k.logs.at[at]
		return what, ok
	}
	var last *stored
	for _, s := range k.claims[at] {
		switch {
		case last == nil:
			last = s
		case s.read.n == 0 && slices.Contains(s.reuses, last.what): // discarded as a duplicate
		case max(s.placed.n, s.read.n) > max(last.placed.n, last.read.n):
			last = s
		}
	}
	if last == nil {
		return content{}, false
	}
	return last.what, true
}

// lost reports whether a copy's offset went to another message, or is beyond the end of its log.
func (k *check) lost(s *stored) bool {
	end, ok := k.logs.ends[s.partition]
	there, taken := k.occupant(s.place)
	return s.replaced || ok && s.acked.n < k.logs.asked.n && (s.offset >= end.log || taken && there != s.what)
}

// reusedSequence explains a loss that the producer caused. It returns "" for any other loss.
func (k *check) reusedSequence(s *stored) string {
	there, _ := k.occupant(s.place)
	if !slices.Contains(s.reuses, there) {
		return ""
	}
	return fmt.Sprintf("its producer (ID %d, epoch %d) reused the sequence number of %s, so the message was discarded "+
		"as a duplicate: this is a client bug", s.batch.producer, s.batch.epoch, k.byText[there].name)
}

// unverifiable reports whether a send with an unknown offset may have replaced a removed copy.
func (k *check) unverifiable(s *stored) bool {
	if !k.logs.removed(s.place) || s.read.n > 0 {
		return false
	}
	return slices.ContainsFunc(k.unplaced[s.partition], func(m *message) bool {
		suspect := slices.Contains(s.reuses, m.content) || m.ended.n > s.acked.n && len(k.faults) > 0
		return suspect && !k.holds(m)
	})
}

// lacks explains why the logs do not hold a copy. It returns "" if they do, if the copy was removed
// on purpose, or if it is newer than the logs that were read.
func (k *check) lacks(s *stored) string {
	switch l := &k.logs; {
	case k.reusedSequence(s) != "":
		return k.reusedSequence(s)
	case k.invisible(s) != "":
		return k.invisible(s)
	case k.lost(s):
		return "the brokers have lost it"
	case l.unread[s.partition] != nil:
		return "its partition cannot be read: " + l.unread[s.partition].Error()
	case s.acked.n < l.asked.n && s.offset >= l.ends[s.partition].committed:
		return "its leader has not committed that offset"
	case k.unverifiable(s):
		return "it may be lost: its offset was removed unread, and may have held an unacknowledged send instead"
	}
	return ""
}

// places returns where a message is stored, or is known to have been stored until its removal.
func (k *check) places(m *message) []place {
	all := slices.Clone(k.logs.has[m.content])
	for _, s := range k.copies[m.content] {
		if k.logs.removed(s.place) && !k.lost(s) && k.counts(s) {
			all = append(all, s.place)
		}
	}
	return all
}

// holds reports whether a message is stored, or was stored until its removal.
func (k *check) holds(m *message) bool {
	return len(k.logs.has[m.content]) > 0 || len(k.places(m)) > 0 || m.blind && k.allAppended(m.partition)
}

// allAppended reports whether a partition used an offset for every send with an unknown outcome.
func (k *check) allAppended(p partition) bool {
	all, ok := k.appended[p]
	if !ok {
		all = !k.marked[p] && k.logs.ends[p].committed >= int64(k.placed[p]+len(k.unplaced[p]))
		k.appended[p] = all
	}
	return all
}

// compacted reports whether compaction removed a copy before every group could read it, and no
// consumer needs it.
func (k *check) compacted(s *stored) bool {
	return k.logs.removed(s.place) && s.offset >= k.logs.ends[s.partition].start &&
		s.reads < max(1, len(k.subscribers(s.topic))) && k.lacks(s) == "" && !k.missedTombstone(s)
}

// recordKey is a key within a partition.
type recordKey struct {
	partition
	key uint64
}

// keyHistory summarizes the records of a key.
type keyHistory struct {
	newest    int64 // offset
	mostReads int   // of any one record
}

// missedTombstone reports whether a compacted copy was the last record of its key, and a client read
// only an earlier value. That client never learns that the key was deleted.
func (k *check) missedTombstone(s *stored) bool {
	h := k.keyHistory(s)
	return s.offset == h.newest && s.reads < h.mostReads
}

// keyHistory summarizes the records that have a copy's key, except those that were not committed.
func (k *check) keyHistory(s *stored) keyHistory {
	if k.keys == nil {
		k.keys = map[recordKey]keyHistory{}
		add := func(at place, what content, reads int) {
			key := recordKey{at.partition, what.key}
			k.keys[key] = keyHistory{max(k.keys[key].newest, at.offset), max(k.keys[key].mostReads, reads)}
		}
		for _, seen := range k.at {
			if k.counts(seen) {
				add(seen.place, seen.what, seen.reads)
			}
		}
		for what, places := range k.logs.has {
			for _, at := range places {
				add(at, what, 0)
			}
		}
	}
	return k.keys[recordKey{s.partition, s.what.key}]
}
