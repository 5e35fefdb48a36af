// This file attributes losses to early acknowledgements. It starts from incidents that were formed by
// event, and moves each such loss, with its consequences, to the incident of its acknowledgement.

package grouping

import (
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/diagnosis"
	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/internal/copies"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
	"github.com/assay-project/assay/internal/records/earlyack"
)

// attribution is the state of that step.
type attribution struct {
	*Grouping
	acks      map[int64]*Member // the early acknowledgements and reads, by value
	forms     map[*Incident][]earlyack.Form
	guarantee copies.Checker
}

// LinkEarlyAcks sets Diagnosis.Early for the damage that early acknowledgements caused. It returns nil
// if the run has none.
func (g *Grouping) LinkEarlyAcks(all []Member) *attribution {
	a := &attribution{Grouping: g, acks: make(map[int64]*Member), forms: make(map[*Incident][]earlyack.Form)}
	for i := range all {
		if d := &all[i]; records.IsEarlyAck(d.Anomaly) {
			a.acks[d.Values[0]] = d
			a.forms[d.Incident] = records.AppendNew(a.forms[d.Incident], d.Early.Form)
		}
	}
	if len(a.acks) == 0 || g.OutOfTime() {
		return nil
	}
	for _, c := range g.Judgement.Checkers {
		if guarantee, ok := c.(copies.Checker); ok {
			a.guarantee = guarantee
		}
	}
	for i := range all {
		d := &all[i]
		isDamage := d.Class.IsLoss() || d.Class == checker.WeakAckLie && d.LinkedLoss == nil
		if !isDamage || len(d.Values) == 0 {
			continue
		}
		if ack := a.acks[d.Values[0]]; mayExplain(ack, d) && a.contributedTo(ack, d) {
			ack.Early.Damaged = true
			d.Early = ack.Early
		}
	}
	return a
}

// contributedTo is false if the evidence shows that a proper acknowledgement would not have saved a message.
func (a *attribution) contributedTo(ack, damage *Member) bool {
	lostBy := int64(histories.Never)
	if o := a.occurrences[damage.Origin]; o != nil {
		lostBy = max(o.at, ack.From)
	}
	ackedInTime := ack.Early.Form == earlyack.Read && damage.Class != checker.RolledBackRead
	lackedReplica := damage.Cause == diagnosis.NeverCopied || damage.Cause == diagnosis.CutOff
	exceededGuarantee := damage.Ruling == judge.Allowed && ack.Ruling != judge.Allowed && !lackedReplica
	if ackedInTime || exceededGuarantee || a.ByRetention[damage.Anomaly] {
		return false
	}
	need, sent := a.guarantee.WhenAcked(histories.GroupOf(ack.Part, len(a.Groups))), a.WitnessSpan(ack.Anomaly).From
	if ack.Early.Form == earlyack.Read {
		need = a.guarantee.Visible
	}
	written, synced := a.copiesBefore(ack.Values[0], sent, lostBy)
	isReplicated := written >= max(need.Copies, 1)
	if len(disktrace.Of(a.Run.Whole()).Copies(ack.Values[0], sent)) == 0 { // no disk recognized the message
		isReplicated = damage.Class == checker.LostWrite && a.outlivedRecovery(ack, damage)
		synced = disktrace.Of(a.Run.Whole()).SyncedAll(sent, ack.From+lateWriteWindow, lostBy)
	}
	stayedUnwritten := ack.Kind != checker.NotSynced && !isReplicated
	dropsUnsynced := func(fault *histories.Strike) bool { return records.DropsUnsynced(fault.Harm) }
	neededSync := a.Run.Timeline.Any(timeline.Between(sent, lostBy), dropsUnsynced)
	lackedLeader := a.guarantee.OnLeader && need.Synced > 0 && !slices.Contains(synced, ack.Node)
	stayedUnsynced := len(synced) < need.Synced || lackedLeader
	return stayedUnwritten || neededSync && stayedUnsynced
}

// lateWriteWindow is how long (ns) after an early acknowledgement its message is taken to be written.
const lateWriteWindow = int64(time.Second)

