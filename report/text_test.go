package report

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/internal/output/text"
)

// update rewrites the golden files: go test ./report -update
var update = flag.Bool("update", false, "rewrite testdata/*.golden")

func requireGolden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name+".golden")
	if *update {
		require.NoError(t, os.MkdirAll("testdata", 0o755))
		require.NoError(t, os.WriteFile(path, []byte(got), 0o644))
	}
	want, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, string(want), got)
}

// renderSummary returns the terminal summary of a run.
func renderSummary(t *testing.T, d *Document, h histories.History, term Terminal) string {
	var b strings.Builder
	require.NoError(t, Text(&b, d, new(Measure(h)), term))
	return b.String()
}

// renderDetails returns what `assay show` prints about a run.
func renderDetails(t *testing.T, d *Document, h histories.History) string {
	var b strings.Builder
	require.NoError(t, DetailsText(&b, d, new(Measure(h)), Terminal{}))
	return b.String()
}

// unwrapped returns a text as one line.
func unwrapped(text string) string { return strings.Join(strings.Fields(text), " ") }

func TestTextGolden(t *testing.T) {
	valid := func() *Document {
		d := permittedDocument()
		d.Summary.Verdict, d.Summary.Exit, d.Summary.Anomalies, d.Findings = "valid", 0, nil, nil
		d.Removed = true
		return d
	}
	unknown := func() *Document {
		d := valid()
		d.Removed = false
		d.Summary.Verdict, d.Summary.Exit, d.Summary.Interrupted = "unknown", 2, true
		d.Summary.Unknown = []string{"fault promote of n2 had no effect", "linear: out of time after 30s"}
		d.Summary.Faults = append(d.Summary.Faults, judge.FaultRecord{Name: "promote", Target: "one", Nodes: []string{"n2"}, AtMS: 3000, Err: "no answer"})
		d.Warnings = []string{"line 15 has no newline: 20 bytes of an unfinished write are left out"}
		return d
	}
	invalid := func() *Document {
		d := permittedDocument()
		d.Summary.Verdict, d.Summary.Exit = "invalid", 3
		d.Summary.Anomalies[0].Permitted, d.Summary.Anomalies[0].Count = false, 1234
		d.Findings[0] = Finding{Anomaly: d.Findings[0].Anomaly}
		return d
	}
	failed := &Document{Summary: judge.Summary{Verdict: "error", Exit: 1, Error: "n2 did not start: address in use", Reproduce: "assay run --seed 1"}}
	st := Measure(smallHistory())
	for name, c := range map[string]struct {
		d  *Document
		st *Stats
	}{
		"permitted": {permittedDocument(), &st}, "valid": {valid(), &st}, "unknown": {unknown(), &st}, "invalid": {invalid(), &st},
		"cause": {documentWithCause(), &st}, "error": {failed, &Stats{}},
	} {
		t.Run(name, func(t *testing.T) {
			var b strings.Builder
			require.NoError(t, Text(&b, c.d, c.st, Terminal{}))
			requireGolden(t, name, b.String())
			lines := strings.Split(strings.TrimRight(b.String(), "\n"), "\n")
			require.Contains(t, lines, "Repeat      "+c.d.Summary.Reproduce, "the command should not be wrapped")
			require.True(t, strings.HasPrefix(lines[len(lines)-1], strings.ToUpper(c.d.Summary.Verdict)+" (exit "), "the verdict comes last")
		})
	}
}

// documentWithCause returns a result with many faults and a cause that cites one of them.
func documentWithCause() *Document {
	d := permittedDocument()
	s := &d.Summary
	for i := range int64(fewFaults) {
		s.Faults = append(s.Faults, judge.FaultRecord{Name: "slow", Target: "follower", Nodes: []string{"n2"}, AtMS: 3000 + i, HealedMS: 3500, Effect: "9 packets delayed"})
	}
	s.Causes = []judge.Cause{{
		Name: "never-copied", Class: checker.LostWrite, Faults: []int{0},
		Text: "1 message was lost: n1 acknowledged it alone (replication=async) at 0.1 s, its disk was wiped at 1.0 s, and n2 never had it.",
	}}
	d.Upgrade()
	return d
}

