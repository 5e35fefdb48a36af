// This file explains and locates early acknowledgements. See attribution.go for the losses that they cause.

package cause

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/earlyack"
)

// isEarlyAck is false for an extension's anomaly of that class that lacks the message or its response.
func isEarlyAck(a *checker.Anomaly) bool {
	return a.Class == checker.EarlyAck && len(a.Values) > 0 && len(a.Witnesses) > 0 && a.At > 0
}

// explainEarlyAck also sets d.early. It cites a fault only if the proof depends on it.
func (an *analyzer) explainEarlyAck(d *diagnosis) *explanation {
	ex := explained(EarlyAck, acknowledgedBy(d.Node), d.At)
	ex.Opening.Early = d.Kind
	ex.addNodes(d.Node)
	d.early.Form = earlyack.TooFewCopies
	if d.Kind == checker.NotSynced {
		d.early.Form = earlyack.Unsynced
	}
	if fault := an.run.Timeline.Last(timeline.Until(d.At)); fault != nil {
		d.early.AfterFault = fault.From
	}
	if response := an.run.Op(slices.Max(d.Witnesses)); response != nil {
		ex.Register = response.F == histories.Put || response.F == histories.CAS || response.F == histories.Get
		if response.F == histories.Poll || response.F == histories.Get || response.F == histories.Dequeue {
			ex.Opening.Kind, d.early.Form = fact.Served, earlyack.Read
		}
	}
	if d.Kind == checker.NotReplicated {
		for _, fault := range an.isolatingFaults(d.Anomaly) {
			ex.Context = append(ex.Context, an.cite(ex, fact.Injected, fault))
		}
	}
	return ex
}

// isolatingFaults returns the faults that separated the responding node from a replica, from the
// request until the response.
func (an *analyzer) isolatingFaults(a *checker.Anomaly) []*histories.Strike {
	sent, members := an.witnessSpan(a).at, an.groups[histories.GroupOf(a.Part, len(an.groups))]
	isolates := func(fault *histories.Strike) bool {
		return slices.ContainsFunc(members, func(node string) bool { return node != a.Node && fault.Parts(a.Node, node, sent, a.At) })
	}
	return slices.Collect(an.run.Timeline.All(timeline.Between(sent, a.At), isolates))
}

// placeEarlyAcks forms one incident for each ruling and kind, whatever the times, nodes and faults. A
// node that does not wait for writes also fails the other two proofs, so NotWritten unites the kinds.
func (g *grouping) placeEarlyAcks(list []*diagnosis) {
	type key struct {
		ruling judge.Ruling
		proof  checker.Kind
	}
	hasUnwritten := make(map[judge.Ruling]bool)
	for _, d := range list {
		hasUnwritten[d.ruling] = hasUnwritten[d.ruling] || d.Kind == checker.NotWritten
	}
	incidents := make(map[key]*incident)
	for _, d := range list {
		k := key{d.ruling, d.Kind}
		if hasUnwritten[d.ruling] {
			k.proof = checker.NotWritten
		}
		if incidents[k] == nil {
			incidents[k] = g.newIncident(d)
		}
		inc := incidents[k]
		inc.addMember(d)
		inc.from, inc.to = min(inc.from, d.at), max(inc.to, d.at)
		inc.addNodes(d.Node)
		if k.proof == checker.NotReplicated { // otherwise the bug needs no fault
			inc.add(d.account.citations)
		}
		if g.messages[d.Values[0]] == nil {
			g.messages[d.Values[0]] = d
		}
	}
}

// describeEarlyAcks counts early acknowledgements and reads, and returns the first one too.
func describeEarlyAcks(list []*diagnosis) (_ *wording.EarlyAcks, first *diagnosis) {
	first = firstViolation(list)
	e := &wording.EarlyAcks{First: first.Anomaly, Account: &first.account.Account}
	for _, d := range list {
		e.Until = max(e.Until, d.at)
		if d.early.Form == earlyack.Read {
			e.Reads++
		} else {
			e.Acks++
		}
	}
	return e, first
}

// earlyAckCause presents early acknowledgements by the first one, without a location.
func earlyAckCause(list []*diagnosis) judge.Cause {
	e, first := describeEarlyAcks(list)
	c := first.account.causeAbout(first.Anomaly, int64(len(list)), e.Sentence())
	c.FromMS, c.ToMS = first.at/1e6, e.Until/1e6
	return c
}

// earlyAckOnset spans the request and its response.
func (an *analyzer) earlyAckOnset(a *checker.Anomaly) *onset {
	if !isEarlyAck(a) {
		return nil
	}
	return &onset{
		part: a.Part, onlyCitedFaults: true,
		lastGood: sightingf(an.witnessSpan(a).at, a.Node, "message %d was sent", a.Values[0]),
		firstBad: sightingf(a.At, a.Node, "%s responded (op %d), when %s", recorded.OrSystem(a.Node), slices.Max(a.Witnesses), a.Detail),
	}
}

func (inc *incident) membersWith(matches func(*diagnosis) bool) []*diagnosis {
	return slices.DeleteFunc(slices.Clone(inc.members), func(d *diagnosis) bool { return !matches(d) })
}

func (inc *incident) earlyAcks() []*diagnosis {
	return inc.membersWith(func(d *diagnosis) bool { return isEarlyAck(d.Anomaly) })
}

// causeOfEarlyIncident tells the loss, if there was one, and then the early acknowledgements.
func (an *analyzer) causeOfEarlyIncident(inc *incident, located bool) (c judge.Cause) {
	lost := inc.membersWith(func(d *diagnosis) bool { return d.Class == checker.LostWrite })
	if len(lost) == 0 {
		lost = inc.membersWith(func(d *diagnosis) bool { return d.isLoss() && d.early.Damaged })
	}
	if len(lost) > 0 {
		acks, _ := describeEarlyAcks(inc.earlyAcks())
		c = an.explainedCause(groupByAccount(lost)[0], inc.asSubject(lost), located)
		c.Text += acks.AfterLoss()
	} else {
		c = earlyAckCause(inc.earlyAcks())
		if located {
			an.locate(&c, inc.namesake.Anomaly)
		}
	}
	violations := inc.membersWith(func(d *diagnosis) bool { return d.Class == checker.Invariant && d.seenAs == nil })
	if len(violations) > 0 {
		c.Text += mentionFirstViolation(violations)
	}
	c.Text += "."
	return c
}
