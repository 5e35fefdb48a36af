// Package lookups checks offset lookups (Kafka's ListOffsets): earliest, latest and by timestamp.
// It finds wrong-list-offset by comparing the responses with the known offsets, send times and
// timestamps of messages.
//
// The definition is in cli/explain.yaml.
package lookups

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// Config says which responses to check. Its functions get the partition, and the times of invocation
// and completion in ns.
type Config struct {
	// OneLeader reports whether there was at most one leader during a request. If it is nil, that
	// is always assumed.
	OneLeader func(part int32, call, done int64) bool
	// Fresh reports whether a response must reflect all messages that were acknowledged before the
	// request. If it is nil, any response may be stale.
	Fresh func(part int32, call, done int64) bool
	// StableLeader, if not nil, selects further responses that must be fresh, by the node that
	// served them. It overrides OneLeader.
	StableLeader func(part int32, node string, call, done int64) bool
	// Removes means that retention may remove old messages.
	Removes bool
}

// Checker checks offset lookups, in O(n log n).
//
// Result.Figures has the number of anomalies, and lookups: the number of checked responses.
type Checker struct{ cfg Config }

var (
	_ checker.Checker  = (*Checker)(nil)
	_ checker.Follower = (*Checker)(nil)
)

// New returns the checker.
func New(cfg Config) *Checker {
	if cfg.OneLeader == nil {
		cfg.OneLeader = func(int32, int64, int64) bool { return true }
	}
	if cfg.Fresh == nil {
		cfg.Fresh = func(int32, int64, int64) bool { return false }
	}
	if cfg.StableLeader == nil {
		cfg.StableLeader = func(int32, string, int64, int64) bool { return false }
	}
	return &Checker{cfg: cfg}
}

// Name implements checker.Checker.
func (*Checker) Name() string { return "lookups" }

// FollowsLoss returns the classes that can be side effects of a loss: a log that loses its tail has
// a lower end offset than before.
func (*Checker) FollowsLoss() []checker.Class { return []checker.Class{checker.WrongListOffset} }

// Check implements checker.Checker. Without lookups the verdict is Valid.
func (c *Checker) Check(ctx context.Context, h histories.Reader) checker.Result {
	run, err := recorded.Validated(ctx, h)
	if err != nil {
		return finding.Unknown(err.Error())
	}
	cs := &checkState{run: run, cfg: c.cfg}
	for p := range finding.UntilCanceled(ctx, &cs.findings, run.Parts) {
		if len(p.Lists) > 0 {
			cs.checkPartition(p)
		}
	}
	if len(run.Lists) > 0 {
		cs.findings.SetMetric("lookups", float64(cs.checked))
	}
	return cs.findings.Result()
}

// checkState is the state of one call of Check.
type checkState struct {
	run      *recorded.Run
	cfg      Config
	findings finding.Set
	checked  int
}

