package report

// This file chooses the operations that a page carries for its script, and packs them. A page stays
// small however long the run is, and says what it lacks.

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"strconv"
	"strings"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// What a page carries at most.
const (
	maxWholeOps = 20_000 // a run of more operations is sampled
	maxMessages = 60_000
	nearCause   = 3000 // lines of the history before and after the first send that a cause names
	maxNamed    = 12   // messages of each cause and each shown finding
	// A sample has one operation of each class for each cell of this grid over the latency chart.
	gridW, gridH = 320, 20
)

// exchange is an operation of a client. done is nil if it never completed.
type exchange struct{ inv, done *histories.Op }

// exchangesOf goes through the operations of a run. Each is valid for its turn only.
func exchangesOf(run *recorded.Run) iter.Seq[exchange] {
	return func(yield func(exchange) bool) {
		for inv, done := range run.Walk() {
			if !yield(exchange{inv, done}) {
				return
			}
		}
	}
}

// last is the completion, or else the invocation.
func (x exchange) last() *histories.Op { return cmp.Or(x.done, x.inv) }

// eachValue calls do for the values that op carries.
func eachValue(op *histories.Op, do func(int64)) {
	if op.Value != histories.Unset && op.F != histories.Create && op.F != histories.Delete {
		do(op.Value)
	}
	for _, m := range op.Msgs {
		do(m.Value)
	}
}

// opRow is an operation for the script: the index of its first line and the distance to its last,
// its start and its length in us, its class, whether it is a dot of the chart, and its text.
type opRow [7]any

func rowOf(run *recorded.Run, x exchange, text string) opRow {
	last, class := x.last(), histories.Info.String()
	if last.Process == histories.NemesisProcess {
		class = "fault"
	} else if x.done != nil {
		class = last.Type.String()
	}
	return opRow{x.inv.Index, last.Index - x.inv.Index, x.inv.Time / 1000, (last.Time - x.inv.Time) / 1000, class, x.done != nil && run.OfLoad(x.inv), text}
}

// carried is what the script knows of the operations.
type carried struct {
	Ops   []opRow `json:"ops"`   // in the order of their completions
	Total int     `json:"total"` // of the run
	// Messages has by value: its fate, how many operations had it, the number of an anomaly that
	// names it or 0, and the indexes of the first, the second and the last of those operations.
	Messages map[string][]any `json:"messages"`
	Every    bool             `json:"every"` // no message is left out
}

// trace is the operations that had one message, by the indexes of their invocations.
type trace struct {
	count, anomaly int
	at             [3]int64 // the first, the second and the last one
}

func (t *trace) add(at int64) {
	if t.count > 0 && t.at[min(t.count, len(t.at))-1] == at {
		return
	}
	t.at[min(t.count, len(t.at)-1)] = at
	t.count++
}

// carry chooses operations and messages.
func (p *page) carry() *carried {
	c := &carried{Ops: []opRow{}, Total: p.ops, Messages: make(map[string][]any), Every: p.ops <= maxWholeOps}
	chosen, traces := new(recorded.Grid[bool]), p.namedMessages()
	follow := func(v int64) {
		if traces[v] == nil && len(traces) >= maxMessages {
			c.Every = false
		} else if traces[v] == nil {
			traces[v] = &trace{}
		}
	}
	sampled := p.sample()
	for x := range exchangesOf(p.run) {
		if sampled(x) {
			*chosen.At(x.inv.Index) = true
			eachValue(x.inv, follow)
		}
	}
	for x := range exchangesOf(p.run) {
		had := func(v int64) {
			if c.Every {
				follow(v) // also one that nobody sent
			}
			if t := traces[v]; t != nil {
				t.add(x.inv.Index)
			}
		}
		eachValue(x.inv, had)
		eachValue(x.last(), had)
	}
	for v, t := range traces {
		row := []any{fateText(p.run, v), t.count, t.anomaly}
		for _, at := range t.at[:min(t.count, len(t.at))] {
			*chosen.At(at), row = true, append(row, at)
		}
		if t.count > 0 {
			c.Messages[strconv.FormatInt(v, 10)] = row
		}
	}
	for x := range exchangesOf(p.run) {
		if chosen.Get(x.inv.Index) {
			c.Ops = append(c.Ops, rowOf(p.run, x, brief(x.last())))
		}
	}
	return c
}

// brief describes an op without the messages that it read, which would be most of the file.
func brief(op *histories.Op) string {
	text := describe(op, subject{histories.Unset, histories.Unset})
	if op.F == histories.Send || len(op.Msgs) == 0 {
		return text
	}
	before, list, _ := strings.Cut(text, " [")
	_, after, _ := strings.Cut(list, "]")
	return before + after
}

