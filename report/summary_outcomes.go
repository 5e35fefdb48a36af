package report

// This file words what became of a run's writes, and what limits its verdict.

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

func writesLabel(s *judge.Summary, st *Stats) string {
	switch {
	case s.Messages != checker.Messages{}:
		return "Sends"
	case st.written.Total() == 0: // a workload with its own operations
		return "Operations"
	case s.Workload == "register":
		return "Writes"
	}
	return "Sends"
}

// outcomesText returns text such as "3,141 acknowledged (9 lost), 11 indeterminate (3 stored), 184 rejected".
func outcomesText(s *judge.Summary, st *Stats) string {
	m := s.Messages
	if m == (checker.Messages{}) {
		n := st.written
		if n.Total() == 0 {
			n = s.Ops
		}
		m.Acknowledged.Sent, m.Weak.Sent, m.Unknown.Sent, m.Rejected.Sent = n.OK, n.Weak, n.Info, n.Fail
	}
	if m == (checker.Messages{}) {
		return ""
	}
	var lostWrites int64
	for i := range s.Anomalies {
		if s.Anomalies[i].Class == checker.LostWrite {
			lostWrites += s.Anomalies[i].Count
		}
	}
	m.Acknowledged.Missing = max(m.Acknowledged.Missing, lostWrites)
	outcomes := OutcomesText(&m) + Clause(isPartialHistory(s, st), ", in the saved window only")
	if s.Transactions != nil {
		outcomes += "; transactions: " + txnCounts(s.Transactions)
	}
	return outcomes
}

// OutcomesText counts messages by the outcome of their send, and says what became of them.
func OutcomesText(m *checker.Messages) string {
	count := func(n int64, what string) string { return Clause(n > 0, text.Thousands(n)+" "+what) }
	explained := func(outcome string, fates ...string) string {
		details := joinNonEmpty(", ", fates...)
		return outcome + Clause(details != "", " ("+details+")")
	}
	acked := &m.Acknowledged
	return joinNonEmpty(", ",
		explained(text.Thousands(acked.Sent)+" acknowledged", count(acked.Missing, "lost"), count(acked.Undetermined, "never read back"),
			count(acked.Removed, "removed"), count(acked.Aborted, "aborted")),
		explained(count(m.Weak.Sent, "weakly acknowledged"), count(m.Weak.Missing, "lost")),
		explained(count(m.Unknown.Sent, "indeterminate"), count(m.Unknown.Survived, "stored")),
		explained(count(m.Rejected.Sent, "rejected"), count(m.Rejected.Survived, "stored")))
}

// outagesText gives the longest time without a successful write. It adds the reads, or one partition, if their
// outage was much longer.
func outagesText(s *judge.Summary, st *Stats) string {
	var all []string
	var longestWrite time.Duration
	for i := range st.Functions {
		f := &st.Functions[i]
		if f.Gap.Length() == 0 || !isWrite(f.F) && !hasLongReadOutage(st, f) {
			continue
		}
		period := Clause(!s.Start.IsZero(), " (from "+formatRunTime(s.Start, f.Gap.From)+")")
		all = append(all, formatLatency(f.Gap.Length())+" without a successful "+f.F+period)
		if f.F == histories.Send {
			longestWrite = f.Gap.Length()
		}
	}
	if len(all) == 0 {
		return ""
	}
	if hasPartialOutage(st.Parts, longestWrite) {
		worst := slices.MaxFunc(st.Parts, func(a, b PartGap) int { return cmp.Compare(a.Gap.Length(), b.Gap.Length()) })
		all = append(all, formatLatency(worst.Gap.Length())+" in partition "+text.Thousands(int64(worst.Part)))
	}
	return "at most " + text.And(all)
}

// errorsText lists the most frequent error codes, if they may explain the verdict.
func errorsText(s *judge.Summary, st *Stats) string {
	const codesPerFunction = 2
	isStall := func(a judge.AnomalySummary) bool { return a.Class == checker.Stall }
	mayExplainVerdict := s.Exit == judge.ExitUnknown || s.Exit == judge.ExitError || slices.ContainsFunc(s.Anomalies, isStall)
	irrelevant := func(f FunctionStats) bool {
		wasOftenRejected := isWrite(f.F) && rejectedSendsText(s) != ""
		return f.Ops.OK > 0 && !wasOftenRejected && (isInfrequent(f.F) || !mayExplainVerdict)
	}
	return strings.Join(errorLines(slices.DeleteFunc(slices.Clone(st.Functions), irrelevant), codesPerFunction), "; ")
}

// minProtectedPercent is the share of the acknowledged messages below which the strength of a pass is low.
const minProtectedPercent = 90

// lowStrengthText returns "" unless a pass proves little, because too many messages were allowed to be lost.
func lowStrengthText(s *judge.Summary) string {
	hasPassed := s.Exit == judge.ExitValid || s.Exit == judge.ExitPermitted
	isLow := 100*s.Strength.Protected < minProtectedPercent*s.Strength.Acknowledged || s.Strength.ExposedTransactions > 0
	return Clause(hasPassed && isLow, "low: "+protectedText(s))
}

func gateText(s *judge.Summary) string {
	var all []string
	if s.Gate != nil {
		for _, c := range s.Gate.Conditions {
			all = append(all, "--"+c.Name+" "+string(c.Status)+Clause(c.Detail != "", ": "+c.Detail))
		}
	}
	return strings.Join(all, "; ")
}

// reasonWordings says why a run has no verdict on the system.
func reasonWordings(s *judge.Summary) []string {
	failure := Clause(s.Error != "", "the harness failed: "+s.Error)
	reasons := inconclusiveReasons(s)
	full := joinNonEmpty("; ", failure, strings.Join(reasons, "; "))
	return []string{full, full, joinNonEmpty("; ", failure, joinFirst(reasons, 1))}
}

// inconclusiveReasons returns why the verdict is unknown. It omits the rows of the verification
// matrix that an exemption cites.
func inconclusiveReasons(s *judge.Summary) (reasons []string) {
	for _, reason := range s.Unknown {
		for i := range s.Anomalies {
			reason = strings.ReplaceAll(reason, " ("+s.Anomalies[i].Exemption.Rows+")", "")
		}
		reasons = append(reasons, reason)
	}
	return reasons
}

// noteWordings lists whatever else limits the verdict. It may omit notes only beside a violation, which stands
// without them, and never for an existing cluster, where they say what the run left behind.
func noteWordings(d *Document, st *Stats) []string {
	s := &d.Summary
	notes := slices.Concat(warnings(d, st), s.Incomplete)
	if n := len(s.Incomplete); n > 1 && s.Exit == judge.ExitInvalid { // the violation stands, whatever they would show
		notes = append(slices.Clone(warnings(d, st)), text.Count(n, "other check")+" could not be decided")
	}
	if s.Interrupted && s.Exit != judge.ExitUnknown {
		notes = append(notes, "the run was interrupted")
	}
	if assumed := settingsFrom(s, histories.SourceAssumed); assumed != "" {
		notes = append(notes, "assumed settings: "+assumed)
	}
	for _, other := range s.OtherWorkloads {
		notes = append(notes, "the "+other.Workload+" workload was "+strings.ToUpper(other.Verdict)+Clause(other.Run != "", " ("+other.Run+")"))
	}
	all := strings.Join(notes, "; ")
	if s.Exit != judge.ExitInvalid || isExistingCluster(s) || len(notes) < 2 {
		return []string{all}
	}
	return []string{all, all, notes[0] + "; and " + text.Count(len(notes)-1, "more note")}
}
