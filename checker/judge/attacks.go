package judge

// This file decides whether a fault attacked a promise: whether it could have turned a broken promise
// into a violation.

import (
	"cmp"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/contract"
	logs "github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// atRiskFor is how long (ns) after its request a write is at risk. After that, background flushes and
// replication hide an early acknowledgement.
const atRiskFor = int64(time.Second)

// maxReadTime exceeds the timeout (ns) of a read.
const maxReadTime = int64(10 * time.Second)

// attacks relates the faults of a run to its writes.
type attacks struct {
	*runFacts
	members    []string // of every replication group that the history does not describe
	copies     int
	acked      contract.Durability
	unverified bool // see Input.UnverifiedFaults
	// The operations of the run are collected on demand.
	writes         []writeAttempt // in order of invocation
	reads, commits []request      // in order of completion
}

// request is a completed operation. Its times are in ns.
type request struct {
	call, done   int64
	part         int32
	key          int64
	node         string
	ok           bool
	readsAllKeys bool
}

// writeAttempt is a write that requested the configured acknowledgement. Its times are in ns.
type writeAttempt struct {
	call, value int64
	key         int64
	done        int64 // histories.Never if it did not complete
	ackedAt     int64 // histories.Never if it was not acknowledged
	part        int32
	node        string // empty if it is unknown
}

// attack is a fault that had its effect, and a write that was invoked shortly before it or during it.
type attack struct {
	*attacks
	fault *histories.Strike
	write writeAttempt
	group []string // the members of the write's replication group

	leaders map[int32]string // caches leaderBefore for the fault
}

// include reports whether any attack of the run passes a test.
func (as *attacks) include(test func(*attack) bool) bool {
	groups := as.run.Events.Groups()
	for fault := range as.run.Timeline.All(timeline.Ever(), (*histories.Strike).Felt) {
		a := &attack{attacks: as, fault: fault, leaders: make(map[int32]string)}
		for _, w := range as.writesBetween(fault.From-atRiskFor, fault.To) {
			a.write, a.group = w, groups[histories.GroupOf(w.part, len(groups))]
			if a.group == nil {
				a.group = as.members
			}
			if test(a) {
				return true
			}
		}
	}
	return false
}

func (as *attacks) writesBetween(from, to int64) []writeAttempt {
	if as.writes == nil {
		as.collectOps()
	}
	return intervals.Within(as.writes, intervals.Between(from, to), func(w writeAttempt) int64 { return w.call })
}

func (as *attacks) collectOps() {
	as.writes = []writeAttempt{}
	for invoke, done := range as.run.Whole().Walk() {
		op := cmp.Or(done, invoke)
		r := request{call: invoke.Time, done: op.Time, part: op.Part, key: invoke.Key, node: cmp.Or(invoke.Node, op.Node), ok: op.Type == histories.OK}
		switch invoke.F {
		case histories.Poll, histories.Get:
			r.readsAllKeys = invoke.F == histories.Poll
			as.reads = append(as.reads, r)
		case histories.Commit, histories.CommitTxn:
			as.commits = append(as.commits, r)
		}
		isWrite := invoke.F == histories.Send || losses.IsWrite(invoke)
		if !isWrite || contract.AckOf(invoke.Acks) != contract.AckFull {
			continue
		}
		w := writeAttempt{call: invoke.Time, value: invoke.Value, key: invoke.Key, done: histories.Never, ackedAt: histories.Never, part: op.Part, node: op.Node}
		if len(op.Msgs) > 0 {
			w.value = op.Msgs[0].Value
		}
		if done != nil {
			w.done = done.Time
		}
		if op.Type == histories.OK {
			w.ackedAt = op.Time
		}
		as.writes = append(as.writes, w)
	}
	slices.SortStableFunc(as.writes, func(a, b writeAttempt) int { return cmp.Compare(a.call, b.call) })
	for _, requests := range [][]request{as.reads, as.commits} {
		slices.SortStableFunc(requests, func(a, b request) int { return cmp.Compare(a.done, b.done) })
	}
}

// completedBetween returns the requests that completed in a period.
func completedBetween(all []request, from, to int64) []request {
	return intervals.Within(all, intervals.Between(from, to), func(r request) int64 { return r.done })
}

// testsFsync requires that no replica kept its page cache. A sync of the message's bytes is not enough, because
// recovery may also need a commit record, an index or the file's name.
func (a *attack) testsFsync() bool { return a.hitsEveryReplica(dropsCache) }

// testsGroupCommit requires a power loss during slow syncs, and a write that arrived while another awaited one.
func (a *attack) testsGroupCommit() bool {
	cannotOverlap := slices.ContainsFunc(a.run.Events.Notes, func(n histories.Noted) bool { return n.Note == histories.NoteNoSyncOverlap })
	delaysDisk := timeline.With(histories.DelaysDisk)
	if cannotOverlap || !a.testsFsync() || a.countSpared(a.group, a.write.call, delaysDisk) > 0 {
		return false
	}
	return slices.ContainsFunc(a.writesBetween(a.write.call-atRiskFor, a.write.call-1), func(earlier writeAttempt) bool {
		return earlier.done > a.write.call
	})
}

// testsFailedSync requires a write while too few disks could sync it, and a later power loss of all replicas.
func (a *attack) testsFailedSync() bool {
	failsSyncs := timeline.With(histories.FailsSyncs)
	if !failsSyncs(a.fault) || a.countSpared(a.group, a.write.call, failsSyncs) >= max(1, a.acked.Synced) {
		return false
	}
	return a.run.Timeline.Any(timeline.Between(a.fault.To, histories.Never), dropsCache, func(s *histories.Strike) bool {
		return a.countSpared(a.group, s.From, dropsCache) == 0
	})
}

func dropsCache(s *histories.Strike) bool {
	return s.Harm == histories.HarmUnsynced || s.Harm == histories.HarmDisk
}

func (a *attack) testsWrite() bool { return a.hitsEveryReplica(crashes) }

// testsReplication requires that the leader lost its copy, or got a write that it could not replicate.
func (a *attack) testsReplication() bool {
	if a.fault.Harm == histories.HarmDisk && a.hitsLeader() && a.followsProtectedAck() {
		return true
	}
	if a.unverified || a.copies < 2 { // isolation then proves nothing, but a failover loses what was not replicated
		return a.fault.Has(histories.CutsNetwork) && a.replacedLeader()
	}
	return a.fault.Apart != nil && slices.ContainsFunc(a.group, func(node string) bool {
		mayHaveReceived := a.write.node == "" || a.write.node == node
		return mayHaveReceived && a.lacksQuorum(node) && a.wasLeader(node)
	})
}

func (a *attack) testsCrash() bool {
	return crashes(a.fault) && a.hitsLeader() && a.followsProtectedAck()
}

func (a *attack) testsShutdown() bool {
	return a.hitsEveryReplica(timeline.With(histories.StopsCleanly))
}

// testsRestart requires a power loss while clients wrote.
func (a *attack) testsRestart() bool { return a.fault.Harm == histories.HarmUnsynced }

// testsCommits requires that a coordinator crashed just after a commit. The disks cannot recognize
// commits, so a promise to sync them needs a power loss of every replica.
func (a *attack) testsCommits() bool {
	sparesACache := !dropsCache(a.fault) || a.countSpared(a.group, a.fault.From, dropsCache) > 0
	if !crashes(a.fault) || a.acked.Synced > 0 && sparesACache {
		return false
	}
	hitsAll := a.countSpared(a.group, a.fault.From, crashes) == 0
	return slices.ContainsFunc(completedBetween(a.commits, a.fault.From-atRiskFor, a.fault.From), func(commit request) bool {
		return commit.ok && (hitsAll || slices.Contains(a.fault.Nodes, commit.node))
	})
}

// testsFreshReads requires that the replaced leader was asked for a write that its successor had acknowledged.
func (a *attack) testsFreshReads() bool {
	if !a.fault.Has(histories.CutsNetwork|histories.Freezes) || !a.replacedLeader() {
		return false
	}
	return slices.ContainsFunc(completedBetween(a.reads, a.write.ackedAt, a.write.ackedAt+maxReadTime), func(read request) bool {
		asksForWrite := read.part == a.write.part && (read.readsAllKeys || read.key == a.write.key)
		isInTime := a.write.ackedAt <= read.call && read.call < min(a.fault.To, a.write.ackedAt+atRiskFor)
		return asksForWrite && isInTime && slices.Contains(a.fault.Nodes, read.node) && a.wasLeader(read.node)
	})
}

// testsSnapshots requires that a node crashed after it had taken a snapshot.
func (a *attack) testsSnapshots() bool {
	precedesFault := func(n histories.Noted) bool {
		succeeded := n.Note == histories.NoteSnapshot && n.Err == ""
		return succeeded && n.Time < a.fault.From && slices.Contains(a.fault.Nodes, n.Node())
	}
	return crashes(a.fault) && slices.ContainsFunc(a.run.Events.Notes, precedesFault) && a.followsProtectedAck()
}

func crashes(s *histories.Strike) bool {
	return s.Has(histories.Crashes) && !s.Has(histories.StopsCleanly)
}

// followsProtectedAck reports whether the write was acknowledged before the fault, and had to survive.
func (a *attack) followsProtectedAck() bool {
	w := &a.write
	if w.ackedAt > a.fault.From {
		return false
	}
	c := contract.Case{Began: w.call, Acked: w.ackedAt, Seen: a.writes[len(a.writes)-1].call, Ack: contract.AckFull}
	send := a.run.SendOf(w.value)
	if send >= 0 {
		c = a.lossCase(&a.run.Sends[send])
	}
	return a.losses.Protected(send, c)
}

// hitsEveryReplica reports whether faults of one kind left no replica to restore an acknowledged write.
func (a *attack) hitsEveryReplica(kind timeline.Filter) bool {
	return kind(a.fault) && a.countSpared(a.group, a.fault.From, kind) == 0 && a.followsProtectedAck()
}

// countSpared counts the nodes that had no effective fault of a kind at a time.
func (a *attack) countSpared(nodes []string, at int64, kind timeline.Filter) (spared int) {
	for _, node := range nodes {
		if !a.run.Timeline.Any(timeline.At(at), kind, timeline.On(node), (*histories.Strike).Felt) {
			spared++
		}
	}
	return spared
}

// lacksQuorum reports whether a node was running, but reached too few members to acknowledge the write.
func (a *attack) lacksQuorum(node string) bool {
	now, reachable := timeline.At(a.write.call), 0
	for _, member := range a.group {
		if member == node || !a.run.Timeline.Separated(node, member, now) {
			reachable++
		}
	}
	const stops = histories.Crashes | histories.StopsCleanly | histories.Freezes
	return reachable < a.copies && !a.run.Timeline.Any(now, timeline.On(node), timeline.With(stops))
}

// replacedLeader reports whether the fault hit the leader, and another node acknowledged the write meanwhile.
// A partial network partition does not count, because the old leader may hear of its successor.
func (a *attack) replacedLeader() bool {
	from, to := a.fault.From, a.fault.To
	if apart := a.fault.Apart; apart != nil {
		from, to = apart.From, apart.To
	}
	during := from < a.write.call && a.write.ackedAt < to
	return during && a.fault.Links == nil && !slices.Contains(a.fault.Nodes, a.write.node) && a.hitsLeader()
}

func (a *attack) hitsLeader() bool { return slices.ContainsFunc(a.fault.Nodes, a.wasLeader) }

// wasLeader reports whether a node led the write's partition when the fault began. If the history does
// not name that leader, the fault's role or its effect decides.
func (a *attack) wasLeader(node string) bool {
	leader, cached := a.leaders[a.write.part]
	if !cached {
		leader = a.leaderBefore(a.write.part, a.fault.From)
		a.leaders[a.write.part] = leader
	}
	if leader != "" {
		return node == leader
	}
	hitsAll := !slices.ContainsFunc(a.group, func(node string) bool { return !slices.Contains(a.fault.Nodes, node) })
	includesLeader := hitsAll || a.fault.Has(histories.TargetsLeader) || a.stoppedOtherNodes()
	return includesLeader && slices.Contains(a.fault.Nodes, node) && slices.Contains(a.group, node)
}

// stoppedOtherNodes reports whether the other nodes acknowledged no write just after a minority was cut
// off or paused, as during an election. They would have continued without a follower.
func (a *attack) stoppedOtherNodes() bool {
	const minElectionTime = int64(300 * time.Millisecond)
	isolates := a.fault.Apart != nil && a.fault.Has(histories.CutsNetwork|histories.Freezes)
	leavesMajority := 2*len(a.fault.Nodes) < len(a.group)
	if !isolates || !leavesMajority {
		return false
	}
	until := a.fault.Apart.From + minElectionTime
	writes := a.writesBetween(a.fault.Apart.From, until)
	return len(writes) > 0 && !slices.ContainsFunc(writes, func(w writeAttempt) bool {
		return w.ackedAt < until && !slices.Contains(a.fault.Nodes, w.node)
	})
}

// leaderBefore returns the last sampled leader of a partition, or else the only node that had recently
// acknowledged its writes, or "".
func (as *attacks) leaderBefore(part int32, at int64) (leader string) {
	if samples := logs.Of(as.run, part).SamplesBefore(at + 1); len(samples) > 0 && samples[len(samples)-1].Leader != "" {
		return samples[len(samples)-1].Leader
	}
	for _, w := range as.writesBetween(at-atRiskFor, at) {
		if w.part != part || w.ackedAt > at {
			continue
		}
		if leader != "" && w.node != leader { // followers may forward writes
			return ""
		}
		leader = w.node
	}
	return leader
}
