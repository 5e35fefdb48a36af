// Package invariants checks the nodes' own event logs against rules of replication. It replays the
// events of all nodes in one order. So it knows at each moment what is on each disk, and can check
// every decision of a node. Other checkers know only what clients saw.
//
// The target lists the rules that hold in its mode. A broken rule is always a bug of the system,
// even if no client noticed it: no configuration permits it. The rules take into account what
// faults destroyed.
package invariants

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Rule is a rule of replication. The functions of this package return them.
type Rule struct {
	Number int    // in docs/anomalies.md
	Name   string // what has to be true
	on     []histories.NodeEventKind
	// broken returns what is wrong with an event, "" for nothing. The state is as of after the event.
	broken func(s *state, n *node, e *histories.NodeEvent) string
	// refused returns what is wrong with the refusal of a promote, "" for nothing. nil: the rule is
	// not about that.
	refused func(s *state, g *group, p *histories.Noted) string
	// answered returns what is wrong with an answer to a consumer, "" for nothing, as of when he
	// had it. nil: the rule is not about that.
	answered func(s *state, n *node, r *read) string
	// ended is called for each group after the last event. nil: the rule needs no such call.
	ended func(s *state, g *group)
}

// listed is how many violations of one rule are explained. All are counted.
const listed = 50

// New returns a checker of node events by some rules. Its history tells it the faults.
func New(events []histories.NodeEvent, rules ...Rule) checker.Checker {
	return &invariants{events: events, rules: rules}
}

// NewPerPartition returns a checker of the events of nodes that have a log for each partition.
func NewPerPartition(events []histories.NodeEvent, rules ...Rule) checker.Checker {
	return &invariants{events: events, rules: rules, apart: true}
}

type invariants struct {
	events []histories.NodeEvent
	rules  []Rule
	apart  bool // each partition has a log of its own
}

// Name implements checker.Checker.
func (c *invariants) Name() string { return "invariants" }

// checkEvery is after how many events the context is looked at.
const checkEvery = 1 << 14

// Check implements checker.Checker.
func (c *invariants) Check(ctx context.Context, h histories.Reader) checker.Result {
	if len(c.events) == 0 {
		return finding.Unknown("the nodes' event log is empty")
	}
	run := recorded.Of(h)
	s := newState(run, c.events)
	if slices.ContainsFunc(c.rules, func(r Rule) bool { return r.answered != nil }) {
		s.reads = readsOf(run)
	}
	logs := [][]histories.NodeEvent{c.events}
	if c.apart {
		logs = perPartition(c.events)
	}
	var found []breach
	counts := make([]int, len(c.rules))
	for _, events := range logs {
		more, err := c.replay(ctx, s.anew(), events, counts)
		if err != nil {
			return finding.Unknown("out of time")
		}
		found = append(found, more...)
	}
	slices.SortStableFunc(found, func(a, b breach) int { return cmp.Compare(a.event.Time, b.event.Time) })
	res := result(run, found, counts)
	if slices.ContainsFunc(c.rules, func(r Rule) bool { return r.Number == numberKept }) {
		res.Losses = s.allowed(run)
	}
	return res
}

// perPartition divides events by the log that they are about.
func perPartition(events []histories.NodeEvent) [][]histories.NodeEvent {
	var all [][]histories.NodeEvent
	known := make(map[place]int)
	for i := range events {
		e := events[i]
		at := place{e.Topic, e.Part, 0}
		if e.Topic == 0 {
			continue // the topic was deleted meanwhile
		}
		k, ok := known[at]
		if !ok {
			k = len(all)
			known[at] = k
			all = append(all, nil)
		}
		if e.Makes != 0 {
			e.Topic = 0 // the first entry has no messages
		}
		all[k] = append(all[k], e)
	}
	return all
}

