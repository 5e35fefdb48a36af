// A leader may have good reasons to reject a retry or to report a low end offset: it has been
// deposed, or the log has lost messages. So the rules in this file use only messages that are at
// their acknowledged offset in the final log or until their removal, and report only a node that
// provably had them.

package impossible

import (
	"cmp"
	"maps"
	"slices"

	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// exposedMessage is a message that a node acknowledged to a producer or served to a consumer.
// knownAt is the history index of the response that proves this.
type exposedMessage struct {
	*recorded.Send
	exposedBy string
	knownAt   int64
}

// survived reports whether the i-th Send was acknowledged, and kept that offset.
func (cs *checkState) survived(i int32) bool {
	return i >= 0 && cs.run.Sends[i].Type == histories.OK && cs.run.Sends[i].Offset != histories.Unset && cs.run.Survived(i)
}

// survivedFullAck is like survived, and also requires the configuration's full acknowledgement.
func (cs *checkState) survivedFullAck(i int32) bool {
	return cs.survived(i) && cs.run.Whole().Sends[i].Full()
}

// checkRejectedRetry checks an indeterminate send whose last attempt was rejected with
// OUT_OF_ORDER_SEQUENCE_NUMBER. If the log has the batch, the leader had to recognize the retry,
// unless it lacked the producer's previous batch, or the batch had left the deduplication window.
func (cs *checkState) checkRejectedRetry(i int32) {
	if i < 0 || !cs.run.Whole().InFinalLog(i) { // its neighbors must be known
		return
	}
	s := &cs.run.Sends[i]
	before, after := cs.producerNeighbors(s)
	if before < 0 || after >= rememberedBatches || !cs.survived(before) {
		return
	}
	// A batch that was acknowledged after the rejection may have been stored after it, too.
	if b := &cs.run.Sends[before]; b.Full() && b.Done < s.Done &&
		cs.provablyHad(s.Node, exposedMessage{b, b.Node, b.Done}, timeline.Between(max(s.Call, b.Return), s.Return)) {
		cs.report(violation{retryRecognized, s.Part, s.Node, s.Return}, []int64{b.Invoke, b.Done, s.Invoke, s.Done},
			"%s rejected message %d of partition %d as out of order, "+
				"although the log has it, and its producer's previous batch was acknowledged at offset %d",
			s.Node, s.Value, s.Part, b.Offset)
	}
}

// checkSequenceGap checks a send that definitely failed with OUT_OF_ORDER_SEQUENCE_NUMBER. There is
// no gap if the node had the producer's previous batch. Clients treat this error as data loss: they
// fail, or resend their in-flight batches with new sequence numbers.
func (cs *checkState) checkSequenceGap(i int32) {
	if i < 0 || cs.run.Sends[i].Seq < 2 {
		return
	}
	s := &cs.run.Sends[i]
	returnTime := func(i int32) int64 { return cs.run.Sends[i].Return }
	for _, before := range slices.Backward(intervals.Within(cs.run.Part(s.Part).Sends, intervals.UpTo(s.Call), returnTime)) {
		b := &cs.run.Sends[before]
		if b.Producer != s.Producer || s.Producer == 0 && b.Proc != s.Proc {
			continue
		}
		m := exposedMessage{b, b.Node, b.Done}
		if b.Seq == s.Seq-1 && b.Full() && cs.survived(before) && cs.provablyHad(s.Node, m, timeline.At(s.Call)) &&
			cs.provablyHad(s.Node, m, timeline.Between(s.Call, s.Return)) {
			cs.report(violation{sequenceGapJustified, s.Part, s.Node, s.Return}, []int64{b.Invoke, b.Done, s.Invoke, s.Done},
				"%s rejected message %d of partition %d as out of order, "+
					"although its producer's previous batch was acknowledged at offset %d",
				s.Node, s.Value, s.Part, b.Offset)
		}
		return
	}
}

// producerNeighbors finds a send in the final log. It returns the same producer's previous message,
// or -1, and the number of later batches that the producer had sent when the send completed.
func (cs *checkState) producerNeighbors(s *recorded.Send) (before int32, after int) {
	before = -1
	found, batch := false, s.Invoke
	cs.run.Each(cs.run.Part(s.Part).FinalLog.Chains[0], func(m histories.Message, _ *recorded.Read) {
		i := cs.run.SendOf(m.Value)
		if i < 0 {
			return
		}
		switch o := &cs.run.Sends[i]; {
		case o.Producer != s.Producer || s.Producer == 0 && o.Proc != s.Proc:
		case o.Invoke == s.Invoke:
			found = true
		case !found:
			before = i
		case o.Invoke != batch && o.Invoke < s.Done:
			after, batch = after+1, o.Invoke
		}
	})
	if !found {
		return -1, 0
	}
	return before, after
}

// checkLatestOffsets checks that each lookup of the latest offset covers all messages that were
// exposed before the request. Package lookups checks these responses too, but not while the leader
// may be changing.
func (cs *checkState) checkLatestOffsets(p *recorded.Part, acksShown bool) {
	lookups := slices.DeleteFunc(slices.Clone(p.Lists), func(i int32) bool { return cs.run.Lists[i].Stamp != histories.Latest })
	if len(lookups) == 0 {
		return
	}
	slices.SortFunc(lookups, func(a, b int32) int { return cmp.Compare(cs.run.Lists[a].Invoke, cs.run.Lists[b].Invoke) })
	all, highest := cs.exposedMessages(p, acksShown), make(map[string]exposedMessage) // by node
	var top exposedMessage
	for _, i := range lookups {
		l := &cs.run.Lists[i]
		for ; len(all) > 0 && all[0].knownAt < l.Invoke; all = all[1:] {
			if m := highest[all[0].exposedBy]; m.Send == nil || all[0].Offset > m.Offset {
				highest[all[0].exposedBy] = all[0]
			}
			if acksShown && (top.Send == nil || all[0].Offset > top.Offset) {
				top = all[0]
			}
		}
		hidden := []exposedMessage{highest[l.Node], top}
		if top.Send != nil && l.Offset <= top.Offset { // even a deposed leader has its predecessors' messages
			for _, node := range slices.Sorted(maps.Keys(highest)) {
				hidden = append(hidden, highest[node])
			}
		}
		for _, m := range hidden {
			if m.Send != nil && l.Offset <= m.Offset && cs.provablyHad(l.Node, m, timeline.Between(l.Call, l.Return)) {
				cs.report(violation{latestOffsetComplete, p.ID, l.Node, l.Return}, []int64{m.Invoke, m.knownAt, l.Invoke, l.Done},
					"%s reported %d as the end offset of partition %d, "+
						"although it had message %d at offset %d, which %s had acknowledged or served before",
					l.Node, l.Offset, p.ID, m.Value, m.Offset, recorded.OrSystem(m.exposedBy))
				break
			}
		}
	}
}

// exposedMessages returns the last message of each read of a partition, and with includeAcks the
// acknowledged messages too, sorted by knownAt.
func (cs *checkState) exposedMessages(p *recorded.Part, includeAcks bool) []exposedMessage {
	all := make([]exposedMessage, 0, len(p.Sends)+len(p.Reads))
	for _, i := range p.Sends {
		if s := &cs.run.Sends[i]; includeAcks && cs.survivedFullAck(i) {
			all = append(all, exposedMessage{s, s.Node, s.Done})
		}
	}
	for _, i := range p.Reads {
		r := &cs.run.Reads[i]
		if len(r.Msgs) == 0 {
			continue
		}
		// Until its send is over, a message that was read may be lost and stored again.
		m := r.Msgs[len(r.Msgs)-1]
		if s := cs.run.SendOf(m.Value); cs.survived(s) && cs.run.Sends[s].Offset == m.Offset && cs.run.Sends[s].Part == p.ID {
			all = append(all, exposedMessage{&cs.run.Sends[s], r.Node, max(r.Done, cs.run.Sends[s].Done)})
		}
	}
	slices.SortStableFunc(all, func(a, b exposedMessage) int { return cmp.Compare(a.knownAt, b.knownAt) })
	return all
}
