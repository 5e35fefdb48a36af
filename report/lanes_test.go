package report

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

// TestBandsHaveRoom: whatever the faults, no band covers another's number, and none leaves the
// axis.
func TestBandsHaveRoom(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const end = 60_000
		var faults []judge.FaultRecord
		for range rapid.IntRange(0, 40).Draw(t, "faults") {
			at := rapid.Int64Range(0, end).Draw(t, "at")
			faults = append(faults, judge.FaultRecord{Name: "kill", AtMS: at, HealedMS: at + rapid.Int64Range(0, end-at).Draw(t, "for")})
		}
		numbers := make(map[int]bool)
		for _, lane := range faultLanes(faults, end*time.Millisecond) {
			for i := range lane {
				numbers[lane[i].Number] = true
				require.LessOrEqual(t, lane[i].From, float64(100-minBand))
				if i > 0 {
					require.GreaterOrEqual(t, lane[i].From, lane[i-1].From+max(lane[i-1].Width, minBand))
				}
			}
		}
		require.Len(t, numbers, len(faults))
	})
}

func TestManyFaultsShareALane(t *testing.T) {
	var faults []judge.FaultRecord
	for i := range int64(300) {
		faults = append(faults, judge.FaultRecord{Name: "kill", AtMS: 1000 * i, HealedMS: 1000*i + 500})
	}
	require.Len(t, faultLanes(faults, 300*time.Second), 1)
}

// TestMarks: an anomaly is marked where it began, and the mark leads to the first one of the
// weightiest class near it.
func TestMarks(t *testing.T) {
	at := func(number int, began time.Duration) shownFinding {
		return shownFinding{&Finding{Anomaly: checker.Anomaly{Explanation: "gone"}}, number, []LifeLine{{Fault: true}, {Op: histories.Op{Time: int64(began)}}}}
	}
	groups := []findingGroup{
		{judge.AnomalySummary{Class: checker.LostWrite}, []shownFinding{at(1, 31*time.Second), at(2, 5*time.Second)}},
		{judge.AnomalySummary{Class: checker.Duplicate, Permitted: true}, []shownFinding{at(3, 30*time.Second), at(4, time.Minute), {Number: 5}}},
	}
	marks := marksOf(groups, time.Minute)
	require.Len(t, marks, 3, "one without witnesses has no place")
	require.Equal(t, 2, marks[0].Number)
	require.Equal(t, 1, marks[1].Number)
	require.Equal(t, 2, marks[1].Count)
	require.Equal(t, "lost-write at 31.00 s: gone (and 1 more nearby)", marks[1].Title)
	require.True(t, marks[1].Invalid)
	require.False(t, marks[2].Invalid)
	require.Less(t, marks[2].At, 100.0)

	var b bytes.Buffer
	require.NoError(t, HTML(&b, permitted(), small(), Figures{}))
	require.Contains(t, b.String(), `href="#anomaly1"`)
	require.Contains(t, b.String(), `<details class="finding" id="anomaly1" open>`)
	require.Contains(t, b.String(), `title="lost-write at 0.10 s: message 4 was acknowledged`, "when it was acknowledged, not when it was missed")
}

// TestWhatHitANode: a promote hits the node that it makes the leader, whoever asked for it.
func TestWhatHitANode(t *testing.T) {
	promote := histories.NewNote(histories.NotePromote)
	promote.Node, promote.Time = "n2", int64(2*time.Second)
	promote.Event = &histories.Event{Promote: &histories.Promote{Epoch: 3, Forced: true}}
	faults := []judge.FaultRecord{{Name: "slow", Nodes: []string{"n2", "n10"}, AtMS: 3000}, {Name: "wipe", Nodes: []string{"n1"}, AtMS: 1000}}
	require.Equal(t, [][]string{{"n1", "wipe at 1.00 s"}, {"n2", "promoted by force at 2.00 s, slow at 3.00 s"}, {"n10", "slow at 3.00 s"}},
		byNode(faults, histories.EventsOf(histories.History{promote})))
}

// TestOneLinePerFunction: a poll that waits for messages says nothing about how long a send takes.
func TestOneLinePerFunction(t *testing.T) {
	st := Measure(small())
	require.Equal(t, 2*time.Millisecond, st.Functions[0].Seconds[0].P99, "the send")
	require.Equal(t, 10*time.Millisecond, st.Functions[1].Seconds[0].P99, "the poll")
	require.Nil(t, st.Functions[2].Seconds, "final reads are not of the workload")
	require.Len(t, st.Functions[1].Seconds, len(st.Seconds))
	var b bytes.Buffer
	require.NoError(t, HTML(&b, permitted(), small(), Figures{}))
	for _, part := range []string{"p99 of send", "p99 of poll", `class="line f0"`, `class="line f1"`, `send: p50 2.00 ms, p99 2.00 ms\npoll: p50 10.0 ms, p99 10.0 ms`} {
		require.Contains(t, b.String(), part)
	}
	require.NotContains(t, b.String(), "p99 of final")
}

// TestDroppedLoad: what was never sent is counted wherever the operations are, and a good part of
// the load is told with the verdict.
func TestDroppedLoad(t *testing.T) {
	d := permitted()
	d.Summary.Verdict, d.Summary.Exit, d.Summary.Anomalies, d.Findings = "valid", 0, nil, nil
	st := Measure(small())
	told := func(starved int64) string {
		d.Summary.Ops = histories.OpCounts{OK: 800, Starved: starved}
		var text, page strings.Builder
		require.NoError(t, Text(&text, d, &st, Terminal{}))
		require.NoError(t, HTML(&page, d, small(), Figures{}))
		require.Equal(t, starved > 0, strings.Contains(page.String(), "never sent"))
		return text.String()
	}
	require.NotContains(t, told(0), "never sent")
	require.NotContains(t, told(1), "never sent")
	require.NotContains(t, told(80), "note:")
	require.Contains(t, told(400), "note: 400 of 1,200 operations (33 %) were never sent")
	require.Contains(t, told(400), "no anomalies, but 33 % of the load was never sent\n")
	require.Equal(t, "800 ok, 0 weak, 0 info, 0 fail, 400 never sent under 1 fault", Tally(&d.Summary))
}
