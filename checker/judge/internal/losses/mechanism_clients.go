package losses

import (
	"math"
	"sort"

	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// maxSameTermGap is the longest time, in ns, that two consecutive sends may span and still be
// attributed to the same term (one leader's uninterrupted time in office).
const maxSameTermGap = int64(1e9)

// logEvidence decides when and how a message of one partition can have been lost. This file argues
// from the client responses. The final log is the partition's contents at the end of the run, and a
// survivor is a message that it has at the acknowledged offset.
type logEvidence struct {
	*mechanismAnalyzer
	*evidence.Partition
	part     *recorded.Part
	replicas []string // every node that may have hosted a replica

	// These are filled on demand.
	laterSurvived []bool               // by ack: a later message of the same term survived
	epochs        map[int64]*epochFate // by epoch
}

// absence is a response that shows that a message is missing.
type absence struct {
	at   int64
	node string
}

func newLogEvidence(ma *mechanismAnalyzer, p *recorded.Part) *logEvidence {
	e := &logEvidence{mechanismAnalyzer: ma, Partition: evidence.Of(ma.run, p.ID), part: p, epochs: make(map[int64]*epochFate)}
	if e.replicas = e.SampledReplicas; e.replicas == nil && len(ma.run.Events.Groups()) > 0 {
		e.replicas = ma.run.Members(p)
	}
	return e
}

// hasLaterSurvivor reports whether a later message survived in the term of the given send.
func (e *logEvidence) hasLaterSurvivor(send int32) bool {
	if e.laterSurvived == nil {
		e.laterSurvived = e.findLaterSurvivors()
	}
	acks := e.Acks()
	i := sort.Search(len(acks), func(i int) bool { return acks[i].Index >= send })
	return i < len(acks) && acks[i].Index == send && e.laterSurvived[i]
}

// survivors has the highest offset and the latest invocation of some acks that survived.
type survivors struct{ offset, invoke int64 }

var noSurvivors = survivors{-1, -1}

func (s survivors) with(a *evidence.Ack) survivors {
	return survivors{max(s.offset, a.Offset), max(s.invoke, a.Invoke)}
}

func (s survivors) follow(a *evidence.Ack) bool { return s.offset >= a.Offset || s.invoke > a.Done }

func (e *logEvidence) findLaterSurvivors() []bool {
	acks := e.Acks()
	found := make([]bool, len(acks))
	inTerm, beforeFault := noSurvivors, noSurvivors // in the rest of the term, and in its part before the next fault
	untruncatedUpTo := int64(math.MaxInt64)         // that fault may have truncated higher offsets
	for i := len(acks) - 2; i >= 0; i-- {
		a, next := &acks[i], &acks[i+1]
		if next.Survived {
			inTerm, beforeFault = inTerm.with(next), beforeFault.with(next)
		}
		from := min(a.Call, next.Call)
		sameLeader := a.Node == next.Node && next.Return-from <= maxSameTermGap && !e.LeaderChanged(a.Node, from, next.Return)
		switch {
		case sameLeader && a.Node != "" && e.isLeaderUndisturbed(a.Node, from, next.Return):
		case sameLeader && next.Offset == a.Offset+1 && e.isUntruncated(a) && e.isUntruncated(next):
			beforeFault, untruncatedUpTo = noSurvivors, a.Offset // concurrent sends with higher offsets may have been acknowledged earlier
		default:
			inTerm, beforeFault, untruncatedUpTo = noSurvivors, noSurvivors, math.MaxInt64
		}
		mayBeTruncated := a.Offset > untruncatedUpTo && !e.isUntruncated(a)
		found[i] = beforeFault.follow(a) || !mayBeTruncated && inTerm.follow(a)
	}
	return found
}

// isUntruncated reports whether the final log shows that an ack's offset was neither truncated nor overwritten.
func (e *logEvidence) isUntruncated(a *evidence.Ack) bool {
	holes := len(e.run.Txns) == 0 // otherwise an offset without a message may hold a new marker
	return a.Survived || holes && e.IsHole(a.Offset)
}

// wasLeaderThroughout reports whether a node that was the leader at both ends of a period was also
// the leader in between.
func (e *logEvidence) wasLeaderThroughout(node string, from, to int64) bool {
	return e.IsSoleAcker(node, from, to) && e.isLeaderUndisturbed(node, from, to) && !e.LeaderChanged(node, from, to)
}

// finalRead returns the last response that can show a loss.
func (e *logEvidence) finalRead() absence {
	last := absence{at: histories.Never}
	for i, c := range e.part.FinalLog.Chains {
		if r := &e.run.Reads[c.Reads[len(c.Reads)-1]]; i == 0 || r.Return > last.at {
			last = absence{r.Return, r.Node}
		}
	}
	return last
}

// firstAbsence returns the first evidence that m was lost, after it was last read: a reused offset,
// a poll that skips it, or a log that ends below it.
func (e *logEvidence) firstAbsence(m *recorded.Send) absence {
	first := e.finalRead()
	if m.Offset == histories.Unset {
		return first
	}
	lastSeen := max(m.Return, e.LastServed(m.Value))
	if a := e.FirstOverwrite(m, lastSeen); a != nil && a.Return < first.at {
		first = absence{a.Return, a.Node}
	}
	if r := e.FirstSkip(m, lastSeen, first.at); r != nil {
		first = absence{r.Return, r.Node}
	}
	return e.firstShortLog(m, lastSeen, first)
}
