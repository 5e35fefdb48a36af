package judge

// This file rules on polls that return records below the consumer's position.

import (
	"slices"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// ruleOnRewind allows a consumer to go back when its log was truncated. A response that repeats the
// record before the position shows no truncation, although a retry may have stored that record again.
func (a anomaly) ruleOnRewind() ruling {
	r := a.ruleOnConflictingResponses()
	if poll := a.witnessedRead(); poll != nil && (a.repeatsPreviousRecord(poll) || a.gotPositionFromSameLog(poll)) {
		return r.Unproven()
	}
	return r
}

// gotPositionFromSameLog reports whether a poll's node had itself advanced the consumer to its position,
// and has been its undisturbed leader since. The position may follow a record that no response shows.
func (f *runFacts) gotPositionFromSameLog(poll *recorded.Read) bool {
	return slices.ContainsFunc(f.run.Part(poll.Part).Reads, func(i int32) bool {
		earlier := &f.run.Reads[i]
		isSameReader := earlier.Proc == poll.Proc && earlier.Node == poll.Node && earlier.Done < poll.Invoke
		advanced := earlier.From < poll.From && earlier.Next() == poll.From
		return isSameReader && advanced && f.ledUndisturbed(poll.Node, poll.Part, earlier.Call, poll.Return)
	})
}

// repeatsPreviousRecord reports whether a poll returned the record that its position follows. A
// consumer that did not read that offset itself took its position from another's commit.
func (f *runFacts) repeatsPreviousRecord(poll *recorded.Read) bool {
	valueBeforePosition := func(r *recorded.Read) (int64, bool) {
		i := slices.IndexFunc(r.Msgs, func(m histories.Message) bool { return m.Offset == poll.From-1 })
		if i < 0 {
			return 0, false
		}
		return r.Msgs[i].Value, true
	}
	returned, ok := valueBeforePosition(poll)
	if !ok {
		return false
	}
	wasRead, othersAgree := false, true
	for _, i := range slices.Backward(f.run.Part(poll.Part).Reads) {
		earlier := &f.run.Reads[i]
		if earlier.Done >= poll.Done {
			continue
		}
		if value, ok := valueBeforePosition(earlier); ok {
			if earlier.Proc == poll.Proc {
				return value == returned
			}
			wasRead, othersAgree = true, othersAgree && value == returned
		}
	}
	return wasRead && othersAgree
}
