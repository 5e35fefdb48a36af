// This file attributes losses to early acknowledgements. It starts from incidents that were formed by
// event, and moves each such loss, with its consequences, to the incident of its acknowledgement.

package cause

import (
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/internal/copies"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/disktrace"
	"github.com/assay-project/assay/internal/earlyack"
)

// attribution is the state of that step.
type attribution struct {
	*grouping
	acks      map[int64]*diagnosis // the early acknowledgements and reads, by value
	forms     map[*incident][]earlyack.Form
	guarantee copies.Checker
}

// linkEarlyAcks sets diagnosis.early for the damage that early acknowledgements caused. It returns nil
// if the run has none.
func (g *grouping) linkEarlyAcks(all []diagnosis) *attribution {
	a := &attribution{grouping: g, acks: make(map[int64]*diagnosis), forms: make(map[*incident][]earlyack.Form)}
	for i := range all {
		if d := &all[i]; isEarlyAck(d.Anomaly) {
			a.acks[d.Values[0]] = d
			a.forms[d.incident] = appendNew(a.forms[d.incident], d.early.Form)
		}
	}
	if len(a.acks) == 0 || g.outOfTime() {
		return nil
	}
	for _, c := range g.judgement.Checkers {
		if guarantee, ok := c.(copies.Checker); ok {
			a.guarantee = guarantee
		}
	}
	for i := range all {
		d := &all[i]
		isDamage := d.isLoss() || d.Class == checker.WeakAckLie && d.loss == nil
		if !isDamage || len(d.Values) == 0 {
			continue
		}
		if ack := a.acks[d.Values[0]]; mayExplain(ack, d) && a.contributedTo(ack, d) {
			ack.early.Damaged = true
			d.early = ack.early
		}
	}
	return a
}

// contributedTo is false if the evidence shows that a proper acknowledgement would not have saved a message.
func (a *attribution) contributedTo(ack, damage *diagnosis) bool {
	lostBy := int64(histories.Never)
	if o := a.occurrences[damage.event]; o != nil {
		lostBy = max(o.at, ack.at)
	}
	ackedInTime := ack.early.Form == earlyack.Read && damage.Class != checker.RolledBackRead
	lackedReplica := damage.name == NeverCopied || damage.name == CutOff
	exceededGuarantee := damage.ruling == judge.Allowed && ack.ruling != judge.Allowed && !lackedReplica
	if ackedInTime || exceededGuarantee || a.byRetention[damage.Anomaly] {
		return false
	}
	need, sent := a.guarantee.WhenAcked(histories.GroupOf(ack.Part, len(a.groups))), a.witnessSpan(ack.Anomaly).at
	if ack.early.Form == earlyack.Read {
		need = a.guarantee.Visible
	}
	written, synced := a.copiesBefore(ack.Values[0], sent, lostBy)
	isReplicated := written >= max(need.Copies, 1)
	if len(disktrace.Of(a.run.Whole()).Copies(ack.Values[0], sent)) == 0 { // no disk recognized the message
		isReplicated = damage.Class == checker.LostWrite && a.outlivedRecovery(ack, damage)
		synced = disktrace.Of(a.run.Whole()).SyncedAll(sent, ack.at+lateWriteWindow, lostBy)
	}
	stayedUnwritten := ack.Kind != checker.NotSynced && !isReplicated
	neededSync := a.run.Timeline.Any(timeline.Between(sent, lostBy), dropsUnsynced)
	lackedLeader := a.guarantee.OnLeader && need.Synced > 0 && !slices.Contains(synced, ack.Node)
	stayedUnsynced := len(synced) < need.Synced || lackedLeader
	return stayedUnwritten || neededSync && stayedUnsynced
}

// lateWriteWindow is how long (ns) after an early acknowledgement its message is taken to be written.
const lateWriteWindow = int64(time.Second)

// outlivedRecovery reports whether a message still existed after all replicas had caught up with it.
func (a *attribution) outlivedRecovery(ack, damage *diagnosis) bool {
	o := a.occurrences[damage.event]
	return o != nil && slices.ContainsFunc(a.run.Events.Notes, func(n histories.Noted) bool {
		return n.Note == histories.NoteWell && ack.at < n.Time && n.Time < o.earliest
	})
}

func dropsUnsynced(fault *histories.Strike) bool {
	return fault.Harm == histories.HarmUnsynced || fault.Harm == histories.HarmWrites
}

// copiesBefore counts the disks that had certainly written a message before a time, and lists those that
// had synced it.
func (an *analyzer) copiesBefore(value, sent, before int64) (written int, synced []string) {
	for _, c := range disktrace.Of(an.run.Whole()).Copies(value, sent) {
		if c.Written < before {
			written++
		}
		if c.Synced < before {
			synced = append(synced, c.Node)
		}
	}
	return written, synced
}

// regroup replaces the incidents, and the accounts of the linked losses. It leaves the former ones unchanged.
func (a *attribution) regroup() {
	byEvent := a.incidents
	a.incidents = nil
	for _, old := range byEvent {
		if a.forms[old] != nil {
			inc := a.copyOf(old)
			a.forms[inc] = a.forms[old]
		}
	}
	var accounts accountTree
	for _, old := range byEvent {
		if a.forms[old] != nil {
			continue
		}
		for _, d := range old.members {
			if d.isLoss() && d.early.Damaged && d.name != AnsweredBeforeStored { // that cause is more specific
				ex := a.explainByEarlyAck(d, a.acks[d.Values[0]])
				d.account, d.name, d.at, d.until = accounts.shared(ex), EarlyAck, ex.at, ex.until
			}
		}
		a.divide(old)
	}
}

