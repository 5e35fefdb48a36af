package judge

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/exits"
	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// decideStall decides whether a stall (unavailability) is allowed, unspecified or forbidden. If the
// cluster did not recover, each unhealthy replication group needs an exemption. A member that is
// down needs one for the cause that it reported, such as a corrupt log.
func (a anomaly) decideStall(c contract.Case) ruling {
	c.Stall = true
	unhealthy := a.run.Events.Unwell()
	if len(unhealthy) == 0 || !slices.Contains(a.Witnesses, a.run.Events.Recovery().Index) {
		if a.Kind == checker.OfDelivery {
			return a.decideDeliveryStall(c)
		}
		c.TopicMissingAt = a.topicMissingAt(a.run.Part(a.Part), c.Seen)
		return a.losses.Messages.Decide(checker.Stall, c, appliesTo(a.Part))
	}
	groups := make([]ruling, len(unhealthy))
	for i := range unhealthy {
		c.Group = int(unhealthy[i].Part)
		if down := a.decideMembers(c, unhealthy, histories.NoteAway); len(down) > 0 {
			groups[i] = losses.Strictest(down...) // while a member is down, lagging members need no exemption
		} else {
			lagging := a.decideMembers(c, unhealthy, histories.NoteLags)
			groups[i] = losses.MostLenient(a.strictestOverPartitions(c), losses.Strictest(lagging...))
		}
	}
	return losses.Strictest(groups...)
}

// topicMissingAt returns when a node last rejected a send to a partition because it did not know the topic.
// It considers the sends between the last acknowledged one and until, and returns 0 if there is none. p may be nil.
func (f *runFacts) topicMissingAt(p *recorded.Part, until int64) int64 {
	if p == nil {
		return 0
	}
	for _, i := range slices.Backward(p.Sends) {
		s := &f.run.Sends[i]
		if s.Return > until {
			continue
		}
		if s.Type == histories.OK || s.Type == histories.Weak {
			break
		}
		if done := f.run.Op(s.Done); done != nil && (done.Code == histories.CodeUnknownTopic || done.Code == histories.CodeUnknownTopicID) {
			return s.Return
		}
	}
	return 0
}

// appliesTo selects the permits that apply to a partition.
func appliesTo(part int32) func(*contract.Permit) bool {
	return func(p *contract.Permit) bool { return !p.Spares(part) }
}

// strictestOverPartitions returns the strictest ruling on a group that did not recover, and on each
// of its partitions that was then offline or under-replicated. A missing topic can only excuse the group,
// because a node that is starting up also rejects sends with that error.
func (f *runFacts) strictestOverPartitions(c contract.Case) ruling {
	rulings := []ruling{f.decideGroup(c)}
	for _, p := range f.run.Parts {
		if f.losses.Group(p.ID) != c.Group || p.Over.Is() {
			continue
		}
		c.TopicMissingAt = f.topicMissingAt(p, c.Seen)
		excusesMissingTopic := func(permit *contract.Permit) bool { return permit.StallReason.TopicMissing && !permit.Spares(p.ID) }
		rulings[0] = losses.MostLenient(rulings[0], f.losses.Messages.Decide(checker.Stall, c, excusesMissingTopic))
		if unhealthyAt(f.run.Events.Observations[p.ID], c.Seen) {
			rulings = append(rulings, f.losses.Messages.Decide(checker.Stall, c, appliesTo(p.ID)))
		}
	}
	return losses.Strictest(rulings...)
}

// unhealthyAt reports whether a partition was leaderless or under-replicated in its last
// observation up to the given time.
func unhealthyAt(samples []histories.Observation, at int64) bool {
	for _, o := range slices.Backward(samples) {
		if o.Answered <= at {
			return o.Leaderless || o.ISR != nil && len(o.ISR) < len(o.Replicas)
		}
	}
	return false
}

// decideMembers rules on the stall of each member of c's group that the harness recorded as unresponsive
// (kind NoteAway) or as lagging (kind NoteLags).
func (f *runFacts) decideMembers(c contract.Case, notes []histories.Noted, kind string) (all []ruling) {
	for i := range notes {
		if n := &notes[i]; n.Note == kind && int(n.Part) == c.Group {
			c.Down = &contract.Down{Node: n.Node(), Causes: n.PossibleCauses, Lags: kind == histories.NoteLags}
			all = append(all, f.decideMember(c, n))
		}
	}
	return all
}

// decideMember withholds the exemption for a wipe from a node that a later crash may keep unhealthy. A node that
// still runs keeps it, because it may be waiting for its replacement, unless a crash was aimed at its disk.
func (f *runFacts) decideMember(c contract.Case, n *histories.Noted) ruling {
	r := f.losses.Messages.Decide(checker.Stall, c, nil)
	crash := exits.FindCrashAfterWipe(f.run, n.Node(), n.Time)
	if crash == nil || r.Status == losses.Forbidden {
		return r
	}
	isDown := n.Note == histories.NoteAway
	failedToStart := isDown && slices.ContainsFunc(f.nodeExits, func(e exits.Exit) bool {
		return e.Node() == n.Node() && e.Time > crash.Crash.From && e.IsFailedStart()
	})
	if !crash.WasAimedAtDisk && !failedToStart {
		return r
	}
	return f.decideDespiteWipe(c, n.Node(), f.needsNoOperator(crash) || isDown && f.keptNodeDown(crash))
}

// decideGroup rules on a group that has no leader, or does not serve. Like decideMember, it withholds the
// exemption for a wipe if a crash was then aimed at that disk.
func (f *runFacts) decideGroup(c contract.Case) ruling {
	r := f.losses.Messages.Decide(checker.Stall, c, nil)
	for _, node := range f.run.Events.Groups()[c.Group] {
		if crash := exits.FindCrashAfterWipe(f.run, node, c.Seen); crash != nil && crash.WasAimedAtDisk {
			r = losses.Strictest(r, f.decideDespiteWipe(c, node, f.needsNoOperator(crash)))
		}
	}
	return r
}

// decideDespiteWipe rules on a stall without the exemption for a node's wipe. Without proof that the
// wipe is not its cause, the stall is at most unspecified.
func (f *runFacts) decideDespiteWipe(c contract.Case, node string, isProven bool) ruling {
	r := f.losses.Messages.Decide(checker.Stall, c, f.isNotForWipeOf(node))
	return losses.MostLenient(r, onlyIf(!isProven, unspecifiedBy(crashAfterWipe)))
}
