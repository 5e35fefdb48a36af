package txnlife

// This file finds producer epochs that a coordinator granted twice, as it does after losing state.
// A partition cannot tell the two producer instances apart.

import (
	"slices"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

type epoch struct {
	id               string
	producer, number int64
}

func epochOf(by histories.Transactor) epoch { return epoch{by.ID, by.ProducerID, by.Epoch} }

// grant is the assignment of an epoch to one producer instance.
type grant struct {
	Life
	instance string
	sends    []int32 // only if the epoch has another grant
}

// grantsOf returns the grants of each epoch that has several.
func grantsOf(run *recorded.Run) map[epoch][]grant {
	all := make(map[epoch][]grant)
	add := func(by histories.Transactor, during Life) {
		if e := epochOf(by); grantTo(all[e], by.Name) == nil {
			all[e] = append(all[e], grant{Life: during, instance: by.Name})
		}
	}
	for i := range run.Inits {
		in := &run.Inits[i]
		if response := run.Op(in.Done); in.Type == histories.OK && response != nil && response.Transactor != nil {
			add(*response.Transactor, Life{in.Call, in.Return})
		}
	}
	for i := range run.Txns {
		if t := &run.Txns[i]; t.By.Protocol == histories.TxnProtocolV2 && t.End.Type == histories.OK {
			next := t.By
			next.Epoch++
			add(next, Life{t.First.Call, t.End.Return})
		}
	}
	reused := make(map[epoch][]grant)
	for i := range run.Txns {
		t := &run.Txns[i]
		e := epochOf(t.By)
		if g := grantTo(all[e], t.By.Name); g != nil && len(all[e]) > 1 {
			g.sends, reused[e] = append(g.sends, t.Sends...), all[e]
		}
	}
	return reused
}

func grantTo(all []grant, instance string) *grant {
	if i := slices.IndexFunc(all, func(g grant) bool { return g.instance == instance }); i >= 0 {
		return &all[i]
	}
	return nil
}

// Reuse describes two grants of one epoch.
type Reuse struct {
	First Life  // when the coordinator stored the first grant
	Again int64 // ns; when the second was acknowledged
}

// SharedEpoch reports whether another producer instance had used the epoch of s in its partition.
func (x *Index) SharedEpoch(s *recorded.Send) (Reuse, bool) {
	return x.reuse(s, func(*recorded.Send) bool { return true })
}

// Deduplicated reports whether a partition mistook a value's send for a retry: it was acknowledged at
// the offset of a record that another producer instance had sent with the same epoch.
func (x *Index) Deduplicated(value int64) (Reuse, bool) {
	run := x.run.Whole()
	i := run.SendOf(value)
	if i < 0 || run.Sends[i].Offset == histories.Unset {
		return Reuse{}, false
	}
	s := &run.Sends[i]
	r, ok := x.reuse(s, func(other *recorded.Send) bool {
		return other.Offset == s.Offset || other.Type == histories.Info && x.readAt(other, s.Offset)
	})
	return r, ok && !x.readAt(s, s.Offset)
}

// readAt reports whether any read returned the record of s at an offset.
func (x *Index) readAt(s *recorded.Send, offset int64) bool {
	run := x.run.Whole()
	is := func(m histories.Message) bool { return m.Offset == offset && m.Value == s.Value }
	return slices.ContainsFunc(run.Part(s.Part).Reads, func(i int32) bool {
		r := &run.Reads[i]
		return r.From <= offset && offset < r.Next() && slices.ContainsFunc(r.Msgs, is)
	})
}

// reuse looks for a matching earlier send by another instance, with the epoch and partition of s.
func (x *Index) reuse(s *recorded.Send, matches func(*recorded.Send) bool) (Reuse, bool) {
	t := x.run.Txn(s.Txn)
	if t == nil {
		return Reuse{}, false
	}
	all := x.reused()[epochOf(t.By)]
	own := grantTo(all, t.By.Name)
	precedes := func(i int32) bool {
		other := &x.run.Whole().Sends[i]
		return other.Part == s.Part && other.Type != histories.Fail && other.Call <= s.Return && matches(other)
	}
	for _, g := range all {
		if own == nil || g.instance == own.instance || !slices.ContainsFunc(g.sends, precedes) {
			continue
		}
		if own.Settled < g.Settled { // s is from a zombie
			return Reuse{own.Life, g.Settled}, true
		}
		return Reuse{g.Life, own.Settled}, true
	}
	return Reuse{}, false
}
