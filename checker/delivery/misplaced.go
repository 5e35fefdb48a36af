package delivery

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// checkPhantoms reports values that were read from a partition without having been sent to it
// (phantom), and values that were read although their send definitely failed (aborted-read).
func (cs *checkState) checkPhantoms() {
	keys := slices.SortedFunc(maps.Keys(cs.phantoms), func(a, b phantomKey) int { // one read may have several
		return cmp.Or(cmp.Compare(cs.phantoms[a].read, cs.phantoms[b].read),
			cmp.Compare(cs.phantoms[a].offset, cs.phantoms[b].offset), cmp.Compare(a.value, b.value))
	})
	for _, k := range keys {
		cs.reportPhantom(k, cs.phantoms[k])
	}
	for s := range cs.run.Sends {
		send := &cs.run.Sends[s]
		if send.Type != histories.Fail {
			continue
		}
		at := cmp.Or(cs.firstSeen[s], cs.rejected[int32(s)])
		if at.read == 0 {
			continue
		}
		r := cs.readOf(at)
		cs.findings.Add(checker.Anomaly{
			Class: checker.AbortedRead, Part: at.part, Values: []int64{send.Value}, Offsets: []int64{at.offset},
			Witnesses: []int64{send.Invoke, send.Done, r.Invoke, r.Done},
			Explanation: fmt.Sprintf("message %d was rejected by %s at %s, so it must not be stored, but it %s at offset %d of partition %d",
				send.Value, recorded.OrSystem(send.Node), histories.Seconds(send.Return), describeRead(r), at.offset, at.part),
		})
	}
}

func (cs *checkState) reportPhantom(k phantomKey, at observation) {
	s, r := cs.run.SendOf(k.value), cs.readOf(at)
	early := s >= 0 && cs.run.Sends[s].Invoke > r.Done
	if s >= 0 && !early && len(cs.duplicates[s]) > 0 {
		return // it was read at several positions, and is reported as a duplicate
	}
	a := checker.Anomaly{
		Class: checker.Phantom, Part: k.part, Values: []int64{k.value}, Offsets: []int64{at.offset},
		Witnesses: []int64{r.Invoke, r.Done},
	}
	var send *recorded.Send
	if s >= 0 && k.value >= 0 {
		send = &cs.run.Sends[s]
		a.Witnesses = append(a.Witnesses, send.Invoke, send.Done)
	}
	switch {
	case k.value < 0:
		a.Explanation = fmt.Sprintf("a message that no client wrote %s at offset %d of partition %d: %s",
			describeRead(r), at.offset, k.part, cs.run.Op(r.Done).DescribeCorrupt(at.offset))
	case early:
		a.Explanation = fmt.Sprintf("message %d %s at offset %d of partition %d, before it was sent, at %s",
			k.value, describeRead(r), at.offset, k.part, histories.Seconds(send.Call))
	case s >= 0 && cs.run.Before(cs.run.Sends[s].Part, k.part):
		a.Explanation = fmt.Sprintf("message %d was sent to partition %d, whose topic was deleted at %s, but reappeared when the topic was recreated: it %s at offset %d of partition %d",
			k.value, send.Part, histories.Seconds(cs.run.Part(send.Part).Over.At), describeRead(r), at.offset, k.part)
	case s >= 0:
		a.Explanation = fmt.Sprintf("message %d was sent to partition %d, but %s at offset %d of partition %d",
			k.value, send.Part, describeRead(r), at.offset, k.part)
	default:
		a.Explanation = fmt.Sprintf("message %d was never sent, but %s at offset %d of partition %d",
			k.value, describeRead(r), at.offset, k.part)
	}
	cs.findings.Add(a)
}

// checkDuplicates reports messages that were read at more than one position.
func (cs *checkState) checkDuplicates() {
	const maxListed = 3 // positions in the explanation
	retries := cs.deliberateRetries()
	for _, s := range slices.Sorted(maps.Keys(cs.duplicates)) {
		all, send := cs.duplicates[s], &cs.run.Sends[s]
		a := checker.Anomaly{
			Class: checker.Duplicate, Part: send.Part, Values: []int64{send.Value}, Witnesses: []int64{send.Invoke, send.Done},
		}
		var places []string
		for i, at := range all {
			r := cs.readOf(at)
			a.Offsets = append(a.Offsets, at.offset)
			a.Witnesses = append(a.Witnesses, r.Done)
			if i < maxListed {
				places = append(places, fmt.Sprintf("%s at offset %d of partition %d", describeRead(r), at.offset, at.part))
			}
		}
		if n := len(all) - maxListed; n > 0 {
			places = append(places, fmt.Sprintf("%d more", n))
		}
		a.Explanation = fmt.Sprintf("message %d %s", send.Value, strings.Join(places, " and "))
		if at, isRetried := retries[send.Value]; isRetried {
			a.Explanation += "; assay retried it at " + histories.Seconds(at)
		}
		if isSharedLog := all[0].part != all[1].part && all[0].offset == all[1].offset; isSharedLog {
			a.Explanation += " (if the server has only one log, set the option partitions to 1)"
		}
		cs.findings.Add(a)
	}
}

