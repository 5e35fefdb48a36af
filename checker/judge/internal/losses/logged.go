package losses

// This file adopts the losses that the invariants found in the event logs, and have already decided.

import (
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

func (x *List) addLogged(report *checker.Report) {
	for i := range report.Results {
		found := report.Results[i].Result.Losses
		if found != nil && x.logged == nil {
			x.logged = []*Loss{}
		}
		for n := range found {
			x.logged = append(x.logged, x.add(x.fromEventLog(&found[n])))
		}
	}
}

func (x *List) fromEventLog(found *checker.Loss) Loss {
	l := Loss{
		Log: Partition, Group: found.Group, Parts: found.Parts, First: found.First, Last: found.Last,
		From: found.From, Until: found.Until, At: max(found.From, found.At), By: x.deposedBy(max(found.Until, found.At)),
		Evidence: Logged, Full: found.Full, Ruling: Ruling{Status: Allowed, Exemption: exemptionOf(found)},
	}
	switch {
	case found.Transactions:
		l.Log = TxnState
	case found.Offsets:
		l.Log = Offsets
	default:
		// The coordinator retries a marker until it is acknowledged, but a lone leader may acknowledge it.
		c := contract.Case{Group: l.Group, Began: l.From, Seen: histories.Never, Ack: contract.AckAlone}
		if l.Full && x.allAcks == &x.Messages || x.allAcks.Decide(checker.LostWrite, c, nil).Status == Allowed {
			l.Markers = l.Ruling
		}
	}
	return l
}

// loggedLoss returns the logged loss that includes a write, or nil.
func (x *List) loggedLoss(w *write) *Loss {
	for _, l := range x.logged {
		switch {
		case l.Log != Partition, !x.concerns(l, w.part), w.Seen < l.At:
		case w.offset != histories.Unset && !l.Overlaps(w.offset, w.offset):
		case w.sent > l.Until, w.Acked != 0 && w.Acked < l.From: // it was not stored with these entries
		case w.Ack == contract.AckFull && !l.Full:
		default:
			return l
		}
	}
	return nil
}