// Long text is wrapped to 80 columns and never truncated.
func TestTextFitsTheTerminal(t *testing.T) {
	d := permittedDocument()
	long := strings.Repeat("word ", 60)
	d.Summary.Faults[0].Effect, d.Summary.Faults[0].Target = long+"forced", "minority/alone/with-clients"
	d.Summary.Inexact, d.Randomized, d.Warnings = long, long, []string{long}
	d.Summary.AckLevels = []judge.AckLevel{{Acks: "alone", Sent: 1e9, Acknowledged: 1e9, Lost: 1e9, Refused: 1e9}}
	for _, class := range []checker.Class{checker.InconsistentOffsets, checker.NonmonotonicSend, checker.ReplicaDivergence} {
		d.Summary.Anomalies = append(d.Summary.Anomalies, judge.AnomalySummary{Class: class, Count: 1e6, Explanation: long, Follows: checker.InconsistentOffsets})
	}
	d.Summary.Unknown, d.Summary.Ops.OK = []string{long}, 1e12
	for _, verdict := range []string{"valid", "permitted", "invalid", "unknown", "error"} {
		d.Summary.Verdict = verdict
		if verdict == "error" {
			d.Summary.Error = long
		}
		for _, term := range []Terminal{{}, {Width: 80}, {Width: 200}} {
			var anomaly strings.Builder
			require.NoError(t, NewRecording(d, recorded.Of(smallHistory()), nil).WriteAnomaly(&anomaly, 1, term))
			_, trace := renderTrace(t, smallHistory(), 4, term)
			var details strings.Builder
			require.NoError(t, DetailsText(&details, d, new(Measure(smallHistory())), term))
			summary := details.String()
			for line := range strings.Lines(summary + anomaly.String() + trace) {
				if !strings.HasPrefix(line, "UNKNOWN (exit") { // the verdict line keeps its full reason
					require.LessOrEqual(t, len(strings.TrimRight(line, "\n")), 80, line)
				}
			}
			require.Contains(t, summary, "forced")
			require.Regexp(t, `\n`+strings.ToUpper(verdict)+` \(exit \d\): .+\n$`, summary)
		}
	}
}

// Clients that are blocked by a fault do not indicate that there are too few clients.
func TestOverloadIgnoresClientsBlockedByFaults(t *testing.T) {
	s := &judge.Summary{Ops: histories.OpCounts{OK: 200, Starved: 800}}
	st := &Stats{LoadTo: 10 * time.Second, Seconds: []Second{{histories.OpCounts{OK: 95}}}}
	require.True(t, isOverloaded(s, st), "without faults")
	s.Faults = []judge.FaultRecord{{Name: "power"}}
	require.False(t, isOverloaded(s, st), "the clients kept up while the system was available")
	st.Seconds[0].Ops.OK = 20
	require.True(t, isOverloaded(s, st))
}

// A fault that is still active when the run ends lasts until the end, and its effect is reported as
// unknown rather than none.
func TestUnhealedFaults(t *testing.T) {
	f := judge.FaultRecord{Name: "kill", Nodes: []string{"n1"}, AtMS: 1000, HealedMS: -1}
	require.Equal(t, "until the end", faultDurationText(&f))
	require.Contains(t, effectText(&f), "ended before the fault was healed")
	b := faultBands([]judge.FaultRecord{f}, 4*time.Second)[0]
	require.False(t, b.isInstant)
	require.InDelta(t, 75, b.ended-b.began, 0.1)
	f.HealedMS = 1000
	require.Equal(t, "-", faultDurationText(&f))
	require.Equal(t, "none", effectText(&f))
	require.True(t, faultBands([]judge.FaultRecord{f}, 4*time.Second)[0].isInstant)
}

// A long read that lacks a message shows the records around that offset instead of its first
// records.
func TestLongReadShowsMessagesAroundFocus(t *testing.T) {
	op := histories.New(histories.OK, 1, histories.Final)
	op.From, op.HW = 0, 100
	for o := range int64(100) {
		if o != 50 {
			op.Msgs = append(op.Msgs, histories.Message{Offset: o, Value: 1000 + o})
		}
	}
	require.Contains(t, describeOp(&op, focusMessage{value: 1070, offset: 70}), "[... 67:1067 68:1068 69:1069 *70:1070* 71:1071 72:1072 ...]")
	require.Contains(t, describeOp(&op, focusMessage{value: 7, offset: 50}), "[... 47:1047 48:1048 49:1049 51:1051 52:1052 53:1053 ...]")
	require.Contains(t, describeOp(&op, focusMessage{value: 7, offset: 99}), "[... 94:1094 95:1095 96:1096 97:1097 98:1098 99:1099]")
	require.Contains(t, describeOp(&op, focusMessage{value: 7, offset: histories.Unset}), "[0:1000 1:1001")
	require.Contains(t, describeOp(&op, focusMessage{value: 7, offset: 100}), "94:1094", "an offset past the end should show the last messages")
}

