package cause

import (
	"slices"

	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// This file narrows down, without event logs, what became of a lost message on each replica.

// outcome is what became of a message on one replica before the next leader took over.
type outcome uint8

const (
	neverHad  outcome = iota
	kept              // it still had the message
	dropped           // it lost the message with its unflushed data
	destroyed         // it lost the message in a way that no flush prevents
)

// replica has the outcomes that the evidence leaves possible on one node.
type replica struct {
	node     string
	possible []outcome
	lacked   bool              // evidence shows that the message never reached it
	damage   *histories.Strike // the first fault that can have destroyed its copy, or nil
}

func (r *replica) exclude(o outcome) {
	r.possible = slices.DeleteFunc(r.possible, func(p outcome) bool { return p == o })
}

func (l *observedLoss) replicaOf(node string) replica {
	r := replica{node: node, possible: []outcome{neverHad, kept}}
	for k := range l.run.Timeline.All(l.window(), timeline.On(node), startedSince(l.send)) {
		effect, certain := l.effectOf(k, node)
		if effect == kept {
			continue
		}
		if r.damage == nil {
			r.damage = k
		}
		if !slices.Contains(r.possible, effect) {
			r.possible = append(r.possible, effect)
		}
		if certain {
			r.exclude(kept)
			break
		}
	}
	switch had, lacked := l.sampledOn(&r); {
	case had || node == l.send.Node:
		r.exclude(neverHad)
	case lacked || l.unreachable(node):
		r.possible, r.lacked = []outcome{neverHad}, true
	case l.waitedFor(node):
		r.exclude(neverHad)
	}
	if node == l.end.leader {
		r.exclude(kept)
	}
	return r
}

// waitedFor reports whether the acknowledgement waited for the whole ISR, with a node in it.
func (l *observedLoss) waitedFor(node string) bool {
	before, after := l.view.isrAround(l.send.Node, l.send.Return)
	return !l.quorum && l.send.Full() && l.ackSetting() == "" && slices.Contains(before, node) && slices.Contains(after, node)
}

// effectOf returns what a fault can have done to a node's copy, and whether it certainly did.
func (l *observedLoss) effectOf(k *histories.Strike, node string) (_ outcome, certain bool) {
	switch {
	case opaque(k):
		return kept, false
	case !destructive(k):
		if l.system.Remedies.InMemory && k.Has(histories.Crashes|histories.Restarts) {
			return dropped, true
		}
		return kept, false
	case k.Harm == histories.HarmWrites:
		return dropped, false
	case k.Harm != histories.HarmUnsynced:
		return destroyed, k.Harm == histories.HarmDisk
	case l.system.Remedies.InMemory:
		return dropped, true
	}
	if files, measured := k.Dropped.Of(node, l.send.Part); measured && len(files) == 0 || l.flushedBefore(k, node) {
		return kept, false
	}
	return dropped, l.droppedTail(k, node, true)
}

// opaque reports whether a fault has unknown effects, like an outage that assay only witnessed.
func opaque(k *histories.Strike) bool {
	return destructive(k) && k.Has(histories.Unclassified)
}

func (l *observedLoss) flushedBefore(k *histories.Strike, node string) bool {
	return slices.ContainsFunc(k.Held, func(h histories.Held) bool {
		return h.Node == node && h.Part == l.send.Part && h.Flushed > l.send.Offset
	})
}

// droppedTail reports whether a node lost at least as many bytes as the message and those after it
// take. With exclusive, only files that hold nothing but its partition count.
func (l *observedLoss) droppedTail(k *histories.Strike, node string, exclusive bool) bool {
	files, _ := k.Dropped.Of(node, l.send.Part)
	var bytes int64
	for _, f := range files {
		if !exclusive || len(f.Parts) == 1 {
			bytes += f.Bytes
		}
	}
	for _, a := range slices.Backward(l.view.acksUntil(l.send.Node, max(k.From, l.send.Return))) {
		if bytes <= 0 || a.Return < l.send.Return {
			break
		}
		bytes -= l.run.Op(a.Invoke).Bytes
	}
	return bytes > 0
}

// sampledOn reports whether a replica was seen with the message, and whether it was seen without it
// when the writer had stopped. Samples count until the replica is damaged or follows another leader.
func (l *observedLoss) sampledOn(r *replica) (had, lacked bool) {
	s, until := l.send, l.end.from
	if r.damage != nil {
		until = min(until, r.damage.From)
	}
	if l.stop != nil && l.end.leader == s.Node { // its followers may truncate as soon as it is back
		until = min(until, l.stop.To)
	}
	see := func(at, end int64) {
		had = had || end > s.Offset
		lacked = lacked || end <= s.Offset && l.stop != nil && at > l.stop.From
	}
	for _, o := range l.view.samplesFrom(s.Return) {
		if o.Answered >= until || o.Leader != "" && o.Leader != s.Node {
			break
		}
		if log := o.Log(r.node); log != nil && o.Asked >= s.Return && (!log.AtLeast || log.End > s.Offset) {
			see(o.Asked, log.End)
		}
	}
	if n := l.promotion; n != nil && r.damage == nil {
		for _, h := range n.Held {
			if h.Node == r.node && h.Part == s.Part && h.End <= s.Offset {
				see(n.Time, h.End)
			}
		}
	}
	return had, lacked
}

// unreachable reports whether a node was cut off from the writer for as long as that had the message.
func (l *observedLoss) unreachable(node string) bool {
	return l.stop != nil && l.run.Timeline.Separated(l.send.Node, node, timeline.Between(l.send.Call, l.stop.From))
}

// samplesFrom returns the observations that were answered at a time or later.
func (v *partitionView) samplesFrom(at int64) []histories.Observation {
	i, _ := slices.BinarySearchFunc(v.samples, at, func(o histories.Observation, t int64) int { return int(o.Answered - t) })
	return v.samples[i:]
}

// isrAround returns the last ISR that a leader was seen with before a time, and the first one after
// it in the same term. Each is nil if it was not observed.
func (v *partitionView) isrAround(leader string, at int64) (before, after []string) {
	var epoch *int64
	later := v.samplesFrom(at)
	for _, o := range slices.Backward(v.samples[:len(v.samples)-len(later)]) {
		if o.Leader == leader && o.ISR != nil {
			before, epoch = o.ISR, o.Epoch
			break
		}
	}
	if len(later) > 0 && later[0].Leader == leader && (epoch == nil || later[0].Epoch == nil || *later[0].Epoch == *epoch) {
		after = later[0].ISR
	}
	return before, after
}
