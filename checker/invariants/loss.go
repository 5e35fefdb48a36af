package invariants

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// This file has the rules about lost entries, and the exemptions (conditions under which a loss is
// allowed) that all protocols share. loss_policy.go has those of each protocol. A term here is one
// period in which a node leads, not an epoch number.

const leaderCompleteness = "leader-completeness"

// LeaderCompleteness returns rule 5: a leader has every committed entry. With this rule, the
// checker's result also lists the allowed losses.
func LeaderCompleteness() Rule {
	r := define(Definition{
		Name: leaderCompleteness, Number: 5, Modes: AllModes, Needs: LogContents | Roles | OperatorLog,
		Statement:  "a leader has every committed entry",
		Notes:      "The exemptions of this rule decide which lost messages a configuration allows.",
		Source:     raftProperties,
		Exemptions: lossExemptions(),
	}, histories.NodeLed, histories.NodeCommitted, histories.NodeInStep)
	deposed := r.unless("deposed-leader", "a later epoch has committed the entry, or has restored a voter's lost, unflushed copy")
	expired := r.exempt(entryExpired)
	r.check = func(s *state, n *node, e *event) outcome {
		result := holds()
		for _, l := range slices.Backward(s.lost) {
			switch {
			case l.reason != nil:
				result = result.and(l.reason.outcome())
			case l.deposed:
				result = result.and(deposed)
			case !n.Lacks(l.entry):
				result = result.and(expired)
			default:
				return incompleteLeader(s, n, e, l)
			}
		}
		return result
	}
	r.checkEnd = func(s *state) outcome {
		return forAll(s.lost, func(l loss) outcome { return l.reason.outcome() })
	}
	r.realTime = realTimeLeaderCompleteness
	return r
}

func incompleteLeader(s *state, n *node, e *event, l loss) outcome {
	verb, survivor := "leads", ""
	if e.Kind == histories.NodeLed {
		verb = "became leader of"
	}
	if peer := s.survivingReplica(n.group, l.entry); peer != nil {
		survivor = " and which " + peer.Node + " has"
	}
	return violated("%s %s epoch %d without the entry at position %d, which was committed in epoch %d%s",
		n.Node, verb, e.Epoch, l.entry.From, l.committedIn.epoch, survivor)
}

// CommittedNeverTruncated returns rule 30, Raft's State Machine Safety.
func CommittedNeverTruncated() Rule {
	r := define(Definition{
		Name: "committed-never-truncated", Number: 30, Modes: Raft, Needs: LogContents | Roles,
		Statement: "no replica truncates a committed entry",
		Source:    raftProperties + " (State Machine Safety)",
	}, histories.NodeCut)
	alreadyLost := r.unless("already-lost", "a leader lacked the entry, which leader-completeness checks")
	allowedLoss := r.unless("allowed-loss", "an exemption of leader-completeness covers the entry")
	r.check = func(s *state, n *node, e *event) outcome {
		g := n.group
		if !slices.ContainsFunc(n.Dropped, g.replicated) {
			return holds()
		}
		i := slices.IndexFunc(n.Dropped, func(x *replay.Entry) bool { return g.replicated(x) && !g.isLost(x) })
		if i < 0 {
			return alreadyLost
		}
		x := n.Dropped[i]
		for _, t := range g.unsettled {
			if t.committed.Has(x) && s.explainLoss(t, g.active, x, e.Time) != nil {
				return allowedLoss
			}
		}
		return violated("%s truncated the committed entry at position %d", n.Node, x.From)
	}
	return r
}

// RecoveryPicksBestLog returns rule 36: a forced failover picks the most up-to-date replica.
func RecoveryPicksBestLog() Rule {
	r := define(Definition{
		Name: "recovery-picks-best-log", Number: 36, Modes: AllModes, Needs: LogContents | Roles | OperatorLog,
		Statement: "a forced promotion or an unsafe recovery picks the most up-to-date replica that responded",
		Notes:     "This does not apply if the operator names the node.",
		Source:    "KIP-966",
	}, histories.NodeLed)
	r.check = func(_ *state, n *node, e *event) outcome {
		election := n.latestTerm.election
		if election == nil || election.offered == nil {
			return skipped()
		}
		for _, peer := range n.group.nodes {
			if x := election.offered(peer); peer != n && x.Newer(election.picked) && n.Lacks(x) {
				return violated("%s was chosen to lead epoch %d, but %s responded with a better log, up to position %d of epoch %d",
					n.Node, e.Epoch, peer.Node, x.End, x.Epoch)
			}
		}
		return holds()
	}
	return r
}

// lossReason says why one loss is allowed.
type lossReason struct {
	kind    lossKind
	text    string // the same in every run
	details string // nodes and times; may be empty
}

