// This file builds the timeline of an anomaly's subject over the whole run. Locations and reports
// show parts of it. timeline_clients.go, timeline_cluster.go and timeline_replicas.go have its sources.

package cause

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

const (
	// maxSteps limits a timeline. It omits the steps that are furthest from a decisive one.
	maxSteps = 60
	// maxDecisiveSteps is the number of steps that fit on the first screen of a report.
	maxDecisiveSteps = 10
)

// Timeline lists what a run recorded about the offset, key or transaction that an anomaly affects,
// and about its replicas. It holds observations: an earlier step need not be a cause.
type Timeline struct {
	Subject string // such as "offset 18 of partition 3"
	Steps   []Step // in order of time
	Omitted int    // the number of further steps
}

// Step is one observation in a timeline. Its text comes from the run, and is not sanitized.
type Step struct {
	At   int64 // ns since the start of the run; for an operation, the time of its response
	Kind StepKind
	Node string // may be empty
	Text string
	Op   int64 // for StepRequest, the index of the operation in the history
	// Decisive marks the few steps that a reader should see first.
	Decisive bool
	// Witness marks an operation that proves the anomaly.
	Witness bool
	// LastIntact and FirstWrong mark the evidence on either side of the failure.
	LastIntact, FirstWrong bool
}

// StepKind is the source of a Step.
type StepKind string

// The sources of steps.
const (
	StepFault   StepKind = "fault"
	StepLeader  StepKind = "leader" // a change of the leader, the ISR or the assignment
	StepRequest StepKind = "op"     // a whole operation of a client
	StepSeen    StepKind = "seen"   // what a response or a sample showed of the subject
	StepEvent   StepKind = "event"  // from a node's event log
	StepDisk    StepKind = "disk"   // from the disk trace
	StepLog     StepKind = "log"    // from a server's log
)

// Timelines builds the timelines of one run. It is safe for concurrent use.
type Timelines struct {
	mu sync.Mutex // guards the indexes that the analyzer builds on demand
	an *analyzer
}

// NewTimelines indexes a run, which should include its node events, and its anomalies. It uses only the logs
// and the partition names of system.
func NewTimelines(run *recorded.Run, anomalies []checker.Anomaly, system System) *Timelines {
	var j judge.Judgement
	j.Report.Results = []checker.Named{{Result: checker.Result{Anomalies: anomalies}}}
	an := newAnalyzer(context.Background(), run, &j, system)
	an.buildIndexes()
	return &Timelines{an: an}
}

// Of returns the timeline of an anomaly. c is the cause that describes this anomaly, or nil. If it
// has a location, the timeline has the same evidence on either side of the failure.
func (t *Timelines) Of(a *checker.Anomaly, c *judge.Cause) (timeline Timeline) {
	t.mu.Lock()
	defer t.mu.Unlock()
	defer func() {
		if p := recover(); p != nil { // a panic here must not lose the report
			timeline = Timeline{Subject: fmt.Sprint("the anomaly, which could not be built: ", p)}
		}
	}()
	c = cmp.Or(c, &judge.Cause{Name: NotKnown})
	t.an.byRetention[a] = c.Name == RemovedByRetention
	o := cmp.Or(t.an.findOnset(a), &onset{part: a.Part})
	if c.Location != nil {
		o = o.withBoundsOf(c.Location)
	}
	b := t.an.buildTimeline(a, o, c)
	b.addRequests()
	b.addLinesNamingSubject()
	return b.export()
}

// relevance ranks the steps.
type relevance uint8

const (
	background relevance = iota // the first to be omitted
	nearby                      // close to the onset
	decisive                    // on the first screen of a report
)

// step is a Step during the search.
type step struct {
	sighting
	kind                   StepKind
	relevance              relevance
	change                 change
	witness                bool
	duringOnset            bool // a location lists it among its events
	ofOnset                bool // the search for the onset found it
	lastIntact, firstWrong bool
}

// change is what a step shows of a replica.
type change uint8

const (
	noChange change = iota
	newTerm
	truncation
	recovery
)

// timelineBuilder collects the steps of one timeline.
type timelineBuilder struct {
	*analyzer
	anomaly  *checker.Anomaly
	onset    *onset
	subject  subject
	affected []string // the nodes that were seen to be wrong, and the writer
	faults   []int    // see judge.Location.Faults
	from     int64    // the start of the first of those faults, or of the onset, in ns
	steps    []step
}

