// Package replaytest hides the event logs of a simulated run, to test the checks that real systems
// get.
package replaytest

import (
	"maps"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// The schedule, in ns, on which the harness samples a real cluster. A sample is a snapshot of a
// partition's leader, ISR and log end offsets.
const (
	faultSampleInterval = int64(250 * time.Millisecond) // during and after faults
	quietSampleInterval = int64(time.Second)
	settleTime          = int64(5 * time.Second)
	sampleLeadTime      = int64(100 * time.Millisecond) // before a fault
)

// Outside returns the history of a simulated run as an external observer would have recorded it:
// with samples, and with the bytes that each power loss dropped. It derives these from the nodes'
// event logs, so a simulation can be checked both with and without event logs, and sampling does
// not disturb it. All ops keep their indexes. Topics that clients recreate are not sampled.
func Outside(run *recorded.Run) histories.History {
	o := &externalObserver{
		run:      run,
		state:    replay.New(replay.Contents),
		topics:   replay.TopicsOf(run.NodeLog()),
		ends:     make(map[partitionEntry]int64),
		reported: make(map[partitionTerm]bool),
	}
	o.partitions = replay.PartitionsOf(run, o.topics)
	times, disks := sampleTimes(run), newDiskMeter(run)
	sampleBefore := func(limit int64) {
		for ; len(times) > 0 && times[0] < limit; times = times[1:] {
			o.sample(times[0])
		}
	}
	for _, e := range run.NodeLog().All() {
		sampleBefore(e.Time)
		disks.advance(o.state, e.Time)
		if r := o.state.Apply(e); r != nil && e.Kind == histories.NodeOpened {
			disks.onReopen(r)
		}
	}
	sampleBefore(histories.Never)

	h, dropped := make(histories.History, 0, run.Len()+1), disks.droppedByHeal(o)
	for op := range run.WalkOps() {
		h = append(h, *op)
		if d := dropped[op.Index]; d != nil && op.Event != nil {
			event := *op.Event
			event.Dropped, h[len(h)-1].Event = d, &event
		}
	}
	note := histories.NewObservedNote(histories.Event{Observations: o.samples})
	note.Index, note.Time = int64(len(h)), run.End()
	return append(h, note)
}

func sampleTimes(run *recorded.Run) []int64 {
	times := []int64{run.End()}
	for t := run.LoadFrom; t < run.End(); t += faultSampleInterval {
		if (t-run.LoadFrom)%quietSampleInterval == 0 || run.Timeline.Any(timeline.Between(t-settleTime, t)) {
			times = append(times, t)
		}
	}
	for i := range run.Strikes {
		s := &run.Strikes[i]
		times = append(times, max(s.From-sampleLeadTime, 0), min(s.To, run.End()-1)+1)
	}
	slices.Sort(times)
	return slices.Compact(times)
}

type partitionEntry struct {
	*replay.Entry
	part int32
}

type partitionTerm struct {
	*replay.Term
	part int32
}

// externalObserver samples a replayed state.
type externalObserver struct {
	run        *recorded.Run
	state      *replay.State
	topics     replay.Topics
	partitions replay.Partitions
	samples    []histories.Observation
	ends       map[partitionEntry]int64 // cache of endOffset
	reported   map[partitionTerm]bool
}

func (o *externalObserver) sample(now int64) {
	stops := func(s *histories.Strike) bool {
		return s.Traits.Has(histories.Crashes | histories.Restarts | histories.StopsCleanly | histories.Freezes)
	}
	isDown := func(r *replay.Replica) bool {
		// After a crash, the replayed log is out of date until the node has opened it again.
		stillDown := func(s *histories.Strike) bool {
			return s.To >= now || !s.Traits.Has(histories.Freezes) && r.Opened < s.From
		}
		return !r.Complete || o.run.Timeline.Any(timeline.Until(now), timeline.On(r.Node), stops, stillDown)
	}
	for _, part := range slices.Sorted(maps.Keys(o.run.Topics)) {
		g, firsts := o.groupOf(part), o.run.Firsts[o.run.Topics[part]]
		if g == nil || slices.Min(firsts) != slices.Max(firsts) {
			continue
		}
		if up := slices.DeleteFunc(slices.Clone(g.Replicas), isDown); len(up) > 0 {
			o.samples = append(o.samples, o.observe(part, up, now))
		}
	}
}

// groupOf returns the latest log that stores a partition, or nil.
func (o *externalObserver) groupOf(part int32) *replay.Group {
	for _, g := range slices.Backward(o.state.Groups) {
		if o.stores(g, part) && len(g.Terms) > 0 {
			return g
		}
	}
	return nil
}

// stores reports whether a log has the messages of a partition.
func (o *externalObserver) stores(g *replay.Group, part int32) bool {
	if g.ID.Topic == 0 {
		return int(g.ID.Part) == histories.GroupOf(part, len(o.run.Events.Groups()))
	}
	return o.topics.ByID(g.ID.Topic).ID != 0 && o.partitions.Matches(part, g.ID)
}

// observe returns the sample of a partition that the running replicas would report.
func (o *externalObserver) observe(part int32, up []*replay.Replica, now int64) histories.Observation {
	sample := histories.Observation{Part: part, Asked: now, Answered: now, Replicas: up[0].Group.Nodes()}
	var term *replay.Term
	var assigned *replay.Assignment
	for _, r := range up {
		if t := r.Term; t != nil && t.Until == histories.Never && (term == nil || t.Epoch > term.Epoch) {
			term = t
		}
		if a := r.Assignment; a != nil && (assigned == nil || a.Version > assigned.Version) {
			assigned = a
		}
		if end := o.endOffset(r.Log, r.End, part); end != replay.Unknown {
			l := histories.ReplicaLog{Node: r.Node, End: end}
			if last := r.Log.Last(); last != nil {
				l.Epoch = new(last.Epoch)
			}
			sample.Logs = append(sample.Logs, l)
		}
	}
	if assigned != nil {
		sample.Leader, sample.Leaderless, sample.Epoch = assigned.Leader, assigned.Leaderless, new(assigned.Epoch)
		sample.ISR = append([]string{}, assigned.ISR...)
	}
	if term != nil && (assigned == nil || assigned.Epoch == term.Epoch) {
		sample.Leader, sample.Epoch, sample.Terms = term.Leader.Node, new(term.Epoch), o.newTerms(term, part)
	}
	return sample
}

// newTerms returns the unreported terms that a leader knows: its own, and those with entries in its
// log.
func (o *externalObserver) newTerms(current *replay.Term, part int32) (terms []histories.TermStart) {
	if o.reported[partitionTerm{current, part}] {
		return nil
	}
	for _, t := range current.Leader.Group.Terms {
		later := current.Log.After(t.End)
		inLog := len(later) > 0 && later[0].Epoch == t.Epoch && later[0].Writer == t.Leader
		if t != current && !inLog || o.reported[partitionTerm{t, part}] {
			continue
		}
		o.reported[partitionTerm{t, part}] = true
		if start := o.endOffset(t.Log, t.End, part); start != replay.Unknown {
			terms = append(terms, histories.TermStart{Epoch: t.Epoch, Start: start, Leader: t.Leader.Node})
		}
	}
	return terms
}

// endOffset returns a partition's log end offset in a log that reaches a position. It is Unknown if
// the event log lacks entries that could matter.
func (o *externalObserver) endOffset(log replay.Log, position int64, part int32) (end int64) {
	if log.End() < position {
		return replay.Unknown
	}
	if len(log) > 0 && log[0].From > 0 {
		end = replay.Unknown
	}
	for _, x := range slices.Backward(log) {
		if cached, ok := o.ends[partitionEntry{x, part}]; ok {
			end = cached
			break
		}
		if x.IsBatch() && o.partitions.Matches(part, x.Partition()) {
			end = x.Last + 1
			break
		}
	}
	o.ends[partitionEntry{log.Last(), part}] = end
	return end
}
