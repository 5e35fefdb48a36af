package summaries

import (
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
)

// MergeAcknowledgements returns the measured copies of several runs together. The reason comes from the
// run with the most unmeasured messages.
func MergeAcknowledgements(runs []judge.Summary) checker.Acknowledgements {
	sum := checker.Acknowledgements{Reason: "no history was checked"}
	mostUnmeasured := int64(-1)
	for i := range runs {
		a := &runs[i].Acknowledgements
		if unmeasured := a.Total - a.Measured; a.Reason != "" && unmeasured > mostUnmeasured {
			sum.Reason, mostUnmeasured = a.Reason, unmeasured
		}
		if sum.Measured == 0 {
			sum.MinWritten, sum.MinSynced = a.MinWritten, a.MinSynced
		} else if a.Measured > 0 {
			sum.MinWritten = minIfKnown(sum.MinWritten, a.MinWritten)
			sum.MinSynced = minIfKnown(sum.MinSynced, a.MinSynced)
		}
		sum.Total += a.Total
		sum.Measured += a.Measured
		sum.Unconfirmed += a.Unconfirmed
		sum.Early += a.Early
		sum.EarlyReads += a.EarlyReads
	}
	if sum.Total > 0 && sum.Measured == sum.Total {
		sum.Reason = ""
	}
	return sum
}

func minIfKnown(a, b *int) *int {
	if a == nil || b == nil {
		return nil
	}
	return new(min(*a, *b))
}
