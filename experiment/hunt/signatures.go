// Matches a failure against the signature of a finding.

package hunt

import (
	"bufio"
	"bytes"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/findings"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/semver"
	"github.com/assay-project/assay/internal/serverlog"
)

func (f *failure) matches(s *findings.Signature, res *experiment.Result) bool {
	for name, value := range s.Set {
		if settingValue(res, name) != value {
			return false
		}
	}
	fieldMatches := func(want, got string) bool { return want == "" || want == got }
	hasSymptom := f.hasSymptom(s, res) && fieldMatches(s.Cause, f.Cause)
	isSameExperiment := fieldMatches(s.Mode, f.Mode) && fieldMatches(s.Workload, res.Summary.Workload)
	isAffectedVersion := s.Before == "" || semver.Before(res.Summary.Version, s.Before)
	return hasSymptom && isSameExperiment && isAffectedVersion && f.hasEvidence(s, res)
}

// hasSymptom compares the class and detail. A loss and a failed recovery are reported only at the end of
// a run, so a signature with specific evidence also matches their earlier signs.
func (f *failure) hasSymptom(s *findings.Signature, res *experiment.Result) bool {
	hasClass := s.Class == f.Class
	hasDetail := len(s.Detail) == 0 || slices.ContainsFunc(s.Detail, func(d string) bool { return strings.HasPrefix(f.Detail, d) })
	switch isSpecific := s.Unlinked != "" || s.Cause != ""; {
	case hasClass && hasDetail:
		return true
	case !isSpecific:
		return false
	case s.Class == checker.LostWrite:
		return hasDetail && f.mayFollowUnreportedLoss(res)
	}
	return hasClass && slices.Contains(s.Detail, detailNoRecovery) && f.isUnendedOutage(res)
}

// isUnendedOutage reports whether f is an outage that lasted until the run was stopped or failed to recover.
// Failed reads are not enough while sends succeed.
func (f *failure) isUnendedOutage(res *experiment.Result) bool {
	run := res.Recorded()
	recovery := run.Events.Recovery()
	hasRecovered := recovery != nil && recovery.Err == ""
	if f.Detail != detailUnavailable || hasRecovered || len(f.anomaly.Witnesses) == 0 {
		return false
	}
	first := run.Op(slices.Min(f.anomaly.Witnesses))
	if first == nil {
		return false
	}
	function, index := first.F, first.Index
	for inv, done := range run.Walk() {
		isSamePartition := !f.hasPartition(res) || inv.Part == f.anomaly.Part
		isAffected := isSamePartition && (inv.F == function || inv.F == histories.Send)
		hasSucceeded := done != nil && (done.Type == histories.OK || done.Type == histories.Weak)
		if isAffected && hasSucceeded && inv.Index > index {
			return false
		}
	}
	return true
}

// mayFollowUnreportedLoss reports whether f can be the consequence of a loss, in a partition that lacks
// the final read to report that loss.
func (f *failure) mayFollowUnreportedLoss(res *experiment.Result) bool {
	if !f.canFollowLoss(&res.Summary) {
		return false
	}
	part := res.Recorded().Part(f.anomaly.Part)
	return f.hasPartition(res) && part != nil && !part.Truth.Known
}

// hasPartition reports whether f concerns one partition. Without sends, as in the register workload, an
// anomaly's Part is a key.
func (f *failure) hasPartition(res *experiment.Result) bool {
	return f.anomaly.Part >= 0 && len(res.Recorded().Sends) > 0
}

// hasEvidence reports whether the run has the faults, lost files and log line of a signature.
func (f *failure) hasEvidence(s *findings.Signature, res *experiment.Result) bool {
	hasFaultType := len(s.After) == 0 || slices.Contains(s.After, f.faultType)
	hasDropped := s.Dropped == "" || f.followsFileDataLoss(res, s.Dropped)
	hasUnlinked := s.Unlinked == "" || f.followsSyncedFileLoss(res, s.Unlinked)
	if !hasFaultType || !hasDropped || !hasUnlinked {
		return false
	}
	hasLog := s.Log == "" || serverLogContains(res.Summary.Run, s.Log)
	return hasLog && (s.RecentLog == "" || hasRecentLog(res, s.RecentLog))
}

