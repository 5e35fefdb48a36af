package txnlife

// This file finds out what read_committed consumers saw of transactions.

import (
	"iter"
	"slices"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// FirstRead returns when a read_committed read first returned a value, or histories.Never.
func (x *Index) FirstRead(value int64) int64 {
	if at, ok := x.firstReads()[value]; ok {
		return at
	}
	return histories.Never
}

func firstReads(run *recorded.Run) map[int64]int64 {
	first := make(map[int64]int64)
	for _, r := range slices.Backward(run.Reads) {
		if r.ReadCommitted {
			for _, m := range r.Msgs {
				first[m.Value] = r.Return
			}
		}
	}
	return first
}

// Blockers returns the records that may have blocked a partition since a given time, when retention has
// pushed its last stable offset to lso. They lie at or above the latest one that it had not pushed.
func (x *Index) Blockers(part int32, lso, since int64) iter.Seq[*recorded.Send] {
	run, lowest := x.run.Whole(), int64(0)
	for _, i := range run.Part(part).Reads {
		if r := &run.Reads[i]; r.ReadCommitted && max(r.From, r.Start) < r.LSO && r.LSO <= lso {
			lowest = r.LSO
		}
	}
	// A send without an offset must belong to a transaction that was open when the log reached lowest.
	reached := int64(0)
	for _, i := range run.Part(part).Sends {
		if s := &run.Sends[i]; s.Offset != histories.Unset && s.Offset <= lowest && s.Call <= since {
			reached = max(reached, s.Call)
		}
	}
	return func(yield func(*recorded.Send) bool) {
		for _, i := range run.Part(part).Sends {
			s := &run.Sends[i]
			if s.Txn == 0 || s.Call > since {
				continue
			}
			placed := lowest <= s.Offset && s.Offset <= lso
			if (placed || s.Type == histories.Info && x.Of(run.Txn(s.Txn)).Settled >= reached) && !yield(s) {
				return
			}
		}
	}
}
