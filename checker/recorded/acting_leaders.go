// This file derives leaders from the nodes that acknowledged writes. A system without terms has no
// other record of which of two self-declared leaders acted as one.

package recorded

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// A node intrudes if it acknowledges writes briefly, between two acknowledgements of another node.
// Leadership can also move there and back, so one intrusion proves a split brain only if a network
// partition kept the two nodes apart.
const (
	maxIntrusion    = int64(time.Second)
	maxIntrusionGap = int64(5 * time.Second) // within one split brain
	minIntrusions   = 6                      // that no fault explains
)

// Leadership is a period in which a node acknowledged writes as a leader. Times are in ns.
type Leadership struct {
	Node     string
	From, To int64 // its first and last acknowledgement
	Since    int64 // the request of the first one
	LastOp   int64 // the index of the last one
}

// SplitBrain is a period in which several nodes acknowledged writes of one partition as its leader.
type SplitBrain struct {
	timeline.Interval
	Part    int32
	Leaders []Leadership      // one for each node, beginning with the node that led before
	Fault   *histories.Strike // the fault that preceded it, or nil
	// IsUnresolved means that the nodes still claimed to lead when the recovery failed. IsOnlyClaimed
	// means that this is the only evidence: clients did not write to them in turn.
	IsUnresolved, IsOnlyClaimed bool
}

// Nodes returns the leaders' names.
func (s *SplitBrain) Nodes() (nodes []string) {
	for _, l := range s.Leaders {
		nodes = append(nodes, l.Node)
	}
	return nodes
}

func (s *SplitBrain) String() string {
	if s.IsOnlyClaimed {
		return fmt.Sprintf("%s each claimed to lead, from %s to the end", strings.Join(s.Nodes(), " and "), histories.Seconds(s.From))
	}
	return fmt.Sprintf("%s acknowledged writes at the same time, from %s to %s",
		strings.Join(s.Nodes(), " and "), histories.Seconds(s.From), histories.Seconds(s.To))
}

// ActingLeaders are the leaders of one partition, as far as its acknowledgements show them.
type ActingLeaders struct {
	Periods     []Leadership // in order of From; they overlap only in a split brain
	SplitBrains []*SplitBrain
}

// ActingLeaders returns the nodes that acknowledged a partition's writes as its leader. A follower
// may forward writes, and a leaderless system accepts them anywhere. So an acknowledgement counts
// only if the samples around it show its node as a leader. Without samples, a single node must have
// acknowledged all writes until the first fault, and each other one must have rejected one by then.
func (v *Run) ActingLeaders(part int32) ActingLeaders { return v.actingLeaders()[part] }

// IsQueue reports whether the run's clients used a queue.
func (v *Run) IsQueue() bool { return v.invoked[histories.Enqueue] > 0 }

// Invoked returns how many ops with a function the clients invoked.
func (v *Run) Invoked(f string) int { return v.invoked[f] }

// HasTerms reports whether event logs or sampled epochs put the run's leaders in order.
func (v *Run) HasTerms() bool {
	for _, samples := range v.Events.Observations {
		if slices.ContainsFunc(samples, hasEpoch) {
			return true
		}
	}
	return v.NodeLog() != nil
}

func hasEpoch(o histories.Observation) bool { return o.Epoch != nil }

// SplitBrains returns those of all partitions, in order of time. A run with terms has none: there,
// the node in the older term is a deposed leader.
func (v *Run) SplitBrains() (all []*SplitBrain) {
	if v.HasTerms() {
		return nil
	}
	for _, part := range slices.Sorted(maps.Keys(v.actingLeaders())) {
		all = append(all, v.ActingLeaders(part).SplitBrains...)
	}
	slices.SortStableFunc(all, func(a, b *SplitBrain) int { return cmp.Compare(a.From, b.From) })
	return all
}

func (v *Run) actingLeaders() map[int32]ActingLeaders {
	type key struct{}
	return v.Whole().Derived(key{}, func() any {
		trackers := make(map[int32]*leaderTracker)
		v.Whole().eachAcknowledgement(func(ack *Send) {
			if trackers[ack.Part] == nil {
				trackers[ack.Part] = newLeaderTracker(v, ack.Part)
			}
			trackers[ack.Part].add(ack)
		})
		all := make(map[int32]ActingLeaders)
		for part, t := range trackers {
			leaders := t.result()
			t.addUnresolved(&leaders)
			all[part] = leaders
		}
		return all
	}).(map[int32]ActingLeaders)
}