// copyOf adds an incident that takes over the members of another.
func (g *grouping) copyOf(old *incident) *incident {
	inc := g.newIncident(old.members[0])
	inc.from, inc.to, inc.began = old.from, old.to, old.began
	inc.add(old.citations)
	for _, d := range old.members {
		inc.addMember(d)
	}
	return inc
}

// divide moves the members of an incident that early acknowledgements account for. The rest stay together.
func (a *attribution) divide(old *incident) {
	if !slices.ContainsFunc(old.members, func(d *diagnosis) bool { return a.destination(d) != nil }) {
		a.copyOf(old)
		return
	}
	var ofAllLosses, rest *incident
	hasOtherLoss := slices.ContainsFunc(old.members, func(d *diagnosis) bool { return d.Class == checker.LostWrite && !d.early.Damaged })
	if first := old.members[0]; first.isLoss() && !hasOtherLoss {
		ofAllLosses = a.destination(first)
	}
	for _, d := range old.members {
		inc := a.destination(d)
		switch {
		case d.seenAs != nil: // these come last
			d.seenAs.incident.addMember(d)
			continue
		case inc != nil:
		case ofAllLosses != nil && ofAllLosses.ruling.Compare(d.ruling) <= 0:
			inc = ofAllLosses
		case rest == nil:
			rest = a.newIncident(d)
			inc = rest
		default:
			inc = rest
		}
		inc.addMember(d)
		if d.isLoss() || roleOf(d) == roleViolation || len(inc.members) == 1 {
			a.extend(inc, d, a.occurrences[d.event])
		}
	}
}

// destination returns the incident of the early acknowledgement that accounts for an anomaly, or nil.
func (a *attribution) destination(d *diagnosis) *incident {
	switch {
	case d.early.Damaged:
		return a.acks[d.Values[0]].incident
	case roleOf(d) == roleViolation:
		return a.seenAsViolation(d)
	case d.isLoss() || d.loss == nil:
		return nil
	}
	for _, value := range slices.Concat(d.Values, d.loss.Values) {
		if lost := a.messages[value]; lost != nil && lost.isLoss() {
			if lost.early.Damaged && mayExplain(a.acks[value], d) {
				return a.acks[value].incident
			}
			break
		}
	}
	return nil
}

// seenAsViolation returns the incident whose early responses a violation shows from inside a node, or nil.
// Event logs name no messages, so it compares the rule and the time.
func (a *attribution) seenAsViolation(d *diagnosis) (nearest *incident) {
	shortest := maxRecurrenceGap
	for _, inc := range a.incidents {
		hasRule := slices.ContainsFunc(a.forms[inc], func(f earlyack.Form) bool { return f.IsSeenAs(d.Rule) })
		distance := max(0, inc.from-d.at, d.at-inc.to)
		if hasRule && inc.ruling == d.ruling && distance < shortest {
			nearest, shortest = inc, distance
		}
	}
	return nearest
}

// explainByEarlyAck returns the account of a loss with the early response as its opening.
func (a *attribution) explainByEarlyAck(loss, ack *diagnosis) *explanation {
	ex := lossOf(EarlyAck, ack.account.Opening, ack.at)
	ex.Register, ex.until = ack.account.Register, loss.until
	ex.addNodes(ack.Node)
	if own := loss.account; own != nil {
		ex.Context, ex.Events, ex.Outcome, ex.logSpan = own.Context, own.Events, own.Outcome, own.logSpan
		ex.at = min(ex.at, max(loss.at, a.witnessSpan(ack.Anomaly).at)) // the node responded before the client noticed
		ex.add(own.citations)
		return ex
	}
	ex.Context = ack.account.Context
	ex.add(ack.account.citations)
	lostBy := int64(histories.Never)
	if end := loss.event.rollback; end != nil && !loss.event.inDoubt {
		takeover := fact.Fact{Kind: fact.LedWithout, Nodes: fact.On(end.Leader), At: end.To, Sampled: true}
		if end.Leader == ack.Node {
			takeover.Kind = fact.LedAgainWithout
		}
		ex.Events, lostBy = []fact.Fact{takeover}, end.To
		ex.addNodes(end.Leader)
	} else {
		ex.Outcome = []fact.Fact{{Kind: fact.DestructionUnseen}}
	}
	if fault := a.nextThreat(ack); fault != nil && fault.From < lostBy {
		ex.Events = append(ex.Events, a.cite(ex, fact.Injected, fault))
	}
	return ex
}

// nextThreat returns the first fault since a response that can have destroyed an unwritten or unsynced
// copy on the responding node, or nil.
func (an *analyzer) nextThreat(ack *diagnosis) *histories.Strike {
	return an.run.Timeline.First(timeline.Between(ack.at, histories.Never), func(fault *histories.Strike) bool {
		isOnNode := ack.Node == "" || slices.Contains(fault.Nodes, ack.Node)
		destroys := mayCostCopy(fault) || ack.Kind == checker.NotWritten && fault.Has(histories.Crashes)
		return isOnNode && destroys
	})
}
