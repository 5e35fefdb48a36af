// A leader may have good reasons to reject a retry or to report a low end offset: it has been
// deposed, or the log has lost messages. So the rules in this file use only messages that are at
// their acknowledged offset in the final log or until their removal, and report only a node that
// provably had them.

package impossible

import (
	"cmp"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

const (
	// dedupWindow is the number of a producer's latest batches that a partition must recognize.
	dedupWindow = 5
	// minReelectionTime is a lower bound, in ns, on the time that a deposed leader needs to step
	// down, catch up and become leader again.
	minReelectionTime = int64(300e6)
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

// mayBeLostUnnoticed reports whether a node may have lost a message by some time, although no
// response shows it. That takes a fault, and the removal of the offset before the node served it again.
func (cs *checkState) mayBeLostUnnoticed(node string, s *recorded.Send, at int64) bool {
	if !s.Removed || !cs.run.Timeline.Any(timeline.Between(s.Call-checker.Fenced, at)) {
		return false
	}
	poll := evidence.Of(cs.run, s.Part).LastPollOf(node, s.Value)
	return poll == nil || poll.Call < at
}

// provablyHad reports whether a node certainly had a message at a time, and knew that it was
// committed. That holds if the node exposed the message itself, and no fault has affected its disk
// since. It also holds if the node acknowledged the next message of the final log, and cannot have
// been a deposed leader until then.
func (cs *checkState) provablyHad(node string, m exposedMessage, at int64) bool {
	if cs.mayBeLostUnnoticed(node, m.Send, at) {
		return false
	}
	diskFault := cs.run.Timeline.Any(timeline.Between(m.Call, at), func(s *histories.Strike) bool {
		// After a disk error, a node reopens its log with an older high watermark.
		forgets := s.Harm.DestroysData() || s.RemovesReplica() || s.Harm == histories.HarmWrites
		return forgets && slices.Contains(s.Nodes, node)
	})
	if node == "" || m.exposedBy == node && !diskFault {
		return node != ""
	}
	for _, i := range cs.run.Part(m.Part).Sends {
		if s := &cs.run.Sends[i]; s.Offset > m.Offset && s.Return >= at && cs.survivedFullAck(i) {
			return s.Node == node && (s.Return <= at+minReelectionTime || cs.knewItWasFollower(node, m))
		}
	}
	return false
}

// knewItWasFollower reports whether a node must have known that it was not the leader when another
// node exposed a message: no fault at that time can have hidden the other leader from it. If the
// node acts as leader later, it is therefore a successor, and not a deposed leader.
func (cs *checkState) knewItWasFollower(node string, m exposedMessage) bool {
	during := timeline.Between(m.Call-checker.Fenced, cs.run.Op(m.knownAt).Time)
	return m.exposedBy != node && m.exposedBy == m.Node && !cs.run.Timeline.Any(during, func(s *histories.Strike) bool {
		return !s.Stops() || slices.Contains(s.Nodes, node)
	})
}

// checkRejectedRetry checks an indeterminate send whose last attempt was rejected with
// OUT_OF_ORDER_SEQUENCE_NUMBER. If the log has the batch, the leader had to recognize the retry,
// unless it lacked the producer's previous batch, or the batch had left the deduplication window.
func (cs *checkState) checkRejectedRetry(i int32) {
	if i < 0 || !cs.run.Whole().InTruth(i) { // its neighbors must be known
		return
	}
	s := &cs.run.Sends[i]
	before, after := cs.producerNeighbors(s)
	if before < 0 || after >= dedupWindow || !cs.survived(before) {
		return
	}
	// A batch that was acknowledged after the rejection may have been stored after it, too.
	if b := &cs.run.Sends[before]; b.Full() && b.Done < s.Done &&
		cs.provablyHad(s.Node, exposedMessage{b, b.Node, b.Done}, s.Return) {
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
	all := cs.run.Part(s.Part).Sends
	for _, before := range slices.Backward(all[:sort.Search(len(all), func(k int) bool {
		return cs.run.Sends[all[k]].Return > s.Call
	})]) {
		b := &cs.run.Sends[before]
		if b.Producer != s.Producer || s.Producer == 0 && b.Proc != s.Proc {
			continue
		}
		m := exposedMessage{b, b.Node, b.Done}
		if b.Seq == s.Seq-1 && b.Full() && cs.survived(before) && cs.provablyHad(s.Node, m, s.Call) &&
			cs.provablyHad(s.Node, m, s.Return) {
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
	cs.run.Each(cs.run.Part(s.Part).Truth.Chains[0], func(m histories.Message, _ *recorded.Read) {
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
		for _, m := range []exposedMessage{highest[l.Node], top} {
			if m.Send != nil && l.Offset <= m.Offset && cs.provablyHad(l.Node, m, l.Return) {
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
