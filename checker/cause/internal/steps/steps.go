// Package steps answers what a run recorded about the offset, key or transaction of an anomaly, and which of those
// steps a reader should see first. Locations and reports show parts of such a timeline.
package steps

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/diagnosis"
	"github.com/assay-project/assay/checker/cause/internal/onset"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

// Source builds the timelines of one run.
type Source struct {
	*records.Index
	onsets     *onset.Finder
	logChanges []histories.NodeEvent // see replicaEvents
}

// NewSource returns the Source of the run of onsets.
func NewSource(onsets *onset.Finder) *Source {
	return &Source{Index: onsets.Index, onsets: onsets}
}

// TimelineOf returns the timeline of an anomaly, which c describes. If c has a location, the timeline has the
// same evidence on either side of the failure.
func (src *Source) TimelineOf(a *checker.Anomaly, c *judge.Cause, knownLines []string) (subject string, shown []step, omitted int) {
	src.ByRetention[a] = c.Name == diagnosis.RemovedByRetention
	o := cmp.Or(src.onsets.Find(a), &onset.Onset{Part: a.Part})
	if c.Location != nil {
		o = o.WithBoundsOf(c.Location)
	}
	b := src.buildTimeline(a, o, c)
	b.addRequests()
	b.addLinesOfInterest(knownLines)
	b.sort()
	b.limitDecisive()
	for _, i := range b.mostRelevant() {
		shown = append(shown, b.steps[i])
	}
	return b.subject.name, shown, len(b.steps) - len(shown)
}

const (
	// maxSteps limits a timeline. It omits the steps that are furthest from a decisive one.
	maxSteps = 60
	// maxDecisiveSteps is the number of steps that fit on the first screen of a report.
	maxDecisiveSteps = 10
	// minOptionalSteps is the room that the required steps always leave for the others.
	minOptionalSteps = 6
)

// stepKind is the source of a step. See cause.StepKind.
type stepKind string

const (
	faultKind   stepKind = "fault"
	leaderKind  stepKind = "leader"
	requestKind stepKind = "op"
	seenKind    stepKind = "seen"
	eventKind   stepKind = "event"
	diskKind    stepKind = "disk"
	logKind     stepKind = "log"
)

// relevance ranks the steps.
type relevance uint8

// The ranks.
const (
	background relevance = iota // the first to be omitted
	nearby                      // close to the onset
	Decisive                    // on the first screen of a report
)

// step is a Step during the search.
type step struct {
	onset.Sighting
	Kind                   stepKind
	Relevance              relevance
	change                 onset.Change
	Witness                bool
	duringOnset            bool // a location lists it among its events
	ofOnset                bool // the search for the onset found it
	isRequired             bool // it stays decisive, however many others are
	LastIntact, FirstWrong bool
}

// timelineBuilder collects the steps of one timeline.
type timelineBuilder struct {
	*Source
	anomaly  *checker.Anomaly
	onset    *onset.Onset
	subject  subject
	affected []string // the nodes that were seen to be wrong, and the writer
	faults   []int    // see judge.Location.Faults
	from     int64    // the start of the first of those faults, or of the onset, in ns
	steps    []step
}