// replay holds the events of some nodes against the rules. The error is that of the context.
func (c *invariants) replay(ctx context.Context, s *state, events []histories.NodeEvent, counts []int) (found []breach, err error) {
	var by [histories.NodeInStep + 1][]int // rules by the events that they are about
	for i := range c.rules {
		for _, k := range c.rules[i].on {
			by[k] = append(by[k], i)
		}
	}
	refusals := s.refusals
	for i := range events {
		if i%checkEvery == 0 && ctx.Err() != nil {
			return nil, ctx.Err()
		}
		e := &events[i]
		for len(refusals) > 0 && refusals[0].Time < e.Time {
			found = append(found, c.refusal(s, &refusals[0], counts)...)
			refusals = refusals[1:]
		}
		found = append(found, c.answers(s, e.Time, counts)...)
		s.rest = events[i+1:]
		n := s.apply(e)
		for _, r := range by[e.Kind] {
			if why := c.rules[r].broken(s, n, e); why != "" {
				if counts[r]++; counts[r] <= listed {
					found = append(found, breach{rule: &c.rules[r], event: e, why: why})
				}
			}
		}
	}
	for i := range refusals {
		found = append(found, c.refusal(s, &refusals[i], counts)...)
	}
	for i := range c.rules {
		for _, g := range s.groups {
			if ended := c.rules[i].ended; ended != nil {
				ended(s, g)
			}
		}
	}
	return append(found, c.answers(s, math.MaxInt64, counts)...), nil
}

// refusal judges the refusal of a promote, by what the nodes have at the moment.
func (c *invariants) refusal(s *state, p *histories.Noted, counts []int) (found []breach) {
	g := s.groups[p.Part]
	for i := range c.rules {
		if r := &c.rules[i]; r.refused != nil && g != nil {
			if why := r.refused(s, g, p); why != "" {
				counts[i]++
				found = append(found, breach{rule: r, event: &histories.NodeEvent{Time: p.Time}, why: why})
			}
		}
	}
	return found
}

// answers judges what consumers were told before a time, by what the nodes have at the moment.
func (c *invariants) answers(s *state, until int64, counts []int) (found []breach) {
	for r := range s.reads.until(s, until) {
		n := s.nodes[r.node]
		if n == nil || n.group == nil {
			continue
		}
		for i := range c.rules {
			rule := &c.rules[i]
			if rule.answered == nil {
				continue
			}
			if why := rule.answered(s, n, r); why != "" {
				if counts[i]++; counts[i] <= listed {
					found = append(found, breach{rule: rule, event: &histories.NodeEvent{Time: r.told}, why: why, op: &r.index})
				}
			}
		}
	}
	return found
}

// breach is a rule that was broken.
type breach struct {
	rule  *Rule
	event *histories.NodeEvent
	why   string
	op    *int64 // index of the op that it is about; nil: see answeredBy
}

func result(run *recorded.Run, found []breach, counts []int) checker.Result {
	var set finding.Set
	witnesses := witnessesOf(run, found)
	for i, b := range found {
		set.Count(checker.Invariant, -1)
		set.Add(checker.Anomaly{
			Class: checker.Invariant, Part: -1, Witnesses: witnesses[i],
			Explanation: fmt.Sprintf("rule %d, %s: at %s %s", b.rule.Number, b.rule.Name, histories.Seconds(b.event.Time), b.why),
		})
	}
	for _, n := range counts {
		for range n - min(n, listed) {
			set.Count(checker.Invariant, -1)
		}
	}
	return set.Result()
}

// witnessesOf finds for each breach about an answer to a client the op that got it.
func witnessesOf(run *recorded.Run, found []breach) [][]int64 {
	all := make([][]int64, len(found))
	for i := range all {
		if all[i] = []int64{}; found[i].op != nil {
			all[i] = []int64{*found[i].op}
		}
	}
	if len(found) == 0 {
		return all
	}
	for _, op := range run.Pairs() {
		if op == nil || op.Type != histories.OK || op.F != histories.Send && op.F != histories.Poll && op.F != histories.Final {
			continue
		}
		for i, b := range found {
			if len(all[i]) == 0 && b.answeredBy(op) {
				all[i] = []int64{op.Index}
			}
		}
	}
	return all
}

// answeredBy reports whether op is the client's side of the answer that the breach is about: the
// first one after it with that offset from that node.
func (b *breach) answeredBy(op *histories.Op) bool {
	e := b.event
	if e.Kind == histories.NodeAcknowledged && e.Topic == 0 || op.Time < e.Time || !strings.EqualFold(op.Node, e.Node) {
		return false
	}
	switch e.Kind {
	case histories.NodeAcknowledged:
		return op.F == histories.Send && (op.Offset == e.Offset || len(op.Msgs) > 0 && op.Msgs[0].Offset == e.Offset)
	case histories.NodeServed:
		if op.F == histories.Send {
			return false
		}
		for _, m := range op.Msgs {
			if m.Offset == e.Offset {
				return true
			}
		}
	}
	return false
}