// outlivedRecovery reports whether a message still existed after all replicas had caught up with it.
func (a *attribution) outlivedRecovery(ack, damage *Member) bool {
	o := a.occurrences[damage.Origin]
	return o != nil && slices.ContainsFunc(a.Run.Events.Notes, func(n histories.Noted) bool {
		return n.Note == histories.NoteWell && ack.From < n.Time && n.Time < o.earliest
	})
}

// copiesBefore counts the disks that had certainly written a message before a time, and lists those that
// had synced it.
func (g *Grouping) copiesBefore(value, sent, before int64) (written int, synced []string) {
	for _, c := range disktrace.Of(g.Run.Whole()).Copies(value, sent) {
		if c.Written < before {
			written++
		}
		if c.Synced < before {
			synced = append(synced, c.Node)
		}
	}
	return written, synced
}

// Regroup replaces the incidents, and the accounts of the linked losses. It leaves the former ones unchanged.
func (a *attribution) Regroup() {
	byEvent := a.Incidents
	a.Incidents = nil
	for _, old := range byEvent {
		if a.forms[old] != nil {
			inc := a.copyOf(old)
			a.forms[inc] = a.forms[old]
		}
	}
	var accounts diagnosis.AccountTree
	for _, old := range byEvent {
		if a.forms[old] != nil {
			continue
		}
		for _, d := range old.Members {
			if d.Class.IsLoss() && d.Early.Damaged && d.Cause != diagnosis.AnsweredBeforeStored { // that cause is more specific
				ex := a.explainByEarlyAck(d, a.acks[d.Values[0]])
				d.Account, d.Cause, d.From, d.Until = accounts.Shared(ex), diagnosis.EarlyAck, ex.From, ex.Until
			}
		}
		a.divide(old)
	}
}

// copyOf adds an incident that takes over the members of another.
func (g *Grouping) copyOf(old *Incident) *Incident {
	inc := g.newIncident(old.Members[0])
	inc.From, inc.To, inc.Began = old.From, old.To, old.Began
	inc.Add(old.Citations)
	for _, d := range old.Members {
		inc.addMember(d)
	}
	return inc
}

// divide moves the members of an incident that early acknowledgements account for. The rest stay together.
func (a *attribution) divide(old *Incident) {
	if !slices.ContainsFunc(old.Members, func(d *Member) bool { return a.destination(d) != nil }) {
		a.copyOf(old)
		return
	}
	var ofAllLosses, rest *Incident
	hasOtherLoss := slices.ContainsFunc(old.Members, func(d *Member) bool { return d.Class == checker.LostWrite && !d.Early.Damaged })
	if first := old.Members[0]; first.Class.IsLoss() && !hasOtherLoss {
		ofAllLosses = a.destination(first)
	}
	for _, d := range old.Members {
		inc := a.destination(d)
		switch {
		case d.SeenAs != nil: // these come last
			d.SeenAs.Incident.addMember(d)
			continue
		case inc != nil:
		case ofAllLosses != nil && ofAllLosses.Ruling.Compare(d.Ruling) <= 0:
			inc = ofAllLosses
		case rest == nil:
			rest = a.newIncident(d)
			inc = rest
		default:
			inc = rest
		}
		inc.addMember(d)
		if d.Class.IsLoss() || RoleOf(d) == RoleViolation || len(inc.Members) == 1 {
			a.extend(inc, d, a.occurrences[d.Origin])
		}
	}
}

// destination returns the incident of the early acknowledgement that accounts for an anomaly, or nil.
func (a *attribution) destination(d *Member) *Incident {
	switch {
	case d.Early.Damaged:
		return a.acks[d.Values[0]].Incident
	case RoleOf(d) == RoleViolation:
		return a.seenAsViolation(d)
	case d.Class.IsLoss() || d.LinkedLoss == nil:
		return nil
	}
	for _, value := range slices.Concat(d.Values, d.LinkedLoss.Values) {
		if lost := a.Messages[value]; lost != nil && lost.Class.IsLoss() {
			if lost.Early.Damaged && mayExplain(a.acks[value], d) {
				return a.acks[value].Incident
			}
			break
		}
	}
	return nil
}

