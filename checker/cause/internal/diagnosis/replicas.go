package diagnosis

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker/cause/internal/failover"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/fates"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// This file infers what may have become of a lost message on each replica, without event logs. It
// reads the fate of the replica's copy. Where the disk trace has none, it uses the faults and the samples.
// The writer is the leader that acknowledged the message.

// outcome is the state of a message on one replica when the next leader took over.
type outcome uint8

const (
	neverHad  outcome = iota
	kept              // it still had the message
	dropped           // it lost the message with its unflushed data
	destroyed         // it lost the message in a way that no flush prevents
	discarded         // the new leader had written the message, and no fault took it
)

// replicaEvidence holds the outcomes that the evidence leaves possible on one node.
type replicaEvidence struct {
	node          string
	possible      []outcome
	neverReceived bool              // evidence shows that the message never reached it
	damage        *histories.Strike // the first fault that can have destroyed its copy, or nil
}

func (r *replicaEvidence) exclude(o outcome) {
	r.possible = slices.DeleteFunc(r.possible, func(p outcome) bool { return p == o })
}

// afterFaults returns the outcomes that the faults of a period leave possible on a node.
func (l *observedLoss) afterFaults(node string, period timeline.Interval) replicaEvidence {
	r := replicaEvidence{node: node, possible: []outcome{neverHad, kept}}
	for fault := range l.Run.Timeline.All(period, timeline.On(node), records.StartedSince(l.send)) {
		effect, certain := l.effectOf(fault, node)
		if effect == kept {
			continue
		}
		r.damage = cmp.Or(r.damage, fault)
		r.possible = records.AppendNew(r.possible, effect)
		if certain {
			r.exclude(kept)
			break
		}
	}
	return r
}

// lastSeenAfterDamage returns when a damaged replica was last seen with the message, beside a leader
// that had it too. Such a replica survived the fault, or fetched the message again.
func (l *observedLoss) lastSeenAfterDamage(r *replicaEvidence) (at int64, seen bool) {
	if r.damage == nil {
		return 0, false
	}
	samples := l.view.SamplesBefore(l.rollback.From)
	for i := len(samples) - 1; i >= 0 && samples[i].Asked > max(r.damage.To, l.send.Return); i-- {
		o := &samples[i]
		own, leader := o.Log(r.node), o.Log(o.Leader)
		if own != nil && leader != nil && min(own.End, leader.End) > l.send.Offset {
			return o.Asked, true
		}
	}
	return 0, false
}

// afterFate returns the outcomes that are possible on a node that wrote the message.
func (l *observedLoss) afterFate(node string, c fates.Copy) replicaEvidence {
	r := replicaEvidence{node: node, possible: []outcome{kept}, damage: c.Fault}
	var isCertain bool
	switch c.Fate {
	case fates.NotSynced:
		r.possible, isCertain = append(r.possible, dropped), l.droppedTail(c.Fault, node, true)
	case fates.NameLost:
		r.possible, isCertain = append(r.possible, dropped), true
	case fates.Destroyed:
		r.possible, isCertain = append(r.possible, destroyed), c.Fault.Harm == histories.HarmDisk
	default: // a follower that removed its copy may have done so after the election
		if node == l.rollback.Leader {
			r.possible = []outcome{discarded}
		}
	}
	if isCertain {
		r.exclude(kept)
	}
	return r
}

func (l *observedLoss) evidenceFor(node string) replicaEvidence {
	r := l.afterFaults(node, l.window())
	var had, lacked bool
	switch c := l.provenFates[node]; {
	case c.Fate.WasWritten():
		r, had = l.afterFate(node, c), true
	case !l.hasOffset:
		lacked = l.failovers.NeverReached(l.send, node, l.window())
	default:
		had, lacked = l.sampledPresence(&r)
		lacked = lacked || records.ProvesAbsence(c, l.Run.Timeline, node, l.window())
	}
	if at, seen := l.lastSeenAfterDamage(&r); seen {
		r, had = l.afterFaults(node, timeline.Between(at, l.window().To)), true
	}
	switch {
	case had || node == l.send.Node:
		r.exclude(neverHad)
	case lacked || l.wasPartitionedFromWriter(node):
		r.possible, r.neverReceived = []outcome{neverHad}, true
	case l.ackWaitedFor(node):
		r.exclude(neverHad)
	}
	if node == l.rollback.Leader {
		r.exclude(kept)
	}
	return r
}