// A class is labeled as a consequence only if the class that caused it is printed above it.
// Forbidden classes are printed first.
func TestConsequenceRefersOnlyToEarlierClass(t *testing.T) {
	for _, forbidden := range []bool{true, false} {
		d := permittedDocument()
		cause := d.Summary.Anomalies[0]
		consequence := judge.AnomalySummary{Class: checker.Nonlinearizable, Count: 1, Permitted: !forbidden, Follows: cause.Class}
		d.Summary.Anomalies = []judge.AnomalySummary{cause, consequence}
		d.Findings = append(d.Findings, Finding{Permitted: !forbidden, Anomaly: checker.Anomaly{Class: consequence.Class, Explanation: "full explanation"}})
		text := renderDetails(t, d, smallHistory())
		require.Equal(t, forbidden, strings.Contains(text, "full explanation"))
		require.Equal(t, !forbidden, strings.Contains(text, "; a consequence of the above"))
		require.Equal(t, !forbidden, strings.Contains(renderSummary(t, d, smallHistory(), Terminal{}), "; as consequences, 1 nonlinearizable"))
	}
}

func TestExemptionConcernsTheMessagesThatTheCauseCites(t *testing.T) {
	d := documentWithCause()
	cited := d.Findings[0]
	cited.Values, cited.Exemption.Reason, d.Summary.Incidents[0].Cause.Values = []int64{99}, "the later fault", []int64{99}
	d.Findings = append(d.Findings, cited)
	require.Contains(t, renderSummary(t, d, smallHistory(), Terminal{}), "Exemption   the later fault")
	require.Contains(t, renderDetails(t, d, smallHistory()), "exemption: the later fault")
}

func TestTextColors(t *testing.T) {
	require.NotContains(t, renderSummary(t, permittedDocument(), smallHistory(), Terminal{}), "\x1b")
	require.Contains(t, renderSummary(t, permittedDocument(), smallHistory(), Terminal{Color: true}), "\x1b[1;33mPERMITTED\x1b[0m")
}

// A broker's response is printed without its control characters.
func TestTextStripsControlCharacters(t *testing.T) {
	d := permittedDocument()
	d.Summary.Anomalies[0].Explanation = "evil \x1b]0;title\x07 \u009b31m"
	d.Summary.Faults[0].Effect = "evil \x1b[2J"
	h := smallHistory()
	h[6].Err = "evil \x1b[2J"
	d.Findings[0].Witnesses = []int64{6}
	d.Findings[0].Explanation = d.Summary.Anomalies[0].Explanation
	var b strings.Builder
	require.NoError(t, NewRecording(d, recorded.Of(h), nil).WriteAnomaly(&b, 1, Terminal{}))
	_, trace := renderTrace(t, h, 6, Terminal{})
	b.WriteString(renderSummary(t, d, h, Terminal{}) + trace)
	require.NotContains(t, b.String(), "\x1b")
	require.NotContains(t, b.String(), "\u009b")
	require.Contains(t, b.String(), "evil")
}

func TestSeedsTextGolden(t *testing.T) {
	s := judge.Summary{
		Seed: 7, Mode: "master-slave", Verdict: "invalid", Exit: 3, Ops: histories.OpCounts{OK: 12000, Info: 3}, Reproduce: "assay run --seed 7 --seeds 3", VirtualMS: 180000, WallMS: 2500,
		Env: "sim", Anomalies: []judge.AnomalySummary{{Class: checker.Phantom, Count: 2, Explanation: "message 9 was never sent"}},
		Seeds: []judge.SeedSummary{
			{Seed: 7, Verdict: "valid"},
			{Seed: 8, Verdict: "invalid", Run: "runs/r8", Anomalies: []checker.Class{checker.Phantom, checker.Unseen}},
			{Seed: 9, Verdict: "unknown", Run: "runs/r9"},
		},
	}
	var b strings.Builder
	require.NoError(t, SeedsText(&b, &s, Terminal{}))
	requireGolden(t, "seeds", b.String())
}

func TestAnomalyTextGolden(t *testing.T) {
	var b strings.Builder
	require.NoError(t, NewRecording(permittedDocument(), recorded.Of(smallHistory()), nil).WriteAnomaly(&b, 1, Terminal{}))
	requireGolden(t, "anomaly", b.String())
	require.ErrorContains(t, NewRecording(permittedDocument(), recorded.Of(smallHistory()), nil).WriteAnomaly(&b, 2, Terminal{}), "1 to 1")
	require.ErrorContains(t, NewRecording(permittedDocument(), recorded.Of(smallHistory()), nil).WriteAnomaly(&b, 0, Terminal{}), "1 to 1")
	require.ErrorContains(t, NewRecording(&Document{}, recorded.Of(smallHistory()), nil).WriteAnomaly(&b, 1, Terminal{}), "has no anomalies")
}