// buildTimeline collects all steps, except those that cost a pass over the history or the logs.
func (src *Source) buildTimeline(a *checker.Anomaly, o *onset.Onset, c *judge.Cause) *timelineBuilder {
	b := &timelineBuilder{Source: src, anomaly: a, onset: o, subject: src.subjectOf(a, o), from: o.LastGood.At}
	for _, node := range append([]string{o.FirstBad.Node, b.subject.writer}, o.Nodes...) {
		if node != "" {
			b.affected = records.AppendNew(b.affected, node)
		}
	}
	var cited []int
	if c.Name != diagnosis.NotKnown {
		cited = c.Faults
	}
	if b.faults = src.faultsBefore(o, c.Faults); len(b.faults) > 0 {
		b.from = min(b.from, src.Run.Events.Strikes[b.faults[0]].From)
	}
	b.addFaults(cited)
	b.addOnset()
	b.addResponses()
	b.addWitnesses()
	b.addClusterChanges()
	b.addOfflinePeriods()
	b.addDiskWrites()
	b.addRemovals()
	b.addNodeEvents()
	b.addLoggedRemovals()
	b.addLogLines(c.Name == diagnosis.NotKnown)
	if o.FirstBad.Seen() {
		b.addRepeatedError()
	}
	if c.Location != nil && len(src.Logs) == 0 {
		b.addStoredLines(c.Location.Log)
	}
	b.markChanges()
	b.limitDecisive()
	return b
}

func (b *timelineBuilder) add(s step) {
	if s.Seen() {
		b.steps = append(b.steps, s)
	}
}

func (b *timelineBuilder) addOnset() {
	stepOf := func(s onset.Sighting) step {
		kind := seenKind
		if s.Op != 0 {
			kind = requestKind
		} else if s.Logged {
			kind = logKind
		}
		return step{Sighting: s, Kind: kind, Relevance: Decisive, ofOnset: true, duringOnset: true}
	}
	intact, wrong := stepOf(b.onset.LastGood), stepOf(b.onset.FirstBad)
	intact.LastIntact, wrong.FirstWrong = true, true
	if intact.Sighting != onset.RunStart() {
		b.add(intact)
	}
	b.add(wrong)
	for _, s := range b.onset.Related {
		b.add(stepOf(s))
	}
}

// markChanges makes the terms, truncations and recoveries around the onset decisive.
func (b *timelineBuilder) markChanges() {
	b.sort()
	if !b.onset.FirstBad.Seen() {
		return
	}
	intact, wrong := b.onset.LastGood.At, b.onset.FirstBad.At
	isTerm := func(s *step) bool { return s.change == onset.NewTerm }
	termStart := int64(0)
	if term := b.last(0, intact, isTerm); term != nil {
		termStart = term.At
	}
	markDecisive(b.first(intact, wrong, isTerm), b.last(0, wrong, isTerm))
	if b.onset.OnlyCitedFaults {
		return
	}
	truncatedBy := wrong + onset.LogDelay
	if b.anomaly.Class == checker.LostWrite { // the writer truncates only when it rejoins
		truncatedBy = histories.Never
	}
	for _, node := range b.affected {
		markDecisive(
			mostDirect(b.last, termStart, intact, node, onset.Truncation),
			mostDirect(b.first, intact, truncatedBy, node, onset.Truncation),
			mostDirect(b.last, min(termStart, b.from), wrong, node, onset.Recovery))
	}
}

// stepSearch is timelineBuilder.first or timelineBuilder.last.
type stepSearch func(from, to int64, matches func(*step) bool) *step

// mostDirect returns a step that shows a change of a node between two times, or nil. Several sources may
// report one change, so it prefers the event log to the server's log, and that to a sample.
func mostDirect(find stepSearch, from, to int64, node string, c onset.Change) *step {
	for _, source := range []stepKind{eventKind, logKind, seenKind} {
		if found := find(from, to, func(s *step) bool { return s.Node == node && s.Kind == source && s.change == c }); found != nil {
			return found
		}
	}
	return nil
}

