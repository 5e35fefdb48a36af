package report

import (
	"fmt"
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

// neverCopied is the cause of small's loss.
func neverCopied() judge.Cause {
	return judge.Cause{
		Name: "never-copied", Text: "1 message was lost: n1 acknowledged it alone.", Class: checker.LostWrite, Count: 1,
		Values: []int64{4}, Nodes: []string{"n2", "n1"}, Faults: []int{0}, FromMS: 100, ToMS: 2000,
	}
}

// events reads lines of "ms node did from end [offset chain]". Entries with a chain are batches.
func events(t *testing.T, lines ...string) []histories.NodeEvent {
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

// told is the story of small with a fault of some harm, a line for each moment.
func told(c judge.Cause, harm histories.Harm, nodes []histories.NodeEvent) (lines []string) {
	h, d := small(), permitted()
	h[4].Event = &histories.Event{Harm: harm}
	run := recorded.Of(h).WithNodes(nodes)
	p := &page{Document: d, run: run, ops: len(h) / 2, Figures: Figures{Stats: new(Measure(run)), Topology: topology.Of(run)}}
	s := p.storyOf(&c)
	for i := range s.moments {
		m := &s.moments[i]
		line := fmt.Sprintf("%d %s", time.Duration(m.at).Milliseconds(), m.title)
		for n, has := range m.has {
			role, faults := s.bars(i, n)
			line += " | " + strings.Join(strings.Fields(role+" "+faults+" "+presenceWords[has.slots[0]].class), " ")
		}
		lines = append(lines, line)
	}
	return lines
}

func TestWhoHadWhat(t *testing.T) {
	begin := []string{"1 n1 opened 0 0", "1 n2 opened 0 0", "2 n1 led 0 0", "101 n1 appended 0 10 0 c1"}
	for name, c := range map[string]struct {
		harm         histories.Harm
		events, want []string
	}{
		"never copied": {
			histories.HarmDisk,
			[]string{"500 n1 flushed 0 10", "2000 n2 led 0 0", "2500 n1 opened 0 0", "3010 n2 appended 0 10 0 c2"},
			[]string{"102 send 4 | leads unflushed | absent", "1000 wipe n1 | wipe gone | absent", "2000 n2 leads | wipe gone | leads absent", "4030 final state | gone | leads replaced"},
		},
		"what was flushed outlives the power": {
			histories.HarmUnsynced,
			[]string{"500 n1 flushed 0 10", "600 n2 appended 0 10 0 c1", "1990 n1 opened 0 10", "2000 n1 led 0 10"},
			[]string{"102 send 4 | leads unflushed | absent", "1000 wipe n1 | wipe present | unflushed", "2000 n1 leads | leads wipe present | unflushed", "4030 final state | leads present | unflushed"},
		},
		"cut off": {
			histories.HarmNone,
			[]string{"2600 n1 cut 0 0"},
			[]string{"102 send 4 | leads unflushed | absent", "1000 wipe n1 | leads wipe unflushed | absent", "2600 n1 truncates its log | leads gone | absent", "4030 final state | leads gone | absent"},
		},
		"a node that stays down tells nothing": {
			histories.HarmUnsynced, nil,
			[]string{"102 send 4 | leads unflushed | absent", "1000 wipe n1 | wipe unrecorded | absent", "4030 final state | unrecorded | absent"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, c.want, told(neverCopied(), c.harm, events(t, append(begin[:4:4], c.events...)...)))
		})
	}
}

func TestStoryShowsTheTopicThatHadTheMessage(t *testing.T) {
	all := events(t, "1 n1 opened 0 0", "101 n1 appended 0 10 0 c1", "2500 n1 opened 0 0", "3010 n1 appended 0 10 0 c2")
	all[3].Topic++ // recreated after the wipe
	lines := told(neverCopied(), histories.HarmDisk, all)
	require.Contains(t, lines[0], "unflushed")
	require.Contains(t, lines[len(lines)-1], "gone")
}

func TestAnOlderBatchIsNotTheMessage(t *testing.T) {
	all := events(t, "1 n1 opened 0 0", "50 n1 appended 0 10 0 c1", "3010 n1 appended 0 10 0 c2")
	require.Contains(t, told(neverCopied(), histories.HarmNone, all)[0], "replaced")
}

func TestWithoutEventsNothingIsGuessed(t *testing.T) {
	lines := strings.ReplaceAll(strings.Join(told(neverCopied(), histories.HarmDisk, nil), "\n"), "leads ", "")
	require.Equal(t, "102 send 4 | unrecorded | unrecorded\n1000 wipe n1 | wipe unrecorded | unrecorded\n4030 final state | replaced | unrecorded", lines)
}

func TestAValidPageSaysWhatIsNotPromised(t *testing.T) {
	d := &Document{Summary: judge.Summary{Verdict: "valid", NotPromised: []judge.NotPromised{{When: "power loss", Try: "x"}}}}
	var b strings.Builder
	require.NoError(t, HTML(&b, d, small(), Figures{}))
	require.Regexp(t, `<header.*data can be lost if: power loss.*</header>`, b.String())
}

func TestThePageOpensWithTheCause(t *testing.T) {
	page := func(causes ...judge.Cause) string {
		d := permitted()
		d.Summary.Causes = causes
		var b strings.Builder
		require.NoError(t, HTML(&b, d, small(), Figures{}))
		return b.String()
	}
	require.Regexp(t, `<h1>1 message was lost: [^<]*</h1>.*id="cause".*>send 4<.*href="#fault1".*id="charts"`, page(neverCopied()))
	require.NotContains(t, page(), `id="cause"`)

	unnamed := neverCopied()
	unnamed.Nodes = nil
	require.Contains(t, page(unnamed), `<div class="who">n1</div><div class="moment">`, "the nodes of its send and its fault")

	d := permitted()
	d.Findings[0].Class, d.Summary.Anomalies[0].Class = checker.Stall, checker.Stall
	d.Summary.Causes = []judge.Cause{{Class: checker.Stall}}
	var b strings.Builder
	require.NoError(t, HTML(&b, d, small(), Figures{}))
	require.Regexp(t, `id="cause".*>send</button>.*>final</button>.*id="charts"`, b.String(), "without messages, the witnesses")

	odd := judge.Cause{Text: attack, Part: 9, Values: []int64{-1, 77}, Nodes: []string{attack}, Faults: []int{-1, 5, 0}}
	read := parsePage(t, page(odd, judge.Cause{Text: "second"}, odd, odd))
	require.Equal(t, attack, read.texts["h1"])
	require.Zero(t, read.elements["img"])
	require.Contains(t, read.texts["p"], "second")
}
