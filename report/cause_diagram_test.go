package report

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/report/topology"
)

// neverReplicatedCause returns the cause of the loss in smallHistory.
func neverReplicatedCause() judge.Cause {
	return judge.Cause{
		Name: "never-copied", Text: "1 message was lost: n1 acknowledged it alone.", Class: checker.LostWrite, Count: 1,
		Values: []int64{4}, Nodes: []string{"n2", "n1"}, Faults: []int{0}, FromMS: 100, ToMS: 2000,
	}
}

// parseNodeEvents parses lines of the form "ms node kind from end [offset chain]". A line with an
// offset and a chain hash describes a batch.
func parseNodeEvents(t *testing.T, lines ...string) []histories.NodeEvent {
	t.Helper()
	var b strings.Builder
	for _, line := range lines {
		f := strings.Fields(line)
		fmt.Fprintf(&b, `{"t":%s000000,"node":%q,"did":%q,"from":%s,"end":%s`, f[0], f[1], f[2], f[3], f[4])
		if len(f) > 5 {
			fmt.Fprintf(&b, `,"topic":"a","offset":%s,"last":%[1]s,"chain":%q`, f[5], f[6])
		}
		b.WriteString("}\n")
	}
	all, err := histories.DecodeNodeEvents([]byte(b.String()))
	require.NoError(t, err)
	return all
}

// diagramLines builds the cause diagram for smallHistory, with the given impact for its fault, and
// returns one line per step.
func diagramLines(c judge.Cause, impact histories.Harm, nodeEvents []histories.NodeEvent) (lines []string) {
	h, d := smallHistory(), permittedDocument()
	h[4].Event = &histories.Event{Harm: impact}
	run := recorded.Of(h).WithNodes(nodeEvents)
	p := &page{Document: d, run: run, opCount: len(h) / 2, Figures: Figures{Stats: new(Measure(run)), Topology: topology.Of(run)}}
	diagram := p.buildDiagram(&c, 1)
	for i := range diagram.steps {
		step := &diagram.steps[i]
		line := fmt.Sprintf("%d %s", time.Duration(step.at).Milliseconds(), step.title)
		for n, replica := range step.replicas {
			role, faults := diagram.barLabels(i, n)
			line += " | " + strings.Join(strings.Fields(role+" "+faults+" "+messageStateStyles[replica.messages[0]].class), " ")
		}
		lines = append(lines, line)
	}
	return lines
}

func TestDiagramShowsReplicaStateAtEachStep(t *testing.T) {
	initial := []string{"1 n1 opened 0 0", "1 n2 opened 0 0", "2 n1 led 0 0", "101 n1 appended 0 10 0 c1"}
	for name, c := range map[string]struct {
		impact       histories.Harm
		events, want []string
	}{
		"never replicated": {
			histories.HarmDisk,
			[]string{"500 n1 flushed 0 10", "2000 n2 led 0 0", "2500 n1 opened 0 0", "3010 n2 appended 0 10 0 c2"},
			[]string{"102 send 4 | leads unflushed | absent", "1000 wipe n1 | wipe gone | absent", "2000 n2 leads | wipe gone | leads absent", "4030 final state | gone | leads replaced"},
		},
		"flushed records survive power loss": {
			histories.HarmUnsynced,
			[]string{"500 n1 flushed 0 10", "600 n2 appended 0 10 0 c1", "1990 n1 opened 0 10", "2000 n1 led 0 10"},
			[]string{"102 send 4 | leads unflushed | absent", "1000 wipe n1 | wipe present | unflushed", "2000 n1 leads | leads wipe present | unflushed", "4030 final state | leads present | unflushed"},
		},
		"truncated": {
			histories.HarmNone,
			[]string{"2600 n1 cut 0 0"},
			[]string{"102 send 4 | leads unflushed | absent", "1000 wipe n1 | leads wipe unflushed | absent", "2600 n1 truncates its log | leads gone | absent", "4030 final state | leads gone | absent"},
		},
		"state is unknown if the node never restarts": {
			histories.HarmUnsynced, nil,
			[]string{"102 send 4 | leads unflushed | absent", "1000 wipe n1 | wipe unrecorded | absent", "4030 final state | unrecorded | absent"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, c.want, diagramLines(neverReplicatedCause(), c.impact, parseNodeEvents(t, append(initial[:4:4], c.events...)...)))
		})
	}
}

