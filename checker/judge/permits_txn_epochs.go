package judge

// This file decides about the effects of a producer epoch that was granted twice. They can appear in
// a partition that lost nothing, long after the coordinator lost its state.

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/txnlife"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// lostGrant decides whether the coordinator may have lost the first grant before it made the second.
func (p *permits) lostGrant(r txnlife.Reuse) ruling {
	return p.lostEntries(r.First, r.Again).of("a producer epoch")
}

// unfenced decides whether a zombie could commit because its successor got the same epoch.
func (p *permits) unfenced(a *checker.Anomaly) ruling {
	var all []ruling
	if t := p.subject(a); t != nil {
		for _, grant := range p.lives.Unfenced(t) {
			all = append(all, p.lostEntries(grant.Stored, grant.By))
		}
	}
	if len(all) == 0 {
		return ruling{}
	}
	return stricter(all...).of("a producer epoch")
}

// deduplicated decides about sends that were acknowledged as retries, and therefore never stored.
func (p *permits) deduplicated(a *checker.Anomaly) ruling {
	needed := len(a.Values)
	switch a.Class {
	case checker.LostWrite, checker.WeakAckLie:
	case checker.InconsistentOffsets, checker.Nonlinearizable:
		if len(a.Offsets) > 0 && slices.Min(a.Offsets) == slices.Max(a.Offsets) {
			needed-- // one of the records does have the offset
		}
	default:
		return ruling{}
	}
	var all []ruling
	for _, value := range a.Values {
		if r, ok := p.lives.Deduplicated(value); ok {
			all = append(all, p.mistakenRetry(r, p.run.SentAt(value)))
		}
	}
	if len(all) < max(needed, 1) {
		return ruling{}
	}
	return stricter(all...)
}

// mistakenRetry requires that the earlier record was still in the log at the time of the send.
// Otherwise the later one may have been stored at the free offset, and lost for another reason.
func (p *permits) mistakenRetry(r txnlife.Reuse, sent int64) ruling {
	earlier := checker.Anomaly{
		Class: checker.LostWrite, Part: r.Earlier.Part, Values: []int64{r.Earlier.Value}, Offsets: []int64{r.Offset},
	}
	lostLater := func(l checker.Loss) bool { return l.At >= sent && p.explains(&l, &earlier, contract.AckNone) }
	grant := p.lostGrant(r)
	if r.Survived || slices.ContainsFunc(p.losses, lostLater) {
		return grant
	}
	if p.losses != nil {
		return ruling{}
	}
	return grant.unproven()
}

// unregistered decides whether a record may have joined an open transaction that the coordinator forgot.
// With protocol v2, a partition registers only for the first record of an epoch, so it gets no marker.
func (p *permits) unregistered(s *recorded.Send) ruling {
	r, shared := p.lives.SharedEpoch(s)
	if !shared || p.run.Txn(s.Txn).By.Protocol != histories.TxnProtocolV2 {
		return ruling{}
	}
	ended := slices.ContainsFunc(p.run.Part(s.Part).Reads, func(i int32) bool {
		read := &p.run.Reads[i]
		return read.ReadCommitted && read.Invoke > r.Earlier.Done && read.Done < s.Invoke &&
			read.From <= r.Offset && r.Offset < read.Next()
	})
	if !ended {
		return p.lostGrant(r)
	}
	earlier := txnCase{p, p.lives.Of(p.run.Txn(r.Earlier.Txn)), s.Return}
	return stricter(p.lostGrant(r), earlier.lostMarker(s.Part, r.Offset))
}
