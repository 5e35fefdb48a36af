package judge

// This file decides whether a consumer group skipped a record because it had passed the record's
// offset in a lost version of the log.

import (
	"slices"

	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// ruleOnReusedOffset looks for a lost entry that the group passed in place of a record. polls are
// the anomaly's memberPolls.
func (a anomaly) ruleOnReusedOffset(polls []*recorded.Read, s *recorded.Send, offset int64) (r ruling) {
	inferred := a.losses.ExplainAt(a.Part, intervals.Between(offset-1, offset), func(l *losses.Loss) bool {
		return l.Last != losses.Unbounded || s.Call <= l.Latest
	})
	if len(polls) == 0 { // the history does not show what the group read
		return inferred
	}
	wasPolled := false
	received := make(map[int]bool) // by process: a later poll went back and returned the record
	for _, poll := range slices.Backward(polls) {
		if offset < poll.From || offset >= poll.Next() {
			continue
		}
		wasPolled = true
		if received[poll.Proc] || slices.Contains(poll.Msgs, histories.Message{Offset: offset, Value: s.Value}) {
			received[poll.Proc] = true
			continue
		}
		if a.nodeLogs() == nil {
			return inferred
		}
		r = losses.MostLenient(r, a.ruleOnOtherEntry(poll, s, offset))
	}
	if !wasPolled {
		return inferred.Unproven()
	}
	return r
}

// memberPolls returns the polls by members of the group that can have led to the anomaly's
// committed offset.
func (a anomaly) memberPolls() (polls []*recorded.Read) {
	part, until := a.run.Part(a.Part), a.lastCommitRequest()
	if part == nil {
		return nil
	}
	for _, i := range part.Reads {
		if r := &a.run.Reads[i]; r.Return <= until && a.run.Op(r.Done).Member != nil {
			polls = append(polls, r)
		}
	}
	return polls
}

// lastCommitRequest returns the time of the last request that can have committed the anomaly's
// offset, or the anomaly's end if there is none.
func (a anomaly) lastCommitRequest() int64 {
	all := slices.Clone(a.run.GroupOffsets)
	for i := range a.run.Txns {
		all = append(all, a.run.Txns[i].Offsets...)
	}
	last := int64(histories.Unset)
	for _, seen := range all {
		if seen.Part != a.Part || !slices.Contains(a.Witnesses, seen.Done) {
			continue
		}
		for _, c := range all {
			if c.F == histories.Commit && c.Part == a.Part && c.Offset == seen.Offset && c.Invoke < seen.Done {
				last = max(last, c.Call)
			}
		}
	}
	if last == histories.Unset {
		return a.endTime
	}
	return last
}