// seenAsViolation returns the incident whose early responses a violation shows from inside a node, or nil.
// Event logs name no messages, so it compares the rule and the time.
func (a *attribution) seenAsViolation(d *Member) (nearest *Incident) {
	shortest := maxRecurrenceGap
	for _, inc := range a.Incidents {
		hasRule := slices.ContainsFunc(a.forms[inc], func(f earlyack.Form) bool { return f.IsSeenAs(d.Rule) })
		distance := max(0, inc.From-d.From, d.From-inc.To)
		if hasRule && inc.Ruling == d.Ruling && distance < shortest {
			nearest, shortest = inc, distance
		}
	}
	return nearest
}

// explainByEarlyAck returns the account of a loss with the early response as its opening.
func (a *attribution) explainByEarlyAck(loss, ack *Member) *diagnosis.Explanation {
	ex := diagnosis.LossOf(diagnosis.EarlyAck, ack.Account.Opening, ack.From)
	ex.Register, ex.Until = ack.Account.Register, loss.Until
	if own := loss.Account; own != nil {
		ex.Context, ex.Events, ex.Outcome, ex.LogSpan = own.Context, own.Events, own.Outcome, own.LogSpan
		ex.From = min(ex.From, max(loss.From, a.WitnessSpan(ack.Anomaly).From)) // the node responded before the client noticed
		ex.Add(own.Citations)
		return ex
	}
	ex.Context = ack.Account.Context
	ex.Add(ack.Account.Citations)
	lostBy := int64(histories.Never)
	if end := loss.Origin.Rollback; end != nil && !loss.Origin.InDoubt {
		takeover := fact.Fact{Kind: fact.LedWithout, Nodes: fact.On(end.Leader), At: end.To, Sampled: true}
		if end.Leader == ack.Node {
			takeover.Kind = fact.LedAgainWithout
			if a.Run.IsQueue() && len(a.AllMembers()) == 1 { // it has no leader
				takeover.Kind = fact.RestartedWithout
			}
		}
		ex.Events, lostBy = []fact.Fact{takeover}, end.To
		ex.AddNodes(end.Leader)
	} else {
		ex.Outcome = []fact.Fact{{Kind: fact.DestructionUnseen}}
	}
	if fault := a.nextThreat(ack); fault != nil && fault.From < lostBy {
		ex.Events = append(ex.Events, ex.Cite(a.Run, fact.Injected, fault))
	}
	return ex
}

// nextThreat returns the first fault since a response that can have destroyed an unwritten or unsynced
// copy on the responding node, or nil.
func (g *Grouping) nextThreat(ack *Member) *histories.Strike {
	return g.Run.Timeline.First(timeline.Between(ack.From, histories.Never), func(fault *histories.Strike) bool {
		isOnNode := ack.Node == "" || slices.Contains(fault.Nodes, ack.Node)
		destroys := records.MayCostCopy(fault) || ack.Kind == checker.NotWritten && fault.Has(histories.Crashes)
		return isOnNode && destroys
	})
}

// placeEarlyAcks forms one incident for each ruling and kind, whatever the times, nodes and faults. A
// node that does not wait for writes also fails the other two proofs, so NotWritten unites the kinds.
func (g *Grouping) placeEarlyAcks(list []*Member) {
	type key struct {
		ruling judge.Ruling
		proof  checker.Kind
	}
	hasUnwritten := make(map[judge.Ruling]bool)
	for _, d := range list {
		hasUnwritten[d.Ruling] = hasUnwritten[d.Ruling] || d.Kind == checker.NotWritten
	}
	incidents := make(map[key]*Incident)
	for _, d := range list {
		k := key{d.Ruling, d.Kind}
		if hasUnwritten[d.Ruling] {
			k.proof = checker.NotWritten
		}
		if incidents[k] == nil {
			incidents[k] = g.newIncident(d)
		}
		inc := incidents[k]
		inc.addMember(d)
		inc.From, inc.To = min(inc.From, d.From), max(inc.To, d.From)
		inc.AddNodes(d.Node)
		if k.proof == checker.NotReplicated { // otherwise the bug needs no fault
			inc.Add(d.Account.Citations)
		}
		if g.Messages[d.Values[0]] == nil {
			g.Messages[d.Values[0]] = d
		}
	}
}
