package exits

// This file decides whether a node is down because of a wipe, or because of a crash that followed it.

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// CrashAfterWipe is the last crash of a node that had been started on a wiped disk, and had not rejected it.
// A node may learn only from its peers that it must be replaced, and a crash can postpone that.
type CrashAfterWipe struct {
	Crash *histories.Strike
	// WasAimedAtDisk means that this crash, or an earlier one since the wipe, was at a step of the node's disk.
	WasAimedAtDisk bool
	// HasRejoined means that the node had caught up after the wipe. RejoinedBefore means that it did so by
	// itself after the preceding one.
	HasRejoined, RejoinedBefore bool
	// ShowsDamage means that a failed start cannot be the rejection of an empty disk.
	ShowsDamage bool
}

// FindCrashAfterWipe returns nil unless such a crash may be why a node is unhealthy at a time.
func FindCrashAfterWipe(run *recorded.Run, node string, before int64) *CrashAfterWipe {
	isWipe := timeline.Harming(histories.HarmDisk)
	wipe := run.Timeline.Last(timeline.Until(before), timeline.On(node), isWipe)
	crash := run.Timeline.Last(timeline.Until(before), timeline.On(node), timeline.With(histories.Crashes))
	if wipe == nil || crash == nil || crash.From <= wipe.From || crash.Harm.DestroysFlushedData() {
		return nil
	}
	wasNoted := func(note string, from, to int64) bool {
		return slices.ContainsFunc(run.Events.Notes, func(n histories.Noted) bool {
			return n.Note == note && n.Node() == node && from < n.Time && n.Time < to
		})
	}
	hasRejoined := wasNoted(histories.NoteCaughtUp, wipe.From, crash.From) || firstServed(run, node, wipe.To+reactionTime) < crash.From
	if !hasRejoined && wasNoted(histories.NoteExit, wipe.From, crash.From) {
		return nil
	}
	previous := run.Timeline.Last(timeline.Until(wipe.From), timeline.On(node), isWipe, timeline.Except(wipe))
	rejoinedBefore := previous != nil && previous.Episode == wipe.Episode &&
		wasNoted(histories.NoteCaughtUp, previous.From, wipe.From) && !wasNoted(histories.NoteExit, previous.From, wipe.From)
	isAtDiskStep := func(s *histories.Strike) bool { return s.From > wipe.From && stoppedDiskOf(s, node) }
	showsDamage := func(e Exit) bool { return e.Node() == node && e.showsDamageBy(crash) && e.started <= before }
	found := &CrashAfterWipe{
		Crash: crash, HasRejoined: hasRejoined, RejoinedBefore: rejoinedBefore, ShowsDamage: slices.ContainsFunc(Of(run), showsDamage),
		WasAimedAtDisk: run.Timeline.Any(timeline.Between(wipe.From, crash.From), isAtDiskStep),
	}

	members := slices.Concat(slices.Collect(maps.Values(run.Events.Groups()))...)
	hasNoPeers := slices.Equal(slices.Compact(members), []string{node})
	isDisturbed := run.Timeline.Any(timeline.Between(wipe.To, crash.From), timeline.Except(wipe), timeline.Except(crash))
	ranUndisturbed := !isDisturbed && crash.From-wipe.To >= reactionTime
	droppedFiles, _ := DamagedFiles(crash, node, nil)
	mayHaveDamaged := found.ShowsDamage || found.WasAimedAtDisk || len(droppedFiles) > 0
	mayAcceptEmptyDisk := hasRejoined || rejoinedBefore || hasNoPeers || ranUndisturbed
	if mayHaveDamaged || mayAcceptEmptyDisk {
		return found
	}
	return nil
}

func stoppedDiskOf(crash *histories.Strike, node string) bool {
	return crash.DiskStop != nil && slices.Contains(crash.DiskStop.Nodes(), node)
}

// showsDamageBy reports whether the exit is a failed start after a crash, and cannot be the rejection of a
// wiped disk. No server rejects one with a memory fault, or by naming a file that the crash left incomplete.
func (e Exit) showsDamageBy(crash *histories.Strike) bool {
	if e.started < crash.From || !e.IsFailedStart() {
		return false
	}
	reason := e.Exit.Panic
	if lines := e.LinesUntilReason(); reason == "" && len(lines) > 0 {
		reason = lines[len(lines)-1]
	}
	files, _ := DamagedFiles(crash, e.Node(), nil)
	if stoppedDiskOf(crash, e.Node()) {
		_, file, _ := strings.Cut(crash.DiskStop.After, "=")
		files = append(files, file)
	}
	namesFile := slices.ContainsFunc(files, func(file string) bool { return hasFileName(reason, path.Base(file)) })
	isBusError := e.Signal() == sigbus || strings.HasPrefix(e.Exit.Panic, "fatal error: fault") // as Go's runtime reports it
	return e.IsProgramFault() || isBusError || namesFile
}

// hasFileName is like hasName. But a name such as "log" or "0" is also a word or a value, so it must end a path.
func hasFileName(text, name string) bool {
	if strings.ContainsAny(name, "._0123456789") && strings.ContainsFunc(name, unicode.IsLetter) {
		return hasName(text, name)
	}
	return regexp.MustCompile(`/` + regexp.QuoteMeta(name) + `([\s'":,]|\.?$)`).MatchString(text)
}

// CrashAfterWipe returns the result of FindCrashAfterWipe for a failed start, and nil for any other exit.
func (e Exit) CrashAfterWipe() *CrashAfterWipe {
	if !e.IsFailedStart() {
		return nil
	}
	return FindCrashAfterWipe(e.run, e.Node(), e.started)
}
