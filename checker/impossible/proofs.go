// This file proves that a node had a committed message when it responded. The difficulty is a
// deposed leader, which lacks its successor's messages and may respond until it learns of them.

package impossible

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/epochs"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// minReelectionTime is a lower bound, in ns, on the time that a deposed leader needs to step down,
// catch up and become leader again. It applies only if the leader epochs were not observed.
const minReelectionTime = int64(300e6)

// provablyHad reports whether a node that responded to a request as the leader certainly had a
// message, and knew that it was committed.
func (cs *checkState) provablyHad(node string, m exposedMessage, request timeline.Interval) bool {
	if node == "" || cs.mayBeLostUnnoticed(node, m.Send, request.To) {
		return false
	}
	if m.exposedBy == node && !cs.mayHaveForgotten(node, m.Call, request.To) {
		return true
	}
	return cs.inheritedAtElection(node, m.Send, request) || cs.ledUntilLaterAck(node, m.Send, request) ||
		cs.ackedNextAsSuccessor(node, m, request)
}

// inheritedAtElection reports whether the epoch of a response began above a message's offset.
func (cs *checkState) inheritedAtElection(node string, m *recorded.Send, request timeline.Interval) bool {
	led := evidence.Of(cs.run, m.Part).Leadership(node, request)
	return led.Inherited(m.Offset) && cs.keptLog(node, led, request)
}

// ledUntilLaterAck reports whether a node followed no other leader from a request until it extended
// the final log beyond a message. The message was then in its log all along.
func (cs *checkState) ledUntilLaterAck(node string, m *recorded.Send, request timeline.Interval) bool {
	// A deposed leader may still complete a send that it had replicated earlier.
	next := cs.nextAck(m, request.To, func(s *recorded.Send) bool { return s.Node == node && s.Call >= request.From })
	if next == nil {
		return false
	}
	led := evidence.Of(cs.run, m.Part).Leadership(node, timeline.Between(request.From, next.Return))
	return led.IsUnbroken() && cs.keptLog(node, led, request)
}

// ackedNextAsSuccessor is the proof that needs no samples: the node acknowledged the next message of
// the final log, and either cannot have been a deposed leader, or had no time to be elected again.
func (cs *checkState) ackedNextAsSuccessor(node string, m exposedMessage, request timeline.Interval) bool {
	next := cs.nextAck(m.Send, request.To, func(*recorded.Send) bool { return true })
	if next == nil || next.Node != node || evidence.Of(cs.run, m.Part).MayBeUnfenced(node, request.From) {
		return false
	}
	reelected := evidence.Of(cs.run, m.Part).Leadership(node, timeline.Between(request.From, next.Return)).ShowsReelection()
	return cs.knewItWasFollower(node, m) || !reelected && next.Return <= request.To+minReelectionTime
}

// nextAck returns the first matching send that was fully acknowledged at or after a time, and
// follows m in the final log. It returns nil if there is none.
func (cs *checkState) nextAck(m *recorded.Send, since int64, matches func(*recorded.Send) bool) *recorded.Send {
	all := cs.run.Part(m.Part).Sends
	for _, i := range all[sort.Search(len(all), func(k int) bool { return cs.run.Sends[all[k]].Return >= since }):] {
		if s := &cs.run.Sends[i]; s.Offset > m.Offset && matches(s) && cs.survivedFullAck(i) {
			return s
		}
	}
	return nil
}

// keptLog reports whether no fault affected a leader's log from its election until a response.
func (cs *checkState) keptLog(node string, led epochs.Leadership, request timeline.Interval) bool {
	return !cs.mayHaveForgotten(node, min(led.FirstSeen(), request.From), request.To)
}

// mayHaveForgotten reports whether a fault in a period may have cost a node records, or its high
// watermark: after a disk error, a node reopens its log with an older one.
func (cs *checkState) mayHaveForgotten(node string, from, to int64) bool {
	return cs.run.Timeline.Any(timeline.Between(from, to), timeline.On(node), func(s *histories.Strike) bool {
		return s.Harm.DestroysData() || s.RemovesReplica() || s.Harm == histories.HarmWrites
	})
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

// knewItWasFollower reports whether a node must have known that it was not the leader when another
// node exposed a message: no fault at that time can have hidden the other leader from it. If the
// node acts as leader later, it is therefore a successor, and not a deposed leader.
func (cs *checkState) knewItWasFollower(node string, m exposedMessage) bool {
	during := timeline.Between(m.Call-checker.Fenced, cs.run.Op(m.knownAt).Time)
	return m.exposedBy != node && m.exposedBy == m.Node && !cs.run.Timeline.Any(during, func(s *histories.Strike) bool {
		return !s.Stops() || slices.Contains(s.Nodes, node)
	})
}
