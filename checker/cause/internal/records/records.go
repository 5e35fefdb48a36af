// Package records answers what a run recorded about an anomaly: its witnesses, the writes and reads of its
// messages, and the faults around it. It infers nothing. The other parts of the analysis share one Index.
package records

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/internal/exits"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/serverlog"
)

// Index indexes one run for one analysis. It is not safe for concurrent use.
type Index struct {
	Run         *recorded.Run
	Judgement   *judge.Judgement
	Groups      map[int][]string // the members of each replication group
	Trace       *replay.Trace    // nil without event logs
	Stops       exits.Stops
	ByRetention map[*checker.Anomaly]bool // the anomalies that the retention checker found
	// Logs are the server logs. PartitionNames maps a name in them to the partitions that it may refer to.
	Logs           serverlog.Logs
	PartitionNames map[string][]int32

	Brokers  []string // see cause.System.Nodes
	Buffered bool     // see contract.Promise.Buffered
	// SplitBrains returns those of the run.
	SplitBrains func() []*recorded.SplitBrain

	// ForGroupIDs restricts the analysis to what cause.Analysis.ByEvent has. OmittedProofs records that this
	// made a difference.
	ForGroupIDs, OmittedProofs bool

	ctx    context.Context //nolint:containedctx // an analysis lasts for one call
	GaveUp bool            // ctx ended, and some work was skipped

	// These are built on demand.
	offline    []histories.OfflinePeriod
	deliveries *deliveryOrder
	reads      map[int32][]*recorded.Read
	writes     *writeIndex
	registers  *registerIndex
	nodeAcks   map[replicaID][]*recorded.Send // see AcksBy
	servedAt   map[int64]int64                // see LastServed
}

// NewIndex indexes a run. The analysis gives up when ctx ends.
func NewIndex(ctx context.Context, run *recorded.Run, j *judge.Judgement, logs serverlog.Logs, partitionNames map[string][]int32) *Index {
	return &Index{
		ctx: ctx, Run: run, Judgement: j, Logs: logs, PartitionNames: partitionNames,
		Groups: run.Events.Groups(), Trace: replay.TraceOf(run), Stops: exits.StopsOf(run, logs), ByRetention: foundBy(&j.Report, "retention"),
		reads: make(map[int32][]*recorded.Read), SplitBrains: sync.OnceValue(run.SplitBrains),
	}
}

// MembersOf returns the members of a partition's replication group.
func (ix *Index) MembersOf(part int32) []string {
	if len(ix.Groups) == 0 && ix.Run.IsQueue() && ix.MayUseProof() {
		return ix.Brokers
	}
	return ix.Groups[histories.GroupOf(part, len(ix.Groups))]
}

// NameOf returns "partition 3", or "the queue".
func (ix *Index) NameOf(part int32) string {
	if ix.Run.IsQueue() {
		return "the queue"
	}
	return fmt.Sprint("partition ", part)
}

// AllMembers returns a new list of the members of all replication groups, in any order.
func (ix *Index) AllMembers() []string {
	return slices.Concat(slices.Collect(maps.Values(ix.Groups))...)
}

// HasCompleteTrace reports whether the run has event logs that lack no event.
func (ix *Index) HasCompleteTrace() bool { return ix.Trace != nil && !ix.Trace.RealTime }

// OutOfTime reports whether the analysis must stop. Its result is then discarded.
func (ix *Index) OutOfTime() bool {
	ix.GaveUp = ix.GaveUp || ix.ctx.Err() != nil
	return ix.GaveUp
}

// MayUseProof reports whether the analysis may use a proof that group IDs must not depend on.
func (ix *Index) MayUseProof() bool {
	ix.OmittedProofs = ix.ForGroupIDs
	return !ix.ForGroupIDs
}

// MentionedNodes returns the cluster's nodes whose names occur in a checker's text, so that the report's
// diagram has a row for each. It does not depend on the wording.
func (ix *Index) MentionedNodes(s string) []string {
	phrase := strings.FieldsFunc(s, func(r rune) bool { return strings.ContainsRune(" ,;:'", r) })
	return slices.DeleteFunc(ix.AllMembers(), func(node string) bool { return !slices.Contains(phrase, node) })
}

// TopicGoneNote returns the history note which says that a partition's topic no longer exists. It
// returns nil if the partition exists at the end of the run.
func (ix *Index) TopicGoneNote(part int32) *histories.Noted {
	if p := ix.Run.Part(part); p == nil || !p.FinalLog.Gone {
		return nil
	}
	notes := ix.Run.Events.Notes
	for i := range slices.Backward(notes) {
		if notes[i].Note == histories.NoteTopicGone && notes[i].Part == part {
			return &notes[i]
		}
	}
	return nil
}

