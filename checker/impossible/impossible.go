// Package impossible detects behaviour that is wrong under any configuration: a crash on a healthy
// disk, a self-contradictory response, or a response that contradicts the leader's own log. These
// anomalies have the invariant class. Event logs are not required.
//
// The definitions are in cli/explain.yaml.
package impossible

import (
	"context"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/exits"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// Checker finds impossible states. It applies to the histories of any workload.
type Checker struct {
	// AcksShown means that acknowledged messages must be visible at once: a leader's latest offset
	// must cover every message that was fully acknowledged, or that any node has served. Otherwise
	// it must cover only the messages that the leader has served itself.
	AcksShown bool
	// NeverPanics means that a panic is an anomaly even on a failing disk.
	NeverPanics bool
	// WritesEpoch means that a node never leads in a lower epoch than before, unless it lost data.
	// SyncsEpoch means that it keeps the epoch through a power loss and a failed sync too.
	WritesEpoch, SyncsEpoch bool
}

var _ checker.Checker = Checker{}

// Name implements checker.Checker.
func (Checker) Name() string { return "impossible" }

// Check reports the crashes and the impossible responses in a history.
func (c Checker) Check(_ context.Context, h histories.Reader) checker.Result {
	cs := &checkState{
		run:       recorded.Of(h),
		logStarts: make(map[replica][]reportedStart),
		maxAcked:  make(map[*recorded.Part][]int64),
	}
	cs.firstStorageError = make(map[replica]int64)
	for i := range cs.run.Events.Notes {
		switch n := &cs.run.Events.Notes[i]; n.Note {
		case histories.NotePanic:
			if !c.NeverPanics && exits.IsDiskPanic(cs.run, n) {
				continue
			}
			// The note's time is when the panic was noticed, not when it happened.
			cs.report(violation{noPanic, -1, n.Node(), 0}, []int64{n.Index}, "%s crashed with: %s", n.Node(), n.Err)
		case histories.NoteContradiction:
			cs.report(violation{consistentResponse, n.Part, n.Node(), n.Time},
				[]int64{n.Index}, "a response was inconsistent: %s", n.Err)
		}
	}
	cs.checkExits(c.NeverPanics)
	cs.checkSplitBrainsEnd()
	if c.WritesEpoch {
		cs.checkEpochsMonotonic(c.SyncsEpoch)
	}
	for inv, done := range cs.run.Walk() {
		switch {
		case done == nil, inv.IsInterimScan(): // a replica that is read directly mid-run may be catching up
		case inv.F == histories.Retry && done.ErrorCode() != histories.CodeContradiction:
			cs.checkRetry(inv, done)
		case done.Type == histories.OK:
			cs.checkLogStartMonotonic(inv, done)
			cs.checkEndOffsetFromLeader(inv, done)
		default:
			cs.checkError(inv, done)
		}
	}
	cs.logs, cs.maxAcked = nil, nil // they are large in a long run
	for _, p := range cs.run.Parts {
		cs.checkLatestOffsets(p, c.AcksShown)
	}
	return cs.findings.Result()
}

// checkState is the state of one call of Check.
type checkState struct {
	run               *recorded.Run
	findings          finding.Set
	logStarts         map[replica][]reportedStart
	maxAcked          map[*recorded.Part][]int64 // cache of maxAckedOffsets
	firstStorageError map[replica]int64          // time of the first unexplained error, in ns
	logs              *eventLogs                 // cache of replayedLogs
}

// checkError checks an op that did not succeed.
func (cs *checkState) checkError(inv, done *histories.Op) {
	switch code := done.ErrorCode(); {
	case code == histories.CodeContradiction:
		cs.report(violation{consistentResponse, inv.Part, done.Node, done.Time}, []int64{inv.Index, done.Index},
			"the %s of process %d failed: %s", inv.F, inv.Process, done.Err)
	case code == histories.CodePastEnd && inv.F == histories.Poll:
		cs.checkOffsetOutOfRange(inv, done)
	case code == histories.CodeStorageError:
		cs.checkStorageError(inv, done)
	case code != histories.CodeOutOfOrderSequence || inv.F != histories.Send:
	case inv.Txn != 0: // sequence numbers restart with each producer epoch
	case done.Type == histories.Info:
		cs.checkRejectedRetry(cs.run.SendOf(inv.Sent()[0]))
	case done.Type == histories.Fail:
		cs.checkSequenceGap(cs.run.SendOf(inv.Sent()[0]))
	}
}

// maxLogReopenTime is how long, in ns, a log may be unavailable while it is closed or truncated.
const maxLogReopenTime = int64(300e6)

// checkStorageError reports repeated storage errors from an intact disk. Disks are known to be intact
// only in a simulation, which has complete event logs. A single error proves nothing: the request
// may have met a log that was being closed or truncated.
func (cs *checkState) checkStorageError(inv, done *histories.Op) {
	explains := func(fault *histories.Strike) bool { return explainsStorageError(fault, inv, done.Node) }
	if cs.run.CompleteNodeLog() == nil || cs.isAfterTopicDeletion(done) || cs.run.Timeline.Any(timeline.Until(done.Time), explains) {
		return
	}
	key := replica{done.Node, inv.Part}
	switch first := cs.firstStorageError[key]; {
	case first == 0 || done.Time-first > checker.Fenced:
		cs.firstStorageError[key] = done.Time
	case inv.Time > first+maxLogReopenTime:
		cs.report(violation{storageErrorJustified, inv.Part, done.Node, first}, []int64{inv.Index, done.Index},
			"%s returned repeated storage errors for partition %d, the last at %s: %s",
			recorded.OrSystem(done.Node), inv.Part, histories.Seconds(done.Time), done.Err)
		delete(cs.firstStorageError, key)
	}
}

// explainsStorageError reports whether a fault can make a node fail a request with a storage error.
func explainsStorageError(fault *histories.Strike, inv *histories.Op, node string) bool {
	switch {
	case fault.FailsReads():
		return fault.To >= inv.Time-checker.Fenced && slices.Contains(fault.Nodes, node)
	case fault.Harm == histories.HarmBits || fault.Harm == histories.HarmWrites:
		return true
	case inv.F != histories.Poll && (fault.Harm == histories.HarmDisk || fault.Has(histories.Promotes)):
		return true // a node that is told to truncate committed entries stops accepting writes
	}
	return fault.To >= inv.Time && slices.Contains(fault.Nodes, node)
}
