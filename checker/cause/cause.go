// Package cause derives the incidents of a checked run, and explains each in one sentence.
//
// It uses only recorded evidence: faults, client operations, and either the event logs in which
// nodes record their own actions, or periodic samples of each partition's state. That the
// configuration allows a loss is not evidence of its cause. If the evidence proves no cause, the
// result is NotKnown. Causes do not affect the verdict. A cause also has a location: where and when
// its anomalies became visible.
//
// The analysis has three steps:
//
//	diagnosis.go  finds the facts about each anomaly, and the event that they point to
//	grouping.go   groups the anomalies into incidents; attribution.go moves some to early acknowledgements
//	incident.go   summarizes each incident; summary.go summarizes the run by cause
//
// Only the last step has sentences written, by package wording.
package cause

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/exits"
	"github.com/assay-project/assay/checker/internal/txnlife"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/earlyack"
	"github.com/assay-project/assay/internal/serverlog"
)

// Of returns the causes of a run's anomalies, starting with the cause that decides the verdict. It
// returns at least one cause if there is an anomaly. j must come from judge.Judge, and run must
// include its node events. options are the effective settings, or nil if they are unknown. They
// only add detail to a sentence.
func Of(run *recorded.Run, j *judge.Judgement, options map[string]string) (causes []judge.Cause) {
	return Explain(run, j, System{Options: options})
}

// System describes the system under test. Every field is optional.
type System struct {
	Options  map[string]string // the effective settings
	Copies   int               // the minimum number of replicas that a full acknowledgement waits for
	Remedies contract.Remedies
	// Quote returns the line of a server's log that shows a new leader's state, or "".
	Quote func(LogSpan) string
	// Logs are the server logs. PartitionNames maps a name that appears in them to the partitions
	// that it may refer to.
	Logs           serverlog.Logs
	PartitionNames map[string][]int32
}

// LogSpan is the part of a server's log in which it became the leader of a partition.
type LogSpan struct {
	Node      string
	Part      int32
	From, To  int64 // ns since the start of the run
	Recovered bool  // the node restarted from a disk that had lost data
}

// Explain is like Of, but takes a fuller description of the system. For a run without event logs,
// it can identify more causes, and it adds remedies and server log lines.
func Explain(run *recorded.Run, j *judge.Judgement, system System) (causes []judge.Cause) {
	return Analyze(context.Background(), run, j, system).Causes
}

// Analysis holds the incidents of a run. The zero value has none.
type Analysis struct {
	Incidents []judge.Incident
	// Causes summarizes the same anomalies by cause, as Of does.
	Causes []judge.Cause
	// ByEvent is the analysis from which hunts derive group IDs. It leaves out the proofs that only some
	// runs of a bug have. Early acknowledgements explain nothing else in it: each lost message has the
	// incident and the cause of the event that destroyed it. Lost register writes have no cause, and stale
	// reads have one only from event logs. It is nil if the run has none of these.
	ByEvent *Analysis

	diagnoses []diagnosis          // in the order of checker.Report.All
	messages  map[int64]*diagnosis // by value; see grouping.messages
}

// Analyze derives the incidents of a run. Its arguments are those of Explain. If ctx ends first, the
// incidents are marked as unanalyzed.
func Analyze(ctx context.Context, run *recorded.Run, j *judge.Judgement, system System) Analysis {
	if len(j.Anomalies) == 0 {
		return Analysis{}
	}
	forIDs := newAnalyzer(ctx, run, j, system)
	forIDs.forGroupIDs = true
	result := forIDs.analyze()
	if !forIDs.omittedProofs {
		return result
	}
	complete := newAnalyzer(ctx, run, j, system)
	full := complete.analyze()
	if complete.gaveUp {
		return result
	}
	full.ByEvent = cmp.Or(result.ByEvent, &result)
	return full
}

func newAnalyzer(ctx context.Context, run *recorded.Run, j *judge.Judgement, system System) *analyzer {
	return &analyzer{ctx: ctx, run: run, judgement: j, system: system, options: system.Options}
}

func (an *analyzer) analyze() (result Analysis) {
	j := an.judgement
	all := listAnomalies(j)
	defer func() {
		if p := recover(); p != nil { // a panic here must not lose the verdict
			result = unanalyzed(j, all, fmt.Sprint("the search for the cause crashed: ", p))
		}
	}()
	an.buildIndexes()
	if an.diagnose(all) {
		g := an.group(all)
		early := g.linkEarlyAcks(all)
		result = Analysis{Incidents: g.describeIncidents(), diagnoses: all, messages: g.messages}
		result.Causes = an.summarizeByCause(all, false)
		if early != nil && !an.outOfTime() {
			result.ByEvent = &Analysis{Incidents: result.Incidents, Causes: result.Causes, diagnoses: slices.Clone(all)}
			early.regroup()
			result.Incidents = g.describeIncidents()
			result.Causes = an.summarizeByCause(all, true)
		}
	}
	if an.gaveUp {
		return unanalyzed(j, all, "the time limit (--check-timeout) ended the search for the cause")
	}
	return result
}

