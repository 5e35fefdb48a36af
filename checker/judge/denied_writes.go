package judge

// This file keeps a write that the environment has denied from being held against the server. A server
// that goes on may lack any part of its state, so every later anomaly is in doubt.

import (
	"fmt"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/histories"
)

// WritableHint tells the user how to avoid a denied write.
const WritableHint = "keep its files in {{.data}} or $TMPDIR, or list the path under the target's key writable"

// DescribeDeniedWrite explains a histories.NoteDeniedWrite.
func DescribeDeniedWrite(n *histories.Noted) string {
	return fmt.Sprintf("by %s, %s had tried to write to the host's files, which are read-only (%s): %s",
		histories.Seconds(n.Time), n.Node(), WritableHint, n.Err)
}

// mayFollowDeniedWrite reports whether there was a denied write, and the anomaly was not proven before it.
func (f *runFacts) mayFollowDeniedWrite(a *checker.Anomaly) bool {
	if f.deniedWrite == nil {
		return false
	}
	deniedFrom := f.deniedWrite.Time - f.deniedWrite.Age
	_, seen := losses.Period(f.run, a)
	// The witnesses of missing data may name only its write. The evidence is then the end of the run.
	isAboutMissingData := a.Class.IsLoss() || a.Class.LacksMessages()
	return max(seen, a.At) >= deniedFrom || isAboutMissingData && !f.hasReadWitness(a)
}

// hasReadWitness reports whether the last client operation among an anomaly's witnesses is no write.
func (f *runFacts) hasReadWitness(a *checker.Anomaly) (isRead bool) {
	for _, index := range a.Witnesses {
		if op := f.run.Op(index); op != nil && op.Process != histories.NemesisProcess {
			isRead = op.F != histories.Send && !losses.IsWrite(op)
		}
	}
	return isRead
}
