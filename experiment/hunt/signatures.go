// Matches a failure against the signature of a finding.

package hunt

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/findings"
	"github.com/assay-project/assay/experiment/internal/mechanism"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/serverlog"
	"github.com/assay-project/assay/internal/trends/semver"
)

func (f *failure) matches(s *findings.Signature, res *experiment.Result) bool {
	for name, value := range s.Set {
		if effectiveSetting(res, name) != value {
			return false
		}
	}
	for name, value := range s.Unless {
		if effectiveSetting(res, name) == value {
			return false
		}
	}
	fieldMatches := func(want, got string) bool { return want == "" || want == got }
	hasSymptom := f.hasSymptom(s, res) && fieldMatches(s.Cause, f.Cause)
	isSameExperiment := fieldMatches(s.Mode, f.Mode) && fieldMatches(s.Workload, res.Summary.Workload)
	isAffectedVersion := s.Before == "" || semver.Before(res.Summary.Version, s.Before)
	predatesBug := s.Since != "" && semver.Before(res.Summary.Version, s.Since)
	return hasSymptom && isSameExperiment && isAffectedVersion && !predatesBug && f.hasEvidence(s, res)
}

// effectiveSetting is like settingValue, but returns the transaction protocol that the producers used:
// with auto, a server that lacks v2 makes them use v1.
func effectiveSetting(res *experiment.Result, name string) string {
	if t := res.Summary.Transactions; name == "transaction.protocol" && t != nil && len(t.Protocols) == 1 {
		return "v" + strconv.FormatInt(t.Protocols[0], 10)
	}
	return settingValue(res, name)
}

