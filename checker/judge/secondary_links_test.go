package judge_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

// areLinked reports whether either of two violations is a consequence of the other.
func areLinked(h histories.History, a, b checker.Anomaly) bool {
	j := judgeWith(judge.Input{History: h}, stubChecker{Verdict: checker.Invalid, Anomalies: []checker.Anomaly{a, b}})
	return j.LinkOf(0).Follows != nil || j.LinkOf(1).Follows != nil
}

func TestWrongResponseFollowsOnlyWhatClientsSeeInIt(t *testing.T) {
	b := validHistory()
	b.read(histories.Poll, "n1", 7, 11)
	poll := int64(len(b.h) - 1)
	wrong := checker.Anomaly{Class: checker.Invariant, Part: -1, Rule: "response-matches-log", Witnesses: []int64{poll - 1, poll}}
	for name, c := range map[string]struct {
		class          checker.Class
		value, witness int64
		want           bool
	}{
		"same response":    {checker.PollSkip, 10, poll, true},
		"another response": {checker.PollSkip, 11, 1, false},
		"same phantom":     {checker.Phantom, 11, 1, true},
		"another phantom":  {checker.Phantom, 8, 1, false},
		"loss":             {checker.LostWrite, 10, poll, false},
		"stall":            {checker.Stall, 10, poll, false},
	} {
		seen := checker.Anomaly{Class: c.class, Values: []int64{c.value}, Offsets: []int64{0}, Witnesses: []int64{c.witness}}
		assert.Equal(t, c.want, areLinked(b.h, seen, wrong), name)
	}
}

func TestMissedAndMisplacedMessagesAreSeparateViolations(t *testing.T) {
	about := func(class checker.Class) checker.Anomaly {
		return checker.Anomaly{Class: class, Values: []int64{10}, Offsets: []int64{0}, Witnesses: []int64{1}}
	}
	for pair, want := range map[[2]checker.Class]bool{
		{checker.Duplicate, checker.PollSkip}:         false,
		{checker.SkippedMessage, checker.Duplicate}:   false,
		{checker.SkippedMessage, checker.AbortedRead}: false,
		{checker.Unseen, checker.InconsistentOffsets}: false,
		{checker.NonmonotonicSend, checker.PollSkip}:  false,
		{checker.SkippedMessage, checker.PollSkip}:    true,
		{checker.Duplicate, checker.NonmonotonicSend}: true,
		{checker.PollSkip, checker.Nonlinearizable}:   true,
	} {
		assert.Equal(t, want, areLinked(validHistory().h, about(pair[0]), about(pair[1])), pair)
	}
}