// The wipe at 1000 ms destroys n1's copy. n2 has the message only if its events say so, and lacks
// it only if no event that says so can be missing.
func TestDiagramFromRealTimeEventLog(t *testing.T) {
	initial := []string{"1 n1 opened 0 0", "1 n2 opened 0 0", "2 n1 led 0 0", "101 n1 appended 0 10 0 c1", "200 n1 flushed 0 10", "2500 n1 opened 0 0"}
	for lastEvent, want := range map[string]string{
		"3000 n2 flushed 0 0":       "absent",
		"50 n2 flushed 0 0":         "unrecorded",
		"3000 n2 opened 0 0":        "absent",
		"3000 n2 opened 0 10":       "unrecorded",
		"101 n2 appended 0 10 0 c1": "unflushed",
	} {
		events := parseNodeEvents(t, append(slices.Clip(initial), lastEvent)...)
		slices.SortStableFunc(events, func(a, b histories.NodeEvent) int { return int(a.Time - b.Time) })
		for i := range events {
			events[i].RealTime = true
		}
		lines := diagramLines(neverReplicatedCause(), histories.HarmDisk, events)
		require.Equal(t, []string{"102 send 4 | leads unflushed | " + want, "1000 wipe n1 | wipe gone | " + want}, lines[:2], lastEvent)
	}
}

func TestUncheckedInvariantsAreListed(t *testing.T) {
	rules := []checker.RuleCount{{Rule: "a", Checked: 1}, {Rule: "b", Missing: "votes"}, {Rule: "c", Missing: "votes"}}
	var page strings.Builder
	require.NoError(t, uncheckedRulesTable(rules).Render(&page))
	for _, want := range []string{"1 of 3 checked", "votes", "b, c"} {
		require.Contains(t, page.String(), want)
	}
	require.Nil(t, uncheckedRulesTable(rules[:1]))
	require.Empty(t, describeRuleCoverage(rules[:1]))
}

func TestDiagramUsesTopicIncarnationThatStoredMessage(t *testing.T) {
	all := parseNodeEvents(t, "1 n1 opened 0 0", "101 n1 appended 0 10 0 c1", "2500 n1 opened 0 0", "3010 n1 appended 0 10 0 c2")
	all[3].Topic++ // recreated after the wipe
	lines := diagramLines(neverReplicatedCause(), histories.HarmDisk, all)
	require.Contains(t, lines[0], "unflushed")
	require.Contains(t, lines[len(lines)-1], "gone")
}

func TestDiagramDistinguishesOlderBatchAtSameOffset(t *testing.T) {
	all := parseNodeEvents(t, "1 n1 opened 0 0", "50 n1 appended 0 10 0 c1", "3010 n1 appended 0 10 0 c2")
	require.Contains(t, diagramLines(neverReplicatedCause(), histories.HarmNone, all)[0], "replaced")
}

func TestDiagramWithoutEventLogsLeavesStateUnknown(t *testing.T) {
	lines := strings.ReplaceAll(strings.Join(diagramLines(neverReplicatedCause(), histories.HarmDisk, nil), "\n"), "leads ", "")
	require.Equal(t, "102 send 4 | unrecorded | unrecorded\n1000 wipe n1 | wipe unrecorded | unrecorded\n4030 final state | replaced | unrecorded", lines)
}

func TestValidPageListsLossRisks(t *testing.T) {
	d := &Document{Summary: judge.Summary{Verdict: "valid", NotPromised: []judge.NotPromised{{When: "power loss", Try: "x"}}}}
	var b strings.Builder
	require.NoError(t, HTML(&b, d, smallHistory(), Figures{}))
	require.Regexp(t, `<header.*data can be lost if: power loss.*</header>`, b.String())
}

func TestPageStartsWithCause(t *testing.T) {
	page := func(causes ...judge.Cause) string {
		d := permittedDocument()
		d.Summary.Causes = causes
		d.Upgrade()
		var b strings.Builder
		require.NoError(t, HTML(&b, d, smallHistory(), Figures{}))
		return b.String()
	}
	require.Regexp(t, `<h1>1 message was lost: [^<]*</h1>.*id="incident1".*>send 4<.*href="#fault1".*id="charts"`, page(neverReplicatedCause()))
	require.NotContains(t, page(), `class="incident`)

	withoutNodes := neverReplicatedCause()
	withoutNodes.Nodes = nil
	require.Contains(t, page(withoutNodes), `<div class="who">n1</div><div class="moment">`, "the diagram should fall back to the nodes of the send and the fault")

	d := permittedDocument()
	d.Findings[0].Class, d.Summary.Anomalies[0].Class = checker.Stall, checker.Stall
	d.Summary.Causes = []judge.Cause{{Class: checker.Stall}}
	d.Upgrade()
	var b strings.Builder
	require.NoError(t, HTML(&b, d, smallHistory(), Figures{}))
	require.Regexp(t, `id="incident1".*>send</button>.*>final</button>.*id="charts"`, b.String(), "a cause without messages should show its witnesses")

	malformed := judge.Cause{Text: xssPayload, Part: 9, Values: []int64{-1, 77}, Nodes: []string{xssPayload}, Faults: []int{-1, 5, 0}}
	dom := parsePage(t, page(malformed, judge.Cause{Text: "second"}, malformed, malformed))
	require.Contains(t, dom.texts["p"], xssPayload)
	require.Zero(t, dom.elements["img"])
	require.Contains(t, dom.texts["p"], "second")
}
