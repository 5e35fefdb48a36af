package txnlife

// This file finds producer epochs that a coordinator granted twice, as it does after losing state.
// A partition cannot tell the two producer instances apart.

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

type epoch struct {
	id               string
	producer, number int64
}

func epochOf(by histories.Transactor) epoch { return epoch{by.ID, by.ProducerID, by.Epoch} }

// SameEpoch reports whether two transactions have the same producer ID and epoch.
func SameEpoch(t, u *recorded.Txn) bool { return epochOf(t.By) == epochOf(u.By) }

// grant is the assignment of an epoch to one producer instance.
type grant struct {
	Life
	instance string
	byEndTxn bool
	sends    []int32 // only if the epoch has another grant
}

// grantsOf returns the grants of each epoch.
func grantsOf(run *recorded.Run) map[epoch][]grant {
	all := make(map[epoch][]grant)
	add := func(by histories.Transactor, during Life, byEndTxn bool) {
		if e := epochOf(by); grantTo(all[e], by.Name) == nil {
			all[e] = append(all[e], grant{Life: during, instance: by.Name, byEndTxn: byEndTxn})
		}
	}
	for i := range run.Inits {
		in := &run.Inits[i]
		if response := run.Op(in.Done); in.Type == histories.OK && response != nil && response.Transactor != nil {
			add(*response.Transactor, Life{in.Call, in.Return}, false)
		}
	}
	for i := range run.Txns {
		if t := &run.Txns[i]; t.By.Protocol == histories.TxnProtocolV2 && t.End.Type == histories.OK {
			next := t.By
			next.Epoch++
			add(next, Life{t.First.Call, t.End.Return}, true)
		}
	}
	for i := range run.Txns {
		t := &run.Txns[i]
		e := epochOf(t.By)
		if g := grantTo(all[e], t.By.Name); g != nil && len(all[e]) > 1 {
			g.sends = append(g.sends, t.Sends...)
		}
	}
	return all
}

func grantTo(all []grant, instance string) *grant {
	if i := slices.IndexFunc(all, func(g grant) bool { return g.instance == instance }); i >= 0 {
		return &all[i]
	}
	return nil
}

// reusedEpochs has all grants, and the latest read of each record whose epoch has several.
type reusedEpochs struct {
	grants map[epoch][]grant
	reads  map[int64]sighting // by value
}

// sighting has the record's offset and the read's invocation index. Both are Unset without a read.
type sighting struct{ offset, invoke int64 }

func findReused(run *recorded.Run) reusedEpochs {
	all := reusedEpochs{grantsOf(run), make(map[int64]sighting)}
	for _, grants := range all.grants {
		for _, g := range grants {
			for _, s := range g.sends {
				all.reads[run.Sends[s].Value] = sighting{histories.Unset, histories.Unset}
			}
		}
	}
	for i := range run.Reads {
		r := &run.Reads[i]
		for _, m := range r.Msgs {
			if last, ok := all.reads[m.Value]; ok && r.Invoke > last.invoke {
				all.reads[m.Value] = sighting{m.Offset, r.Invoke}
			}
		}
	}
	return all
}

// Reuse relates a send to an earlier one with the same epoch and partition, by another instance.
type Reuse struct {
	First    Life  // when the coordinator stored the first grant
	Again    int64 // ns; when the second was acknowledged
	Earlier  *recorded.Send
	Offset   int64 // of Earlier, or histories.Unset
	Survived bool  // a read after the later send returned Earlier
}

// Forgotten is a grant that the coordinator must have lost by a time, in ns.
type Forgotten struct {
	Stored Life
	By     int64
}

// Unfenced returns the grants whose loss lets a zombie commit t: its own, and those of higher epochs.
// It returns nil unless the last producer to initialize before the commit got the epoch of t too.
func (x *Index) Unfenced(t *recorded.Txn) []Forgotten {
	own, successor := grantTo(x.reused().grants[epochOf(t.By)], t.By.Name), x.successorsGrant(t)
	if own == nil || successor == nil || own.Settled >= successor.Settled {
		return nil
	}
	all, request := []Forgotten{{own.Life, successor.Settled}}, x.lastAccepted(t)
	for e, grants := range x.reused().grants {
		if e.id != t.By.ID || e.producer != t.By.ProducerID || e.number <= t.By.Epoch {
			continue
		}
		for _, g := range grants {
			retry := g.byEndTxn && e.number == t.By.Epoch+1 // the commit looks like a retry of that EndTxn
			if !retry && g.Settled > own.Settled && g.Settled < request {
				all = append(all, Forgotten{g.Life, t.End.Return})
			}
		}
	}
	slices.SortFunc(all, func(a, b Forgotten) int { return cmp.Compare(a.Stored.Settled, b.Stored.Settled) })
	return all
}

