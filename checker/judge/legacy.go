package judge

import (
	"strings"

	"github.com/assay-project/assay/checker"
)

// This file supports checkers that were written before Anomaly.Kind and Loss.Reason existed.

// kindOf returns the kind of an UncommittedRead or NonmonotonicPoll.
func kindOf(a *checker.Anomaly) checker.Kind {
	switch {
	case a.Kind != "":
		return a.Kind
	case a.Class == checker.UncommittedRead && len(a.Values) == 0 && len(a.Offsets) == 2, // two high watermarks
		a.Class == checker.NonmonotonicPoll && len(a.Offsets) <= 1:
		return checker.AcrossResponses
	}
	return checker.WithinResponse
}

// exemptionOf returns why a loss is allowed.
func exemptionOf(l *checker.Loss) exemption {
	reason := l.Reason
	if reason == "" {
		reason, _, _ = strings.Cut(l.Why, " [")
	}
	return exemption{Reason: reason, Scope: strings.Trim(strings.TrimPrefix(l.Why, reason), " []")}
}