// limitDecisive leaves about maxDecisiveSteps decisive. After the bounds of the onset and the required
// steps, each kind of step and of change gets an equal share, beginning with those nearest to the damage.
func (b *timelineBuilder) limitDecisive() {
	var candidates []*step
	room := maxDecisiveSteps
	for i := range b.steps {
		switch s := &b.steps[i]; {
		case s.LastIntact || s.FirstWrong || s.isRequired:
			room--
		case s.Relevance == Decisive:
			candidates = append(candidates, s)
		}
	}
	room = max(room, minOptionalSteps)
	if len(candidates) <= room {
		return
	}
	distance := func(s *step) int64 {
		gap := s.ShownAt() - b.onset.FirstBad.ShownAt()
		return max(gap, -gap)
	}
	slices.SortStableFunc(candidates, func(x, y *step) int { return cmp.Compare(distance(x), distance(y)) })
	type category struct {
		stepKind
		onset.Change
	}
	interleave(candidates, func(s *step) category { return category{s.Kind, s.change} })
	for _, s := range candidates[room:] {
		s.Relevance = nearby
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
			s.Relevance = Decisive
		}
	}
}

// first returns the first matching step between two times, or nil. The steps must be sorted.
func (b *timelineBuilder) first(from, to int64, matches func(*step) bool) *step {
	for i := range b.steps {
		if s := &b.steps[i]; from <= s.At && s.At <= to && matches(s) {
			return s
		}
	}
	return nil
}

// last is like first, from the other end.
func (b *timelineBuilder) last(from, to int64, matches func(*step) bool) *step {
	for i := range slices.Backward(b.steps) {
		if s := &b.steps[i]; from <= s.At && s.At <= to && matches(s) {
			return s
		}
	}
	return nil
}

// sort orders the steps by time. Of two that report one record, it keeps the one that was added first.
func (b *timelineBuilder) sort() {
	slices.SortStableFunc(b.steps, func(x, y step) int { return cmp.Compare(x.ShownAt(), y.ShownAt()) })
	kept, sameTime := b.steps[:0], 0
	for _, s := range b.steps {
		if sameTime < len(kept) && kept[sameTime].ShownAt() != s.ShownAt() {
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
	if s.Node != earlier.Node || s.LastIntact || s.FirstWrong {
		return false
	}
	isResponse := func(s *step) bool { return s.Kind == requestKind || s.Kind == seenKind && s.change == onset.NoChange }
	areTwoOps := s.Op != 0 && earlier.Op != 0 && s.Op != earlier.Op
	isRestated := (earlier.ofOnset || s.Kind == requestKind) && isResponse(s) && isResponse(&earlier) && !areTwoOps
	return s.Text == earlier.Text || isRestated
}

func (s *step) merge(repeat *step) {
	s.Relevance, s.Witness = max(s.Relevance, repeat.Relevance), s.Witness || repeat.Witness
	s.duringOnset, s.isRequired = s.duringOnset || repeat.duringOnset, s.isRequired || repeat.isRequired
	s.Count = max(s.Count, repeat.Count)
	if repeat.change != onset.NoChange {
		s.Kind, s.change = repeat.Kind, repeat.change
	}
}

// mostRelevant returns the positions of the steps to show, in order. After the decisive ones, each kind
// gets an equal share, so that a busy key does not displace the terms of its replicas.
func (b *timelineBuilder) mostRelevant() (kept []int) {
	var anchors, others []int
	for i := range b.steps {
		if b.steps[i].Relevance == Decisive {
			anchors = append(anchors, i)
		} else if isStartup := b.steps[i].Kind == logKind && b.steps[i].At < b.Run.LoadFrom; !isStartup {
			others = append(others, i)
		}
	}
	distance := make([]int64, len(b.steps))
	for _, i := range others {
		s := &b.steps[i]
		if s.Witness || s.Relevance == nearby {
			continue
		}
		distance[i] = histories.Never
		for _, anchor := range anchors {
			gap := s.ShownAt() - b.steps[anchor].ShownAt()
			distance[i] = min(distance[i], 1+max(gap, -gap))
		}
	}
	slices.SortStableFunc(others, func(i, j int) int { return cmp.Compare(distance[i], distance[j]) })
	interleave(others, func(i int) stepKind { return b.steps[i].Kind })
	room := min(len(others), max(0, maxSteps-len(anchors)))
	return records.Sorted(append(anchors, others[:room]...))
}