// checkPartition checks the lookups in invocation order, each against the earlier acknowledgements
// and reads.
func (cs *checkState) checkPartition(p *recorded.Part) {
	all := cs.storedMessages(p)
	lowestSentAfter := intervals.LowestFrom(all, func(s *recorded.Send) (int64, int64) { return s.Invoke, s.Offset })
	watermarks := newWatermarkIndex(cs, p)
	timestamps := newTimeIndex(all)
	permanent := timestamps // the messages that no replica can have removed
	if slices.ContainsFunc(all, cs.isRemovable) {
		permanent = newTimeIndex(slices.DeleteFunc(slices.Clone(all), cs.isRemovable))
	}
	lookups := slices.Clone(p.Lists)
	slices.SortFunc(lookups, func(a, b int32) int { return cmp.Compare(cs.run.Lists[a].Invoke, cs.run.Lists[b].Invoke) })
	var first, end *recorded.Send // first is the lowest message in the final log
	for _, s := range all {
		if cs.run.InFinalLog(cs.run.SendOf(s.Value)) && !cs.isRemovable(s) && (first == nil || s.Offset < first.Offset) {
			first = s
		}
	}
	for _, i := range lookups {
		l := &cs.run.Lists[i]
		for ; len(all) > 0 && all[0].Done < l.Invoke; all = all[1:] {
			if !all[0].Visible() {
				continue
			}
			timestamps.add(all[0])
			permanent.add(all[0])
			if end == nil || all[0].Offset > end.Offset {
				end = all[0]
			}
		}
		stable := cs.isFromStableLeader(l)
		if !stable && !cs.cfg.OneLeader(l.Part, l.Call, l.Return) {
			continue
		}
		cs.checked++
		fresh := stable || cs.cfg.Fresh(l.Part, l.Call, l.Return)
		switch l.Stamp {
		case histories.Earliest:
			if first != nil && (l.Offset > first.Offset && !cs.mayHaveLostLogStart(l, first) || l.Offset < 0) {
				cs.reportContradiction(l, first,
					"reported %d as the start offset of partition %d at %s, although message %d at offset %d, acknowledged by %s, is still in the final log")
			}
		case histories.Latest:
			if fresh && end != nil && l.Offset <= end.Offset {
				cs.reportContradiction(l, end,
					"reported %d as the end offset of partition %d at %s, although message %d had been acknowledged at offset %d by %s")
			} else if fresh {
				cs.checkAgainstPolls(l, watermarks)
			}
			cs.checkNotInFuture(l, lowestSentAfter(l.Done), l.Offset)
		default:
			cs.checkTimestampLookup(l, timestamps, permanent, fresh)
			cs.checkNotInFuture(l, lowestSentAfter(l.Done), l.Offset+1)
			if fresh {
				cs.checkCommitted(l, watermarks)
			}
		}
	}
}

// isFromStableLeader reports whether Config.StableLeader covers a lookup. Once records are removed,
// that is so only for the latest offset. The next leader may have a lower log start offset, and
// Kafka finds no timestamp if the first matching segment has only deleted matches.
func (cs *checkState) isFromStableLeader(l *recorded.List) bool {
	if !cs.cfg.StableLeader(l.Part, l.Node, l.Call, l.Return) {
		return false
	}
	return !cs.cfg.Removes || l.Stamp == histories.Latest || cs.hadRemovedNothing(l)
}

// hadRemovedNothing reports whether the responding node's log began at 0 in its next sample.
func (cs *checkState) hadRemovedNothing(l *recorded.List) bool {
	samples := cs.run.Events.Observations[l.Part]
	next, _ := slices.BinarySearchFunc(samples, l.Return, func(o histories.Observation, at int64) int {
		return cmp.Compare(o.Answered, at)
	})
	for _, o := range samples[next:] {
		if log := o.Log(l.Node); log != nil && o.Asked > l.Return {
			return log.Start != nil && *log.Start == 0
		}
	}
	return false
}

// mayHaveLostLogStart reports whether the responding node may have removed a message that the final
// logs have: retention is enabled, and its disk was damaged afterwards, before it served the message.
func (cs *checkState) mayHaveLostLogStart(l *recorded.List, s *recorded.Send) bool {
	destroys := func(f *histories.Strike) bool { return f.Harm.DestroysData() }
	if !cs.cfg.Removes || !cs.run.Timeline.Any(timeline.Since(l.Call), timeline.On(l.Node), destroys) {
		return false
	}
	return !slices.ContainsFunc(cs.run.Part(l.Part).Reads, func(i int32) bool {
		r := &cs.run.Reads[i]
		followsLookup := r.Node == l.Node && r.Invoke > l.Done && !cs.run.Timeline.Any(timeline.Between(l.Call, r.Return))
		return followsLookup && slices.Contains(r.Msgs, histories.Message{Offset: s.Offset, Value: s.Value})
	})
}

// isRemovable reports whether retention or compaction may have removed a message at some time.
func (cs *checkState) isRemovable(s *recorded.Send) bool {
	return cs.run.Compactable(cs.run.SendOf(s.Value)) || cs.run.Part(s.Part).MayExpire(s.Offset)
}

