package userlog

import (
	"encoding/csv"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/testing/trials"
)

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// shopEvent is a generated message.
type shopEvent struct {
	id, kind        string
	n, amount       int
	retried, unsent bool
}

// shopSimulator generates the logs of an online shop, with injected anomalies.
type shopSimulator struct {
	*rand.Rand
	sent, read       []shopEvent
	lost, duplicated int64
	counter, idName  string
}

func newShopSimulator(seed uint64) *shopSimulator {
	r := rand.New(rand.NewPCG(seed, 62))
	s := &shopSimulator{Rand: r, counter: pick(r, "", "id", "id", "seq", "sequence"), idName: pick(r, "orderId", "order_no", "msg_id", "ref")}
	size, idStyle, unsent := 30+r.IntN(30), r.IntN(4), r.IntN(3) == 0
	if seed%40 == 39 {
		size = 4200 // the samples of the two sides need not overlap
	}
	// The anomalies are near the end, beyond the sample of a long file.
	anomalySlots := r.Perm(20)
	s.lost, s.duplicated = r.Int64N(3), r.Int64N(3)
	for n := range size {
		e := shopEvent{n: n, amount: r.IntN(900), retried: r.IntN(5) == 0, kind: pick(r, "Created", "Created", "Cancelled", "Confirmed", "Failed")}
		e.id = []string{fmt.Sprint("order-", 1000+n), fmt.Sprintf("a1%012x", r.Int64N(1<<48)), fmt.Sprint(70000 + n), fmt.Sprint(50000 + 7*n)}[idStyle]
		switch slot := int64(slices.Index(anomalySlots, size-6-n)); {
		case slot < 0:
			s.read = append(s.read, e)
		case slot < s.lost:
		case slot < s.lost+s.duplicated:
			s.read = append(s.read, e, e)
		case slot == 19 && unsent:
			e.unsent = true
		default:
			s.read = append(s.read, e)
		}
		s.sent = append(s.sent, e)
	}
	return s
}

func (e shopEvent) time() string {
	return fmt.Sprintf("2026-03-11T14:00:%02d.%03dZ", e.n/1000, e.n%1000)
}

// outcome returns the columns of an outbox table that show whether a row was sent.
func (e shopEvent) statusColumns(style int) [][2]string {
	either := func(cond bool, yes, no string) string { return map[bool]string{true: yes, false: no}[cond] }
	return [][][2]string{
		{{"status", either(e.unsent, "timeout", "ok")}},
		{{"published", either(e.unsent, "f", "t")}},
		{{"processed_at", either(e.unsent, "", e.time())}},
		{{"status", either(e.unsent, "NEW", "SENT")}, {"event_type", strings.ToUpper(e.kind)}},
		{{"status", either(e.unsent, "FAILED", "SENT")}, {"error", either(e.retried || e.unsent, "timeout", "")}},
	}[style]
}

// export writes a table as CSV or JSON, with its columns and rows in a random order.
func (s *shopSimulator) export(events []shopEvent, sent bool) string {
	var rows [][][2]string
	hasOffset, style, order := s.IntN(2) == 0, s.IntN(5), s.IntN(3)
	if order == 0 && hasOffset {
		events = slices.SortedStableFunc(slices.Values(events), func(a, b shopEvent) int { return b.n%2 - a.n%2 })
	}
	for i, e := range events {
		row := [][2]string{{s.idName, e.id}, {"ts", e.time()}, {"amount", fmt.Sprint(e.amount)},
			{"customer_id", fmt.Sprint("c", e.amount%40)}, {"latency", fmt.Sprint(s.IntN(80))}}
		if s.counter != "" {
			row = append(row, [2]string{s.counter, fmt.Sprint(i + 1)})
		}
		if hasOffset {
			row = append(row, [2]string{"partition", fmt.Sprint(e.n % 2)}, [2]string{"offset", map[bool]string{false: fmt.Sprint(e.n / 2)}[e.unsent]})
		}
		if sent {
			row = append(row, e.statusColumns(style)...)
		}
		rows = append(rows, row)
	}
	if order == 1 {
		slices.Reverse(rows)
	}
	var asCSV, asJSON strings.Builder
	w, columns := csv.NewWriter(&asCSV), s.Perm(len(rows[0]))
	w.Comma, w.UseCRLF = pick(s.Rand, ',', ';', '\t'), s.IntN(2) == 0
	for i, row := range rows {
		var names, cells, members []string
		for _, c := range columns {
			names, cells, members = append(names, row[c][0]), append(cells, row[c][1]), append(members, fmt.Sprintf("%q:%q", row[c][0], row[c][1]))
		}
		if i == 0 {
			_ = w.Write(names)
		}
		_ = w.Write(cells)
		fmt.Fprintf(&asJSON, "{%s}\n", strings.Join(members, ","))
	}
	w.Flush()
	return pick(s.Rand, asCSV.String(), asJSON.String())
}

