package impossible

import (
	"fmt"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
)

// rule is one of the rules that this package checks.
type rule uint8

const (
	noPanic rule = iota
	consistentResponse
	storageErrorJustified
	retryRecognized
	sequenceGapJustified
	latestOffsetComplete
	endOffsetFromLeader
	offsetInRange
	logStartMonotonic
)

// rules has the values of Anomaly.Rule and Anomaly.Statement.
var rules = [...]struct{ id, statement string }{
	noPanic:               {"no-panic", "no node panics"},
	consistentResponse:    {"consistent-response", "no answer contradicts itself"},
	storageErrorJustified: {"storage-error-justified", "a sound disk is not blamed"},
	retryRecognized:       {"retry-recognized", "a leader recognises the retry of a stored batch"},
	sequenceGapJustified:  {"sequence-gap-justified", "a leader reports only gaps that there are"},
	latestOffsetComplete:  {"latest-offset-complete", "a leader's latest offset covers what clients were shown"},
	endOffsetFromLeader:   {"end-offset-from-leader", "only a leader knows where a partition ends"},
	offsetInRange:         {"offset-in-range", "an offset that exists is not out of range"},
	logStartMonotonic:     {"log-start-monotonic", "the start of a log never falls"},
}

// violation says which rule was violated, and where.
type violation struct {
	rule rule
	part int32
	node string
	at   int64 // ns; 0: unknown
}

// report adds an anomaly. The format describes what happened, without the time.
func (j *judge) report(v violation, witnesses []int64, format string, args ...any) {
	a := checker.Anomaly{
		Class: checker.Invariant, Part: v.part, Node: v.node, At: v.at, Witnesses: witnesses,
		Rule: rules[v.rule].id, Statement: rules[v.rule].statement, Detail: fmt.Sprintf(format, args...),
	}
	if a.At == 0 {
		a.Explanation = a.Statement + ": " + a.Detail
	} else {
		a = finding.Violation(a)
	}
	j.set.Add(a)
}
