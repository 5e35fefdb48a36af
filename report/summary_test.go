package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
)

// crowd fills every field of a summary with more text than fits.
func crowd(d *Document) {
	s, long := &d.Summary, strings.Repeat("word ", 60)
	s.Guarantee = judge.Guarantee{Replicas: 3, Copies: 2, Written: 2}
	s.Set, s.Inexact, s.Incomplete, d.Warnings = map[string]string{"option": long}, long, []string{long}, []string{long + "last warning"}
	s.NotPromised = []judge.NotPromised{{When: long}, {When: long}}
	s.Tested, s.Untested = judge.Promises(), []judge.Untested{{Promise: judge.PromiseFsync, Change: judge.SpecChange{Nemesis: long}}}
	s.Strength = judge.Strength{Acknowledged: 10, Protected: 1, Removed: 1, Unread: 8}
	s.Gate = &judge.GateResult{Verdict: s.Verdict, Conditions: []judge.GateCondition{{Name: "fail-on lost", Status: judge.GatePassed, Detail: long}}}
	s.Linearizability = checker.Linearizability{Result: checker.Unchecked, Reason: long}
	for _, name := range strings.Fields("kill power pause partition slow loss clock full corrupt") {
		s.Faults = append(s.Faults, judge.FaultRecord{Name: name, Target: "leader", Effect: "some"})
	}
}

func TestValidSummaryHasAtMostSixteenLines(t *testing.T) {
	d := permittedDocument()
	d.Summary.Verdict, d.Summary.Exit, d.Summary.Anomalies, d.Findings = "valid", judge.ExitValid, nil, nil
	crowd(d)
	summary := "seed 1\n" + renderSummary(t, d, smallHistory(), Terminal{})
	require.LessOrEqual(t, strings.Count(summary, "\n"), 16, summary)
	for _, caveat := range []string{"last warning", "it may be lost if", "Not tested fsync", "Strength low", "--fail-on lost passed"} {
		require.Contains(t, unwrapped(summary), caveat)
	}
}

func TestSummaryOfOneIncidentHasAtMostThirtyTwoLines(t *testing.T) {
	d, long := documentWithCause(), strings.Repeat("word ", 60)
	d.Summary.Verdict, d.Summary.Exit = "invalid", judge.ExitInvalid
	crowd(d)
	in := &d.Summary.Incidents[0]
	in.Restarts = []judge.Restart{{Node: "n1", Archive: "n1.tar.gz"}}
	c := &in.Cause
	c.Text, c.LogLine, c.Remedy, c.Caution = long+"end of the story", long+"\n"+long, "flush=sync", long+"end of the caution"
	c.Location = &judge.Location{Intact: judge.Sighting{Text: long}, Damaged: judge.Sighting{AtMS: 100, Text: long}}
	for at := range int64(50) {
		c.Location.Events = append(c.Location.Events, judge.Sighting{AtMS: at, Text: long})
	}
	summary := "seed 1\n" + renderSummary(t, d, smallHistory(), Terminal{})
	require.LessOrEqual(t, strings.Count(summary, "\n"), 32, summary)
	for _, fact := range []string{"end of the story", "end of the caution", "start.sh", "--incident 1"} {
		require.Contains(t, unwrapped(summary), fact)
	}
	d.Summary.Env, d.Warnings = "external", append(d.Warnings, "the topic is kept")
	require.Contains(t, unwrapped(renderSummary(t, d, smallHistory(), Terminal{})), "the topic is kept")
}

func TestGuaranteeInPlainWords(t *testing.T) {
	for want, g := range map[string]judge.Guarantee{
		"": {},
		"the node has synced each acknowledged message":                                                    {Replicas: 1, Copies: 1, Written: 1, Synced: 1},
		"a majority has synced each acknowledged message":                                                  {Replicas: 3, Copies: 2, Written: 2, Synced: 2, Majority: true},
		"at least 2 nodes have each acknowledged message, and 1 has synced it":                             {Replicas: 3, Copies: 2, Written: 2, Synced: 1},
		"at least 2 nodes have written each acknowledged message, but need not have synced it":             {Replicas: 3, Copies: 2, Written: 2},
		"at least 1 node has each acknowledged message, but need not have synced it":                       {Replicas: 3, Copies: 1},
		"at least 1 auxiliary node has synced each acknowledged message":                                   {Replicas: 1, Copies: 1, Synced: 1, Auxiliary: true},
		"at least 2 nodes have synced each acknowledged message, unless a degraded leader acknowledged it": {Copies: 2, Synced: 2, Degraded: true},
		"at least 2 nodes have synced each acknowledged message, unless its producer did not use acks=all": {Copies: 2, Synced: 2, MixedAcks: true},
		"none, because producers do not wait for an acknowledgement (acks=0)":                              {NoAcks: true},
		"not known, because the configuration was not recorded":                                            {Unknown: true},
	} {
		require.Equal(t, want, GuaranteeText(g, "message"))
	}
}

func TestCommonGuaranteeClaimsNoSyncThatOneRunLacks(t *testing.T) {
	oneSynced, twoWritten := judge.Guarantee{Replicas: 3, Copies: 1, Written: 1, Synced: 1}, judge.Guarantee{Replicas: 3, Copies: 2, Written: 2}
	require.Equal(t, "at least 1 node has written each acknowledged message, but need not have synced it",
		GuaranteeText(judge.Guarantee{}.Meet(oneSynced).Meet(twoWritten), "message"))
}

func TestStrengthAppearsOnlyIfLow(t *testing.T) {
	for protected, isShown := range map[int64]bool{100: false, 90: false, 89: true, 0: true} {
		s := &judge.Summary{Strength: judge.Strength{Acknowledged: 100, Protected: protected}}
		require.Equal(t, isShown, lowStrengthText(s) != "", protected)
	}
}

// These anomalies fail --fail-on lost, although every message may still be in the log.
func TestSummaryNamesEveryKindOfLoss(t *testing.T) {
	d := &Document{Summary: judge.Summary{Verdict: "invalid", Exit: judge.ExitInvalid, Anomalies: []judge.AnomalySummary{
		{Class: checker.SkippedMessage, Count: 3, Permitted: true}, {Class: checker.LostTransaction, Count: 1}, {Class: checker.TornTransaction, Count: 2},
	}}}
	require.Contains(t, unwrapped(renderSummary(t, d, smallHistory(), Terminal{})),
		"1 lost-transaction and 2 torn-transaction, forbidden; 3 skipped-message, allowed")
}

func TestInconclusiveReasonsOmitMatrixRows(t *testing.T) {
	exemption := contract.Exemption{Reason: "a voter lost its disk", Rows: "VDL-01, VDL-02"}
	s := judge.Summary{
		Anomalies: []judge.AnomalySummary{{Doubtful: true, Exemption: exemption}},
		Unknown:   []string{"may be allowed: " + exemption.String(), "no final read (partition 1)"},
	}
	require.Equal(t, []string{"may be allowed: a voter lost its disk", "no final read (partition 1)"}, inconclusiveReasons(&s))
}