// buildTimeline collects all steps, except those that cost a pass over the history or the logs.
func (an *analyzer) buildTimeline(a *checker.Anomaly, o *onset, c *judge.Cause) *timelineBuilder {
	b := &timelineBuilder{analyzer: an, anomaly: a, onset: o, subject: an.subjectOf(a, o), from: o.lastGood.at}
	var affected citations
	affected.addNodes(append([]string{o.firstBad.node, b.subject.writer}, o.nodes...)...)
	b.affected = affected.nodes
	var cited []int
	if c.Name != NotKnown {
		cited = c.Faults
	}
	if b.faults = an.faultsBefore(o, c.Faults); len(b.faults) > 0 {
		b.from = min(b.from, an.run.Events.Strikes[b.faults[0]].From)
	}
	b.addFaults(cited)
	b.addOnset()
	b.addResponses()
	b.addWitnesses()
	b.addClusterChanges()
	b.addDiskWrites()
	b.addNodeEvents()
	b.addLogLines(c.Name == NotKnown)
	if c.Location != nil && len(an.system.Logs) == 0 {
		b.addStoredLines(c.Location.Log)
	}
	b.markChanges()
	b.limitDecisive()
	return b
}

func (b *timelineBuilder) add(s step) {
	if s.seen() {
		b.steps = append(b.steps, s)
	}
}

func (b *timelineBuilder) addOnset() {
	stepOf := func(s sighting) step {
		kind := StepSeen
		if s.op != 0 {
			kind = StepRequest
		} else if s.logged {
			kind = StepLog
		}
		return step{sighting: s, kind: kind, relevance: decisive, ofOnset: true, duringOnset: true}
	}
	intact, wrong := stepOf(b.onset.lastGood), stepOf(b.onset.firstBad)
	intact.lastIntact, wrong.firstWrong = true, true
	if intact.sighting != runStart() {
		b.add(intact)
	}
	b.add(wrong)
	for _, s := range b.onset.related {
		b.add(stepOf(s))
	}
}

// markChanges makes the terms, truncations and recoveries around the onset decisive.
func (b *timelineBuilder) markChanges() {
	b.sort()
	if !b.onset.firstBad.seen() {
		return
	}
	intact, wrong := b.onset.lastGood.at, b.onset.firstBad.at
	isTerm := func(s *step) bool { return s.change == newTerm }
	termStart := int64(0)
	if term := b.last(0, intact, isTerm); term != nil {
		termStart = term.at
	}
	markDecisive(b.first(intact, wrong, isTerm), b.last(0, wrong, isTerm))
	if b.onset.onlyCitedFaults {
		return
	}
	truncatedBy := wrong + logDelay
	if b.anomaly.Class == checker.LostWrite { // the writer truncates only when it rejoins
		truncatedBy = histories.Never
	}
	for _, node := range b.affected {
		markDecisive(
			mostDirect(b.last, termStart, intact, node, truncation),
			mostDirect(b.first, intact, truncatedBy, node, truncation),
			mostDirect(b.last, min(termStart, b.from), wrong, node, recovery))
	}
}

// stepSearch is timelineBuilder.first or timelineBuilder.last.
type stepSearch func(from, to int64, matches func(*step) bool) *step

// mostDirect returns a step that shows a change of a node between two times, or nil. Several sources may
// report one change, so it prefers the event log to the server's log, and that to a sample.
func mostDirect(find stepSearch, from, to int64, node string, c change) *step {
	for _, source := range []StepKind{StepEvent, StepLog, StepSeen} {
		if found := find(from, to, func(s *step) bool { return s.node == node && s.kind == source && s.change == c }); found != nil {
			return found
		}
	}
	return nil
}

// limitDecisive leaves at most maxDecisiveSteps decisive. After the bounds of the onset, each kind of step
// and of change gets an equal share, beginning with the steps that are nearest to the damage.
func (b *timelineBuilder) limitDecisive() {
	var candidates []*step
	room := maxDecisiveSteps
	for i := range b.steps {
		switch s := &b.steps[i]; {
		case s.lastIntact || s.firstWrong:
			room--
		case s.relevance == decisive:
			candidates = append(candidates, s)
		}
	}
	if len(candidates) <= room {
		return
	}
	distance := func(s *step) int64 {
		gap := s.shownAt() - b.onset.firstBad.shownAt()
		return max(gap, -gap)
	}
	slices.SortStableFunc(candidates, func(x, y *step) int { return cmp.Compare(distance(x), distance(y)) })
	type category struct {
		StepKind
		change
	}
	interleave(candidates, func(s *step) category { return category{s.kind, s.change} })
	for _, s := range candidates[room:] {
		s.relevance = nearby
	}
}

