package judge

// This file decides about the effects of a producer epoch that was granted twice. They can appear in
// a partition that lost nothing, long after the coordinator lost its state.

import (
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/txnlife"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// lostGrant decides whether the coordinator may have lost the first grant before it made the second.
func (p *permits) lostGrant(r txnlife.Reuse) ruling {
	logged := func(l *checker.Loss) bool { return l.Transactions && r.First.Overlaps(l) }
	return txnCase{p, r.First, r.Again}.internalLoss(&p.txnLog, r.Again, logged).of("a producer epoch")
}

// deduplicated decides about sends that were acknowledged as retries, and therefore never stored.
func (p *permits) deduplicated(a *checker.Anomaly) ruling {
	needed := len(a.Values)
	switch a.Class {
	case checker.LostWrite, checker.Nonlinearizable, checker.WeakAckLie:
	case checker.InconsistentOffsets:
		needed-- // one of the records does have the offset
	default:
		return ruling{}
	}
	var all []ruling
	for _, value := range a.Values {
		if r, ok := p.lives.Deduplicated(value); ok {
			all = append(all, p.lostGrant(r))
		}
	}
	if len(all) < max(needed, 1) {
		return ruling{}
	}
	return stricter(all...)
}

// unregistered decides whether a record may have joined a transaction that the coordinator forgot. With
// protocol v2, a partition registers itself only for the first record of an epoch, so it gets no marker.
func (p *permits) unregistered(s *recorded.Send) ruling {
	r, shared := p.lives.SharedEpoch(s)
	if !shared || p.run.Txn(s.Txn).By.Protocol != histories.TxnProtocolV2 {
		return ruling{}
	}
	return p.lostGrant(r)
}
