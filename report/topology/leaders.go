package topology

import (
	"cmp"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// injectionDelay is how long a node may still log events after a fault was recorded, in ns.
const injectionDelay = int64(100 * time.Millisecond)

// lastWrites is the end of the load, in ns. A leader that acknowledged a write in it still leads.
const lastWrites = int64(time.Second)

// replayLeadership replays the node events up to the last operation. Later events belong to the
// shutdown.
func replayLeadership(run *recorded.Run) *replay.State {
	state, end := replay.New(replay.Leadership), run.End()
	for _, e := range run.NodeLog().All() {
		if e.Time > end {
			break
		}
		state.Apply(e)
	}
	return state
}

// hasLeadership reports whether anything is known about a log's leaders. A replay.Group is one
// replicated log. Each of its Terms is one node's period as leader, in any replication mode, and
// its Assignments are the successive leader and ISR states.
func hasLeadership(g *replay.Group) bool { return len(g.Terms) > 0 || len(g.Assignments) > 0 }

// partitionLogs returns the logs that stored a partition, oldest first: its own, or else that of
// its replication group. There are several if the topic was lost and recreated while it was in use.
func partitionLogs(run *recorded.Run, state *replay.State, p *Partition) (logs []*replay.Group) {
	partitions, ack := replay.PartitionsOf(run, state.Topics), firstAck(run, p.Number, func(*recorded.Send) bool { return true })
	for _, g := range state.Groups {
		if !hasLeadership(g) || !partitions.Matches(p.Number, g.ID) {
			continue
		}
		if ack == nil || state.Topics.ByID(g.ID.Topic).Created <= ack.Return {
			logs = nil // the earlier logs were replaced before the partition was used
		}
		logs = append(logs, g)
	}
	if shared := state.Group(replay.LogID{Part: int32(p.Group)}); logs == nil && shared != nil {
		return []*replay.Group{shared}
	}
	return logs
}

// firstAck returns the first acknowledged send to a partition that matches, or nil.
func firstAck(run *recorded.Run, part int32, matches func(*recorded.Send) bool) *recorded.Send {
	if p := run.Part(part); p != nil {
		for _, i := range p.Sends {
			if send := &run.Sends[i]; send.Type == histories.OK && matches(send) {
				return send
			}
		}
	}
	return nil
}

// leaderships turns the terms of a partition's logs into periods that do not overlap.
func leaderships(run *recorded.Run, state *replay.State, logs []*replay.Group) (all []Leadership) {
	for _, g := range logs {
		for _, t := range g.Terms {
			all = append(all, Leadership{Node: t.Leader.Node, Epoch: max(t.Epoch, 0), From: t.From, To: termEnd(run, state, t)})
		}
	}
	slices.SortStableFunc(all, func(a, b Leadership) int { return cmp.Compare(a.From, b.From) })
	for i := 1; i < len(all); i++ {
		all[i-1].To = min(all[i-1].To, all[i].From)
	}
	return slices.DeleteFunc(all, func(l Leadership) bool { return l.From > l.To })
}

// actingLeaderships returns the periods in which nodes acknowledged writes as leaders. It returns nil
// if the run has terms, or if they add nothing to the recorded leaders.
func actingLeaderships(run *recorded.Run, part int32, known []Leadership) (all []Leadership) {
	if run.HasTerms() {
		return nil
	}
	acting := run.ActingLeaders(part)
	if len(acting.SplitBrains) == 0 && len(known) > 0 {
		return nil
	}
	samples := run.Events.Observations[part]
	for i, p := range acting.Periods {
		l := Leadership{Node: p.Node, From: p.From, To: p.To}
		var rivals []string
		for _, earlier := range acting.Periods[:i] {
			if earlier.To > p.From {
				rivals = append(rivals, earlier.Node)
			}
		}
		l.Rivals = text.And(rivals)
		isLastOfNode := !slices.ContainsFunc(acting.Periods[i+1:], func(later recorded.Leadership) bool { return later.Node == p.Node })
		wasReplaced := slices.ContainsFunc(acting.Periods, func(other recorded.Leadership) bool { return other.To > p.To })
		stillClaims := len(samples) > 0 && slices.Contains(samples[len(samples)-1].Leaders(), p.Node)
		if isLastOfNode && (stillClaims || len(samples) == 0 && (!wasReplaced || p.To >= run.LoadTo-lastWrites)) {
			l.To = run.End()
		}
		all = append(all, l)
	}
	return all
}

// termEnd returns when the leader stepped down, the controller declared the partition leaderless,
// the process exited, or the run ended, whichever came first.
func termEnd(run *recorded.Run, state *replay.State, t *replay.Term) int64 {
	end := min(t.Until, run.End())
	for _, a := range t.Leader.Group.Assignments {
		if a.Leaderless && a.Time > t.From {
			end = min(end, a.Time)
		}
	}
	for _, r := range state.Restarts {
		if r.Node == t.Leader.Node && r.LastEvent >= t.From {
			return min(end, exitTime(run.Timeline, r))
		}
	}
	return end
}

// exitTime estimates when a process exited: at the first fault after its last event, if there is one.
func exitTime(faults timeline.Timeline, r replay.Restart) int64 {
	afterLastEvent := func(s *histories.Strike) bool { return s.From >= r.LastEvent-injectionDelay }
	if s := faults.First(timeline.Until(r.Opened), timeline.On(r.Node), afterLastEvent); s != nil {
		return max(r.LastEvent, s.From)
	}
	return r.LastEvent
}

// finalISR returns the last known ISR of a partition's logs, or nil.
func finalISR(logs []*replay.Group) *replay.Assignment {
	if len(logs) == 0 {
		return nil
	}
	return logs[len(logs)-1].Assignment()
}
