package report

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

// Merging two runs sums the counts, keeps the longer gap, and computes percentiles over all
// operations.
func TestStatsAdd(t *testing.T) {
	run := func(elapsed time.Duration, ops int, until time.Duration) Stats {
		var h histories.History
		for i := range ops {
			call := histories.New(histories.Invoke, 0, histories.Send)
			call.Value, call.Time = int64(i), int64(i)*int64(time.Second)
			done := call
			done.Type, done.Time = histories.OK, call.Time+int64(elapsed)
			h = append(h, call, done)
		}
		last := histories.New(histories.Invoke, 0, histories.Send)
		last.Value, last.Time = int64(ops), int64(until)
		h = append(h, last)
		for i := range h {
			h[i].Index = int64(i)
		}
		return Measure(h)
	}
	fast, slow := run(time.Millisecond, 9, 10*time.Second), run(500*time.Millisecond, 1, 5*time.Second)
	require.Equal(t, 4500*time.Millisecond, slow.Parts[0].Gap.Length())
	var sum Stats
	sum.Add(&fast)
	sum.Add(&slow)
	require.EqualValues(t, 10, sum.Acked)
	send := sum.Functions[0]
	require.Equal(t, histories.OpCounts{OK: 10, Info: 2}, send.Ops)
	require.InDelta(t, time.Millisecond, send.Latency.P50, float64(10*time.Microsecond))
	require.InDelta(t, 500*time.Millisecond, send.Latency.P99, float64(time.Millisecond))
	require.Equal(t, 4500*time.Millisecond, send.Gap.Length())
	require.Equal(t, []PartGap{{0, slow.Parts[0].Gap}}, sum.Parts)
	require.Equal(t, histories.OpCounts{OK: 9, Info: 1}, fast.Functions[0].Ops, "Add must not modify its argument")
	require.InDelta(t, time.Millisecond, fast.Functions[0].Latency.P99, float64(10*time.Microsecond))
}

// A partition whose topic is deleted under load has no outage that could be compared between runs.
func TestPartitionOutagesOmitDeletedTopics(t *testing.T) {
	var h histories.History
	add := func(f string, part int32) {
		op := histories.New(histories.Invoke, 0, f)
		op.Topic, op.Part, op.Value, op.Index, op.Time = "t", part, 1, int64(len(h)), int64(len(h))*1e9
		done := op
		done.Type, done.Index = histories.OK, op.Index+1
		h = append(h, op, done)
	}
	add(histories.Send, 0)
	add(histories.Send, 1)
	add(histories.Delete, 1)
	st := Measure(h)
	require.Len(t, st.Parts, 1)
	require.Zero(t, st.Parts[0].Part)
}

// lossyColumn returns a column with lost messages and an outage.
func lossyColumn(name string) Column {
	exemption := contract.Exemption{Reason: "it was not replicated", Rows: "VMS-04"}
	s := judge.Summary{
		Run: "runs/r1", Verdict: "permitted", Exit: judge.ExitPermitted, Set: map[string]string{"replication": "async", "flush": "sync"},
		Ops:       histories.OpCounts{OK: 90, Fail: 10},
		Anomalies: []judge.AnomalySummary{{Class: checker.LostWrite, Count: 3, Permitted: true, Why: exemption.String(), Exemption: exemption}},
	}
	return NewColumn(name, s, &Stats{
		Acked: 1234, Parts: []PartGap{{0, Gap{0, 5 * time.Second}}, {7, Gap{0, time.Second}}},
		Functions: []FunctionStats{{F: histories.Send, Latency: Quantiles{P50: time.Millisecond, P99: time.Second}, Gap: Gap{0, 4 * time.Second}}},
	})
}

func healthyColumn(name string) Column {
	s := judge.Summary{Verdict: "valid", Set: map[string]string{"replication": "sync", "flush": "sync"}, Ops: histories.OpCounts{OK: 100}}
	return NewColumn(name, s, &Stats{
		Acked: 1200, Parts: []PartGap{{0, Gap{0, time.Second}}},
		Functions: []FunctionStats{{F: histories.Send, Latency: Quantiles{P50: 2 * time.Millisecond, P99: 3 * time.Millisecond}, Gap: Gap{0, time.Second}}},
	})
}

func comparisonText(t *testing.T, c *Comparison, term Terminal) string {
	t.Helper()
	var b strings.Builder
	require.NoError(t, ComparisonText(&b, c, term))
	return b.String()
}

func TestComparisonText(t *testing.T) {
	c := &Comparison{Nemesis: "kill,power", LeftOut: []string{"promote"}, Reproduce: "assay compare --seed 1", Columns: []Column{lossyColumn("a"), healthyColumn("b")}}
	require.Equal(t, `a lost 3 of 1,234 acknowledged messages; b lost none of 1,200
longest time without a successful send: a 4.00 s; b 1.00 s
all configurations ran the same workload and faults: kill, power; faults omitted
because some configurations do not support them: promote

                        a                   b
                        replication=async   replication=sync
Verdict                 PERMITTED           VALID
Messages
  acknowledged          1,234               1,200
  lost                  3 *                 0
  duplicated            0                   0
  weakly acknowledged   0                   0
Operations
  ok                    90                  100
  rejected              10                  0
  indeterminate         0                   0
  never sent            0                   0
Longest gap between successes
  send                  4.00 s *            1.00 s
    partition 0         5.00 s *            1.00 s
Latency, p50 / p99
  send                  1.00 ms / 1.00 s    2.00 ms / 3.00 ms
* clearly worse than another configuration

Reasons
  a: permitted, lost-write x 3: it was not replicated
    assay show runs/r1 --incident 1
  b: valid, no anomalies

repeat (deterministic):
assay compare --seed 1

PERMITTED (exit 0): a: permitted, b: valid
`, comparisonText(t, c, Terminal{}))
	c.Columns[1].Weak, c.Columns[1].WeakLost = 9, 8
	withWeakAcks := comparisonText(t, c, Terminal{})
	require.Contains(t, withWeakAcks, "; b lost none of 1,200, and 8 of 9 that\nwere weakly acknowledged\n")
	require.Regexp(t, `    of which lost +0 +8\n`, withWeakAcks)
	colored := comparisonText(t, c, Terminal{Color: true, Width: 100})
	require.Contains(t, colored, "\x1b[1;31m3 *\x1b[0m", "the loss count should be red")
}

// Four configurations fit in 80 characters, and a failed run shows only its error.
func TestFourColumnComparisonFitsTerminal(t *testing.T) {
	failed := judge.Summary{Set: map[string]string{"replication.timeout.ms": "10000"}}
	failed.Fail(errors.New("no disk"))
	c := &Comparison{Nemesis: "none", Columns: []Column{lossyColumn("a"), healthyColumn("b"), healthyColumn("c"), NewColumn("d", failed, &Stats{})}}
	text := comparisonText(t, c, Terminal{Width: 100})
	for line := range strings.Lines(text) {
		require.LessOrEqual(t, len(strings.TrimRight(line, "\n")), 80, line)
	}
	require.Regexp(t, ` replication.\n.* timeout.ms=\n.* 10000\n`, text)
	require.Contains(t, text, "d: error, the harness failed: no disk")
	require.NotContains(t, text, "d lost")
	require.Regexp(t, `  lost +3 \* +0 +0 +-\n`, text)
}