// namedMessages has an empty trace for the messages that causes and shown findings name.
func (p *page) namedMessages() map[int64]*trace {
	all := make(map[int64]*trace)
	name := func(values []int64, anomaly int) {
		for _, v := range values[:min(len(values), maxNamed)] {
			if all[v] == nil {
				all[v] = &trace{anomaly: anomaly}
			}
		}
	}
	for i := range p.groups {
		for _, f := range p.groups[i].Findings {
			name(f.Values, f.Number)
		}
	}
	for i := range p.Summary.Causes {
		name(p.Summary.Causes[i].Values, 0)
	}
	return all
}

// sample says which operations the page carries: all of a short run. Of a long one it takes the
// witnesses, those around the first cause, and one for each spot of the latency chart, so that a
// click on a dot finds an operation near it.
func (p *page) sample() func(exchange) bool {
	type cell struct {
		x, y int
		t    histories.Type
	}
	witness, seen := make(map[int64]bool), make(map[cell]bool)
	for i := range p.groups {
		for _, f := range p.groups[i].Findings {
			for j := range f.Lines[:min(len(f.Lines), maxPageWitnesses)] {
				witness[f.Lines[j].Op.Index] = true
			}
		}
	}
	var from, to int64
	if len(p.stories) > 0 && len(p.stories[0].sends) > 0 {
		at := p.stories[0].sends[0].inv.Index
		from, to = at-nearCause, at+nearCause
	}
	scale := scaleOf(p.Stats)
	return func(x exchange) bool {
		chosen := p.ops <= maxWholeOps || witness[x.inv.Index] || witness[x.last().Index] || from <= x.inv.Index && x.inv.Index < to
		if !chosen && x.done != nil && p.run.OfLoad(x.inv) {
			dx, dy := scale.dot(x)
			at := cell{dx * gridW / chartW, dy * gridH / chartH, x.done.Type}
			chosen, seen[at] = !seen[at], true
		}
		return chosen
	}
}

// fateText says whether a message of a log is there in the end; empty for other messages.
func fateText(run *recorded.Run, value int64) string {
	i := run.SendOf(value)
	if i < 0 {
		return ""
	}
	source := run.Part(run.Sends[i].Part).Truth.Source
	switch {
	case run.InTruth(i):
		return source + " has it"
	case run.Lost(i):
		return source + " does not have it"
	}
	return "no final read covers it"
}

// packed is v in JSON, gzip and base64: a fifth of the size, and nothing that could end a script.
func packed(v any) (string, error) {
	var b bytes.Buffer
	z, err := gzip.NewWriterLevel(&b, gzip.BestSpeed)
	if err == nil {
		err = json.NewEncoder(z).Encode(v)
	}
	if err == nil {
		err = z.Close()
	}
	return base64.StdEncoding.EncodeToString(b.Bytes()), err
}

// maxLifeRows bounds the operations of an answer to a search.
const maxLifeRows = 300

// MessageJSON writes the life of a message for the search of a page that is served. It returns the
// errors of Life.
func MessageJSON(w io.Writer, h histories.Reader, value int64) error {
	run := recorded.Of(h)
	life, err := Life(run, value)
	if err != nil {
		return err
	}
	completed := make(map[int64]bool)
	for i := range life.Lines {
		if inv := run.Invocation(life.Lines[i].Op.Index); inv != nil {
			completed[inv.Index] = true
		}
	}
	var answer struct {
		Fate string  `json:"fate"`
		Ops  []opRow `json:"ops"`
		More int     `json:"more"` // lines that are left out
	}
	answer.Fate = life.Judgement
	faults := 0
	for i := range life.Lines {
		line := &life.Lines[i]
		if line.Fault {
			faults++
		}
		if completed[line.Op.Index] {
			continue
		}
		if line.Fault && faults > maxPageFaultLines || len(answer.Ops) == maxLifeRows {
			answer.More++
			continue
		}
		x, text := exchange{inv: &line.Op}, describe(&line.Op, subject{value, life.Offset})
		if inv := run.Invocation(line.Op.Index); inv != nil {
			x = exchange{inv, &line.Op}
		}
		if line.Missed {
			text += " - message missing"
		}
		answer.Ops = append(answer.Ops, rowOf(run, x, text))
	}
	if err := json.NewEncoder(w).Encode(answer); err != nil {
		return fmt.Errorf("writing the trace of message %d: %w", value, err)
	}
	return nil
}
