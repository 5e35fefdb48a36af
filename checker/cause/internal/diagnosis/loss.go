package diagnosis

import (
	"cmp"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/fates"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// claimedLoss is what both analyses of a loss start from, and what selects the settings that apply to it. The claim
// is the response in which a node acknowledged or served the message.
type claimedLoss struct {
	*diagnoser
	*Explanation
	claim        offsetClaim
	majorityAcks bool // acknowledgements wait for a majority, regardless of acks
}

func (dg *diagnoser) lossOf(c offsetClaim) claimedLoss {
	return claimedLoss{diagnoser: dg, Explanation: LossOf(NotKnown, acknowledgedBy(c.Node), c.To), claim: c}
}

// lossAnalysis determines from the nodes' event logs how one log entry was lost, and builds the
// explanation. The writer is the node that stored it first. A fate says whether and how one node lost its copy. A
// term is one period in which a node leads.
type lossAnalysis struct {
	claimedLoss
	entry     *replay.Entry
	group     *replay.Group // the entry's replication group
	ackLogged bool          // the event log has the time of the acknowledgement
	fates     []copyFate
	nextTerm  *replay.Term // the first term whose leader lacks the entry, or nil
}

// explain fills in the explanation, and reports whether it found one. knownLost means that the
// message is certainly lost.
func (l *lossAnalysis) explain(knownLost bool) bool {
	l.nextTerm, l.fates = l.firstTermWithout(l.entry), l.fatesOf(l.entry)
	nodeCopy := l.Trace.CopyOn(l.claim.Node, l.entry, l.From)
	l.Origin.Term = l.nextTerm
	if l.nextTerm != nil && l.nextTerm.From <= l.entry.Time { // all writes of a deposed leader belong to the failover that deposed it
		_, successor := termAndSuccessor(l.entry.Writer, l.entry.Time, l.entry.Time)
		l.Origin.Term = cmp.Or(successor, l.nextTerm)
	}
	truncatedBeforeAck := l.ackLogged && nodeCopy != nil && nodeCopy.Ending == replay.Truncated && nodeCopy.Until < l.From
	switch {
	case truncatedBeforeAck && (knownLost || l.nextTerm != nil):
		l.Cause = AnsweredBeforeStored
		l.Outcome = []fact.Fact{{Kind: fact.HadTruncated, At: nodeCopy.Until}}
	case l.nextTerm != nil:
		l.explainLeaderChange()
		first := l.fates[0]
		if fault := first.fault; fault != nil && fault.Harm != histories.HarmMembers && first.Node() == l.claim.Node &&
			l.From == first.lostAt() {
			l.From = first.endedAt // a fault is recorded shortly before it stops the node
		}
	case knownLost:
		return l.explainOverwrite()
	default:
		return false
	}
	return true
}

// explainLeaderChange explains the loss of an entry that a later leader lacked.
func (l *lossAnalysis) explainLeaderChange() {
	l.AddNodes(l.nextTerm.Leader.Node)
	var leaderFate *copyFate // nil if the new leader never had the entry
	if c := l.Trace.CopyOn(l.nextTerm.Leader.Node, l.entry, l.nextTerm.From); c != nil {
		leaderFate = new(l.fateOf(c))
	}
	decidedAt := max(l.nextTerm.From, l.From)
	var survivors []string    // the nodes that still had the entry at decidedAt
	lostRequiredCopy := false // the acknowledgement relied on an unflushed copy that was lost
	for i := range l.fates {
		f := &l.fates[i]
		if f.lostAt() > decidedAt {
			survivors = append(survivors, f.Node())
		}
		lostUnflushed := f.lostAt() <= decidedAt && f.lostUnflushed()
		lostRequiredCopy = lostRequiredCopy || lostUnflushed && f.From <= l.From && l.weakFlushSetting(f.Node()) != ""
	}
	lostRequiredCopy = lostRequiredCopy && l.weakAckSetting() == "" && len(l.holdersAtClaim()) > 1
	election := fact.Fact{At: l.nextTerm.From, Nodes: fact.On(l.nextTerm.Leader.Node)}
	var lossAccepted bool
	election.Election, election.Reason, lossAccepted = l.howElected()
	bypassedSurvivor := lossAccepted && len(survivors) > 0
	switch {
	case leaderFate != nil && leaderFate.lostUnflushed() && !bypassedSurvivor:
		l.explainLeaderLostTail(leaderFate, election, survivors)
		return
	case leaderFate != nil && leaderFate.fault == nil && leaderFate.Ending.AtStart():
		l.Cause = NotKnown // no fault explains the missing data on its disk
	case len(l.fates) == 1 && l.fates[0].fault != nil:
		l.Cause = NeverCopied
	case lostRequiredCopy && !bypassedSurvivor:
		l.Cause = NeverFlushed
	case len(survivors) > 0 || leaderFate != nil && leaderFate.Ending == replay.Truncated:
		l.Cause = CutOff
	case l.anyCopyEnded(replay.Truncated):
		l.Cause = CutOff
	case l.anyCopyEnded(replay.Removed):
		l.Cause = RemovedByRetention
	case slices.ContainsFunc(l.fates, func(f copyFate) bool { return f.fault == nil }):
		l.Cause = NotKnown
	default:
		l.Cause = AllCopiesDestroyed
	}
	l.Opening = l.claimInDetail()
	l.addContextFaults(leaderFate == nil)
	l.Events = append(l.fateFacts(l.fates), l.takeover(election, leaderFate == nil))
}

func (l *lossAnalysis) anyCopyEnded(how replay.Ending) bool {
	return slices.ContainsFunc(l.fates, func(f copyFate) bool { return f.Ending == how })
}

// explainLeaderLostTail explains a loss in which the new leader had lost its own unflushed copy.
// The copies on the other replicas did not affect the outcome.
func (l *lossAnalysis) explainLeaderLostTail(leaderFate *copyFate, election fact.Fact, survivors []string) {
	l.Cause, l.Opening = NeverFlushed, l.claimFact()
	relevant := []copyFate{*leaderFate}
	if first := l.fates[0]; first.Node() != leaderFate.Node() && first.fault != nil && !slices.Contains(survivors, first.Node()) {
		relevant = append(relevant, first) // shows why the entry's writer is no longer the leader
	}
	l.Events, l.Survivors = append(l.fateFacts(relevant), l.takeover(election, false)), fact.On(records.Sorted(survivors)...)
}

// takeover completes the fact of the next leader's election. neverHad means that it never had the entry.
func (l *lossAnalysis) takeover(election fact.Fact, neverHad bool) fact.Fact {
	ordinary := election.Election == fact.Elected || election.Election == fact.Appointed
	onDisk := fates.Of(l.Run, l.claim.send, histories.Never)[l.nextTerm.Leader.Node] // it may have stored another attempt
	switch {
	case neverHad && !onDisk.Fate.WasWritten():
		election.Kind = fact.LeaderNeverHad
	case ordinary && l.nextTerm.Leader.Node == l.entry.Writer.Node:
		election.Kind = fact.LedAgainWithout
	default:
		election.Kind = fact.LedWithout
	}
	return election
}

// howElected returns how the next leader was chosen, and whether an operator or a setting accepted
// data loss for that election.
func (l *lossAnalysis) howElected() (_ fact.Election, _ fact.Reason, lossAccepted bool) {
	term := l.nextTerm
	from, to := term.From-records.NoteTolerance, term.From+records.NoteTolerance
	for _, n := range l.promotions.between(from, histories.Never) {
		namesTerm := n.Promote.Epoch == term.Epoch && (n.Time <= to || !l.group.Elects)
		precedesElection := n.Time <= to && l.group.Elects
		switch {
		case n.Node() != term.Leader.Node:
		case n.Promote.Forced && (namesTerm || precedesElection):
			return fact.Forced, fact.Reason{}, true
		case namesTerm && term.Epoch != l.entry.Epoch:
			return fact.Promoted, fact.Reason{}, false
		}
	}
	allowed := l.activeSetting(term.From, "unclean.leader.election.enable=true", "unclean=true")
	switch {
	case term.Unclean && allowed == "" && l.promotions.anyForced(from, to): // one note for all partitions
		return fact.Forced, fact.Reason{}, true
	case term.Unclean:
		// The election of the last known leader (KIP-966) is reported as unclean even if unclean
		// elections are disabled, in which case the loss was not accepted.
		disabled := l.activeSetting(term.From, "unclean.leader.election.enable=false") != ""
		return fact.Unclean, fact.Because(allowed), !disabled
	case l.group.Elects:
		return fact.Elected, fact.Reason{}, false
	}
	return fact.Appointed, fact.Reason{}, false
}

// holdersAtClaim returns the nodes that had stored the entry by the time it was acknowledged or
// served.
func (l *lossAnalysis) holdersAtClaim() (nodes []string) {
	for _, c := range l.Trace.Copies(l.entry) {
		if c.From <= l.From {
			nodes = records.AppendNew(nodes, c.Node())
		}
	}
	return nodes
}

// claimFact returns the response to the client, as the opening of an account.
func (l *lossAnalysis) claimFact() fact.Fact {
	f := acknowledgedBy(l.claim.Node)
	switch l.claim.opKind {
	case histories.Scan:
		f.Kind = fact.Stored
	case histories.Poll, histories.Final:
		f.Kind = fact.Served
	}
	return f
}

// claimInDetail is like claimFact, and adds how far the entry was replicated at that time.
func (l *lossAnalysis) claimInDetail() fact.Fact {
	f := l.claimFact()
	if f.Kind == fact.Stored || l.Cause == AllCopiesDestroyed { // waiting for replication would not have helped
		return f
	}
	f.OneCopy = len(l.holdersAtClaim()) == 1
	switch {
	case f.Kind == fact.Served && f.OneCopy:
		f.Reason = fact.Because(l.activeSetting(l.From, "visible=appended", "replication=async"))
	case f.Kind == fact.Served:
	case f.OneCopy:
		f.Reason = l.singleCopyReason()
	default:
		f.Reason = fact.Because(l.weakAckSetting())
	}
	return f
}

// addContextFaults cites up to two faults that destroyed no copy, but were active between the write
// and the next term: the first fault on a node that did not receive the entry, and the last fault on
// the writer, if the writer still had the entry. leaderNeverHad means that the next leader never
// received the entry.
func (l *lossAnalysis) addContextFaults(leaderNeverHad bool) {
	from, to := min(l.entry.Time, l.nextTerm.From), max(l.From, l.nextTerm.From)
	lagging := func(n string) bool {
		if leaderNeverHad {
			return n == l.nextTerm.Leader.Node
		}
		return len(l.fates) == 1 && n != l.entry.Writer.Node && l.group.Replica(n) != nil
	}
	var followerFault, writerFault *histories.Strike
	for fault := range l.Run.Timeline.All(timeline.Between(from, to)) {
		switch {
		case !disturbsNode(fault):
		case slices.ContainsFunc(l.fates, func(f copyFate) bool { return f.fault == fault }):
		case followerFault == nil && slices.ContainsFunc(fault.Nodes, lagging):
			followerFault = fault
		case slices.Contains(fault.Nodes, l.entry.Writer.Node) && l.fates[0].lostAt() > to:
			writerFault = fault
		}
	}
	l.addContext(l.Run, followerFault, writerFault)
	for i, f := range l.Context {
		l.Context[i].At = l.Trace.StruckAt(l.entry.Writer, f.Fault)
	}
}

// fateFacts returns the fates of the copies. Copies with the same fate share a fact.
func (l *lossAnalysis) fateFacts(fates []copyFate) (all []fact.Fact) {
	remaining := slices.Clone(fates)
	slices.SortFunc(remaining, func(a, b copyFate) int { return strings.Compare(a.Node(), b.Node()) })
	for len(remaining) > 0 {
		first := remaining[0]
		sameFate := func(f copyFate) bool {
			if f.fault != nil || first.fault != nil {
				return f.fault == first.fault && f.lostUnflushed() == first.lostUnflushed()
			}
			return f.Ending == first.Ending && (!f.Ending.AtStart() || f.Flushed() == first.Flushed())
		}
		matching := slices.DeleteFunc(slices.Clone(remaining), func(f copyFate) bool { return !sameFate(f) })
		all, remaining = append(all, l.sharedFate(matching)), slices.DeleteFunc(remaining, sameFate)
	}
	return all
}

// sharedFate returns one fact about copies with the same fate.
func (l *lossAnalysis) sharedFate(matching []copyFate) (f fact.Fact) {
	var nodes []string
	var at int64
	for _, c := range matching {
		nodes, at = append(nodes, c.Node()), max(at, c.endedAt)
	}
	l.AddNodes(nodes...)
	first := &matching[0]
	switch {
	case first.lostUnflushed():
		f = l.Cite(l.Run, fact.LostUnflushed, first.fault)
		if l.Cause == NeverFlushed {
			f.Reason = l.unflushedReason(first.Node())
		}
	case first.fault != nil:
		f = l.Cite(l.Run, fact.Destroyed, first.fault)
	case first.Ending.AtStart() && first.Flushed():
		f.Kind = fact.LostFlushed
	default:
		f.Kind = map[replay.Ending]fact.Kind{
			replay.Kept: fact.Kept, replay.Truncated: fact.Truncated, replay.Overwritten: fact.Overwrote, replay.Removed: fact.Expired,
			replay.MissingAtStart: fact.RestartedWithout, replay.EmptyAtStart: fact.RestartedWithout,
		}[first.Ending]
	}
	f.Nodes, f.At = fact.On(nodes...), at
	return f
}

// explainOverwrite explains an entry that is lost although no leader began a term without it. It
// reports whether it found an explanation.
func (l *lossAnalysis) explainOverwrite() bool {
	name := l.Trace.Topics.ByID(l.entry.Topic).Name
	for _, e := range l.Trace.TopicChanges {
		recreates := e.Creates != 0 && e.Creates != l.entry.Topic && e.Name == name
		if e.Time > l.entry.Time && (recreates || e.Deletes == l.entry.Topic) {
			l.explainTopicReplacement(e)
			return true
		}
	}
	for _, other := range l.Trace.Batches(l.claim.send.Part, l.claim.Offset) {
		if other.Time > l.entry.Time && other.Topic == l.entry.Topic && l.firstTermWithout(other) == nil {
			l.Cause, l.Opening = Overwritten, l.claimFact()
			l.Events = []fact.Fact{{Kind: fact.ReusedOffsets, At: other.Time, Nodes: fact.On(other.Writer.Node)}}
			l.AddNodes(other.Writer.Node)
			return true
		}
	}
	return false
}

// explainTopicReplacement explains an entry whose topic was deleted or recreated by entry e.
func (l *lossAnalysis) explainTopicReplacement(e *replay.Entry) {
	l.Cause, l.Origin.replacement = Overwritten, e
	if !slices.ContainsFunc(l.fates, func(f copyFate) bool { return f.fault == nil || f.lostAt() > e.Time }) {
		switch {
		case slices.ContainsFunc(l.fates, func(f copyFate) bool {
			return f.lostUnflushed() && l.weakFlushSetting(f.Node()) != ""
		}):
			l.Cause = NeverFlushed
		case len(l.fates) == 1:
			l.Cause = NeverCopied
		default:
			l.Cause = AllCopiesDestroyed
		}
		l.Events = l.fateFacts(l.fates)
	} else if fault := l.lastWipe(e.Time); fault != nil {
		l.Events = []fact.Fact{l.Cite(l.Run, fact.Destroyed, fault)}
	}
	change := fact.Fact{Kind: fact.TopicReplaced, At: e.Time}
	if e.Creates == 0 {
		change.Kind, change.Nodes = fact.TopicDeleted, fact.On(e.Writer.Node)
	}
	l.Opening, l.Events = l.claimInDetail(), append(l.Events, change)
}

// lastWipe returns the last fault that wiped a disk between the response to the client and until,
// or nil.
func (l *lossAnalysis) lastWipe(until int64) *histories.Strike {
	afterClaim := func(fault *histories.Strike) bool { return fault.From > l.From && len(fault.Nodes) > 0 }
	return l.Run.Timeline.Last(timeline.Until(until), timeline.Harming(histories.HarmDisk), afterClaim)
}
