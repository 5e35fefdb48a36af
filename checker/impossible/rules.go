package impossible

import (
	"fmt"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
)

// rule has the values of Anomaly.Rule and Anomaly.Statement.
type rule struct{ id, statement string }

// The rules that this package checks.
var (
	noPanic               = rule{"no-panic", "no node panics"}
	consistentResponse    = rule{"consistent-response", "no response contradicts itself"}
	storageErrorJustified = rule{"storage-error-justified", "a node with an intact disk reports no storage errors"}
	retryRecognized       = rule{"retry-recognized", "a leader recognises the retry of a stored batch"}
	sequenceGapJustified  = rule{"sequence-gap-justified", "a leader reports a sequence gap only if there is one"}
	latestOffsetComplete  = rule{"latest-offset-complete", "a leader's latest offset covers every acknowledged or served message"}
	endOffsetFromLeader   = rule{"end-offset-from-leader", "only a leader reports a partition's end offset"}
	offsetInRange         = rule{"offset-in-range", "an offset that exists is not out of range"}
	logStartMonotonic     = rule{"log-start-monotonic", "the log start offset never decreases"}
	epochMonotonic        = rule{"leader-term-monotonic", "a node's term never decreases"}
	splitBrainEnds        = rule{"split-brain-ends", "only one leader acknowledges writes once the faults are over"}
)

// violation says which rule was violated, and where.
type violation struct {
	rule rule
	part int32
	node string
	at   int64 // ns; 0: unknown
}

// report adds an anomaly. The format describes what happened, without the time.
func (cs *checkState) report(v violation, witnesses []int64, format string, args ...any) {
	a := checker.Anomaly{
		Class: checker.Invariant, Part: v.part, Node: v.node, At: v.at, Witnesses: witnesses,
		Rule: v.rule.id, Statement: v.rule.statement, Detail: fmt.Sprintf(format, args...),
	}
	if a.At == 0 {
		a.Explanation = a.Statement + ": " + a.Detail
	} else {
		a = finding.Violation(a)
	}
	cs.findings.Add(a)
}