// deliberateRetries returns when each message was first retried, if the run has duplicates. A client's
// own retries are not in the history, so any other message may have been retried too.
func (cs *checkState) deliberateRetries() map[int64]int64 {
	if len(cs.duplicates) == 0 {
		return nil
	}
	retries := make(map[int64]int64)
	for op := range cs.run.Ops() {
		if op.F == histories.Retry && op.Type == histories.Invoke {
			retries[op.Value] = cmp.Or(retries[op.Value], op.Time)
		}
	}
	return retries
}

// checkOffsets reports offsets that hold two messages, and messages that are not at their
// acknowledged offset.
func (cs *checkState) checkOffsets() {
	for _, p := range cs.run.Parts {
		cs.checkOffsetConflicts(p)
	}
	for s := range cs.run.Sends {
		send, at := &cs.run.Sends[s], cs.firstSeen[s]
		if send.Offset == histories.Unset || at.read == 0 || at.offset == send.Offset && at.part == send.Part {
			continue
		}
		if acked := (observation{offset: send.Offset, part: send.Part}); !slices.ContainsFunc(cs.duplicates[int32(s)], acked.samePosition) {
			cs.reportMoved(int32(s), at)
		}
	}
}

// reportMoved reports a message that was acknowledged at one offset and read only from others. If
// no read covered the acknowledged offset, the message may be there too, so it is reported as a
// duplicate.
func (cs *checkState) reportMoved(s int32, at observation) {
	send, class, caveat := &cs.run.Sends[s], checker.InconsistentOffsets, ""
	if !cs.wasAckOffsetRead(send) {
		if len(cs.duplicates[s]) > 1 {
			return // already reported as a duplicate
		}
		class, caveat = checker.Duplicate, ", and no read has covered the first of these offsets"
	}
	r := cs.readOf(at)
	witnesses := []int64{send.Invoke, send.Done, r.Invoke, r.Done}
	if t := &cs.run.Part(send.Part).FinalLog; t.Known {
		// A retry may have stored it at both offsets. Only the final log shows that one copy is gone.
		witnesses = append(witnesses, t.Done)
	}
	cs.findings.Add(checker.Anomaly{
		Class: class, Part: send.Part, Values: []int64{send.Value},
		Offsets: []int64{send.Offset, at.offset}, Witnesses: witnesses,
		Explanation: fmt.Sprintf("message %d was acknowledged at offset %d of partition %d by %s at %s, but %s at offset %d of partition %d%s",
			send.Value, send.Offset, send.Part, recorded.OrSystem(send.Node),
			histories.Seconds(send.Return), describeRead(r), at.offset, at.part, caveat),
	})
}

// wasAckOffsetRead reports whether the acknowledged offset of a send was covered by a client's
// read, or by a direct scan of the leader's log. If that log is corrupt, the longest readable
// replica stands in for it.
func (cs *checkState) wasAckOffsetRead(send *recorded.Send) bool {
	coversOffset := func(i int32) bool {
		r := &cs.run.Reads[i]
		return r.From <= send.Offset && send.Offset < r.Next() && (!r.ReadCommitted || send.Txn == 0)
	}
	p := cs.run.Part(send.Part)
	if send.Removed { // reads need not return it, unless they show that it lost the offset
		return cs.run.Moved(cs.run.SendOf(send.Value))
	}
	return p.FinalLog.Known || slices.ContainsFunc(p.Reads, coversOffset) ||
		slices.ContainsFunc(p.Scans, func(c recorded.Chain) bool {
			return (c.Node == p.Leader || c.Node == cs.run.StandIn(p)) && slices.ContainsFunc(c.Reads, coversOffset)
		})
}

// checkOffsetConflicts reports the offsets of p that hold two different messages.
func (cs *checkState) checkOffsetConflicts(p *recorded.Part) {
	reported := make(map[histories.Message]bool)
	cs.run.Claims(p, func(first recorded.Claim, m histories.Message, op int64) {
		if !reported[m] {
			reported[m] = true
			cs.reportOffsetConflict(p, first, m, op)
		}
	})
}

// reportOffsetConflict reports that first and m have the same offset. If one of them is lost, it
// comes first in Values, because package judge uses the first value to look for an allowed loss
// that explains the anomaly.
func (cs *checkState) reportOffsetConflict(p *recorded.Part, first recorded.Claim, m histories.Message, op int64) {
	values := []int64{first.Value, m.Value}
	if s := cs.run.SendOf(m.Value); s >= 0 && cs.run.Lost(s) {
		slices.Reverse(values)
	}
	cs.findings.Add(checker.Anomaly{
		Class: checker.InconsistentOffsets, Part: p.ID, Values: values, Offsets: []int64{m.Offset},
		Witnesses: []int64{first.Op, op},
		Explanation: fmt.Sprintf("offset %d of partition %d holds %s according to op %d, and %s according to op %d",
			m.Offset, p.ID, recorded.DescribeValue("message", first.Value), first.Op, recorded.DescribeValue("message", m.Value), op),
	})
}

// describeRead returns a phrase such as "was read by process 2 from n1 at 1.0s".
func describeRead(r *recorded.Read) string {
	switch r.F {
	case histories.Scan:
		return fmt.Sprintf("is in the log of %s", recorded.OrSystem(r.Node))
	case histories.Final:
		return fmt.Sprintf("was returned by the final read of process %d at %s", r.Proc, histories.Seconds(r.Return))
	}
	return fmt.Sprintf("was read by process %d from %s at %s", r.Proc, recorded.OrSystem(r.Node), histories.Seconds(r.Return))
}