// hasSymptom compares the class and detail. A loss and a failed recovery are reported only at the end of
// a run, so a signature with specific evidence also matches their earlier signs.
func (f *failure) hasSymptom(s *findings.Signature, res *experiment.Result) bool {
	hasClass := s.Class == f.Class
	hasDetail := len(s.Detail) == 0 || slices.ContainsFunc(s.Detail, func(d string) bool {
		return slices.ContainsFunc(f.symptoms(), func(own Symptom) bool { return strings.HasPrefix(own.Detail, d) })
	})
	switch isSpecific := s.Unlinked != "" || s.Cause != "" || s.LogBeforeAck != "" || s.LastLog != ""; {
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
	isDeclared := func(a judge.AnomalySummary) bool { return a.Class == f.Class && a.FollowsLoss }
	if f.anomaly.Kind == checker.WithinResponse || !slices.ContainsFunc(res.Summary.Anomalies, isDeclared) {
		return false
	}
	part := res.Recorded().Part(f.anomaly.Part)
	return f.hasPartition(res) && part != nil && !part.FinalLog.Known
}

// hasPartition reports whether f concerns one partition. Without sends, as in the register workload, an
// anomaly's Part is a key.
func (f *failure) hasPartition(res *experiment.Result) bool {
	return f.anomaly.Part >= 0 && len(res.Recorded().Sends) > 0
}

// hasEvidence reports whether the run has the faults, lost files, steps and log lines of a signature.
func (f *failure) hasEvidence(s *findings.Signature, res *experiment.Result) bool {
	hasFaultType := len(s.After) == 0 || slices.Contains(s.After, f.faultType)
	damage, run := f.firstDamage(res.Recorded()), res.Recorded()
	hasDropped := s.Dropped == "" || slices.ContainsFunc(f.damagedFiles(res, damage.earlierFaults(run), s.Dropped), lostBytes)
	hasUnlinked := s.Unlinked == "" || slices.ContainsFunc(f.damagedFiles(res, damage.faults(run), s.Unlinked), lostSyncedBytes)
	hasTail := !s.TruncatedTail || f.followsRevivedTail(res)
	if !hasFaultType || !hasDropped || !hasUnlinked || !hasTail || !f.showsSteps(res, s.Needs) {
		return false
	}
	hasLog := s.Log == "" || f.hasLogSinceFaults(res, s.Log)
	hasLogDuring := s.LogDuring == "" || f.hasLogDuring(res, s.LogDuring)
	hasLogBeforeAck := s.LogBeforeAck == "" || f.hasLogBeforeAck(res, s)
	hasLastLine := s.LastLog == "" || hasLastLog(res, s.LastLog)
	return hasLog && hasLastLine && hasLogDuring && hasLogBeforeAck && (s.RecentLog == "" || hasRecentLog(res, s.RecentLog))
}

func (f *failure) showsSteps(res *experiment.Result, steps []string) bool {
	in := mechanism.Failure{Run: res.Recorded(), Anomaly: &f.anomaly.Anomaly, Faults: precedingFaults(res, f)}
	in.Nodes, _ = strconv.Atoi(settingValue(res, "nodes"))
	in.MinISR, _ = strconv.Atoi(settingValue(res, "min.insync.replicas"))
	return in.Shows(steps)
}

func lostBytes(file histories.DroppedFile) bool { return file.Bytes > 0 }

func lostSyncedBytes(file histories.DroppedFile) bool { return file.Synced > 0 }

// damagedFiles returns the files that some faults changed, if they match a pattern and may matter to f's partition.
func (f *failure) damagedFiles(res *experiment.Result, faults []histories.Strike, pattern string) (files []histories.DroppedFile) {
	for _, s := range faults {
		if s.Dropped != nil {
			files = append(files, s.Dropped.Files...)
		}
	}
	return slices.DeleteFunc(files, func(file histories.DroppedFile) bool {
		hasPath, _ := path.Match(pattern, file.Path) // package findings rejects bad patterns
		isShared := len(file.Parts) == 0 && !file.Unrelated
		mayMatter := !f.hasPartition(res) || isShared || slices.Contains(file.Parts, f.anomaly.Part)
		return !hasPath || !mayMatter
	})
}

// acknowledgedSend returns the send of a message if a known node acknowledged it, or else nil.
func acknowledgedSend(run *recorded.Run, value int64) *recorded.Send {
	if i := run.SendOf(value); i >= 0 && run.Sends[i].Type == histories.OK && run.Sends[i].Node != "" {
		return &run.Sends[i]
	}
	return nil
}

func (f *failure) hasLogSinceFaults(res *experiment.Result, text string) bool {
	damage, from := f.firstDamage(res.Recorded()), f.faultsBegin(res)
	return slices.ContainsFunc(linesWith(res, text), func(l loggedLine) bool {
		return (l.isUntimed || l.at >= from) && damage.admits(res.Recorded(), l)
	})
}

// hasLogBeforeAck requires the line for every acknowledged message of f, so that a known loss covers no other.
func (f *failure) hasLogBeforeAck(res *experiment.Result, s *findings.Signature) bool {
	pattern, err := regexp.Compile(s.LogBeforeAck)
	if err != nil { // package findings rejects bad patterns
		return false
	}
	run, from := res.Recorded(), f.faultsBegin(res)
	lines := matchingLines(res, pattern.MatchString)
	var refutations []loggedLine
	if s.NotFollowedBy != "" {
		refutations = linesWith(res, s.NotFollowedBy)
	}
	hasAck := false
	for _, value := range f.anomaly.Values {
		send := acknowledgedSend(run, value)
		if send == nil {
			continue
		}
		since, isLogged := lastLogged(lines, send.Node, from, send.Return+maxLogSkew)
		_, isRefuted := lastLogged(refutations, send.Node, since, nextAckElsewhere(run, send))
		if !isLogged || isRefuted {
			return false
		}
		hasAck = true
	}
	return hasAck
}

// nextAckElsewhere returns the time (ns) at which another node first acknowledged a later message of the
// partition, or histories.Never. By then, the send's node was no longer the leader.
func nextAckElsewhere(run *recorded.Run, send *recorded.Send) int64 {
	var first int64 = histories.Never
	for i := range run.Sends {
		if s := &run.Sends[i]; s.Type == histories.OK && s.Part == send.Part && s.Node != send.Node && s.Return > send.Return {
			first = min(first, s.Return)
		}
	}
	return first
}

// faultsBegin returns the time (ns) from which log lines count. It excludes earlier episodes, after which
// the data was still intact.
func (f *failure) faultsBegin(res *experiment.Result) (from int64) {
	if faults := precedingFaults(res, f); len(faults) > 0 {
		from = faults[0].From
	}
	if l := f.location(); l != nil {
		from = min(from, l.Intact.AtMS*nsPerMS)
	}
	return from
}

func (f *failure) hasLogDuring(res *experiment.Result, text string) bool {
	var from, to int64 = histories.Never, 0
	for _, w := range f.anomaly.Witnesses {
		if op := res.Recorded().Op(w); op != nil {
			from, to = min(from, op.Time), max(to, op.Time)
		}
	}
	to = min(to+maxLogSkew, f.firstDamage(res.Recorded()).end+logDelay) // a witness may be a final read
	_, isLogged := lastLogged(linesWith(res, text), "", from, to)
	return isLogged
}

// maxLogSkew is how much too late a log line may be dated, in ns. Lines are dated from the manifest's start
// time, and the history begins slightly later.
const maxLogSkew = int64(500 * time.Millisecond)

// recentLogWindow is the period of findings.Signature.RecentLog, in ns.
const recentLogWindow = int64(10 * time.Second)

// hasFinalLog reports whether every unhealthy node logged a text after the time (ns) that since returns. since
// receives the end of the final wait for recovery. The result is false if a problem concerns no single node.
func hasFinalLog(res *experiment.Result, text string, since func(node string, end int64) int64) bool {
	recovery, problems := res.Recorded().Events.Recovery(), res.Recorded().Events.Unwell()
	if recovery == nil || len(problems) == 0 {
		return false
	}
	lines := linesWith(res, text)
	return !slices.ContainsFunc(problems, func(note histories.Noted) bool {
		_, isLogged := lastLogged(lines, note.Node(), since(note.Node(), recovery.Time), recovery.Time)
		return note.Node() == "" || !isLogged
	})
}

func hasRecentLog(res *experiment.Result, text string) bool {
	return hasFinalLog(res, text, func(_ string, end int64) int64 { return end - recentLogWindow })
}

// hasLastLog recognizes servers that hang, by the last line of their logs.
func hasLastLog(res *experiment.Result, text string) bool {
	return hasFinalLog(res, text, func(node string, end int64) int64 {
		at, _ := lastLogged(linesWith(res, ""), node, 0, end)
		return at
	})
}

// loggedLine is the origin of a line in a server's log.
type loggedLine struct {
	node      string
	at        int64 // ns
	isUntimed bool  // its log has no timestamps
}

// lastLogged returns the time of the last line between two times (ns) that a node logged, or any if it is "".
func lastLogged(lines []loggedLine, node string, from, to int64) (at int64, isLogged bool) {
	for _, l := range lines {
		isInPeriod := !l.isUntimed && from <= l.at && l.at <= to
		if isInPeriod && (node == "" || l.node == node) {
			at, isLogged = max(at, l.at), true
		}
	}
	return at, isLogged
}

func linesWith(res *experiment.Result, text string) []loggedLine {
	return matchingLines(res, func(line string) bool { return strings.Contains(line, text) })
}

// matchingLines searches the logs of all servers. An unreadable log has no lines.
func matchingLines(res *experiment.Result, matches func(line string) bool) (lines []loggedLine) {
	run, err := histories.OpenRun(res.Summary.Run)
	var manifest struct{ Start time.Time }
	if err != nil || run.ReadJSON(histories.ManifestFile, &manifest) != nil {
		return nil
	}
	entries, _ := os.ReadDir(run.NodesDir())
	for _, e := range entries {
		log, err := os.Open(filepath.Join(run.NodesDir(), e.Name()))
		if err != nil {
			continue
		}
		node, _, _ := strings.Cut(e.Name(), ".")
		reader := serverlog.Reader{Log: log, Start: manifest.Start, Jumps: clockJumps(res, node)}
		for line := range reader.Lines {
			if matches(line.Text) {
				lines = append(lines, loggedLine{node: node, at: int64(line.At), isUntimed: reader.Untimed})
			}
		}
		_ = log.Close() // it was only read
	}
	return lines
}

func clockJumps(res *experiment.Result, node string) (jumps []serverlog.Jump) {
	for _, s := range res.Recorded().Events.Struck() {
		if s.ClockOffset != 0 && slices.Contains(s.Nodes, node) {
			jumps = append(jumps, serverlog.Jump{From: time.Duration(s.From), To: time.Duration(s.To), Offset: time.Duration(s.ClockOffset)})
		}
	}
	return jumps
}
