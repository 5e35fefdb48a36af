package exits

// This file decides whether a node is down because of a wipe, or because of a crash that followed it.

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// CrashAfterWipe returns the last crash of a node before a time, if the node had been started on a wiped disk
// and had not rejected it, and the crash may be why it is down. Otherwise the result is nil.
//
// A node may learn only from its peers that it must be replaced, and a crash can postpone that. isProven
// reports whether the run rules this out, so that the wipe does not explain why the node is down.
func CrashAfterWipe(run *recorded.Run, node string, before int64) (_ *histories.Strike, isProven bool) {
	isWipe := timeline.Harming(histories.HarmDisk)
	wipe := run.Timeline.Last(timeline.Until(before), timeline.On(node), isWipe)
	crash := run.Timeline.Last(timeline.Until(before), timeline.On(node), timeline.With(histories.Crashes))
	if wipe == nil || crash == nil || crash.From <= wipe.From || crash.Harm.DestroysFlushedData() {
		return nil, false
	}
	wasNoted := func(note string) bool {
		return slices.ContainsFunc(run.Events.Notes, func(n histories.Noted) bool {
			return n.Note == note && n.Node() == node && wipe.From < n.Time && n.Time < crash.From
		})
	}
	if wasNoted(histories.NoteCaughtUp) || firstServed(run, node, wipe.To+reactionTime) < crash.From {
		return crash, true
	}
	if wasNoted(histories.NoteExit) {
		return nil, false
	}
	members := slices.Concat(slices.Collect(maps.Values(run.Events.Groups()))...)
	isAlone := slices.Equal(slices.Compact(members), []string{node})
	showsDamage := func(e Exit) bool { return e.Node() == node && e.showsDamageBy(crash) && e.started <= before }
	if isAlone || slices.ContainsFunc(Of(run), showsDamage) {
		return crash, true
	}
	isDisturbed := run.Timeline.Any(timeline.Between(wipe.To, crash.From), timeline.Except(wipe), timeline.Except(crash))
	ranUndisturbed := !isDisturbed && crash.From-wipe.To >= reactionTime
	droppedFiles, _ := DamagedFiles(crash, node, nil)
	stoppedAtStep := crash.DiskStop != nil && slices.Contains(crash.DiskStop.Nodes(), node)
	if ranUndisturbed || stoppedAtStep || len(droppedFiles) > 0 {
		return crash, false
	}
	return nil, false
}

// showsDamageBy reports whether the exit is a failed start after a crash, and cannot be the rejection of a
// wiped disk. No server rejects one with a memory fault, or by naming a file that lost data in the crash.
func (e Exit) showsDamageBy(crash *histories.Strike) bool {
	if e.started < crash.From || !e.IsFailedStart() {
		return false
	}
	reason := e.Exit.Panic
	if lines := e.LinesUntilReason(); reason == "" && len(lines) > 0 {
		reason = lines[len(lines)-1]
	}
	files, _ := DamagedFiles(crash, e.Node(), nil)
	namesFile := slices.ContainsFunc(files, func(file string) bool { return hasFileName(reason, path.Base(file)) })
	isBusError := e.Signal() == sigbus || strings.HasPrefix(e.Exit.Panic, "fatal error: fault") // as Go's runtime reports it
	return e.IsProgramFault() || isBusError || namesFile
}

// hasFileName is like hasName. But a name such as "log" is also a word, so it must be quoted or end a path.
func hasFileName(text, name string) bool {
	if strings.ContainsAny(name, "._0123456789") {
		return hasName(text, name)
	}
	return regexp.MustCompile(`[/'"]` + regexp.QuoteMeta(name) + `([\s'":,]|\.?$)`).MatchString(text)
}

// FailedAfterWipeAndCrash reports whether the exit is a failed start for which CrashAfterWipe finds a crash, and
// whether that is its proven cause.
func (e Exit) FailedAfterWipeAndCrash() (isFound, isProven bool) {
	if !e.IsFailedStart() {
		return false, false
	}
	crash, isProven := CrashAfterWipe(e.run, e.Node(), e.started)
	return crash != nil, isProven
}
