package delivery

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// phantoms reports values that nobody sent to where they were read, and values whose send was
// certainly not done.
func (j *judge) phantoms() {
	strays := slices.SortedFunc(maps.Keys(j.strays), func(a, b stray) int { // one read may have several
		return cmp.Or(cmp.Compare(j.strays[a].read, j.strays[b].read), cmp.Compare(j.strays[a].offset, j.strays[b].offset), cmp.Compare(a.value, b.value))
	})
	for _, k := range strays {
		j.phantom(k, j.strays[k])
	}
	for s := range j.v.Sends {
		send := &j.v.Sends[s]
		if send.Type != histories.Fail {
			continue
		}
		at := cmp.Or(j.seen[s], j.refused[int32(s)])
		if at.read == 0 {
			continue
		}
		r := j.readOf(at)
		j.set.Add(checker.Anomaly{
			Class: checker.AbortedRead, Part: at.part, Values: []int64{send.Value}, Offsets: []int64{at.offset},
			Witnesses: []int64{send.Invoke, send.Done, r.Invoke, r.Done},
			Explanation: fmt.Sprintf("message %d was rejected by %s at %s, so it must not be stored, but it %s at offset %d of partition %d",
				send.Value, recorded.OrSystem(send.Node), histories.Seconds(send.Return), readBy(r), at.offset, at.part),
		})
	}
}

func (j *judge) phantom(k stray, at sighting) {
	s, r := j.v.SendOf(k.value), j.readOf(at)
	early := s >= 0 && j.v.Sends[s].Invoke > r.Done
	if s >= 0 && !early && len(j.moved[s]) > 0 {
		return // also where it belongs: a duplicate
	}
	a := checker.Anomaly{
		Class: checker.Phantom, Part: k.part, Values: []int64{k.value}, Offsets: []int64{at.offset},
		Witnesses: []int64{r.Invoke, r.Done},
	}
	var send *recorded.Send
	if s >= 0 && k.value >= 0 {
		send = &j.v.Sends[s]
		a.Witnesses = append(a.Witnesses, send.Invoke, send.Done)
	}
	switch {
	case k.value < 0:
		a.Explanation = fmt.Sprintf("a message that no client can have written (unreadable or corrupt) %s at offset %d of partition %d",
			readBy(r), at.offset, k.part)
	case early:
		a.Explanation = fmt.Sprintf("message %d %s at offset %d of partition %d, before it was sent, at %s",
			k.value, readBy(r), at.offset, k.part, histories.Seconds(send.Call))
	case s >= 0 && j.v.Before(j.v.Sends[s].Part, k.part):
		a.Explanation = fmt.Sprintf("message %d was sent to partition %d, whose topic was deleted at %s, but reappeared when the topic was recreated: it %s at offset %d of partition %d",
			k.value, send.Part, histories.Seconds(j.v.Part(send.Part).Over.At), readBy(r), at.offset, k.part)
	case s >= 0:
		a.Explanation = fmt.Sprintf("message %d was sent to partition %d, but %s at offset %d of partition %d",
			k.value, send.Part, readBy(r), at.offset, k.part)
	default:
		a.Explanation = fmt.Sprintf("message %d was never sent, but %s at offset %d of partition %d", k.value, readBy(r), at.offset, k.part)
	}
	j.set.Add(a)
}

// duplicates reports messages that were read at more than one place.
func (j *judge) duplicates() {
	const named = 3 // places in the explanation
	for _, s := range slices.Sorted(maps.Keys(j.moved)) {
		all, send := j.moved[s], &j.v.Sends[s]
		a := checker.Anomaly{
			Class: checker.Duplicate, Part: send.Part, Values: []int64{send.Value}, Witnesses: []int64{send.Invoke, send.Done},
			Explanation: fmt.Sprintf("message %d was sent once, but", send.Value),
		}
		for i, at := range all {
			r := j.readOf(at)
			a.Offsets = append(a.Offsets, at.offset)
			a.Witnesses = append(a.Witnesses, r.Done)
			if i >= named {
				continue
			}
			if i > 0 {
				a.Explanation += " and"
			}
			a.Explanation += fmt.Sprintf(" %s at offset %d of partition %d", readBy(r), at.offset, at.part)
		}
		if n := len(all) - named; n > 0 {
			a.Explanation += fmt.Sprintf(" and %d more", n)
		}
		j.set.Add(a)
	}
}

