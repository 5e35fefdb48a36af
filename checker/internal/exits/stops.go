package exits

// This file derives when a process stopped working although no fault stopped it, and what it last said.

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/serverlog"
)

const (
	// logSkew is how much too late a log line may be dated, in ns.
	logSkew = int64(500 * time.Millisecond)
	// maxLastLines is the number of lines at the end of a process's output that can give its reason.
	maxLastLines = 4
)

var (
	// framePattern matches a blank line or a frame of a stack trace. Some servers indent their log, so
	// a frame has no time of day.
	framePattern = regexp.MustCompile(`^(\s|$)`)
	timePattern  = regexp.MustCompile(`\d\d:\d\d:\d\d`)
	// shutdownPattern matches what a server logs after a fatal error: routine lines, and its exit code.
	shutdownPattern = regexp.MustCompile(`\b(INFO?|DEBUG|DBG)\b|(?i:level\W+(info|debug)|\bexit.{0,20}(code|status)\W*\d+$)`)
)

// Kind says how a process stopped working.
type Kind uint8

// The kinds of Stop.
const (
	Exited      Kind = iota // after it had begun to work
	FailedStart             // see Exit.IsFailedStart
	Panicked                // only its log has the panic; see histories.NotePanic
	Silent                  // it never responded after a restart, and stopped logging; no exit was recorded
)

// Stop is the end of a process's work. Times are in ns.
type Stop struct {
	Kind Kind
	Note *histories.Noted // reports the stop, and has its node
	// The process stopped at At or, if it Panicked, between Since and At. After a FailedStart, or if it is
	// Silent, Since is when a fault took the node down.
	Since, At int64
	Until     int64  // when the node next responded, or histories.Never
	LastLine  string // the line that gives the reason, or else the last one; may be empty
	// Fault is the crash or restart from which the node had not recovered, or nil. Files lost data in it.
	// The server's output names the first Named of them; see DamagedFiles.
	Fault *histories.Strike
	Files []string
	Named int
}

// Stops are those of one run: the recorded exits in order, then the panics, then the silent nodes.
type Stops []*Stop

// StopsOf derives the stops of a run. logs may be nil.
func StopsOf(run *recorded.Run, logs serverlog.Logs) (all Stops) {
	for _, e := range Of(run) {
		all = append(all, e.stop(logs))
	}
	for i := range run.Events.Notes {
		if n := &run.Events.Notes[i]; n.Note == histories.NotePanic {
			all = append(all, loggedPanic(run, logs, n))
		}
	}
	for _, s := range all {
		s.Until = nextResponse(run, s.Note.Node(), s.At)
	}
	var silent Stops
	for _, n := range run.Events.Unwell() {
		isKnownDown := slices.ContainsFunc(all, func(s *Stop) bool { return s.Note.Node() == n.Node() && s.Until == histories.Never })
		if n.Note != histories.NoteAway || n.Cause == histories.CauseOperator || isKnownDown {
			continue
		}
		if s := silentStart(run, logs, &n); s != nil {
			silent = append(silent, s)
		}
	}
	slices.SortStableFunc(silent, func(a, b *Stop) int { return cmp.Compare(a.At, b.At) })
	return append(all, silent...)
}

// Among returns the first stop whose note is among an anomaly's witnesses, or nil.
func (all Stops) Among(witnesses []int64) *Stop {
	return search.First(all, func(s *Stop) bool { return s.Kind != Silent && slices.Contains(witnesses, s.Note.Index) })
}

// DownThroughout returns the first stop of each node that was down between two times.
func (all Stops) DownThroughout(from, to int64) (down Stops) {
	for _, s := range all {
		isListed := slices.ContainsFunc(down, func(first *Stop) bool { return first.Note.Node() == s.Note.Node() })
		if s.Since <= from && to <= s.Until && !isListed {
			down = append(down, s)
		}
	}
	return down
}

func (e Exit) stop(logs serverlog.Logs) *Stop {
	s := &Stop{Note: e.Noted, Since: e.Time, At: e.Time, LastLine: cmp.Or(e.Exit.Panic, fatalError(e.Exit.LastLines))}
	if s.LastLine == "" { // LastLines lacks indented lines
		lines, _ := lastLines(logs, e.Node(), e.started, e.Time+logSkew)
		s.LastLine = fatalError(lines)
	}
	if lines := e.Exit.LastLines; s.LastLine == "" && len(lines) > 0 {
		s.LastLine = lines[len(lines)-1]
	}
	if fault := lastRestart(e.run, e.Node(), e.started); fault != nil && !e.recoveredFrom(fault) {
		s.setFault(fault, logs)
	}
	if e.IsFailedStart() {
		s.Kind = FailedStart
		if s.Fault != nil {
			s.Since = s.Fault.From
		}
	}
	return s
}