// ackWaitedFor reports whether the acknowledgement waited for the whole ISR, and the node was in
// the ISR.
func (l *observedLoss) ackWaitedFor(node string) bool {
	before, after := l.view.IsrAround(l.send.Node, l.send.Return)
	return !l.majorityAcks && l.send.Full() && l.ackSetting() == "" && slices.Contains(before, node) &&
		slices.Contains(after, node)
}

// effectOf returns the possible effect of a fault on a node's copy, and whether that effect is
// certain.
func (l *observedLoss) effectOf(fault *histories.Strike, node string) (_ outcome, certain bool) {
	switch {
	case records.HasUnknownEffects(fault):
		return kept, false
	case l.WasOnlyInMemory(l.send, fault):
		return dropped, true
	case !records.MayCostCopy(fault):
		if l.settings.Remedies.InMemory && fault.Has(histories.Crashes|histories.Restarts) {
			return dropped, true
		}
		return kept, false
	case fault.Harm == histories.HarmWrites:
		return dropped, false
	case fault.Harm != histories.HarmUnsynced:
		return destroyed, fault.Harm == histories.HarmDisk
	case l.settings.Remedies.InMemory:
		return dropped, true
	}
	if files, measured := fault.Dropped.Of(node, l.send.Part); measured && len(files) == 0 || l.flushedBefore(fault, node) {
		return kept, false
	}
	return dropped, l.droppedTail(fault, node, true)
}

func (l *observedLoss) flushedBefore(fault *histories.Strike, node string) bool {
	return l.hasOffset && slices.ContainsFunc(fault.Held, func(h histories.Held) bool {
		return h.Node == node && h.Part == l.send.Part && h.Flushed > l.send.Offset
	})
}

// droppedTail reports whether a node lost enough bytes to cover the message and all later ones.
// With exclusive, it counts only the files that belong to the message's partition alone.
func (l *observedLoss) droppedTail(fault *histories.Strike, node string, exclusive bool) bool {
	if !l.hasOffset && !l.Run.IsQueue() { // a register's position in the file is unknown
		return false
	}
	files, _ := fault.Dropped.Of(node, l.send.Part)
	var bytes int64
	for _, f := range files {
		if !exclusive || len(f.Parts) == 1 {
			bytes += f.Bytes
		}
	}
	return bytes > l.failovers.BytesAckedSince(l.send, fault.From)
}

// sampledPresence reports whether a replica was seen with the message, and whether it was seen
// without it when the writer had stopped. Samples count until the replica is damaged or follows
// another leader.
func (l *observedLoss) sampledPresence(r *replicaEvidence) (had, lacked bool) {
	s, until := l.send, l.rollback.From
	if r.damage != nil {
		until = min(until, r.damage.From)
	}
	query := failover.ReplicaQuery{Node: r.node, Leader: s.Node, Until: until, StoppedAt: histories.Never}
	if l.writerCrash != nil {
		query.StoppedAt = l.writerCrash.From
		if l.rollback.Leader == s.Node { // its followers may truncate as soon as it is back
			query.Until = min(until, l.writerCrash.To)
		}
	}
	ends := l.view.EndsSince(s.Return, query)
	had, lacked = ends.Highest > s.Offset, ends.LowestAfterStop <= s.Offset
	if n := l.promotion; n != nil && r.damage == nil && n.Time > query.StoppedAt {
		lacked = lacked || slices.ContainsFunc(n.Held, func(h histories.Held) bool {
			return h.Node == r.node && h.Part == s.Part && h.End <= s.Offset
		})
	}
	return had, lacked
}

// wasPartitionedFromWriter reports whether a network partition separated a node from the writer,
// from the send until the writer crashed.
func (l *observedLoss) wasPartitionedFromWriter(node string) bool {
	return l.writerCrash != nil && l.Run.Timeline.Separated(l.send.Node, node, timeline.Between(l.send.Call, l.writerCrash.From))
}
