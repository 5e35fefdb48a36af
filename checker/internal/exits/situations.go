package exits

// This file derives whether a node was isolated or deposed when it chose to exit.

import (
	"maps"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// electionTime is how long after a heal a returning node may force an election, or a leader may learn of one.
const electionTime = timeline.CatchUpGrace

// maxShutdownTime is how long an orderly shutdown may take, as when it waits for its threads in turn.
const maxShutdownTime = int64(time.Minute)

// cutsLinks are the traits of the faults that keep a running node from hearing its peers.
const cutsLinks = histories.CutsNetwork | histories.DropsPackets | histories.DelaysNetwork | histories.Freezes

const stopsNode = histories.Crashes | histories.StopsCleanly | histories.Restarts | histories.RemovesMember

// Situations returns those that may have made the node exit. It is empty unless the exit was deliberate.
func (e Exit) Situations() (all []histories.Situation) {
	if !e.isDeliberate() || e.IsFailedStart() && e.failsToStartForRecovery() {
		return nil
	}
	if e.mayBeIsolated() {
		all = append(all, histories.Isolated)
	}
	if e.mayBeDeposed() {
		all = append(all, histories.Deposed)
	}
	return all
}

// IsDeclared reports whether the target declares a deliberate exit in the node's situation.
func (e Exit) IsDeclared() bool {
	return slices.ContainsFunc(e.Situations(), func(s histories.Situation) bool { return slices.Contains(e.Exit.Declared, s) })
}

// isDeliberate reports whether the process ended with an exit code, and without a panic of Go or Rust or an
// uncaught exception of Java or Python.
func (e Exit) isDeliberate() bool {
	crashed := containsAny(e.Output(), "panicked at", "rust_backtrace", "exception in thread", "traceback (most recent call last)")
	return e.Signal() == 0 && e.Exit.Panic == "" && !crashed
}

// lastMoments returns the end of the process's life, from length before it stopped working.
func (e Exit) lastMoments(length int64) timeline.Interval {
	return timeline.Between(max(e.started, e.shutdownStart()-length), e.Time)
}

// shutdownStart returns when the process was last seen working, if it may have been shutting down ever since.
// Otherwise it returns the time of the exit.
func (e Exit) shutdownStart() int64 {
	seen := int64(0)
	for _, done := range e.run.Walk() {
		if done != nil && done.Type == histories.OK && done.Node == e.Node() && done.Time <= e.Time {
			seen = max(seen, done.Time)
		}
	}
	for _, samples := range e.run.Events.Observations {
		for _, o := range samples {
			if o.Answered <= e.Time && (o.Leader == e.Node() || o.Log(e.Node()) != nil) {
				seen = max(seen, o.Answered)
			}
		}
	}
	isRecent := seen > e.started && e.Time-seen <= maxShutdownTime
	if !isRecent || nextResponse(e.run, e.Node(), seen) <= e.Time {
		return e.Time
	}
	return seen
}

// mayBeIsolated reports whether the node may have lost contact with a majority of a group, or with an auxiliary
// node. If the groups are unknown, any other node may be needed.
func (e Exit) mayBeIsolated() bool {
	during, unreachable := e.lastMoments(reactionTime), make(map[string]bool)
	for fault := range e.run.Timeline.All(during) {
		if fault.Has(histories.CutsOtherLinks) || fault.Has(cutsLinks) && slices.Contains(fault.Nodes, e.Node()) {
			return true
		}
		for _, n := range fault.Nodes {
			unreachable[n] = unreachable[n] || fault.Has(cutsLinks|stopsNode)
		}
	}
	for _, other := range Of(e.run) {
		if other.Index < e.Index && nextResponse(e.run, other.Node(), other.Time) >= during.From {
			unreachable[other.Node()] = true
		}
	}
	maps.DeleteFunc(unreachable, func(n string, isUnreachable bool) bool { return !isUnreachable || n == e.Node() })
	auxiliary := maps.Clone(unreachable)
	for _, members := range e.run.Events.Groups() {
		reachable := slices.DeleteFunc(slices.Clone(members), func(n string) bool { return unreachable[n] })
		if slices.Contains(members, e.Node()) && 2*len(reachable) <= len(members) {
			return true
		}
		maps.DeleteFunc(auxiliary, func(n string, _ bool) bool { return slices.Contains(members, n) })
	}
	return len(auxiliary) > 0
}

// mayBeDeposed reports whether the process may have led, and a fault may have caused an election.
func (e Exit) mayBeDeposed() bool {
	return e.mayHaveLed() && e.run.Timeline.Any(e.lastMoments(electionTime), func(fault *histories.Strike) bool {
		slowsNode := slices.Contains(fault.Nodes, e.Node()) && fault.Has(histories.DelaysDisk|histories.HangsDisk)
		hasEnded := fault.Healed() && fault.Heal < e.Index // a follower that is still down starts no election
		peerMayCampaign := e.affectsOthers(fault) && (hasEnded || fault.Has(histories.TargetsLeader))
		return slowsNode || peerMayCampaign || fault.Has(cutsLinks|histories.Promotes|histories.ElectsPreferred)
	})
}

// mayHaveLed reports whether a sample shows the process as a leader, or the run has no samples.
func (e Exit) mayHaveLed() bool {
	showsLeader := func(o histories.Observation) bool {
		log := o.Log(e.Node())
		leads := o.Leader == e.Node() || log != nil && log.Leads
		return leads && o.Answered >= e.started && o.Asked <= e.Time
	}
	for _, samples := range e.run.Events.Observations {
		if slices.ContainsFunc(samples, showsLeader) {
			return true
		}
	}
	return len(e.run.Events.Observations) == 0
}