// offsets reports offsets that two messages hold, and messages that are not where their
// acknowledgement put them.
func (j *judge) offsets() {
	for _, p := range j.v.Parts {
		j.conflicts(p)
	}
	for s := range j.v.Sends {
		send, at := &j.v.Sends[s], j.seen[s]
		if send.Offset == histories.Unset || at.read == 0 || at.offset == send.Offset && at.part == send.Part {
			continue
		}
		if acked := (sighting{offset: send.Offset, part: send.Part}); !slices.ContainsFunc(j.moved[int32(s)], acked.same) {
			j.elsewhere(int32(s), at)
		}
	}
}

// elsewhere reports a message that was acknowledged at an offset and read only from others. Where
// nobody has read the partition at that offset, it may be there as well: then it is there twice.
func (j *judge) elsewhere(s int32, at sighting) {
	send, class, but := &j.v.Sends[s], checker.InconsistentOffsets, ""
	if !j.passed(send) {
		if len(j.moved[s]) > 1 {
			return // is reported already
		}
		class, but = checker.Duplicate, ", and no read has covered the first of these offsets"
	}
	r := j.readOf(at)
	witnesses := []int64{send.Invoke, send.Done, r.Invoke, r.Done}
	if t := &j.v.Part(send.Part).Truth; t.Known {
		// A retry may have stored it at both offsets. Only the truth shows that one copy is gone.
		witnesses = append(witnesses, t.Done)
	}
	j.set.Add(checker.Anomaly{
		Class: class, Part: send.Part, Values: []int64{send.Value}, Offsets: []int64{send.Offset, at.offset}, Witnesses: witnesses,
		Explanation: fmt.Sprintf("message %d was acknowledged at offset %d of partition %d by %s at %s, but %s at offset %d of partition %d%s",
			send.Value, send.Offset, send.Part, recorded.OrSystem(send.Node), histories.Seconds(send.Return), readBy(r), at.offset, at.part, but),
	})
}

// passed reports whether a read that counts for where messages are went over the offset of an
// acknowledgement.
func (j *judge) passed(send *recorded.Send) bool {
	over := func(i int32) bool {
		r := &j.v.Reads[i]
		return r.From <= send.Offset && send.Offset < r.Next() && (!r.ReadCommitted || send.Txn == 0)
	}
	p := j.v.Part(send.Part)
	return p.Truth.Known || slices.ContainsFunc(p.Reads, over) || slices.ContainsFunc(p.Scans, func(c recorded.Chain) bool {
		return (c.Node == p.Leader || c.Node == j.v.StandIn(p)) && slices.ContainsFunc(c.Reads, over)
	})
}

// conflicts reports the offsets of p that two messages hold.
func (j *judge) conflicts(p *recorded.Part) {
	known := make(map[histories.Message]bool) // conflicts reported already
	j.v.Claims(p, func(first recorded.Claim, m histories.Message, op int64) {
		if !known[m] {
			known[m] = true
			j.conflict(p, first, m, op)
		}
	})
}

// conflict reports that h and m are at one offset. What is lost comes first, for whoever asks
// whether the loss explains it.
func (j *judge) conflict(p *recorded.Part, h recorded.Claim, m histories.Message, op int64) {
	values := []int64{h.Value, m.Value}
	if s := j.v.SendOf(m.Value); s >= 0 && j.v.Lost(s) {
		slices.Reverse(values)
	}
	j.set.Add(checker.Anomaly{
		Class: checker.InconsistentOffsets, Part: p.ID, Values: values, Offsets: []int64{m.Offset},
		Witnesses: []int64{h.Op, op},
		Explanation: fmt.Sprintf("offset %d of partition %d holds message %d according to op %d, and message %d according to op %d",
			m.Offset, p.ID, h.Value, h.Op, m.Value, op),
	})
}

// readBy says who read something, to follow the name of a message.
func readBy(r *recorded.Read) string {
	switch r.F {
	case histories.Scan:
		return fmt.Sprintf("is in the log of %s", recorded.OrSystem(r.Node))
	case histories.Final:
		return fmt.Sprintf("was returned by the final read of process %d at %s", r.Proc, histories.Seconds(r.Return))
	}
	return fmt.Sprintf("was read by process %d from %s at %s", r.Proc, recorded.OrSystem(r.Node), histories.Seconds(r.Return))
}
