package exits

// This file decides whether a node is down because of a wipe, or because of a crash that followed it.

import (
	"maps"
	"slices"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// CrashAfterWipe returns the last crash of a node before a time, if the node had been started on a wiped disk
// and had not rejected it. The wipe then does not explain why it fails to start. Otherwise the result is nil.
func CrashAfterWipe(run *recorded.Run, node string, before int64) *histories.Strike {
	isWipe := timeline.Harming(histories.HarmDisk)
	wipe := run.Timeline.Last(timeline.Until(before), timeline.On(node), isWipe)
	crash := run.Timeline.Last(timeline.Until(before), timeline.On(node), timeline.With(histories.Crashes))
	if wipe == nil || crash == nil || crash.From <= wipe.From || crash.Harm.DestroysFlushedData() {
		return nil
	}
	wasNoted := func(note string) bool {
		return slices.ContainsFunc(run.Events.Notes, func(n histories.Noted) bool {
			return n.Note == note && n.Node() == node && wipe.From < n.Time && n.Time < crash.From
		})
	}
	if wasNoted(histories.NoteCaughtUp) {
		return crash
	}
	// A node may learn only from its peers that it must be replaced, and a crash can postpone that.
	members := slices.Concat(slices.Collect(maps.Values(run.Events.Groups()))...)
	isAlone := slices.Equal(slices.Compact(members), []string{node})
	isDisturbed := run.Timeline.Any(timeline.Between(wipe.To, crash.From), timeline.Except(wipe), timeline.Except(crash))
	ranUndisturbed := !isDisturbed && crash.From-wipe.To >= reactionTime
	droppedData := crash.Dropped != nil &&
		slices.ContainsFunc(crash.Dropped.Files, func(f histories.DroppedFile) bool { return f.Node == node })
	stoppedAtStep := crash.DiskStop != nil && slices.Contains(crash.DiskStop.Nodes(), node)
	interruptedWrites := stoppedAtStep || droppedData
	if !wasNoted(histories.NoteExit) && (isAlone || ranUndisturbed || interruptedWrites) {
		return crash
	}
	return nil
}

// FailedAfterWipeAndCrash reports whether the exit is a failed start for which CrashAfterWipe finds a crash.
func (e Exit) FailedAfterWipeAndCrash() bool {
	return e.IsFailedStart() && CrashAfterWipe(e.run, e.Node(), e.started) != nil
}