// mayHaveRemoved reports whether a node may have removed a message before a lookup. It had not if
// it served the message later, unless a fault restored an older log start offset in between.
func (cs *checkState) mayHaveRemoved(l *recorded.List, s *recorded.Send) bool {
	if !cs.isRemovable(s) {
		return false
	}
	poll := evidence.Of(cs.run, l.Part).LastPollOf(l.Node, s.Value)
	return poll == nil || poll.Invoke < l.Done || cs.run.Timeline.Any(timeline.Between(l.Call, poll.Return))
}

// storedMessages returns the acknowledged messages of p that are not lost, in the order of their
// acknowledgements.
func (cs *checkState) storedMessages(p *recorded.Part) []*recorded.Send {
	all := make([]*recorded.Send, 0, len(p.Sends))
	for _, s := range p.Sends {
		if send := &cs.run.Sends[s]; send.Type == histories.OK && send.Offset != histories.Unset && !cs.run.Lost(s) {
			all = append(all, send)
		}
	}
	return all
}

// checkNotInFuture reports a response that implies that all offsets below end exist, although the
// message at one of them was sent only later. later is the lowest such message, or nil.
func (cs *checkState) checkNotInFuture(l *recorded.List, later *recorded.Send, end int64) {
	if later == nil || later.Offset >= end {
		return
	}
	cs.findings.Addf(wrongOffset(l, end-1, later.Invoke, later.Done),
		"%s returned offset %d of partition %d to process %d, which asked for %s, at %s, although message %d at offset %d was sent only later, at %s",
		recorded.OrSystem(l.Node), l.Offset, l.Part, l.Proc, describeQuery(l),
		histories.Seconds(l.Return), later.Value, later.Offset, histories.Seconds(later.Call))
}

// checkTimestampLookup checks that a lookup returned the first message whose timestamp is at or
// after the requested one.
func (cs *checkState) checkTimestampLookup(l *recorded.List, timestamps, permanent *timeIndex, fresh bool) {
	report := func(s *recorded.Send, preposition string, stamp int64) {
		cs.reportContradiction(l, s, fmt.Sprintf("returned offset %%d of partition %%d %s timestamp %d at %%s, although message %%d at offset %%d, acknowledged by %%s, has timestamp %d",
			preposition, stamp, s.Stamp))
	}
	at, first := timestamps.messageAt(l.Offset), timestamps.firstAtOrAfter(l.Stamp)
	if first != nil && first.Offset != l.Offset && cs.mayHaveRemoved(l, first) {
		first = permanent.firstAtOrAfter(l.Stamp)
	}
	switch isFound := l.Offset != histories.Unset; {
	case at != nil && at.Stamp < l.Stamp:
		report(at, "for", l.Stamp)
	case at != nil && l.Found != histories.Unset && l.Found != at.Stamp:
		report(at, "with", l.Found)
	case first == nil:
	case isFound && first.Offset < l.Offset, !isFound && fresh:
		if !cs.mayHaveLostLogStart(l, first) {
			report(first, "for", l.Stamp)
		}
	}
}

// reportContradiction reports that a response contradicts a message. The format's arguments are the
// returned offset, the partition, the response time, and the message's value, offset and
// acknowledgement time.
func (cs *checkState) reportContradiction(l *recorded.List, s *recorded.Send, format string) {
	a := wrongOffset(l, s.Offset, s.Invoke, s.Done)
	a.Values = []int64{s.Value}
	response := fmt.Sprintf(format, l.Offset, l.Part, histories.Seconds(l.Return), s.Value, s.Offset, histories.Seconds(s.Return))
	cs.findings.Addf(a, "%s %s", recorded.OrSystem(l.Node), response)
}

// wrongOffset returns an anomaly about an offset, at which a lookup contradicts the witnesses.
func wrongOffset(l *recorded.List, offset int64, witnesses ...int64) checker.Anomaly {
	witnesses = append(witnesses, l.Invoke, l.Done)
	return checker.Anomaly{Class: checker.WrongListOffset, Part: l.Part, Offsets: []int64{offset}, Witnesses: witnesses}
}

// describeQuery describes the target of a lookup.
func describeQuery(l *recorded.List) string {
	switch l.Stamp {
	case histories.Earliest:
		return "the earliest offset"
	case histories.Latest:
		return "the latest offset"
	}
	return fmt.Sprintf("timestamp %d", l.Stamp)
}