// successorsGrant returns the grant of the epoch of t that came with or after the last initialization
// before its commit, or nil.
func (x *Index) successorsGrant(t *recorded.Txn) *grant {
	for _, in := range slices.Backward(x.run.Inits) {
		if in.Type != histories.OK || in.By.ID != t.By.ID || in.Done > t.Commit.Invoke {
			continue
		}
		if g := grantTo(x.reused().grants[epochOf(t.By)], in.By.Name); g != nil && g.Settled >= in.Return && g.Began <= t.Commit.Return {
			return g
		}
		break
	}
	return nil
}

// lastAccepted returns the call time of the last request of t that a broker must have accepted. That
// is the commit, unless it was not acknowledged and another one in the epoch can have had its effect.
func (x *Index) lastAccepted(t *recorded.Txn) int64 {
	for u := range x.OtherCommits(t, t.Commit.Call) {
		if t.Outcome == histories.Info && SameEpoch(t, u) && u.Commit.Invoke > t.First.Invoke {
			return x.lastSend(t)
		}
	}
	return t.Commit.Call
}

// SharedEpoch reports whether the partition of s held a record of another instance with its epoch.
func (x *Index) SharedEpoch(s *recorded.Send) (Reuse, bool) {
	return x.reuse(s, func(r Reuse) bool { return r.Survived })
}

// Deduplicated reports whether a partition may have mistaken a value's send for a retry. The value was
// never read, and its batch was acknowledged at the offsets of another instance's batch.
func (x *Index) Deduplicated(value int64) (Reuse, bool) {
	i := x.run.SendOf(value)
	if i < 0 {
		return Reuse{}, false
	}
	s := &x.run.Whole().Sends[i]
	r, ok := x.reuse(s, func(r Reuse) bool { return r.Offset == s.Offset && x.batchSize(r.Earlier) == x.batchSize(s) })
	return r, ok && s.Offset != histories.Unset && x.reused().reads[value].invoke == histories.Unset
}

func (x *Index) batchSize(s *recorded.Send) (n int) {
	for _, i := range x.run.Txn(s.Txn).Sends {
		if x.run.Sends[i].Invoke == s.Invoke {
			n++
		}
	}
	return n
}

// reuse returns the best matching Reuse for s.
func (x *Index) reuse(s *recorded.Send, matches func(Reuse) bool) (best Reuse, found bool) {
	t := x.run.Txn(s.Txn)
	if t == nil {
		return Reuse{}, false
	}
	all := x.reused().grants[epochOf(t.By)]
	own := grantTo(all, t.By.Name)
	for _, g := range all {
		if own == nil || g.instance == own.instance {
			continue
		}
		r := Reuse{First: g.Life, Again: own.Settled}
		if own.Settled < g.Settled { // s is from a zombie
			r = Reuse{First: own.Life, Again: g.Settled}
		}
		for _, i := range g.sends {
			other := &x.run.Whole().Sends[i]
			read := x.reused().reads[other.Value]
			if r.Earlier, r.Offset = other, other.Offset; other.Type == histories.Info {
				r.Offset = read.offset
			}
			r.Survived = read.invoke > s.Invoke && read.offset == r.Offset
			if other.Part == s.Part && other.Call <= s.Return && matches(r) && (!found || r.outranks(best)) {
				best, found = r, true
			}
		}
	}
	return best, found
}

// outranks prefers the send that was really stored, because a later one may have been dropped too.
func (r Reuse) outranks(other Reuse) bool {
	if r.Survived != other.Survived {
		return r.Survived
	}
	return r.Earlier.Invoke < other.Earlier.Invoke
}