// log writes an application's log, with noise and several lines per message.
func (s *shopSimulator) log(events []shopEvent, sent bool) string {
	var b strings.Builder
	asJSON, style := s.IntN(3) == 0, s.IntN(4)
	for _, e := range events {
		texts := [][]string{{"Received"}, {"Processing", "Saved"}, {"Received Order" + e.kind, "Handled"}, {"Handling Order" + e.kind}}[style]
		if sent {
			texts = [][]string{{"Published Order" + e.kind}, {"order created", "message sent"}, {"Sending", "Sent"},
				{"Published order " + strings.ToLower(e.kind)}}[style]
			if e.unsent {
				texts[len(texts)-1] = "Failed to send"
			} else if e.retried {
				texts[len(texts)-1] += " after 1 retry"
			}
		}
		for _, text := range texts {
			if asJSON {
				fmt.Fprintf(&b, `{"time":%q,"level":"info","msg":%q,%q:%q,"amount":%d}`+"\n", e.time(), text, s.idName, e.id, e.amount)
			} else {
				fmt.Fprintf(&b, "%s INFO shop.Orders - %s %s=%s amount=%d\n", e.time(), text, s.idName, e.id, e.amount)
			}
		}
		noise := pick(s.Rand, "Connection to node 2 failed", "Sent heartbeat", "Cache refreshed")
		if s.IntN(10) > 0 {
			continue
		} else if asJSON {
			fmt.Fprintf(&b, `{"time":%q,"level":"warn","msg":%q}`+"\n", e.time(), noise)
		} else {
			fmt.Fprintf(&b, "%s WARN shop.Pool - %s\n", e.time(), noise)
		}
	}
	return b.String()
}

// Despite misleading columns and lines, Check either finds the injected losses and duplicates, or
// asks, and offers a reading that finds them. Nine results in ten must be correct without a flag.
func TestInjectedAnomaliesAreFoundInNoisyLogs(t *testing.T) {
	seeds, correct := trials.Size(80, 400), 0
	for seed := range seeds {
		s := newShopSimulator(uint64(seed))
		sent, read := pick(s.Rand, s.export, s.log)(s.sent, true), pick(s.Rand, s.export, s.export, s.log)(s.read, false)
		details := fmt.Sprintf("seed %d\n%.250s\n%.250s\n", seed, sent, read)
		r, err := checkTexts(t, Options{}, sent, read)
		want := &Result{Lost: List{Count: s.lost}, Duplicate: List{Count: s.duplicated}}
		if s.lost+s.duplicated > 0 {
			want.Exit = judge.ExitInvalid
		}
		if err != nil {
			isRight := func(reading string) bool { return strings.HasSuffix(reading, ": "+want.summary()) }
			assert.True(t, slices.ContainsFunc(listReadings(t, err), isRight), "%s%v", details, err)
			continue
		}
		if r.summary() == want.summary() {
			correct++
		} else if notes := strings.Join(r.Notes, "\n"); r.Exit != want.Exit || r.Lost.Count != s.lost || !strings.Contains(notes, "The result is "+want.summary()+" if") {
			t.Errorf("got %s, want %s: %s%s\n%s", r.summary(), want.summary(), details, r.Understood, notes)
		}
	}
	t.Logf("%d of %d right", correct, seeds)
	assert.GreaterOrEqual(t, 10*correct, 9*seeds)
}

// Two row counters agree throughout the sample. The second pass needs a copy of standard input.
func TestRowCounterIsDetectedAfterSample(t *testing.T) {
	var rows strings.Builder
	rows.WriteString("id,ticket\n")
	for n := range 2100 {
		fmt.Fprintf(&rows, "%d,t%d\n", n, n)
	}
	sent := filepath.Join(t.TempDir(), "sent")
	require.NoError(t, os.WriteFile(sent, []byte(rows.String()), 0o600))
	read := strings.NewReader(strings.Replace(rows.String(), "t2050", "t2051", 1))
	r, err := Check(t.Context(), Options{Sent: []string{sent}, Read: []string{Stdin}, Stdin: read})
	require.NoError(t, err)
	require.ElementsMatch(t, []string{"lost t2050", "duplicate t2051"}, listFindings(r))
}

// The samples of two dumps share amounts but no message, as they begin with different partitions.
func TestDisjointSamples(t *testing.T) {
	var partitions [2]strings.Builder
	for n := range 4200 {
		fmt.Fprintf(&partitions[n%2], "%d,t%d,%d\n", n%2, n, n*31%701)
	}
	a, b := partitions[0].String(), partitions[1].String()
	r, err := checkTexts(t, Options{}, "partition,ticket,price\n"+a+b, "partition,ref,price\n"+b+strings.Replace(a, "0,t2,62\n", "", 1))
	require.NoError(t, err)
	require.Equal(t, []string{"lost t2"}, listFindings(r))
}

func TestSuggestedFlagsKeepTheUsersText(t *testing.T) {
	require.Equal(t, `'say "no"'`, shellWord(`say "no"`))
	require.Equal(t, `"$(printf 'a\033[2J')"`, shellWord("a\x1b[2J"))
}
