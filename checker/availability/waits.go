package availability

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// settled is how long after a fault a node is back in its place, and refilled is how long after the
// loss of its disk, in ns.
const settled, refilled = int64(5e9), int64(15e9)

// waits judges a silence under a single fault by the timeouts for what was struck, and reports
// whether it found a stall. These bounds are much lower than the budget, so only the time counts in
// which clients provably waited: all of them may be stuck at another partition for seconds.
func (j *judge) waits(p *part, w Span) bool {
	if bound := min(j.cfg.Follower, j.cfg.Leader); bound == 0 || w.Until-w.From <= int64(bound) {
		return false
	}
	strike := j.single(w)
	if strike == nil {
		return false
	}
	leader := "" // who acknowledged last
	var tried []*recorded.Send
	for _, i := range p.calls {
		if s := &j.v.Sends[i]; acknowledged(s) && s.Return == w.From {
			leader = s.Node
		} else if s.Call >= max(w.From, strike.From) && s.Call < w.Until && (len(tried) == 0 || tried[len(tried)-1].Invoke != s.Invoke) {
			tried = append(tried, s)
		}
	}
	switch {
	case leader != "" && leader != strike.Nodes[0]:
		// A refusal says that the leader does not wait any more, and that too few replicas are left.
		// One send alone may hang for reasons of its own, so the time counts from the second.
		tried = slices.DeleteFunc(tried, func(s *recorded.Send) bool { return s.Node != leader || s.Type == histories.Fail })
		if n := len(tried); n >= 2 {
			waited := Span{tried[1].Call, min(tried[n-1].Return, w.Until)}
			bound := int64(j.cfg.Follower)
			if p.owed(waited)-p.owed(unobserved(tried, waited)) <= bound {
				return false
			}
			return j.exceeds(p, tried, waited, bound, leader+" may wait for a follower after "+strike.String())
		}
	case leader != "" && strike.Stops() && j.v.Timeline.Count(timeline.Between(w.From-settled, w.Until)) == 1:
		// Clients wait for a dead leader until their own timeout, so only new tries count.
		if tried = slices.DeleteFunc(tried, acknowledged); len(tried) >= minAttempts {
			waited := Span{tried[0].Call, tried[len(tried)-1].Call}
			return j.exceeds(p, tried, waited, int64(j.cfg.Leader), "it may take to replace the leader after "+strike.String())
		}
	}
	return false
}

// single returns the strike that was on within w, if it hit one node and all others were sound.
// Otherwise it returns nil: then the majority may be missing that has to decide on a new leader, or
// on going on without a follower.
func (j *judge) single(w Span) *histories.Strike {
	faults, during := j.v.Timeline, timeline.Between(w.From, w.Until)
	only := faults.First(during)
	if faults.Count(during) != 1 || len(only.Nodes) != 1 || only.Has(histories.CutsOtherLinks) {
		return nil
	}
	others, recently := timeline.Except(only), timeline.Between(w.From-refilled+1, w.Until)
	if faults.Any(timeline.Until(w.Until), others, timeline.Harming(histories.HarmBits, histories.HarmMembers)) ||
		faults.Any(recently, others, timeline.Harming(histories.HarmDisk, histories.HarmWrites)) {
		return nil
	}
	return only
}

// exceeds reports a stall if more of a time is not excused than a bound, in ns.
func (j *judge) exceeds(p *part, tried []*recorded.Send, waited Span, bound int64, what string) bool {
	if p.owed(waited) <= bound {
		return false
	}
	j.set.Add(checker.Anomaly{
		Class: checker.Stall, Part: p.ID, Witnesses: witnesses(tried[0], tried[len(tried)-1]),
		Explanation: fmt.Sprintf("partition %d acknowledged none of %d sends from %s to %s, which is longer than the %s that %s",
			p.ID, len(tried), histories.Seconds(waited.From), histories.Seconds(waited.Until), histories.Seconds(bound), what),
	})
	return true
}

// unobserved returns the time within an outage w between the last failed send and the next attempt.
// The partition may have been available then, while all clients were blocked on another one. Earlier
// pauses count as part of the outage, because the sends after them failed too.
func unobserved(tried []*recorded.Send, w Span) Span {
	idle := w
	for _, s := range tried {
		if s.Return < w.Until || s.Return == w.Until && !acknowledged(s) {
			idle.From = max(idle.From, s.Return)
		} else {
			idle.Until = min(idle.Until, s.Call)
		}
	}
	return Span{idle.From, max(idle.From, idle.Until)}
}