// The overall outage is uninformative if some partitions are unavailable while others accept
// writes.
func TestSummaryShowsOutagesByPartition(t *testing.T) {
	text := func(hasOutage bool) string {
		b := histtest.New()
		for i := range int64(40) {
			b.At(time.Duration(i) * 100 * time.Millisecond)
			b.Send(1, 0, 2*i).OK(i)
			if !hasOutage || i < 10 || i > 30 {
				b.Send(1, 1, 2*i+1).OK(i)
			} else {
				b.Send(1, 1, 2*i+1).Fail()
			}
		}
		return renderDetails(t, &Document{}, b.History()) + renderSummary(t, &Document{}, b.History(), Terminal{})
	}
	require.Contains(t, text(true), "longest time without a successful send by partition: 0: 100 ms, 1: 2.20 s\n")
	require.Contains(t, unwrapped(text(true)), "and 2.20 s in partition 1")
	require.NotContains(t, text(false), "partition")
}

func TestFormats(t *testing.T) {
	require.Equal(t, "-1,234,567", text.Thousands(-1234567))
	require.Equal(t, "999", text.Thousands(999))
	require.Equal(t, "1 fault", text.Count(1, "fault"))
	require.Equal(t, "0 faults", text.Count(0, "fault"))
	for d, want := range map[time.Duration]string{
		850 * time.Microsecond: "850 us", 1234 * time.Microsecond: "1.23 ms", 45678 * time.Microsecond: "45.7 ms", 456 * time.Millisecond: "456 ms",
		1500 * time.Millisecond: "1.50 s", 61 * time.Second: "61.0 s",
	} {
		require.Equal(t, want, formatLatency(d))
	}
	require.Equal(t, []string{"ab cd", "efghijkl"}, Wrap("ab  cd efghijkl", 6))
	require.Equal(t, []string{"at", "4.2 s,"}, Wrap("at 4.2 s,", 6))
	require.Empty(t, Wrap("", 6))
}

// Structured event fields are for the checkers. The text is the same as for a format 1 history,
// which lacks them.
func TestStructuredEventFieldsDoNotChangeText(t *testing.T) {
	render := func(structured bool) string {
		b := histtest.New()
		b.Send(1, 0, 10).OK(0)
		for _, op := range []histories.Op{
			histories.NewInject("wipe:leader", histories.Event{Strike: 3, Harm: histories.HarmDisk}, "n1"),
			histories.NewPromoteNote(0, "n2", histories.Promote{Epoch: 2, Safe: true}),
			histories.NewHeal("wipe:leader", 3, "n1"),
		} {
			if !structured {
				op.Event = nil
			}
			b.Did(op)
		}
		b.Whole(0, 10)
		_, trace := renderTrace(t, b.History(), 10, Terminal{})
		var text strings.Builder
		d := &Document{Findings: []Finding{{Anomaly: checker.Anomaly{Witnesses: []int64{0, 6}}}}, Summary: judge.Summary{Anomalies: []judge.AnomalySummary{{}}}}
		require.NoError(t, NewRecording(d, recorded.Of(b.History()), nil).WriteAnomaly(&text, 1, Terminal{}))
		return trace + text.String()
	}
	require.Equal(t, render(false), render(true))
	for _, line := range []string{"fault wipe:leader n1", "note promote n2: epoch 2, leader n2, safe", "healed wipe:leader n1"} {
		require.Contains(t, render(true), line)
	}
}

func TestLastLineOfAnUnknownRunGivesItsReason(t *testing.T) {
	const reason = "the cluster did not recover after the faults: not healthy after 1m0s: group 0: there is no leader"
	d := &Document{Summary: judge.Summary{Verdict: "unknown", Exit: judge.ExitUnknown, Unknown: []string{reason}}}
	require.Regexp(t, `\nUNKNOWN \(exit 2\): `+reason+`\n$`, renderSummary(t, d, smallHistory(), Terminal{}))
	d.Summary.Interrupted, d.Summary.WaitingFor = true, "n2 to start"
	require.Regexp(t, `: interrupted while waiting for n2 to start\n$`, renderSummary(t, d, smallHistory(), Terminal{}))
}

func TestFaultWithoutFailoverIsMarked(t *testing.T) {
	require.Contains(t, faultText(&judge.FaultRecord{Name: "pause", Failover: new(false)}), "(no failover)")
	require.NotContains(t, faultText(&judge.FaultRecord{Name: "pause", Failover: new(true)}), "failover")
}
