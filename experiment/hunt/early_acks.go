// Relates early acknowledgements to the other failures of their run. They appear in most runs of a bug,
// whereas its losses depend on the faults, so they name its group.

package hunt

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/internal/records/earlyack"
)

func (f *failure) isEarlyAck() bool { return f.Class == checker.EarlyAck }

func (f *failure) form() earlyack.Form { return f.anomaly.EarlyAck.Form }

// followsEarlyAck reports whether f is a loss, or a missing copy, that an early acknowledgement caused.
func (f *failure) followsEarlyAck() bool { return !f.isEarlyAck() && f.form() != "" }

// isViewOf reports whether f is the violation that event logs show for an early acknowledgement.
func (f *failure) isViewOf(ack *failure) bool {
	return f.isViolation() && ack.form().IsSeenAs(f.Detail)
}

// dropCoveredByEarlyAcks removes the open failures that are another view of an accepted one:
//
//   - the damage that an early-ack caused, if a finding's signature accepts it. Its ID alone does not,
//     because every bug that acknowledges with too few copies has the same one;
//   - an early-ack that event logs show as an accepted violation;
//   - the early-ack of a message whose resulting loss is accepted, but not that of any other message.
func (a *acceptance) dropCoveredByEarlyAcks() {
	a.open = slices.DeleteFunc(a.open, func(f *failure) bool {
		isOwnAck := func(ack *failure) bool {
			return ack.isEarlyAck() && ack.anomaly.EarlyAck == f.anomaly.EarlyAck && a.hasSignature(ack)
		}
		return f.followsEarlyAck() && slices.ContainsFunc(a.accepted, isOwnAck)
	})
	isDamageAccepted := slices.ContainsFunc(a.accepted, (*failure).followsEarlyAck) && !slices.ContainsFunc(a.open, (*failure).followsEarlyAck)
	a.open = slices.DeleteFunc(a.open, func(f *failure) bool {
		isViewAccepted := slices.ContainsFunc(a.accepted, func(violation *failure) bool { return violation.isViewOf(f) })
		return f.isEarlyAck() && (isViewAccepted || isDamageAccepted && f.anomaly.EarlyAck.Damaged)
	})
}

// hasSignature reports whether a failure was accepted on its evidence, and not only by its symptom's ID.
func (a *acceptance) hasSignature(f *failure) bool {
	g := a.bySymptom[f.Symptom]
	return g == nil || g.isPartlyAccepted
}

// joinEarlyAcks puts the chains of early acknowledgements first, and appends to each the chains with its
// damage or its violations.
func joinEarlyAcks(chains []chain) []chain {
	var early, others []chain
	order := []earlyack.Form{earlyack.TooFewCopies, earlyack.Unsynced, earlyack.Read} // each can cause the later ones
	for _, c := range chains {
		if c[0].isEarlyAck() {
			slices.SortStableFunc(c, func(a, b *failure) int { return slices.Index(order, a.form()) - slices.Index(order, b.form()) })
			early = append(early, c)
		}
	}
	for _, c := range chains {
		accountsFor := func(ack *failure) bool {
			isOwnDamage := func(f *failure) bool { return f.followsEarlyAck() && f.form() == ack.form() }
			return ack.isEarlyAck() && (c.head().isViewOf(ack) || slices.ContainsFunc(c, isOwnDamage))
		}
		switch i := slices.IndexFunc(early, func(e chain) bool { return slices.ContainsFunc(e, accountsFor) }); {
		case c[0].isEarlyAck():
		case i >= 0:
			early[i] = append(early[i], c...)
		default:
			others = append(others, c)
		}
	}
	return append(early, others...)
}
