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
	// promoted is the same for a promote that has reported success.
	promoted func(s *state, g *group, p *histories.Noted) string
	// answered returns what is wrong with an answer to a consumer, "" for nothing, as of its
	// arrival. nil: the rule is not about that.
	answered func(s *state, n *node, r *read) string
	// ended is called for each group after the last event. nil: the rule needs no such call.
	ended func(s *state, g *group)
}

// listed is how many violations of one rule are explained. All are counted.
const listed = 50

// New returns a checker of node events by some rules. Its history tells it the faults and, if
// events is nil, the events.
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
	run := recorded.Of(h)
	if c.events != nil {
		run = run.WithNodes(c.events)
	}
	if run.NodeLog().Len() == 0 {
		return finding.Unknown("the nodes' event log is empty")
	}
	s := newState(run)
	if slices.ContainsFunc(c.rules, func(r Rule) bool { return r.answered != nil }) {
		s.reads = readsOf(run, slices.ContainsFunc(c.rules, func(r Rule) bool { return r.Number == numberAsks }))
	}
	j := &judge{rules: c.rules, counts: make([]int, len(c.rules))}
	for _, events := range s.survey(run, c.apart) {
		if j.replay(ctx, s.anew(), events) != nil {
			return finding.Unknown("out of time")
		}
	}
	res := j.result(run)
	if slices.ContainsFunc(c.rules, func(r Rule) bool { return r.Number == numberKept }) {
		res.Losses = s.allowed(run)
	}
	return res
}

// events are the events of the nodes, or those about one partition's log, from one of them on.
type events struct {
	log  *recorded.NodeLog
	at   []int32 // their positions in log; nil: all are meant
	from int
}

func (v events) end() int { return cmp.Or(len(v.at), v.log.Len()) }

// all goes through the events. Each is valid for its turn only.
func (v events) all(yield func(int, *histories.NodeEvent) bool) {
	get := v.log.Cursor()
	for i, end := v.from, v.end(); i < end; i++ {
		var e *histories.NodeEvent
		if v.at == nil {
			e = get(i)
		} else if e = get(int(v.at[i])); e.Makes != 0 {
			e = new(*e)
			e.Topic = 0 // the first entry has no messages
		}
		if !yield(i, e) {
			return
		}
	}
}

// survey notes which topics were made. It returns the events, divided by the log that they are
// about if each partition has its own.
func (s *state) survey(run *recorded.Run, apart bool) (logs []events) {
	log, known := run.NodeLog(), make(map[place]int)
	if !apart {
		logs = []events{{log: log}}
	}
	for i, e := range log.All() {
		if e.Makes != 0 && !slices.ContainsFunc(s.topics, func(t *histories.NodeEvent) bool { return t.Makes == e.Makes }) {
			s.topics = append(s.topics, new(*e))
			if name := run.Topics[0]; s.configured == 0 && (name == "" || name == e.Name) {
				s.configured = e.Makes
			}
		}
		if apart && e.Topic != 0 { // or else the topic was deleted meanwhile
			at := place{e.Topic, e.Part, 0}
			k, ok := known[at]
			if !ok {
				k, known[at], logs = len(logs), len(logs), append(logs, events{log: log})
			}
			logs[k].at = append(logs[k].at, int32(i))
		}
	}
	return logs
}

// judge is one check.
type judge struct {
	rules  []Rule
	counts []int // of breaches, by rule
	found  []breach
	set    finding.Set
}

// breach is a rule that was broken.
type breach struct {
	event *histories.NodeEvent
	text  string
	ops   []int64 // the answer to a client that it is about; empty: none is known
}

// note takes what a rule says of an event. An empty why means that the rule holds.
func (j *judge) note(rule int, why string, e *histories.NodeEvent, ops ...int64) {
	if why == "" {
		return
	}
	j.set.Count(checker.Invariant, -1)
	if j.counts[rule]++; j.counts[rule] <= listed {
		r := &j.rules[rule]
		j.found = append(j.found, breach{new(*e), fmt.Sprintf("rule %d, %s: at %s %s", r.Number, r.Name, histories.Seconds(e.Time), why), append([]int64{}, ops...)})
	}
}

// replay checks the events of some nodes against the rules. The error is that of the context.
func (j *judge) replay(ctx context.Context, s *state, events events) error {
	var by [histories.NodeShows + 1][]int // rules by the events that they are about
	for i := range j.rules {
		for _, k := range j.rules[i].on {
			by[k] = append(by[k], i)
		}
	}
	promotes := slices.Concat(s.refusals, s.promotes)
	slices.SortFunc(promotes, func(a, b histories.Noted) int { return cmp.Compare(a.Index, b.Index) })
	s.rest = events
	for i, e := range events.all {
		if i%checkEvery == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		promotes = j.promotes(s, promotes, e.Time)
		j.answers(s, e.Time)
		s.rest.from = i + 1
		n := s.apply(e)
		for _, r := range by[e.Kind] {
			j.note(r, j.rules[r].broken(s, n, e), e)
		}
	}
	j.promotes(s, promotes, histories.Never)
	for i := range j.rules {
		for _, g := range s.groups {
			if ended := j.rules[i].ended; ended != nil {
				ended(s, g)
			}
		}
	}
	j.answers(s, histories.Never)
	return nil
}

// promotes judges the promotes that ended before a time, by what the nodes have at the moment. It
// returns the later ones.
func (j *judge) promotes(s *state, all []histories.Noted, until int64) []histories.Noted {
	for ; len(all) > 0 && all[0].Time < until; all = all[1:] {
		for i := range j.rules {
			judged := j.rules[i].refused
			if all[0].Promote != nil {
				judged = j.rules[i].promoted
			}
			if g := s.groups[all[0].Part]; judged != nil && g != nil {
				j.note(i, judged(s, g, &all[0]), &histories.NodeEvent{Time: all[0].Time})
			}
		}
	}
	return all
}

// answers judges what consumers were told before a time, by what the nodes have at the moment.
func (j *judge) answers(s *state, until int64) {
	for r := range s.reads.until(s, until) {
		for i := range j.rules {
			if n, answered := s.nodes[r.node], j.rules[i].answered; answered != nil && n != nil && n.group != nil {
				j.note(i, answered(s, n, r), &histories.NodeEvent{Time: r.told}, r.index)
			}
		}
	}
}

// result lists the breaches in the order of time. If a breach is about an answer to a client, the
// op that got the answer is its witness.
func (j *judge) result(run *recorded.Run) checker.Result {
	if len(j.found) == 0 {
		return j.set.Result()
	}
	for _, op := range run.Walk() {
		if op == nil || op.Type != histories.OK || op.F != histories.Send && op.F != histories.Poll && op.F != histories.Final {
			continue
		}
		for i := range j.found {
			if b := &j.found[i]; len(b.ops) == 0 && b.answeredBy(op) {
				b.ops = []int64{op.Index}
			}
		}
	}
	slices.SortStableFunc(j.found, func(a, b breach) int { return cmp.Compare(a.event.Time, b.event.Time) })
	for _, b := range j.found {
		j.set.List(checker.Anomaly{Class: checker.Invariant, Part: -1, Witnesses: b.ops, Explanation: b.text})
	}
	return j.set.Result()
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
		return op.F != histories.Send && slices.ContainsFunc(op.Msgs, func(m histories.Message) bool { return m.Offset == e.Offset })
	}
	return false
}