// interleave reorders distinct items so that their categories take turns. Each category keeps its order.
func interleave[T, C comparable](items []T, categoryOf func(T) C) {
	turn, counts := make(map[T]int), make(map[C]int)
	for _, item := range items {
		c := categoryOf(item)
		turn[item] = counts[c]
		counts[c]++
	}
	slices.SortStableFunc(items, func(x, y T) int { return turn[x] - turn[y] })
}

func markDecisive(steps ...*step) {
	for _, s := range steps {
		if s != nil {
			s.relevance = decisive
		}
	}
}

// first returns the first matching step between two times, or nil. The steps must be sorted.
func (b *timelineBuilder) first(from, to int64, matches func(*step) bool) *step {
	for i := range b.steps {
		if s := &b.steps[i]; from <= s.at && s.at <= to && matches(s) {
			return s
		}
	}
	return nil
}

// last is like first, from the other end.
func (b *timelineBuilder) last(from, to int64, matches func(*step) bool) *step {
	for i := range slices.Backward(b.steps) {
		if s := &b.steps[i]; from <= s.at && s.at <= to && matches(s) {
			return s
		}
	}
	return nil
}

// sort orders the steps by time. Of two that report one record, it keeps the one that was added first.
func (b *timelineBuilder) sort() {
	slices.SortStableFunc(b.steps, func(x, y step) int { return cmp.Compare(x.shownAt(), y.shownAt()) })
	kept, sameTime := b.steps[:0], 0
	for _, s := range b.steps {
		if sameTime < len(kept) && kept[sameTime].shownAt() != s.shownAt() {
			sameTime = len(kept)
		}
		if i := slices.IndexFunc(kept[sameTime:], s.repeats); i >= 0 {
			kept[sameTime+i].merge(&s)
		} else {
			kept = append(kept, s)
		}
	}
	b.steps = kept
}

// repeats reports whether s reports the same record as an earlier step of the same instant.
func (s *step) repeats(earlier step) bool {
	if s.node != earlier.node || s.lastIntact || s.firstWrong {
		return false
	}
	isResponse := func(s *step) bool { return s.kind == StepRequest || s.kind == StepSeen && s.change == noChange }
	areTwoOps := s.op != 0 && earlier.op != 0 && s.op != earlier.op
	isRestated := (earlier.ofOnset || s.kind == StepRequest) && isResponse(s) && isResponse(&earlier) && !areTwoOps
	return s.text == earlier.text || isRestated
}

func (s *step) merge(repeat *step) {
	s.relevance, s.witness = max(s.relevance, repeat.relevance), s.witness || repeat.witness
	s.duringOnset = s.duringOnset || repeat.duringOnset
	if repeat.change != noChange {
		s.kind, s.change = repeat.kind, repeat.change
	}
}

// export returns the timeline, shortened to maxSteps.
func (b *timelineBuilder) export() Timeline {
	b.sort()
	b.limitDecisive()
	kept := b.mostRelevant()
	t := Timeline{Subject: b.subject.name, Omitted: len(b.steps) - len(kept)}
	for _, i := range kept {
		s := &b.steps[i]
		t.Steps = append(t.Steps, Step{
			At: s.shownAt(), Kind: s.kind, Node: s.node, Text: s.export().Text, Op: s.op,
			Decisive: s.relevance == decisive, Witness: s.witness, LastIntact: s.lastIntact, FirstWrong: s.firstWrong,
		})
	}
	return t
}

// mostRelevant returns the positions of the steps to show, in order. After the decisive ones, each kind
// gets an equal share, so that a busy key does not displace the terms of its replicas.
func (b *timelineBuilder) mostRelevant() (kept []int) {
	var anchors, others []int
	for i := range b.steps {
		if b.steps[i].relevance == decisive {
			anchors = append(anchors, i)
		} else if isStartup := b.steps[i].kind == StepLog && b.steps[i].at < b.run.LoadFrom; !isStartup {
			others = append(others, i)
		}
	}
	distance := make([]int64, len(b.steps))
	for _, i := range others {
		s := &b.steps[i]
		if s.witness || s.relevance == nearby {
			continue
		}
		distance[i] = histories.Never
		for _, anchor := range anchors {
			gap := s.shownAt() - b.steps[anchor].shownAt()
			distance[i] = min(distance[i], 1+max(gap, -gap))
		}
	}
	slices.SortStableFunc(others, func(i, j int) int { return cmp.Compare(distance[i], distance[j]) })
	interleave(others, func(i int) StepKind { return b.steps[i].kind })
	room := min(len(others), max(0, maxSteps-len(anchors)))
	return sorted(append(anchors, others[:room]...))
}
