package judge

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

// ofGroup decides about an anomaly of a consumer group's coordinator. first is the time of the
// first op that it names. See contract.Offsets.
func (p *permits) ofGroup(a *checker.Anomaly, c contract.Case, first int64) (bool, exemption) {
	class := a.Class
	if ok, why := p.covers(class, c); ok {
		return true, why
	}
	// The group's state need not be where the partition is.
	anywhere := contract.Case{Group: contract.AnyGroup, Began: first, Seen: c.Seen}
	log := *p
	if log.contract = &p.offsets; p.doubts != nil {
		log.doubts = new(p.offsets.Doubts())
	}
	if class == checker.StuckGroup {
		for _, of := range []*permits{p, &log} {
			for _, silent := range []checker.Class{checker.Stall, checker.Unseen} { // or no acknowledgement is as promised
				if ok, why := of.covers(silent, anywhere); ok {
					return true, why
				}
			}
		}
		return false, exemption{}
	}
	if class == checker.Reprocessed {
		c.Began = first
		if ok, why := p.covers(checker.OffsetRegress, c); ok {
			return true, why
		}
	}
	if p.promise.Offsets.Beside {
		return p.beside(class, anywhere)
	}
	if !p.promise.Offsets.InLog {
		return false, exemption{}
	}
	anywhere.Ack = contract.AckFull
	ok, why := log.lostOffsets(a, anywhere)
	if ok {
		why = p.following(why)
	}
	return ok, why
}

// beside decides about offsets that are beside the log.
func (p *permits) beside(class checker.Class, c contract.Case) (bool, exemption) {
	if class == checker.Reprocessed {
		class = checker.OffsetRegress
	}
	if ok, why := p.covers(class, c); ok || !p.promise.Offsets.Moves {
		return ok, why
	}
	var before string
	for _, done := range p.run.Walk() {
		if done == nil || done.Type != histories.OK || done.Time < c.Began || done.Time > c.Seen ||
			!slices.Contains([]string{histories.Join, histories.Heartbeat, histories.Commit, histories.Committed}, done.F) {
			continue
		}
		if before != "" && done.Node != before {
			return true, exemption{
				Reason: "committed offsets are stored outside the log and replicated only every few seconds, and the coordinator changed",
				Scope:  fmt.Sprintf("%s took the group over from %s", done.Node, before),
			}
		}
		before = done.Node
	}
	return false, exemption{}
}

// lostOffsets reports whether the topic of offsets may have lost what it stored during a case. A
// partition that has lost its whole log may be a new one, for which the group has no offset.
func (p *permits) lostOffsets(a *checker.Anomaly, c contract.Case) (bool, exemption) {
	if p.losses == nil {
		return p.covers(checker.LostWrite, c)
	}
	for i := range p.losses {
		l := &p.losses[i]
		anew := a.Class == checker.OffsetRegress && slices.Contains(a.Offsets, 0) && l.First == 0 && slices.Contains(l.Parts, a.Part)
		// Without members and offsets a group may be removed, and counts its generations anew.
		anew = anew || a.Class == checker.TwoOwners && l.Offsets && l.Full && l.First == 0 && !p.commits(l.At, c.Began)
		if c.Seen >= max(l.From, l.At) && (anew || l.Offsets && c.Began <= l.Until) {
			return true, exemptionOf(l)
		}
	}
	if p.doubts != nil {
		return p.doubts.Exempts(checker.LostWrite, c)
	}
	return false, exemption{}
}

// commits reports whether a group's commit was acknowledged within a time.
func (p *permits) commits(from, to int64) bool {
	for _, done := range p.run.Walk() {
		if done != nil && done.F == histories.Commit && done.Type == histories.OK && done.Time >= from && done.Time <= to {
			return true
		}
	}
	return false
}
