// Looks for the evidence of findings.Signature.TruncatedTail.

package hunt

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
)

// followsRevivedTail reports whether a crash brought back a truncated tail, which can explain f.
func (f *failure) followsRevivedTail(res *experiment.Result) bool {
	run := res.Recorded()
	for _, crash := range precedingFaults(res, f) {
		if crash.Traits&(histories.Crashes|histories.Restarts) == 0 {
			continue
		}
		for _, node := range crash.Nodes {
			isRevived := isReadAfter(run, truncatedTail(run, node, crash), crash.From)
			isOnReplicaOnly := f.Class == checker.ReplicaDivergence || f.Class == checker.Phantom
			reachedClients := isOnReplicaOnly || hasLedSince(run, node, f.anomaly.Part, crash.From)
			if isRevived && reachedClients && f.sparesReplicatedLog(run, node, crash) && !f.losesOnlyAcksOf(run, node, crash.From) {
				return true
			}
		}
	}
	return false
}

// sparesReplicatedLog reports whether f leaves intact what a node had replicated before a crash. A wrong truncation
// would damage that too. There is no upper bound, because a revived tail can shift all later messages.
func (f *failure) sparesReplicatedLog(run *recorded.Run, node string, crash histories.Strike) bool {
	end, isKnown := lastLogEnd(run, node, f.anomaly.Part, crash.From)
	return isKnown && (len(f.anomaly.Offsets) == 0 || slices.Min(f.anomaly.Offsets) >= end)
}

// losesOnlyAcksOf reports whether f is a loss of messages that a node acknowledged before a time (ns). That is
// due to its truncation, and not to a later crash.
func (f *failure) losesOnlyAcksOf(run *recorded.Run, node string, before int64) bool {
	isOther := func(value int64) bool {
		send := acknowledgedSend(run, value)
		return send == nil || send.Node != node || send.Return > before
	}
	return f.Class == checker.LostWrite && len(f.anomaly.Values) > 0 && !slices.ContainsFunc(f.anomaly.Values, isOther)
}

// truncatedTail returns the messages that a node had stored as the leader, whose offsets were reused, and
// that lay beyond the node's log end when it crashed. It covers all partitions, because they can share a file.
func truncatedTail(run *recorded.Run, node string, crash histories.Strike) (values map[int64]bool) {
	type position struct {
		part   int32
		offset int64
	}
	sendsAt := make(map[position]int)
	for i := range run.Sends {
		if s := &run.Sends[i]; s.Offset != histories.Unset {
			sendsAt[position{s.Part, s.Offset}]++
		}
	}
	values = make(map[int64]bool)
	for i := range run.Sends {
		s := &run.Sends[i]
		wasReplaced := s.Node == node && s.Return < crash.From && sendsAt[position{s.Part, s.Offset}] > 1
		if !wasReplaced {
			continue
		}
		if end, isKnown := lastLogEnd(run, node, s.Part, crash.From); isKnown && end <= s.Offset && hasRejoined(run, node, s.Part, s.Return, crash) {
			values[s.Value] = true
		}
	}
	return values
}

// isReadAfter reports whether a read or scan that began after a time (ns) returned one of some messages.
func isReadAfter(run *recorded.Run, values map[int64]bool, after int64) bool {
	returnsOne := func(r recorded.Read) bool {
		return r.Call > after && slices.ContainsFunc(r.Msgs, func(m histories.Message) bool { return values[m.Value] })
	}
	wasScanned := func(p *recorded.Part) bool { return slices.ContainsFunc(p.Interim, returnsOne) }
	return len(values) > 0 && (slices.ContainsFunc(run.Reads, returnsOne) || slices.ContainsFunc(run.Parts, wasScanned))
}

// hasLedSince reports whether a sample after a time (ns) names a node as the leader of a partition.
func hasLedSince(run *recorded.Run, node string, part int32, since int64) bool {
	return slices.ContainsFunc(run.Events.Observations[part], func(o histories.Observation) bool { return o.Asked > since && o.Leader == node })
}

// lastLogEnd returns the last log end offset that a node reported before a time (ns).
func lastLogEnd(run *recorded.Run, node string, part int32, before int64) (end int64, isKnown bool) {
	for _, o := range run.Events.Observations[part] {
		if log := o.Log(node); log != nil && o.Asked < before {
			end, isKnown = log.End, true
		}
	}
	return end, isKnown
}

// hasRejoined reports whether a node followed another leader between a time (ns) and its crash. It cannot
// join the ISR while it is down, so the samples of that period count too.
func hasRejoined(run *recorded.Run, node string, part int32, since int64, crash histories.Strike) bool {
	return slices.ContainsFunc(run.Events.Observations[part], func(o histories.Observation) bool {
		if o.Asked < since || o.Answered > crash.To || o.Leader == "" || o.Leader == node {
			return false
		}
		log := o.Log(node)
		hasLeaderEpoch := log != nil && log.Epoch != nil && o.Epoch != nil && *log.Epoch == *o.Epoch
		return hasLeaderEpoch || slices.Contains(o.ISR, node)
	})
}
