// Identifies a node that stopped. One bug can end a process with many different last lines, so a failed
// start is identified by the file that lost data, and another exit by its kind.

package hunt

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/impossible"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/internal/steplearn"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
	"github.com/assay-project/assay/internal/records/serverlog"
	"github.com/assay-project/assay/report"
)

const (
	exitRule = "no-panic"
	// detailFailedStart is the Symptom.Detail of an exit with a Symptom.File.
	detailFailedStart = exitRule + ": failed to start"
	// maxReasonRepeats is how often a process may log the reason for its exit.
	maxReasonRepeats = 3
)

var (
	// exitPattern matches the Detail of an exit without a Go panic. Its groups are the event, the status and the line.
	exitPattern = regexp.MustCompile(`^\S+ ([a-z ]+) \(((?:exit code|signal) \d+)\)(?:.*? logged: (.*))?$`)
	// fatalWord marks a line with which a server reports a failure of its own.
	fatalWord    = regexp.MustCompile(`(?i)\bfatal\b`)
	routineLevel = regexp.MustCompile(`\b(INFO?|DEBUG|DBG|TRACE)\b|(?i:level\W+(info|debug))`)
	// variableText matches what loggers put in brackets, such as a thread's name, and a quoted value.
	variableText = regexp.MustCompile(`\[[^\]\s]*\]|\B'[^'\s]*'\B`)
)

// identifyStop replaces a symptom that has the words of a stopped node's last line. It keeps the replaced
// ones as aliases.
func (f *failure) identifyStop(res *experiment.Result) {
	replace := func(s Symptom) {
		if s != f.Symptom {
			f.aliases, f.Symptom = append(f.aliases, f.Symptom), s
		}
	}
	s, isExit := f.Symptom, f.anomaly.Rule == exitRule
	if !isExit && s.LastLine == "" {
		return
	}
	var file string
	if r := f.failedStart(); r != nil {
		file = damagedFile(res, r, f.anomaly.Detail+"\n"+f.incident.Cause.LastLine)
	}
	kind := exitKind(res, &f.anomaly)
	matchesAnyFile := file != "" && !strings.Contains(kind, ": ") // accepting a bare exit code must not accept this
	if isExit && kind != "" && !matchesAnyFile {
		s.Detail = exitRule + ": " + kind
		replace(s)
	}
	s.File = file
	if s.File != "" {
		if s.LastLine = ""; isExit {
			s.Detail = detailFailedStart
		}
		replace(s)
	}
}

// failedStart returns that of an exit's node, or the first one behind a stall. It returns nil if there is none.
func (f *failure) failedStart() *judge.Restart {
	return findValue(f.incident.Restarts, func(r *judge.Restart) bool {
		return r.FailedStart && (f.anomaly.Rule != exitRule || r.Node == f.anomaly.Node)
	})
}

// exitDuring returns a forbidden exit of the node that was down throughout a stall, or nil. The stall may have
// begun with an allowed exit, as after a failed sync, but it lasted because the node then failed to start.
func exitDuring(res *experiment.Result, stall *judge.Incident) *report.Finding {
	if stall.Class != checker.Stall || stall.Cause.Name != cause.NodeDown {
		return nil
	}
	return findValue(res.Findings, func(a *report.Finding) bool {
		isDuringStall := stall.FromMS <= a.At/nsPerMS && a.At/nsPerMS <= stall.ToMS
		return a.Rule == exitRule && !a.Permitted && isDuringStall && slices.Contains(stall.Cause.Nodes, a.Node)
	})
}

// withoutFile returns the symptom that f would have if no file were known to have lost data.
func (f *failure) withoutFile() Symptom {
	if f.File == "" {
		return f.Symptom
	}
	return f.aliases[len(f.aliases)-1]
}

// hasStopOf reports whether f and a group are failed starts with the same words, and only one has a file.
// Whether a crash damages just that file is chance.
func (f *failure) hasStopOf(g *Group) bool {
	return (f.File == "") != (g.Symptom.File == "") && f.withoutFile() == g.withoutFile
}

// damagedFile returns the pattern of the file whose lost data prevented a start: the one that the reason names, or
// else the only one. It returns "" if there is none, or if that is ambiguous.
func damagedFile(res *experiment.Result, r *judge.Restart, reason string) string {
	run, files := res.Recorded(), slices.Clone(r.Files)
	fault := &run.Events.Strikes[r.Fault]
	if r.Named > 0 && strings.Contains(reason, path.Base(files[0])) { // a routine line may name any file
		files = files[:1]
	} else if stop := fault.DiskStop; stop != nil && slices.Contains(stop.Nodes(), r.Node) {
		if step, err := disktrace.ParseStep(stop.After); err == nil && step.Op == disktrace.OpTruncate { // even a kill loses that data
			files = append(files, step.Path)
		}
	}
	if kinds := slices.Compact(steplearn.FileKinds(run, fault, files)); len(kinds) == 1 {
		return kinds[0]
	}
	return ""
}

// exitKind returns how a process ended, with the reason if it gave one. Servers use one exit code for all their
// fatal errors, so only the reason tells those apart. It returns "" if exitDetail has the kind already.
func exitKind(res *experiment.Result, a *report.Finding) string {
	match := exitPattern.FindStringSubmatch(a.Detail)
	if match == nil || isChosenExit(a) {
		return ""
	}
	event, status, line := match[1], match[2], match[3]
	kind := event + " (" + status + ")"
	const abort = "signal 6" // follows the message of a failed assertion
	hadNoWarning := strings.HasPrefix(status, "signal") && status != abort
	if reason := reasonTemplate(line); reason != "" && !hadNoWarning && !isRoutine(res, line) {
		kind += ": " + reason
	}
	return kind
}

func reasonTemplate(line string) string {
	return lineTemplate(variableText.ReplaceAllString(line, " "))
}

// isRoutine reports whether a line cannot be the reason for an exit: its level says so, or the servers
// have logged it far more often than they exited.
func isRoutine(res *experiment.Result, line string) bool {
	if routineLevel.MatchString(line) && !(serverlog.Entry{Line: serverlog.Line{Text: line}}).IsWarning() {
		return true
	}
	exits, words := 0, reasonTemplate(line)
	for _, n := range res.Recorded().Events.Notes {
		if n.Note == histories.NoteExit {
			exits++
		}
	}
	return len(matchingLines(res, func(other string) bool { return reasonTemplate(other) == words })) > maxReasonRepeats*max(exits, 1)
}

// isChosenExit reports whether a node chose to stop when it was isolated or deposed. It then goes on logging, so
// its last line is chance. A violation with a fatal error is no such exit, so that accepting one does not accept it.
func isChosenExit(a *report.Finding) bool {
	_, line, _ := strings.Cut(a.Detail, " logged: ")
	isFatalError := !a.Permitted && fatalWord.MatchString(line)
	return a.Kind == impossible.Deliberate && !isFatalError
}

// exitDetail names a panic by its message, a chosen exit by its code, and any other by the words of its last line.
// Released IDs depend on it.
func exitDetail(a *report.Finding) string {
	event, line, _ := strings.Cut(a.Detail, " logged: ") // a template is short, so an exit's line gets its own
	if isChosenExit(a) {
		event, _, _ = strings.Cut(strings.TrimPrefix(event, a.Node+" "), ")")
		return event + ") when it was isolated or deposed"
	}
	return strings.TrimSpace(serverlog.Template(event) + " " + lineTemplate(line))
}