// followsSyncedFileLoss reports whether a fault that may have caused f removed a matching file of
// f's partition, although the file's data was synced.
func (f *failure) followsSyncedFileLoss(res *experiment.Result, pattern string) bool {
	matches := func(file histories.DroppedFile) bool {
		return file.Synced > 0 && f.dependsOnFile(res, &file, pattern)
	}
	return slices.ContainsFunc(precedingFaults(res, f), func(s histories.Strike) bool {
		return s.Dropped != nil && slices.ContainsFunc(s.Dropped.Files, matches)
	})
}

// followsFileDataLoss reports whether a power loss destroyed data of a matching file of f's partition
// before f became visible.
func (f *failure) followsFileDataLoss(res *experiment.Result, pattern string) bool {
	matches := func(file histories.DroppedFile) bool {
		return file.Bytes > 0 && f.dependsOnFile(res, &file, pattern)
	}
	visible := visibleAt(res, f)
	return slices.ContainsFunc(res.Recorded().Strikes, func(s histories.Strike) bool {
		return s.Dropped != nil && time.Duration(s.From).Truncate(time.Millisecond) <= visible &&
			slices.ContainsFunc(s.Dropped.Files, matches)
	})
}

// dependsOnFile reports whether a file matches a pattern, and may matter to f's partition.
func (f *failure) dependsOnFile(res *experiment.Result, file *histories.DroppedFile, pattern string) bool {
	hasPath, _ := path.Match(pattern, file.Path) // package findings rejects bad patterns
	isShared := len(file.Parts) == 0 && !file.Unrelated
	return hasPath && (!f.hasPartition(res) || isShared || slices.Contains(file.Parts, f.anomaly.Part))
}

// serverLogContains reports whether a server of a run logged a text. An unreadable log matches
// nothing.
func serverLogContains(dir, text string) bool {
	run, err := histories.OpenRun(dir)
	if err != nil {
		return false
	}
	entries, _ := os.ReadDir(run.NodesDir())
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		f, err := os.Open(filepath.Join(run.NodesDir(), e.Name()))
		if err != nil {
			return false
		}
		defer f.Close()
		lines := bufio.NewScanner(f)
		lines.Buffer(nil, 1<<20)
		for lines.Scan() {
			if bytes.Contains(lines.Bytes(), []byte(text)) {
				return true
			}
		}
		return false
	})
}

// recentLogWindow is the period of findings.Signature.RecentLog.
const recentLogWindow = 10 * time.Second

// hasRecentLog reports whether every unhealthy node logged a text just before the final wait for recovery
// ended. It is false if a problem concerns no single node.
func hasRecentLog(res *experiment.Result, text string) bool {
	recovery := res.Recorded().Events.Recovery()
	run, err := histories.OpenRun(res.Summary.Run)
	if recovery == nil || err != nil {
		return false
	}
	var manifest struct{ Start time.Time }
	if run.ReadJSON(histories.ManifestFile, &manifest) != nil {
		return false
	}
	end := time.Duration(recovery.Time)
	hasText := func(node string) bool {
		log, err := os.Open(run.NodeLog(node))
		if err != nil {
			return false
		}
		defer log.Close()
		for line := range serverlog.Lines(log, manifest.Start) {
			if isRecent := line.At >= end-recentLogWindow && line.At <= end; isRecent && strings.Contains(line.Text, text) {
				return true
			}
		}
		return false
	}
	isUnexplained := func(note histories.Noted) bool { return note.Node() == "" || !hasText(note.Node()) }
	problems := res.Recorded().Events.Unwell()
	return len(problems) > 0 && !slices.ContainsFunc(problems, isUnexplained)
}