// eachAcknowledgement passes the acknowledged writes of any workload, in order of completion.
func (v *Run) eachAcknowledgement(do func(*Send)) {
	for i := range v.Sends {
		if s := &v.Sends[i]; s.Type == histories.OK && s.Acks != histories.AcksNone {
			do(s)
		}
	}
	if len(v.Sends) > 0 {
		return
	}
	var ack Send
	for inv, done := range v.Walk() {
		if done != nil && done.Type == histories.OK && isWrite(inv) {
			ack = Send{Part: inv.Part, Node: done.Node, Call: inv.Time, Return: done.Time, Done: done.Index}
			do(&ack)
		}
	}
}

func isWrite(op *histories.Op) bool {
	return op.F == histories.Send || op.F == histories.Enqueue || op.F == histories.Put || op.F == histories.CAS
}

// leaderTracker follows the acknowledgements of one partition.
type leaderTracker struct {
	run     *Run
	part    int32
	samples []histories.Observation // those that show a leader
	// turns are the series of acknowledgements by one node. Each begins with a request that was sent
	// after the previous turn had begun, so a delayed response begins none.
	turns []Leadership

	firstFault int64
	earlyNodes map[string]bool // those that acknowledged a write before the first fault
}

func newLeaderTracker(run *Run, part int32) *leaderTracker {
	t := &leaderTracker{run: run, part: part, firstFault: Never, earlyNodes: make(map[string]bool)}
	if fault := run.Timeline.First(timeline.Ever()); fault != nil {
		t.firstFault = fault.From
	}
	for _, o := range run.Events.Observations[part] {
		if len(o.Leaders()) > 0 {
			t.samples = append(t.samples, o)
		}
	}
	return t
}

func (t *leaderTracker) add(ack *Send) {
	if ack.Node == "" || t.samples != nil && !t.wasSampledLeading(ack) {
		return
	}
	if t.samples == nil && ack.Return < t.firstFault {
		t.earlyNodes[ack.Node] = true
	}
	switch last := len(t.turns) - 1; {
	case t.samples == nil && len(t.earlyNodes) > 1: // any node accepts writes
	case last >= 0 && t.turns[last].Node == ack.Node:
		t.turns[last].To, t.turns[last].LastOp = ack.Return, ack.Done
	case last < 0 || ack.Call > t.turns[last].From:
		t.turns = append(t.turns, Leadership{Node: ack.Node, From: ack.Return, To: ack.Return, Since: ack.Call, LastOp: ack.Done})
	}
}

// wasSampledLeading reports whether the samples on either side of a write show its node as a leader.
func (t *leaderTracker) wasSampledLeading(ack *Send) bool {
	next := sort.Search(len(t.samples), func(i int) bool { return t.samples[i].Answered >= ack.Return })
	leadsIn := func(i int) bool { return slices.Contains(t.samples[i].Leaders(), ack.Node) }
	return leadsIn(max(next-1, 0)) && leadsIn(min(next, len(t.samples)-1))
}

func (t *leaderTracker) result() (leaders ActingLeaders) {
	if t.samples == nil && !t.followersReject() {
		return leaders
	}
	copied := 0 // the turns that Periods covers
	for _, series := range t.intrusions() {
		if t.run.HasTerms() || !t.provesSplitBrain(series) {
			continue
		}
		first, last := series[0], series[len(series)-1]
		split := t.splitBrainOf(t.turns[first-1 : last+2])
		leaders.SplitBrains = append(leaders.SplitBrains, split)
		leaders.Periods = extend(append(leaders.Periods, t.turns[min(copied, first-1):first-1]...), split.Leaders, copied >= first)
		copied = last + 2
	}
	leaders.Periods = append(leaders.Periods, t.turns[copied:]...)
	return leaders
}

// followersReject reports whether one node acknowledged all writes until the first fault, while every later
// writer rejected one. That few clients happened to choose one node would not show that.
func (t *leaderTracker) followersReject() bool {
	isKnown := maps.Clone(t.earlyNodes)
	for i := range t.run.Events.Notes {
		if n := &t.run.Events.Notes[i]; n.Note == histories.NoteRejectedWrite && n.Time-n.Age < t.firstFault {
			isKnown[n.Node()] = true
		}
	}
	return len(t.earlyNodes) == 1 && !slices.ContainsFunc(t.turns, func(l Leadership) bool { return !isKnown[l.Node] })
}