// TopicGoneDuring returns the note that a stall's topic was gone before the stall ended. It returns nil
// for any other anomaly.
func (ix *Index) TopicGoneDuring(a *checker.Anomaly) *histories.Noted {
	if note := ix.TopicGoneNote(a.Part); note != nil && a.Class == checker.Stall && note.Time <= ix.WitnessSpan(a).To {
		return note
	}
	return nil
}

// IsAway reports whether a node did not respond when the recovery failed.
func IsAway(events *histories.Events, node string) bool {
	return slices.ContainsFunc(events.Unwell(), func(n histories.Noted) bool { return n.Note == histories.NoteAway && n.Node() == node })
}

// foundBy returns the anomalies that one checker found.
func foundBy(report *checker.Report, name string) map[*checker.Anomaly]bool {
	found := make(map[*checker.Anomaly]bool)
	for i := range report.Results {
		if res := &report.Results[i]; res.Name == name {
			for n := range res.Result.Anomalies {
				found[&res.Result.Anomalies[n]] = true
			}
		}
	}
	return found
}

// AppendNew appends an element that a list does not have yet.
func AppendNew[T comparable](list []T, element T) []T {
	if slices.Contains(list, element) {
		return list
	}
	return append(list, element)
}

// Sorted returns a sorted copy of a list. It is never nil, so that its JSON is a list.
func Sorted[T cmp.Ordered](list []T) []T {
	list = append([]T{}, list...)
	slices.Sort(list)
	return list
}

// WitnessedOps returns the completed client operations among an anomaly's witnesses, in order.
func (ix *Index) WitnessedOps(a *checker.Anomaly) (all []*histories.Op) {
	for _, w := range slices.Compact(slices.Sorted(slices.Values(a.Witnesses))) {
		if op := ix.Run.Op(w); op != nil && op.Process != histories.NemesisProcess && op.Type != histories.Invoke {
			all = append(all, op)
		}
	}
	return all
}

// WitnessSpan returns the times of an anomaly's first and last witnesses.
func (ix *Index) WitnessSpan(a *checker.Anomaly) timeline.Interval {
	first, last := int64(histories.Never), int64(0)
	for op := range evidence.Witnesses(ix.Run, a.Witnesses) {
		first, last = min(first, op.Time), max(last, op.Time)
	}
	return timeline.Between(min(first, last), last)
}

// AckOf returns the witness that acknowledged an anomaly's first value, or nil.
func (ix *Index) AckOf(a *checker.Anomaly) *histories.Op {
	writes := []string{histories.Send, histories.Enqueue, histories.Put, histories.CAS, histories.Tombstone}
	return search.Last(ix.WitnessedOps(a), func(op *histories.Op) bool {
		return slices.Contains(writes, op.F) && op.Type == histories.OK && len(a.Values) > 0 && slices.Contains(op.Sent(), a.Values[0])
	})
}

// LastResponse returns the last successful operation of one of the given kinds among an anomaly's
// witnesses (the operations that prove it), or nil.
func (ix *Index) LastResponse(a *checker.Anomaly, opKinds ...string) *histories.Op {
	return search.Last(ix.WitnessedOps(a), func(op *histories.Op) bool { return op.Type == histories.OK && slices.Contains(opKinds, op.F) })
}

// SendOf returns the send of an anomaly's first message, or nil.
func (ix *Index) SendOf(a *checker.Anomaly) *recorded.Send {
	if len(a.Values) == 0 || ix.Run.SendOf(a.Values[0]) < 0 {
		return nil
	}
	return &ix.Run.Sends[ix.Run.SendOf(a.Values[0])]
}

// LostWriteOf returns the send of an anomaly's first message, the write that a register or a queue has lost, or nil.
func (ix *Index) LostWriteOf(a *checker.Anomaly) *recorded.Send {
	if a.Response > 0 && a.Class == checker.LostWrite && len(a.Values) > 0 {
		return ix.indexRegisters().writes[a.Values[0]]
	}
	if s := ix.EnqueueOf(a); s != nil && ix.MayUseProof() {
		return s
	}
	return ix.SendOf(a)
}

// IsEarlyRemoval reports whether an anomaly is the early confirmation of a message's removal from a queue.
func (ix *Index) IsEarlyRemoval(a *checker.Anomaly) bool {
	if !IsEarlyAck(a) {
		return false
	}
	request := ix.Run.Op(slices.Min(a.Witnesses))
	return request != nil && request.F == histories.Dequeue
}

// IsEarlyAck is false for an extension's anomaly of that class that lacks the message or its response.
func IsEarlyAck(a *checker.Anomaly) bool {
	return a.Class == checker.EarlyAck && len(a.Values) > 0 && len(a.Witnesses) > 0 && a.At > 0
}
