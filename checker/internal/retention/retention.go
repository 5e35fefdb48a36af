// Package retention checks that a system removes only messages that exceed the age or size limit,
// or that a client deleted with DeleteRecords. The other checkers accept that a read lacks the
// messages below its log start offset (recorded.Run.Retained), so only this one validates that offset.
//
// It does not check that anything is removed at all. The definitions are in cli/explain.yaml.
package retention

import (
	"context"
	"fmt"
	"math"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Premature marks a lost write that retention removed before it reached the age or size limit. The
// truncation of a log's tail cannot explain such a loss.
const Premature checker.Kind = "premature-removal"

// New returns the checker of a run, or of its Retained view. groups is the number of replication
// groups. Each group has one log.
func New(run *recorded.Run, policy contract.Retention, groups int) checker.Checker {
	return NewWithOverwrites(run, policy, groups, func(int32) bool { return false })
}

// NewWithOverwrites is like New, and also reports the messages that were overwritten before their
// offsets were removed. It does so in the partitions for which forbidsLoss is true. Package
// delivery reports those in a Retained view, so use New with it.
func NewWithOverwrites(run *recorded.Run, policy contract.Retention, groups int, forbidsLoss func(part int32) bool) checker.Checker {
	c := &retentionChecker{run: run.Whole(), view: run, policy: policy, groups: max(1, groups), forbidsLoss: forbidsLoss}
	if run == run.Whole() { // the caller has no view for package delivery to check
		c.view = run.Retained()
		c.forbidsLoss = func(part int32) bool { return policy.Verify || forbidsLoss(part) }
	}
	return c
}

type retentionChecker struct {
	run         *recorded.Run
	view        *recorded.Run // Retained
	policy      contract.Retention
	groups      int
	forbidsLoss func(part int32) bool
	eventSizes  []*logGrowth // by replication group; the cache of growthFromEvents
	// unbounded means that a removal is justified by the size limit only if retries had appended
	// duplicates, and their number is unknown. The result is then inconclusive.
	unbounded    bool
	lost         map[int32]bool // by index of Send: reported as removed too early
	inconclusive map[int32]bool // by partition: already reported as inconclusive
}

// Name implements checker.Checker.
func (*retentionChecker) Name() string { return "retention" }

// Check implements checker.Checker. It checks the run that New was given.
func (c *retentionChecker) Check(context.Context, histories.Reader) checker.Result {
	var set finding.Set
	c.lost, c.inconclusive = make(map[int32]bool), make(map[int32]bool)
	logs, deletes := c.growthFromHistory(), c.checkDeleteRecords(&set)
	type key struct {
		part    int32
		offset  int64
		node, f string
	}
	seen := make(map[key]bool) // a log start offset that was valid once stays valid
	for inv, done := range c.run.Walk() {
		if done == nil || done.Type != histories.OK || inv.IsInterimScan() { // a deposed leader may have another log
			continue
		}
		k := key{inv.Part, done.Start, done.Node, inv.F}
		if inv.F == histories.List && inv.Stamp == histories.Earliest {
			k.offset = done.Offset
		}
		if k.offset > 0 && !seen[k] {
			seen[k] = true
			c.checkLogStart(&set, logs[histories.GroupOf(inv.Part, c.groups)],
				reportedStart{inv, done, k.offset}, deletes.maxOffsetBy(inv.Part, done.Time))
		}
	}
	c.checkRemovedSegments(&set, deletes)
	for _, p := range c.view.Parts {
		c.checkReappeared(&set, p)
		if c.policy.Verify && p.Start > 0 {
			c.requireReads(&set, p)
		}
		if c.forbidsLoss(p.ID) {
			c.reportReplaced(&set, p)
		}
	}
	if c.unbounded {
		set.AddInconclusive("retention removed more than the sends explain; without event logs, duplicates cannot be counted")
	}
	return set.Result()
}

// mayRemove reports whether retention may remove a message at a time, given when it was written and
// how many bytes follow it. Nodes measure its age with their wall clocks.
func (c *retentionChecker) mayRemove(written, at, bytesAfter int64) bool {
	old := c.policy.Age >= 0 && (at-written >= int64(c.policy.Age) ||
		c.run.Events.WallElapsed(written, at) >= int64(c.policy.Age))
	return old || c.policy.Bytes >= 0 && bytesAfter >= c.policy.Bytes
}

// reportedStart is a response that includes a partition's log start offset.
type reportedStart struct {
	inv, done *histories.Op
	start     int64
}

// checkLogStart reports the messages below a reported log start offset that must still be retained.
// If the response is to the final read after the faults, each one is a lost write. A poll, an
// offset lookup or a direct scan of a replica gives at most one anomaly. During the workload, a
// node is checked only against its own acknowledgements, because a deposed leader may have a
// different log.
func (c *retentionChecker) checkLogStart(set *finding.Set, l *logGrowth, resp reportedStart, deletedBelow int64) {
	p, f := c.run.Part(resp.inv.Part), resp.inv.F
	if p == nil || c.inconclusive[p.ID] || p.Over.Is() && p.Over.Index < resp.done.Index {
		return
	}
	expired := int64(histories.Unset) // the highest offset so far that retention may have removed
	for _, i := range p.Sends {
		s := &c.run.Sends[i]
		switch {
		case s.Type != histories.OK || s.Offset == histories.Unset || s.Offset >= resp.start || s.Done > resp.inv.Index:
			continue
		case s.Offset < deletedBelow, f == histories.Poll && s.Offset < resp.inv.From, f == histories.Scan && !c.run.InFinalLog(i):
			continue
		case (f == histories.Poll || f == histories.List || f == histories.Trim) && s.Node != "" && s.Node != resp.done.Node:
			continue
		case c.mayRemove(s.Call, resp.done.Time, c.maxBytesWithDuplicates(l, p.ID, s.Call, resp.done.Time)):
			expired = max(expired, s.Offset)
			continue
		case f == histories.Final && c.view.Lost(i): // it was lost before its offset was removed
			continue
		case c.policy.Repeats < 0 && c.policy.Bytes >= 0 && c.run.CompleteNodeLog().Len() == 0:
			c.unbounded = true
			return
		case c.policy.Doubt != "":
			c.inconclusive[p.ID] = true
			set.AddInconclusive(fmt.Sprintf("the messages of partition %d below offset %d were removed: %s",
				p.ID, resp.start, c.policy.Doubt))
			return
		}
		a := finding.AnomalyForSend(classOf(f), s, resp.inv.Index, resp.done.Index)
		if a.Class == checker.LostWrite && s.Offset > expired { // otherwise another leader's log may have expired there
			a.Kind = Premature
		}
		a.Explanation = fmt.Sprintf("%s reported at %s that partition %d starts at offset %d, but retention must still keep message %d, acknowledged at offset %d at %s",
			recorded.OrSystem(resp.done.Node), histories.Seconds(resp.done.Time),
			p.ID, resp.start, s.Value, s.Offset, histories.Seconds(s.Return))
		set.Add(a)
		if a.Class != checker.LostWrite {
			return
		}
		c.lost[i] = true
	}
}

// maxBytesWithDuplicates is like l.maxBytesBetween, but allows for the duplicates that retries of
// non-idempotent batches append. Complete event logs replace that estimate.
func (c *retentionChecker) maxBytesWithDuplicates(l *logGrowth, part int32, from, to int64) int64 {
	switch {
	case c.run.CompleteNodeLog().Len() > 0:
		return c.growthFromEvents(part).maxBytesBetween(from, to)
	case int64(c.policy.Repeats) >= math.MaxInt64/l.maxBytesBetween(from, to):
		return math.MaxInt64
	}
	return l.maxBytesBetween(from, to) * int64(1+max(0, c.policy.Repeats))
}

// classOf returns the anomaly class of a log start offset that is too high, given the function of
// the op that observed it.
func classOf(f string) checker.Class {
	switch f {
	case histories.Poll:
		return checker.PollSkip
	case histories.List:
		return checker.WrongListOffset
	case histories.Scan:
		return checker.ReplicaDivergence
	}
	return checker.LostWrite
}
