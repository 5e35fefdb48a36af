// Package cause derives the incidents of a checked run, and explains each in one sentence.
//
// It uses only recorded evidence: faults, client operations, and either the event logs in which
// nodes record their own actions, or periodic samples of each partition's state. That the
// configuration allows a loss is not evidence of its cause. If the evidence proves no cause, the
// result is NotKnown. Causes do not affect the verdict. A cause also has a location: where and when
// its anomalies became visible.
//
// Each internal package answers one question; README.md lists them. This one summarizes their results.
package cause

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/diagnosis"
	"github.com/assay-project/assay/checker/cause/internal/failover"
	"github.com/assay-project/assay/checker/cause/internal/grouping"
	"github.com/assay-project/assay/checker/cause/internal/onset"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/cause/internal/steps"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/internal/records/earlyack"
	"github.com/assay-project/assay/internal/records/serverlog"
)

// System describes the system under test. Every field is optional.
type System struct {
	Options  map[string]string // the effective settings
	Copies   int               // the minimum number of replicas that a full acknowledgement waits for
	Buffered bool              // see contract.Promise.Buffered
	Nodes    []string          // the brokers, which stand in for the replicas of a queue if the history names none
	Remedies contract.Remedies
	// Quote returns the line of a server's log that shows a new leader's state, or "".
	Quote func(LogSpan) string
	// Logs are the server logs. PartitionNames maps a name that appears in them to the partitions
	// that it may refer to.
	Logs           serverlog.Logs
	PartitionNames map[string][]int32
	// KnownLines has the texts that known bugs log before an anomaly of a class. Key steps prefer such a line.
	KnownLines map[checker.Class][]string
}

// LogSpan is the part of a server's log in which it became the leader of a partition.
type LogSpan struct {
	Node      string
	Part      int32
	From, To  int64 // ns since the start of the run
	Recovered bool  // the node restarted from a disk that had lost data
}

// Analysis holds the incidents of a run. The zero value has none.
type Analysis struct {
	Incidents []judge.Incident
	// Causes summarizes the same anomalies by cause, starting with the one that decides the verdict.
	// There is at least one if there is an anomaly.
	Causes []judge.Cause
	// ByEvent is the analysis from which hunts derive group IDs. It leaves out the proofs that only some
	// runs of a bug have. Early acknowledgements explain nothing else in it: each lost message has the
	// incident and the cause of the event that destroyed it. Lost register writes have no cause, nor has what a
	// takeover did to a queue, and stale reads have one only from event logs. It is nil if the run has none of these.
	ByEvent *Analysis

	diagnoses []grouping.Member          // in the order of checker.Report.All
	messages  map[int64]*grouping.Member // by value; see grouping.Grouping.Messages
}

// Analyze derives the incidents of a run. j must come from judge.Judge, and run must include its
// node events. If ctx ends first, the incidents are marked as unanalyzed.
func Analyze(ctx context.Context, run *recorded.Run, j *judge.Judgement, system System) (result Analysis) {
	if len(j.Anomalies) == 0 {
		return Analysis{}
	}
	defer func() {
		if p := recover(); p != nil { // a panic here must not lose the verdict
			result = unanalyzed(j, fmt.Sprint("the search for the cause crashed: ", p))
		}
	}()
	forIDs := newAnalyzer(ctx, run, j, system)
	forIDs.ForGroupIDs = true
	result = forIDs.analyze()
	if !forIDs.OmittedProofs {
		return result
	}
	complete := newAnalyzer(ctx, run, j, system)
	full := complete.analyze()
	if complete.GaveUp {
		return result
	}
	full.ByEvent = cmp.Or(result.ByEvent, new(result))
	return full
}

func newAnalyzer(ctx context.Context, run *recorded.Run, j *judge.Judgement, system System) *analyzer {
	failovers := failover.NewFinder(records.NewIndex(ctx, run, j, system.Logs, system.PartitionNames))
	failovers.Buffered, failovers.Brokers = system.Buffered, system.Nodes
	onsets := onset.NewFinder(failovers)
	return &analyzer{failovers.Index, system, failovers, onsets, steps.NewSource(onsets)}
}

func (an *analyzer) analyze() (result Analysis) {
	config := diagnosis.Configuration{Options: an.system.Options, Copies: an.system.Copies, Remedies: an.system.Remedies}
	if diagnoses := diagnosis.Of(an.onsets, config); !an.GaveUp {
		all := grouping.NewMembers(an.Judgement, diagnoses)
		g := grouping.Of(all, an.onsets)
		early := g.LinkEarlyAcks(all)
		result = Analysis{Incidents: an.describeIncidents(g), diagnoses: all, messages: g.Messages}
		result.Causes = an.summarizeByCause(all, false)
		if early != nil && !an.OutOfTime() {
			result.ByEvent = &Analysis{Incidents: result.Incidents, Causes: result.Causes, diagnoses: slices.Clone(all)}
			early.Regroup()
			result.Incidents = an.describeIncidents(g)
			result.Causes = an.summarizeByCause(all, true)
		}
	}
	if an.GaveUp {
		return unanalyzed(an.Judgement, "the time limit (--check-timeout) ended the search for the cause")
	}
	return result
}

// IncidentOf returns the number of the incident that has the i-th anomaly of checker.Report.All, and
// whether the incident is named after that anomaly.
func (a *Analysis) IncidentOf(i int) (number int, namesIt bool) {
	d := &a.diagnoses[i]
	return d.Incident.Number, d.Incident.Namesake.Anomaly == d.Anomaly
}

// EarlyAckOf says whether the i-th anomaly of checker.Report.All is an early-ack, or was caused by one.
func (a *Analysis) EarlyAckOf(i int) earlyack.Link { return a.diagnoses[i].Early }

// CauseOf returns the name of the cause of the i-th anomaly of checker.Report.All, or NotKnown.
func (a *Analysis) CauseOf(i int) string {
	if a.Incidents[0].Unanalyzed {
		return NotKnown
	}
	return cmp.Or(a.diagnoses[i].Cause, NotKnown)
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
	if d.IsExplained() {
		own = accountCause([]*grouping.Member{d}, anomaliesOf(d.Class, 1))
		own.Text += "."
	}
	return d.Incident.Number, own
}

// analyzer combines the parts of the analysis of one run, and summarizes their results.
type analyzer struct {
	*records.Index
	system    System
	failovers *failover.Finder
	onsets    *onset.Finder
	timelines *steps.Source
}