func (k lossKind) withDetails(details string) *lossReason {
	return &lossReason{k, lossKinds[k].reason, details}
}

func (k lossKind) afterFault(fault *histories.Strike) *lossReason {
	r := k.withDetails(fault.String())
	r.text += " after " + describeFault(fault)
	return r
}

func (k lossKind) withElection(n *node, at int64) *lossReason {
	return k.withDetails(n.Node + " at " + histories.Seconds(at))
}

func (r *lossReason) outcome() outcome { return outcome{statusExempt, lossKinds[r.kind].name} }

// explainLoss returns why the leader of next may lack an entry that t committed, or nil.
func (s *state) explainLoss(t, next *term, x *replay.Entry, now int64) *lossReason {
	g := next.leader.group
	if reason := s.explainDestruction(g, x, now); reason != nil {
		return reason
	}
	for _, u := range slices.Backward(g.unclean) {
		// After an unclean election two nodes may lead for a while, and the lower epoch loses.
		deposedByIt := u.epoch > t.epoch && u.began <= t.lastCommit
		deposedAtOnce := u == t && t.stale
		if u == next || deposedByIt || deposedAtOnce {
			return u.election.reason
		}
	}
	if s.config.Losses.Undetected == nil {
		return nil
	}
	return s.config.Losses.Undetected.explain(s, t, next.leader, x, now)
}

// explainDestruction names the fault that destroyed the last copy of an entry. It returns nil if a
// disk still has the entry, or if no fault affected a node that had it.
func (s *state) explainDestruction(g *group, x *replay.Entry, now int64) *lossReason {
	if s.survivingReplica(g, x) != nil {
		return nil
	}
	var latest *histories.Strike
	for _, n := range g.nodes {
		if k := s.damageToCopy(n, x, now, destructiveImpacts()...); k != nil && (latest == nil || k.From > latest.From) {
			latest = k
		}
	}
	if latest == nil {
		return nil
	}
	return allCopiesDestroyed.afterFault(latest)
}

// survivingReplica returns a node whose disk has an entry now, or nil. For a node that is down, it
// looks ahead to the next start.
func (s *state) survivingReplica(g *group, x *replay.Entry) *node {
	return g.find(func(n *node) bool {
		if !n.Log.Has(x) || n.fullyExpired() {
			return false
		}
		next := s.lookAhead(histories.Never, func(e *event) bool {
			return e.Node == n.Node && e.Kind != histories.NodeFound && e.Kind != histories.NodeFlushed
		})
		if next == nil {
			return !s.logMayBeGone(n, histories.Never)
		}
		return next.Kind != histories.NodeOpened || next.End >= x.End
	})
}

// explainRecreation returns why the topic of a partition's own log had to be created again. It
// returns nil if that did not happen, if a client had deleted it, or if there is no valid reason.
func (s *state) explainRecreation(g *group) *lossReason {
	var creation, oldest *replay.Entry
	for x := range g.Entries {
		if x.From == 0 {
			creation = x
		} else if oldest == nil {
			oldest = x
		}
	}
	if creation == nil || oldest == nil || creation.Creates == 0 {
		return nil
	}
	i := slices.IndexFunc(s.topics, func(t replay.Topic) bool {
		return t.Name == creation.Name && t.ID != creation.Creates && t.Created > creation.Time
	})
	if i < 0 || s.deletionRequested(creation, s.topics[i].Created) {
		return nil
	}
	if reason := s.explainDestruction(g, oldest, histories.Never); reason != nil {
		return reason
	}
	// The partition keeps working without its controllers, until they return.
	during := timeline.Between(g.lastActive-s.CatchUpGrace, s.topics[i].Created)
	if s.lastForcedPromotion(during.From, histories.Never) != nil {
		during.From = creation.Time
	}
	controllers := s.config.Losses.Controllers
	lost := search.Count(controllers, func(c string) bool { return s.faults.LastDamage(c, during, wipe, corruption) != nil })
	if lost < majority(controllers) {
		return nil
	}
	return controllersLostDisks.withDetails(fmt.Sprintf("%d of %d controllers", lost, len(controllers)))
}

// failoverExpected reports whether a fault or a promotion can have ended the term that wrote x.
func (s *state) failoverExpected(x *replay.Entry, t *term) bool {
	end := cmp.Or(t.supersededAt, histories.Never)
	from, to := min(x.Time, end), max(x.Time, end)
	return s.faults.Any(timeline.Between(from-s.CatchUpGrace, to)) ||
		slices.ContainsFunc(s.promotions, func(p *histories.Noted) bool {
			return p.Time >= from && p.Time-s.OperatorLogDelay <= to
		})
}
