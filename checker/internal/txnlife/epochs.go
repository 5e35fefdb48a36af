package txnlife

// This file finds producer epochs that a coordinator granted twice, as it does after losing state.
// A partition cannot tell the two producer instances apart.

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// producerEpoch is an epoch number, with its transactional ID and producer ID.
type producerEpoch struct {
	id               string
	producer, number int64
}

func epochOf(producer histories.Transactor) producerEpoch {
	return producerEpoch{producer.ID, producer.ProducerID, producer.Epoch}
}

// canFollow reports whether a coordinator that remembers an earlier epoch can grant e. It changes
// the producer ID only when the epoch, a 16-bit number, is exhausted.
func (e producerEpoch) canFollow(earlier producerEpoch) bool {
	if e.producer != earlier.producer {
		return earlier.number >= math.MaxInt16-1
	}
	return e.number > earlier.number
}

// grant is the assignment of an epoch to one producer instance, by InitProducerId or, with
// transaction protocol v2, by EndTxn. Its Lifetime is the period in which the coordinator stored
// it.
type grant struct {
	Lifetime
	epoch    producerEpoch
	instance string
	byEndTxn bool
	sends    []int32 // indexes into Run.Sends; set only if the epoch was granted more than once
}

// grantsOf returns the grants of each epoch.
func grantsOf(run *recorded.Run) map[producerEpoch][]grant {
	all := make(map[producerEpoch][]grant)
	add := func(producer histories.Transactor, during Lifetime, byEndTxn bool) {
		if e := epochOf(producer); grantTo(all[e], producer.Name) == nil {
			all[e] = append(all[e], grant{Lifetime: during, epoch: e, instance: producer.Name, byEndTxn: byEndTxn})
		}
	}
	for i := range run.Inits {
		in := &run.Inits[i]
		if response := run.Op(in.Done); in.Type == histories.OK && response != nil && response.Transactor != nil {
			add(*response.Transactor, Lifetime{in.Call, in.Return}, false)
		}
	}
	for i := range run.Txns {
		if t := &run.Txns[i]; t.By.Protocol == histories.TxnProtocolV2 && t.End.Type == histories.OK {
			next := t.By
			next.Epoch++
			add(next, Lifetime{t.First.Call, t.End.Return}, true)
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

// reusedEpochs indexes all grants. For each record that was sent in an epoch with several grants,
// it also has the latest read.
type reusedEpochs struct {
	grants map[producerEpoch][]grant
	byID   map[string][]*grant // in order of acknowledgement
	reads  map[int64]lastRead  // by value
}

// lastRead has the record's offset and the read's invocation index. Both are Unset without a read.
type lastRead struct{ offset, invoke int64 }

func findReused(run *recorded.Run) reusedEpochs {
	all := reusedEpochs{grantsOf(run), make(map[string][]*grant), make(map[int64]lastRead)}
	for _, grants := range all.grants {
		for i, g := range grants {
			all.byID[g.epoch.id] = append(all.byID[g.epoch.id], &grants[i])
			for _, s := range g.sends {
				all.reads[run.Sends[s].Value] = lastRead{histories.Unset, histories.Unset}
			}
		}
	}
	for _, grants := range all.byID {
		slices.SortFunc(grants, func(a, b *grant) int {
			return cmp.Or(cmp.Compare(a.Settled, b.Settled),
				cmp.Compare(a.epoch.number, b.epoch.number), cmp.Compare(a.instance, b.instance))
		})
	}
	for i := range run.Reads {
		r := &run.Reads[i]
		for _, m := range r.Msgs {
			if last, ok := all.reads[m.Value]; ok && r.Invoke > last.invoke {
				all.reads[m.Value] = lastRead{m.Offset, r.Invoke}
			}
		}
	}
	return all
}

// Reuse describes a send that a partition may have mistaken for a retry of Earlier, because two
// producer instances used the same epoch.
type Reuse struct {
	Forgotten // the first grant, which was lost by the time of the second
	Earlier   *recorded.Send
	Offset    int64 // of Earlier, or histories.Unset
	Survived  bool  // a later read or event logs show that Earlier kept its offset, and they do not show the later send as stored
}

// Forgotten describes state that a coordinator lost. Stored is the period in which the state was
// written, and By is the time, in ns, by which it must have been lost.
type Forgotten struct {
	ID     string // the transactional ID; empty for a group coordinator
	Stored Lifetime
	By     int64
}

// earlierOf returns the earlier of two grants, which was forgotten by the time of the later one.
func earlierOf(a, b *grant) Forgotten {
	if b.Settled < a.Settled {
		a, b = b, a
	}
	return Forgotten{a.epoch.id, a.Lifetime, b.Settled}
}

// ForgottenEpochs returns the grants that the coordinator must have lost, because it later gave the
// same transactional ID an epoch that was not higher, or another producer ID.
func (x *Index) ForgottenEpochs() (all []Forgotten) {
	for _, id := range slices.Sorted(maps.Keys(x.reused().byID)) {
		var rising []*grant
		for _, g := range x.reused().byID[id] {
			n := len(rising)
			if g.byEndTxn && (n == 0 || !g.epoch.canFollow(rising[n-1].epoch)) {
				continue // a zombie's commit is an anomaly, and proves no loss
			}
			for n > 0 && rising[n-1].Settled < g.Began && !g.epoch.canFollow(rising[n-1].epoch) {
				n--
			}
			if n < len(rising) {
				all = append(all, Forgotten{id, Lifetime{rising[n].Began, x.lastAckTime(id, g.Began)}, g.Settled})
			}
			rising = append(rising[:n], g)
		}
	}
	return all
}

// lastAckTime returns when a coordinator last acknowledged work for a transactional ID before a
// time.
func (x *Index) lastAckTime(id string, before int64) (last int64) {
	for _, s := range x.acked[id] {
		if s.done < before {
			last = max(last, s.done)
		}
	}
	return last
}

// SharedEpoch returns nil unless another producer instance was granted the epoch of t before t
// ended. It then returns the grants that the coordinator must have lost for t to proceed. These are
// the earlier of the two grants, and the grants of higher epochs that would have fenced the commit
// of t, or the send of record. record may be nil.
func (x *Index) SharedEpoch(t *recorded.Txn, record *recorded.Send) (lost []Forgotten) {
	grants := x.reused().grants[epochOf(t.By)]
	own := grantTo(grants, t.By.Name)
	endTime, accepted := x.LifetimeOf(t).Settled, t.First.Call
	if record != nil {
		accepted = record.Call
	}
	if t.Outcome == histories.OK {
		endTime, accepted = t.End.Return, t.Commit.Call
	}
	other := slices.IndexFunc(grants, func(g grant) bool { return g.instance != t.By.Name && g.Began <= endTime })
	if own == nil || other < 0 {
		return nil
	}
	lost = append(lost, earlierOf(own, &grants[other]))
	for _, g := range x.reused().byID[t.By.ID] {
		retry := g.byEndTxn && g.epoch.number == t.By.Epoch+1 // the end of t looks like a retry of that EndTxn
		if g.epoch.canFollow(own.epoch) && !retry && own.Settled < g.Settled && g.Settled < accepted {
			lost = append(lost, Forgotten{t.By.ID, g.Lifetime, endTime})
		}
	}
	return lost
}

// Deduplicated reports whether a partition may have mistaken a value's send for a retry. The value was
// never read, and its batch was acknowledged at the offsets of another instance's batch with the same
// sequence numbers.
func (x *Index) Deduplicated(value int64) (Reuse, bool) {
	i := x.run.SendOf(value)
	if i < 0 {
		return Reuse{}, false
	}
	s := &x.run.Whole().Sends[i]
	r, ok := x.findReuse(s)
	return r, ok && s.Offset != histories.Unset && x.reused().reads[value].invoke == histories.Unset
}

// batch describes the request that sent a record. The history has no sequence numbers, but they count
// from 0 in each epoch and partition. Earlier sends that were not acknowledged may have used some.
type batch struct{ size, minSequence, maxSequence int }

func (x *Index) batchOf(g *grant, s *recorded.Send) (b batch) {
	for _, i := range g.sends {
		switch other := &x.run.Sends[i]; {
		case other.Part != s.Part, other.Invoke > s.Done && s.Done != histories.Unset:
		case other.Invoke == s.Invoke:
			b.size++
		default:
			b.maxSequence++
			if other.Type == histories.OK && other.Done < s.Invoke {
				b.minSequence++
			}
		}
	}
	return b
}

func (b batch) mayEqual(other batch) bool {
	return b.size == other.size && b.minSequence <= other.maxSequence && other.minSequence <= b.maxSequence
}

// findReuse returns the earlier send that makes s look like a retry.
func (x *Index) findReuse(s *recorded.Send) (best Reuse, found bool) {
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
		r := Reuse{Forgotten: earlierOf(&g, own)}
		for _, i := range g.sends {
			other := &x.run.Whole().Sends[i]
			read := x.reused().reads[other.Value]
			r.Earlier, r.Offset = other, other.Offset
			if other.Type == histories.Info {
				r.Offset = read.offset
			}
			sameOffset := other.Part == s.Part && r.Offset == s.Offset && other.Call <= s.Return
			if !sameOffset || !x.batchOf(&g, other).mayEqual(x.batchOf(own, s)) {
				continue
			}
			wasReadLater := read.invoke > s.Invoke && read.offset == r.Offset
			_, isEarlierKept := x.logged(other, r.Offset)
			isStored, _ := x.logged(s, s.Offset)
			r.Survived = (wasReadLater || isEarlierKept) && !isStored
			if !found || r.outranks(best) {
				best, found = r, true
			}
		}
	}
	return best, found
}

// logged is a recorded.KeptRecord that shows nothing without event logs.
func (x *Index) logged(s *recorded.Send, offset int64) (isStored, isKept bool) {
	if x.wasKept == nil {
		return false, false
	}
	return x.wasKept(s, offset)
}

// outranks reports whether r.Earlier is more likely than other.Earlier to be the send that was
// really stored. A later send may itself have been dropped as a retry.
func (r Reuse) outranks(other Reuse) bool {
	if r.Survived != other.Survived {
		return r.Survived
	}
	return r.Earlier.Invoke < other.Earlier.Invoke
}
