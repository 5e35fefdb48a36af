package copies

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
)

// tally sums up the measurements of a run.
type tally struct {
	checker.Acknowledgements
	fewest     count
	unmeasured [doubtCount]int64
}

func (t *tally) add(seen count, why doubt) {
	t.Total++
	if why != noDoubt {
		t.unmeasured[why]++
		return
	}
	if t.Measured == 0 {
		t.fewest = seen
	}
	t.Measured++
	t.fewest.written = min(t.fewest.written, seen.written)
	t.fewest.synced = min(t.fewest.synced, seen.synced)
	t.fewest.mapped = t.fewest.mapped || seen.mapped
}

// summary returns the result. problem says why the trace could not be used, if so.
func (t *tally) summary(problem string) checker.Acknowledgements {
	a := t.Acknowledgements
	a.Unconfirmed = t.unmeasured[otherEncoding]
	if a.Measured > 0 {
		a.MinSynced = new(t.fewest.synced)
		if !t.fewest.mapped {
			a.MinWritten = new(t.fewest.written)
		}
	}
	if a.Total == 0 {
		a.Reason = nothingAcknowledged
	} else if a.Measured < a.Total {
		mostCommon := slices.Index(t.unmeasured[:], slices.Max(t.unmeasured[:]))
		a.Reason = cmp.Or(problem, doubtTexts[mostCommon])
	}
	return a
}
