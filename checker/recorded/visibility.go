package recorded

import "github.com/assay-project/assay/histories"

// Visibility is the final state of a record for read_committed consumers.
type Visibility uint8

// States of a record, from the final reads at both isolation levels.
const (
	Undetermined Visibility = iota // a final read is missing, or retention may have removed the record
	Gone                           // it is not in the log
	Hidden                         // it is in the log below the last stable offset, but treated as aborted
	Unstable                       // it is in the log at or above the last stable offset
	Visible                        // the final read_committed read returned it
)

// Visibility returns the final state of the i-th Send. It is Undetermined in a run without
// transactions.
func (v *Run) Visibility(i int32) Visibility {
	if v.visibility == nil {
		return Undetermined
	}
	return v.visibility[i]
}

// MayHide reports whether a read_committed consumer may skip the i-th Send, because it may count as
// aborted. That includes a wrongly aborted record, which is reported as an anomaly of its
// transaction, and not as a poll-skip.
func (v *Run) MayHide(i int32) bool {
	t := v.Txn(v.Sends[i].Txn)
	if t == nil {
		return false
	}
	switch v.Visibility(i) {
	case Visible:
		return t.Outcome == histories.Fail
	case Hidden:
		return true
	default:
		return t.Outcome != histories.OK || v.Sends[i].Type != histories.OK
	}
}

// findVisibility compares the final reads of p at both isolation levels.
func (v indexer) findVisibility(p *Part) {
	if len(v.Txns) == 0 || p.Over.Is() {
		return
	}
	if v.visibility == nil {
		v.visibility = make([]Visibility, len(v.Sends))
	}
	start := v.StartOf(p)
	for _, i := range p.Sends {
		if v.Lost(i) && max(0, v.Sends[i].Offset) >= start {
			v.visibility[i] = Gone
		}
	}
	if !p.Committed.Complete {
		return
	}
	raise := func(m histories.Message, to Visibility) {
		if i := v.SendOf(m.Value); i >= 0 && v.Sends[i].Part == p.ID && m.Offset >= start {
			v.visibility[i] = max(v.visibility[i], to)
		}
	}
	for _, c := range p.FinalLog.Chains {
		v.Each(c, func(m histories.Message, _ *Read) {
			if m.Offset < p.Committed.End {
				raise(m, Hidden)
			} else {
				raise(m, Unstable)
			}
		})
	}
	v.Each(p.Committed, func(m histories.Message, _ *Read) { raise(m, Visible) })
}