// buildIndexes builds the indexes that every analysis needs.
func (an *analyzer) buildIndexes() {
	run := an.run
	an.txnLifetimes, an.trace = txnlife.New(run), replay.TraceOf(run)
	an.byRetention, an.groups = foundBy(&an.judgement.Report, "retention"), run.Events.Groups()
	an.settingChanges, an.promotions = settingChanges(run.Events.Notes), promotionsOf(run.Events.Notes)
	an.attemptedFaults, an.costlyFaults = timeline.Attempts(run.Events), run.Timeline.Where(mayCostCopy)
	an.views, an.onsets = make(map[int32]*partitionView), make(map[*checker.Anomaly]*onset)
	an.reads, an.lost = make(map[int32][]*recorded.Read), make(map[int32][]*recorded.Send)
	an.stops = exits.StopsOf(run, an.system.Logs)
	an.notable, an.logIndex = make(map[string][]notableEntry), serverlog.NewIndex(an.system.Logs)
	an.finalHolders, an.deletions = make(map[int32]map[int64][]string), make(map[string]map[int32][]serverlog.Line)
}

// IncidentOf returns the number of the incident that has the i-th anomaly of checker.Report.All, and
// whether the incident is named after that anomaly.
func (a *Analysis) IncidentOf(i int) (number int, namesIt bool) {
	d := &a.diagnoses[i]
	return d.incident.number, d.incident.namesake.Anomaly == d.Anomaly
}

// EarlyAckOf says whether the i-th anomaly of checker.Report.All is an early-ack, or was caused by one.
func (a *Analysis) EarlyAckOf(i int) earlyack.Link { return a.diagnoses[i].early }

// CauseOf returns the name of the cause of the i-th anomaly of checker.Report.All, or NotKnown.
func (a *Analysis) CauseOf(i int) string {
	if a.Incidents[0].Unanalyzed {
		return NotKnown
	}
	return cmp.Or(a.diagnoses[i].name, NotKnown)
}

// OfMessage returns the number of the incident that concerns a message, or 0 if no anomaly names the
// message. If there are several, it prefers the incident that lost the message. own is the cause of
// this one message, whose times and nodes may differ from those of the incident's example. Its Text is
// empty if the evidence proves none.
func (a *Analysis) OfMessage(value int64) (number int, own judge.Cause) {
	d := a.messages[value]
	if d == nil {
		return 0, judge.Cause{}
	}
	if d.isExplained() {
		own = accountCause([]*diagnosis{d}, anomaliesOf(d.Class, 1))
		own.Text += "."
	}
	return d.incident.number, own
}

// analyzer holds the state of the analysis of one run.
type analyzer struct {
	ctx             context.Context //nolint:containedctx // an analyzer lasts for one call
	gaveUp          bool            // ctx ended, and some work was skipped
	run             *recorded.Run
	judgement       *judge.Judgement
	system          System
	options         map[string]string
	txnLifetimes    *txnlife.Index
	groups          map[int][]string // the members of each replication group
	trace           *replay.Trace    // nil without event logs
	stops           exits.Stops
	settingChanges  []histories.Noted
	promotions      []*histories.Noted
	attemptedFaults timeline.Timeline // all faults, including skipped ones
	costlyFaults    timeline.Timeline // see mayCostCopy

	// forGroupIDs restricts the analysis to what Analysis.ByEvent has. omittedProofs records that this
	// made a difference.
	forGroupIDs, omittedProofs bool

	byRetention map[*checker.Anomaly]bool // the anomalies that the retention checker found
	// toleratedLosses has the messages whose loss is not forbidden. It is nil unless an invariant was
	// violated.
	toleratedLosses map[int64]bool

	// These indexes are built on demand.
	views        map[int32]*partitionView
	reads        map[int32][]*recorded.Read
	lost         map[int32][]*recorded.Send
	writes       *writeIndex
	registers    *registerIndex
	nodeAcks     map[replicaID][]*recorded.Send // see acksBy
	onsets       map[*checker.Anomaly]*onset
	finalHolders map[int32]map[int64][]string // by partition and value: the nodes that still have a lost message
	servedAt     map[int64]int64              // see lastServed
	compacted    map[int64]*recorded.Send     // see compactedWrites
	logChanges   []histories.NodeEvent        // see replicaEvents
	notable      map[string][]notableEntry    // see notableEntriesOf
	logIndex     serverlog.Index
	deletions    map[string]map[int32][]serverlog.Line // by node and partition
}

// outOfTime reports whether the analysis must stop. Its result is then discarded.
func (an *analyzer) outOfTime() bool {
	an.gaveUp = an.gaveUp || an.ctx.Err() != nil
	return an.gaveUp
}

// mayUseProof reports whether the analysis may use a proof that group IDs must not depend on.
func (an *analyzer) mayUseProof() bool {
	an.omittedProofs = an.forGroupIDs
	return !an.forGroupIDs
}