// loggedPanic dates a panic by the node's log, because the harness may notice it much later.
func loggedPanic(run *recorded.Run, logs serverlog.Logs, n *histories.Noted) *Stop {
	s := &Stop{Kind: Panicked, Note: n, Since: n.Time, At: n.Time, LastLine: n.Err}
	line, next := logs.Find(n.Node(), n.Err)
	if line.At == 0 || int64(line.At) > s.At {
		return s
	}
	s.Since = int64(line.At)
	if next.Timed {
		s.At = min(s.At, int64(max(line.At, next.At)))
	}
	later := func(fault *histories.Strike) bool { return fault.From > s.Since }
	if fault := run.Timeline.First(timeline.Until(s.At), timeline.On(n.Node()), timeline.With(histories.Crashes), later); fault != nil {
		s.At = fault.From // a killed process cannot panic
	}
	return s
}

// silentStart returns the stop of a node that did not recover, or nil unless it is Silent.
func silentStart(run *recorded.Run, logs serverlog.Logs, away *histories.Noted) *Stop {
	fault := lastRestart(run, away.Node(), away.Time)
	if fault == nil || nextResponse(run, away.Node(), min(fault.To, fault.From+reactionTime)) != histories.Never {
		return nil
	}
	lines, at := lastLines(logs, away.Node(), fault.From+logSkew/2, away.Time)
	if len(lines) == 0 || at+steadyTime > away.Time {
		return nil
	}
	s := &Stop{Kind: Silent, Note: away, Since: fault.From, At: at, Until: histories.Never}
	s.LastLine = cmp.Or(fatalError(lines), lines[len(lines)-1])
	s.setFault(fault, logs)
	return s
}

func (s *Stop) setFault(fault *histories.Strike, logs serverlog.Logs) {
	s.Fault = fault
	if fault.Dropped == nil {
		return
	}
	texts := []string{s.LastLine}
	if s.Note.Exit != nil {
		texts = append(texts, strings.Join(s.Note.Exit.LastLines, "\n"))
	}
	texts = append(texts, Output(logs, s.Note.Node(), fault.From, s.At+logSkew)...)
	s.Files, s.Named = DamagedFiles(fault, s.Note.Node(), texts)
}

// lastRestart returns the last fault before a time that ended a node's process, or nil.
func lastRestart(run *recorded.Run, node string, before int64) *histories.Strike {
	const endsProcess = histories.Crashes | histories.Restarts | histories.StopsCleanly
	return run.Timeline.Last(timeline.Until(before), timeline.On(node), timeline.With(endsProcess))
}

// nextResponse returns when a node first answered a client or the harness after a time, or histories.Never.
func nextResponse(run *recorded.Run, node string, after int64) int64 {
	first := firstServed(run, node, after)
	for _, n := range run.Events.Notes {
		isHealthy := n.Note == histories.NoteWell || n.Note == histories.NoteCaughtUp && n.Node() == node
		if isHealthy && n.Time > after {
			first = min(first, n.Time)
		}
	}
	for _, samples := range run.Events.Observations {
		if i := slices.IndexFunc(samples, func(o histories.Observation) bool { return o.Asked > after && o.Log(node) != nil }); i >= 0 {
			first = min(first, samples[i].Answered)
		}
	}
	return first
}

// lastLines returns the last lines that a node logged between two times, without the frames of stack
// traces and hex dumps, and the time of the last one.
func lastLines(logs serverlog.Logs, node string, from, to int64) (lines []string, at int64) {
	if logs[node] == nil {
		return nil, 0
	}
	for line := range logs[node] {
		if int64(line.At) < from || int64(line.At) > to {
			continue
		}
		isFrame := framePattern.MatchString(line.Text) && !timePattern.MatchString(line.Text)
		if !isFrame && !serverlog.IsHexDump(line.Text) {
			lines, at = append(lines[max(0, len(lines)-maxLastLines+1):], line.Quote()), int64(line.At)
		}
	}
	return lines, at
}

// fatalError returns the error with which some lines end, or "". Only the lines of a shutdown may follow
// it, because the process survived an error that precedes any other line.
func fatalError(lines []string) string {
	line := search.Last(lines, func(line string) bool { return !shutdownPattern.MatchString(line) })
	if (serverlog.Entry{Line: serverlog.Line{Text: line}}).IsWarning() || strings.Contains(line, "Exception") {
		return line
	}
	return ""
}