// extend appends the leaders of a split brain. If the first one has led since the previous split
// brain, it only prolongs that node's period.
func extend(periods, leaders []Leadership, isContinued bool) []Leadership {
	for i := len(periods) - 1; isContinued && i >= 0; i-- {
		if periods[i].Node == leaders[0].Node {
			periods[i].To, periods[i].LastOp = leaders[0].To, leaders[0].LastOp
			return append(periods, leaders[1:]...)
		}
	}
	return append(periods, leaders...)
}

// intrusions returns the positions of the turns that are intrusions, in series without a long gap.
func (t *leaderTracker) intrusions() (all [][]int) {
	previous := -1
	for i := 1; i+1 < len(t.turns); i++ {
		before, turn, after := &t.turns[i-1], &t.turns[i], &t.turns[i+1]
		if before.Node != after.Node || after.From-turn.From > maxIntrusion {
			continue
		}
		if previous < 0 || turn.From-t.turns[previous].To > maxIntrusionGap {
			all = append(all, nil)
		}
		all[len(all)-1], previous = append(all[len(all)-1], i), i
	}
	return all
}

func (t *leaderTracker) provesSplitBrain(intrusions []int) bool {
	unexplained := 0
	for _, i := range intrusions {
		before, turn, after := &t.turns[i-1], &t.turns[i], &t.turns[i+1]
		if t.run.Timeline.Separated(turn.Node, after.Node, timeline.Between(turn.Since, after.From)) {
			return true
		}
		beginsOrEnds := func(fault *histories.Strike) bool { return fault.From >= before.To || fault.To <= after.From }
		if !t.run.Timeline.Any(timeline.Between(before.To, after.From), beginsOrEnds) {
			unexplained++
		}
	}
	return unexplained >= minIntrusions
}

// splitBrainOf combines the turns from the one before the first intrusion to the one after the last.
func (t *leaderTracker) splitBrainOf(turns []Leadership) *SplitBrain {
	s := &SplitBrain{Part: t.part, Interval: timeline.Between(turns[1].From, turns[len(turns)-2].To)}
	for _, turn := range turns {
		if i := slices.Index(s.Nodes(), turn.Node); i >= 0 {
			s.Leaders[i].To, s.Leaders[i].LastOp = turn.To, turn.LastOp
		} else {
			s.Leaders = append(s.Leaders, turn)
		}
	}
	s.Fault = t.faultBefore(s)
	return s
}

func (t *leaderTracker) faultBefore(s *SplitBrain) *histories.Strike {
	faults, lately := t.run.Timeline, timeline.Between(s.From-timeline.CatchUpGrace, s.From)
	return cmp.Or(faults.Last(timeline.At(s.From), timeline.With(histories.CutsNetwork)), faults.Last(lately, timeline.On(s.Nodes()...)))
}

// addUnresolved marks or adds the split brain that kept a cluster from recovering. Elsewhere, a claim
// alone proves none, because a deposed leader that accepts no writes is harmless.
func (t *leaderTracker) addUnresolved(leaders *ActingLeaders) {
	first := len(t.samples)
	for first > 0 && len(t.samples[first-1].Leaders()) > 1 {
		first--
	}
	if first == len(t.samples) || !t.run.Unwell() || t.run.HasTerms() {
		return
	}
	since, end := t.samples[first].Answered, t.run.End()
	if n := len(leaders.SplitBrains); n == 0 || leaders.SplitBrains[n-1].To < since {
		claimed := &SplitBrain{Part: t.part, Interval: timeline.Between(since, end), IsOnlyClaimed: true}
		leaders.SplitBrains = append(leaders.SplitBrains, claimed)
	}
	s := leaders.SplitBrains[len(leaders.SplitBrains)-1]
	former := t.samples[max(first-1, 0)].Leaders()
	for _, node := range t.samples[len(t.samples)-1].Leaders() {
		own := Leadership{Node: node, From: since, Since: since}
		isOwn := func(l Leadership) bool {
			return l.Node == node && (l.To >= since || slices.Contains(former, node) && l.To >= since-maxIntrusionGap)
		}
		if i := slices.IndexFunc(leaders.Periods, isOwn); i >= 0 {
			own.From = min(since, leaders.Periods[i].From)
		}
		own.To = end
		leaders.Periods = append(slices.DeleteFunc(leaders.Periods, isOwn), own)
		s.Leaders = append(slices.DeleteFunc(s.Leaders, func(l Leadership) bool { return l.Node == node }), own)
	}
	for _, list := range [][]Leadership{leaders.Periods, s.Leaders} {
		slices.SortStableFunc(list, func(a, b Leadership) int { return cmp.Compare(a.From, b.From) })
	}
	s.IsUnresolved, s.Fault = true, t.faultBefore(s)
}
