// Package invariants checks the nodes' event logs against the rules of their replication protocol.
// Other checkers know only what clients saw. This one replays all events in order (package replay),
// so it can compare each decision of a node with the contents of every disk at that moment.
//
// A target selects the rules of its mode. A violation is always a bug in the system, even if no
// client noticed it. The effects of faults are covered by each rule's named exemptions.
//
// Safety rules are in common.go, storage.go, loss.go, raft.go, isr.go, masterslave.go, promotion.go,
// completeness.go and responses.go. Rules that rest on a time limit are in timed.go and liveness.go.
// Only the state*.go files update the state that rules share, so any subset of the rules can run in
// any order. "Epoch" means Kafka's leader epoch and Raft's term.
//
// A real-time event log may lack events. The realtime*.go files check what it can still prove.
package invariants

import (
	"cmp"
	"context"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
)

// Config describes the system whose events are checked.
type Config struct {
	PerPartition bool // each partition has its own log; otherwise a group's partitions share one
	Losses       LossPolicy
	Timing       Timing // zero means DefaultTiming; otherwise every period must be set
	// Replicas is the number of nodes in each replication group. A real-time event log may lack a
	// whole node, so quorums are checked there only if this is set.
	Replicas int
	// These say when a follower's longer log shows a restarted master-slave leader that its disk is a
	// backup. With LeaderReplicatesUnflushed (flush=leader), only committed entries do. With
	// LeaderCommitsUnflushed (flush=async), none do.
	LeaderReplicatesUnflushed bool
	LeaderCommitsUnflushed    bool
}

// New returns a checker that applies rules to the node events of a recorded.Run.
func New(config Config, rules ...Rule) checker.Checker {
	config.Timing = cmp.Or(config.Timing, DefaultTiming())
	return &invariants{config: config, rules: rules}
}

type invariants struct {
	config Config
	rules  []Rule
}

// Name implements checker.Checker.
func (c *invariants) Name() string { return "invariants" }

// Check implements checker.Checker.
func (c *invariants) Check(ctx context.Context, h histories.Reader) checker.Result {
	run := recorded.Of(h)
	if run.NodeLog().Len() == 0 {
		return finding.Unknown("the nodes' event log is empty")
	}
	var needs Evidence
	for i := range c.rules {
		needs |= c.rules[i].Needs
	}
	facts, results := newRunFacts(run, c.config, needs), newTally(c.rules)
	logs := []replay.Events{replay.EventsOf(run.NodeLog())}
	if c.config.PerPartition {
		logs, facts.topics = replay.ByPartition(run.NodeLog())
	}
	if run.NodeLog().RealTime() {
		for _, events := range logs {
			if checkRealTime(ctx, facts, events, results) != nil {
				return finding.Unknown("the check timed out")
			}
		}
		return results.realTimeResult(run)
	}
	allowed := make(allowedLosses)
	for _, events := range logs {
		if newPass(newState(facts, allowed, events), results).run(ctx, events) != nil {
			return finding.Unknown("the check timed out")
		}
	}
	result := results.result(run, checkResponses(ctx, run, results))
	if results.decidesLosses() {
		result.Losses = allowed.list(run, facts.topics)
	}
	return result
}

// pass applies the rules to one sequence of events.
type pass struct {
	state      *state
	rules      tally
	byKind     checksByKind
	promotions []*histories.Noted // those that are still to be checked
	reads      readQueue
}

// boundCheck is a rule's event check, bound to its private state for one pass.
type boundCheck struct {
	rule  *ruleTally
	check eventCheck
}

func newPass(s *state, rules tally) *pass {
	p := &pass{state: s, rules: rules, promotions: slices.Concat(s.rejections, s.promotions), reads: newReadQueue(s.reads)}
	slices.SortFunc(p.promotions, func(a, b *histories.Noted) int { return cmp.Compare(a.Index, b.Index) })
	for _, r := range rules {
		check := r.check
		if r.newCheck != nil {
			check = r.newCheck()
		}
		for _, kind := range r.eventKinds {
			p.byKind[kind] = append(p.byKind[kind], boundCheck{r, check})
		}
	}
	return p
}

// pollContextEvery is the number of events between two checks for cancellation.
const pollContextEvery = 1 << 14

// run replays and checks the events. It fails only if the context ends.
func (p *pass) run(ctx context.Context, events replay.Events) error {
	s := p.state
	for i, e := range events.All {
		if i%pollContextEvery == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		p.checkPromotions(e.Time)
		p.checkReads(e.Time)
		s.upcoming = events.Skip(i + 1)
		n := s.apply(e)
		if n == nil {
			continue
		}
		for _, c := range p.byKind[e.Kind] {
			if c.rule.hasEvidence(n.group) {
				c.rule.record(c.check(s, n, e), e)
			}
		}
	}
	p.checkPromotions(histories.Never)
	p.checkReads(histories.Never)
	for _, g := range s.groups {
		s.closeLedger(g)
		for _, r := range p.rules {
			if r.hasEvidence(g) && r.checkEnd != nil {
				r.record(r.checkEnd(s), &histories.NodeEvent{})
			}
		}
	}
	return nil
}

// checkPromotions checks the promotions that ended before a time against the current state.
func (p *pass) checkPromotions(before int64) {
	for ; len(p.promotions) > 0 && p.promotions[0].Time < before; p.promotions = p.promotions[1:] {
		note := p.promotions[0]
		g := p.state.groups[note.Part]
		for _, r := range p.rules {
			if r.checkPromotion != nil && g != nil && r.hasEvidence(g) {
				r.record(r.checkPromotion(p.state, g, note), &histories.NodeEvent{Time: note.Time, Node: note.Node()})
			}
		}
	}
}

// checkReads checks the responses that clients received before a time against the current state.
func (p *pass) checkReads(before int64) {
	reads := &p.reads
	reads.advance(p.state, before)
	for ; len(reads.uncompleted) > 0 && reads.uncompleted[0].completed < before; reads.uncompleted = reads.uncompleted[1:] {
		q := &reads.uncompleted[0]
		n := p.state.nodes[q.node]
		for _, r := range p.rules {
			if r.checkRead != nil && n != nil && r.hasEvidence(n.group) {
				r.record(r.checkRead(p.state, n, q), &histories.NodeEvent{Time: q.completed, Node: q.node}, q.index)
			}
		}
	}
}

// checksByKind has the checks for each value of histories.NodeEventKind.
type checksByKind [1 << 8][]boundCheck
