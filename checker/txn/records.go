// This file determines which records were visible to read_committed consumers.

package txn

import (
	"cmp"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// record is the evidence about one send.
type record struct {
	firstRead int32 // the first read_committed read that returned it: index into Run.Reads + 1
	offset    int64 // where that read found it, or else where it was acknowledged
	missedBy  int64 // index of an op that proves it absent; 0: none
}

// observeRecords finds out which records were read, and which are missing.
func (k *checkState) observeRecords() {
	k.records = make([]record, len(k.run.Sends))
	for s := range k.records {
		k.records[s].offset = k.run.Sends[s].Offset
	}
	for i := range k.run.Reads {
		r := &k.run.Reads[i]
		if !r.ReadCommitted {
			continue
		}
		for _, m := range r.Msgs {
			if s := k.run.SendOf(m.Value); s >= 0 && k.records[s].firstRead == 0 {
				k.records[s] = record{firstRead: int32(i) + 1, offset: m.Offset}
			}
		}
	}
	for _, p := range k.run.Parts {
		k.findMissing(p)
	}
	for _, t := range k.txns {
		for _, s := range t.Sends {
			if r := k.firstRead(s); r != nil {
				k.noteSeen(t, effect{send: s, read: r.Done})
			}
			if op := k.records[s].missedBy; op != 0 {
				t.missing = append(t.missing, effect{send: s, read: op})
			}
		}
	}
}

// firstRead returns the first read_committed read that returned a send, or nil.
func (k *checkState) firstRead(s int32) *recorded.Read {
	if i := k.records[s].firstRead; i > 0 {
		return &k.run.Reads[i-1]
	}
	return nil
}

func (k *checkState) noteSeen(t *transaction, e effect) {
	if !t.observed() || k.isMissing(t.seen) && !k.isMissing(e) {
		t.seen = e
	}
}

func (k *checkState) isMissing(e effect) bool {
	if e.commit != nil {
		return e.commit.missedBy != nil
	}
	return k.records[e.send].missedBy != 0
}

// findMissing marks the acknowledged transactional records of p that consumers do not receive. The
// final reads decide. Where they are inconclusive, a record is missing if the last poll that
// covered its offset skipped it.
func (k *checkState) findMissing(p *recorded.Part) {
	var sends []int32
	for _, s := range p.Sends {
		send, r := &k.run.Sends[s], &k.records[s]
		if send.Txn == 0 || send.Type != histories.OK && send.Type != histories.Weak {
			continue
		}
		switch state := k.run.Visibility(s); {
		case state == recorded.Hidden:
			r.missedBy = k.run.Reads[p.Committed.Reads[len(p.Committed.Reads)-1]].Done
		case send.Type == histories.Weak: // a weak acknowledgement does not guarantee durability
		case state == recorded.Gone:
			r.missedBy = p.FinalLog.Done
		case state == recorded.Undetermined && send.Offset != histories.Unset:
			sends = append(sends, s)
		}
	}
	k.markSkippedRecords(p, sends)
}

// readsByNode lists the reads of one partition in order of completion.
type readsByNode map[string][]*recorded.Read

// mayHaveSeenOlderLog reports whether a read may have seen other entries at the offset of an
// acknowledged send, from a log that was truncated later. That is so if it preceded the
// acknowledgement, or went to another node whose log had already passed that offset.
func (all readsByNode) mayHaveSeenOlderLog(r *recorded.Read, s *recorded.Send) bool {
	reads := all[r.Node]
	n := sort.Search(len(reads), func(i int) bool { return reads[i].Done > s.Done })
	return r.Done < s.Done || r.Node != s.Node && n > 0 && reads[n-1].HW > s.Offset
}

// provesAbsent reports whether a read whose range includes a record proves it absent. Once a node
// has returned the record, only its own later reads count, because another node may be stale.
func (k *checkState) provesAbsent(r *recorded.Read, s int32) bool {
	first := k.firstRead(s)
	if first == nil {
		return true
	}
	_, occupied := sort.Find(len(r.Msgs), func(i int) int { return cmp.Compare(k.records[s].offset, r.Msgs[i].Offset) })
	return !occupied && r.Node == first.Node && r.Invoke > first.Done && k.records[s].offset == k.run.Sends[s].Offset
}

// markSkippedRecords marks the given sends as missing if a read_committed read skipped them.
func (k *checkState) markSkippedRecords(p *recorded.Part, sends []int32) {
	slices.SortFunc(sends, func(a, b int32) int { return cmp.Compare(k.records[a].offset, k.records[b].offset) })
	byNode := make(readsByNode)
	for _, read := range p.Reads {
		r := &k.run.Reads[read]
		byNode[r.Node] = append(byNode[r.Node], r)
	}
	// The latest read decides whether a send is missing. skip holds the distances that jump over
	// the decided sends, with path compression.
	skip := make([]int, len(sends)+1)
	undecided := func(i int) int {
		for ; skip[i] > 0; i += skip[i] {
			skip[i] += skip[i+skip[i]]
		}
		return i
	}
	for _, read := range slices.Backward(p.Reads) {
		r := &k.run.Reads[read]
		if !r.ReadCommitted {
			continue
		}
		first := sort.Search(len(sends), func(i int) bool { return k.records[sends[i]].offset >= max(r.From, r.Start) })
		for i := undecided(first); i < len(sends) && k.records[sends[i]].offset < r.Next(); i = undecided(i) {
			s := sends[i]
			if k.firstRead(s) == nil && byNode.mayHaveSeenOlderLog(r, &k.run.Sends[s]) {
				i++
				continue
			}
			skip[i] = 1
			if k.provesAbsent(r, s) {
				k.records[s].missedBy = r.Done
			}
		}
	}
}
