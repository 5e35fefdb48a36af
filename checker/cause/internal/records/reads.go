// This file indexes what reads and scans returned.

package records

import (
	"cmp"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// ReadsOf returns all polls, final reads and scans of a partition, in order of completion.
func (ix *Index) ReadsOf(part int32) []*recorded.Read {
	all, known := ix.reads[part]
	if known {
		return all
	}
	for i := range ix.Run.Reads {
		if r := &ix.Run.Reads[i]; r.Part == part {
			all = append(all, r)
		}
	}
	interim := ix.Run.Part(part).Interim
	for i := range interim {
		all = append(all, &interim[i])
	}
	slices.SortFunc(all, func(a, b *recorded.Read) int { return cmp.Compare(a.Done, b.Done) })
	ix.reads[part] = all
	return all
}

// MessagesFrom returns a read's messages at or after an offset, and whether one is exactly at that
// offset.
func MessagesFrom(r *recorded.Read, offset int64) (_ []histories.Message, found bool) {
	i, found := slices.BinarySearchFunc(r.Msgs, offset, func(m histories.Message, o int64) int {
		return cmp.Compare(m.Offset, o)
	})
	return r.Msgs[i:], found
}

// HasMessage reports whether a read has a message at its offset.
func HasMessage(r *recorded.Read, m histories.Message) bool {
	rest, found := MessagesFrom(r, m.Offset)
	return found && rest[0].Value == m.Value
}

// ReadsWith returns those of ReadsOf that have a message at its offset.
func (ix *Index) ReadsWith(part int32, m histories.Message) []*recorded.Read {
	return slices.DeleteFunc(slices.Clone(ix.ReadsOf(part)), func(r *recorded.Read) bool { return !HasMessage(r, m) })
}

// FinalValue returns the message value that the given final reads or scans have at an offset.
func (ix *Index) FinalValue(offset int64, chains ...recorded.Chain) (value int64, found bool) {
	for _, c := range chains {
		n := sort.Search(len(c.Reads), func(n int) bool { return ix.Run.Reads[c.Reads[n]].Next() > offset })
		if n == len(c.Reads) {
			continue
		}
		if rest, ok := MessagesFrom(&ix.Run.Reads[c.Reads[n]], offset); ok {
			return rest[0].Value, true
		}
	}
	return 0, false
}

// EarlierAck returns the surviving message that was acknowledged at a send's offset before it, or nil.
func (ix *Index) EarlierAck(s *recorded.Send) *recorded.Send {
	value, found := ix.FinalValue(s.Offset, ix.Run.Part(s.Part).FinalLog.Chains...)
	if i := ix.Run.SendOf(value); found && i >= 0 && ix.Run.Sends[i].Offset == s.Offset && ix.Run.Sends[i].Return < s.Return {
		return &ix.Run.Sends[i]
	}
	return nil
}

// NextOffset returns the offset up to which a read advanced.
func NextOffset(read *histories.Op) int64 {
	if n := len(read.Msgs); n > 0 {
		return max(read.Next, read.Msgs[n-1].Offset+1)
	}
	return read.Next
}

// LastServed maps each message value to the start time of the last client request that returned it.
func (ix *Index) LastServed() map[int64]int64 {
	if ix.servedAt != nil {
		return ix.servedAt
	}
	ix.servedAt = make(map[int64]int64)
	for inv, done := range ix.Run.Walk() {
		if done == nil || done.Type != histories.OK {
			continue
		}
		if inv.F == histories.Get || inv.F == histories.Dequeue {
			ix.servedAt[done.Value] = max(ix.servedAt[done.Value], inv.Time)
		}
		for _, m := range done.Msgs {
			ix.servedAt[m.Value] = max(ix.servedAt[m.Value], inv.Time)
		}
	}
	return ix.servedAt
}

// FinalHoldersOf returns the replicas that have a lost message in their final scans.
func (ix *Index) FinalHoldersOf(s *recorded.Send) (holders []string) {
	for _, c := range ix.Run.Part(s.Part).Scans {
		ix.Run.Each(c, func(m histories.Message, _ *recorded.Read) {
			if m.Value == s.Value && !ix.Run.InFinalLog(ix.Run.SendOf(s.Value)) {
				holders = AppendNew(holders, c.Node)
			}
		})
	}
	return holders
}
