package report

// This file selects and compresses the operations that the HTML report embeds for its scripts. To
// keep the page small, a long run embeds only a sample of them, and the page says so. The sample
// favors the evidence: the messages listed by a finding (an anomaly) or by a cause (its
// explanation), and the witnesses (the operations that prove an anomaly).

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Limits on the data embedded in a page.
const (
	maxUnsampledOps     = 20_000 // a run with more operations is sampled
	maxEmbeddedMessages = 60_000
	causeContextLines   = 3000 // history lines before and after the first send that a cause cites
	maxCitedMessages    = 12   // messages per cause and per displayed finding
	// A sample has one operation per outcome for each cell of this grid over the latency chart.
	sampleGridWidth, sampleGridHeight = 320, 20
)

// opPair is the invocation and completion of a client operation. done is nil if it never completed.
type opPair struct{ inv, done *histories.Op }

// last returns the completion, or the invocation if there is none.
func (pair opPair) last() *histories.Op { return cmp.Or(pair.done, pair.inv) }

// forEachValue calls visit for each message value in op.
func forEachValue(op *histories.Op, visit func(int64)) {
	if op.Value != histories.Unset && op.F != histories.Create && op.F != histories.Delete {
		visit(op.Value)
	}
	for _, m := range op.Msgs {
		visit(m.Value)
	}
}

// opRow is the compact JSON form of an operation. Its elements are the history index of the
// invocation, the distance from there to the completion, the start time and duration in
// microseconds, the CSS class, whether the operation is plotted, and its description.
type opRow [7]any

func newOpRow(run *recorded.Run, pair opPair, text string) opRow {
	last, class := pair.last(), histories.Info.String()
	if last.Process == histories.NemesisProcess {
		class = "fault"
	} else if pair.done != nil {
		class = last.Type.String()
	}
	return opRow{pair.inv.Index, last.Index - pair.inv.Index, pair.inv.Time / 1000, (last.Time - pair.inv.Time) / 1000, class, pair.done != nil &&
		run.OfLoad(pair.inv), text}
}

// embeddedOps holds the operations and messages that are available to the page's scripts.
type embeddedOps struct {
	Ops   []opRow `json:"ops"`   // in completion order
	Total int     `json:"total"` // number of operations in the whole run
	// Messages maps a message value to its final state, the number of operations that include it,
	// the number of an anomaly that cites it (or 0), and the indexes of the first, second and last
	// of those operations.
	Messages    map[string][]any `json:"messages"`
	AllMessages bool             `json:"every"` // true if no message was omitted
}

// messageOps summarizes the operations that include one message.
type messageOps struct {
	count, anomaly int
	indexes        [3]int64 // invocation indexes of the first, second and last operation
}

func (m *messageOps) add(index int64) {
	if m.count > 0 && m.indexes[min(m.count, len(m.indexes))-1] == index {
		return
	}
	m.indexes[min(m.count, len(m.indexes)-1)] = index
	m.count++
}

// selectEmbeddedOps chooses the operations and messages to embed in the page.
func (p *page) selectEmbeddedOps() *embeddedOps {
	embedded := &embeddedOps{
		Ops:         []opRow{},
		Total:       p.opCount,
		Messages:    make(map[string][]any),
		AllMessages: p.opCount <= maxUnsampledOps,
	}
	chosen, tracked := new(recorded.Grid[bool]), p.citedMessages()
	track := func(v int64) {
		if tracked[v] == nil && len(tracked) >= maxEmbeddedMessages {
			embedded.AllMessages = false
		} else if tracked[v] == nil {
			tracked[v] = &messageOps{}
		}
	}
	sampled := p.newSampler()
	for inv, done := range p.run.Walk() {
		if sampled(opPair{inv, done}) {
			*chosen.At(inv.Index) = true
			forEachValue(inv, track)
		}
	}
	for inv, done := range p.run.Walk() {
		record := func(v int64) {
			if embedded.AllMessages {
				track(v) // including messages that were read but never sent
			}
			if t := tracked[v]; t != nil {
				t.add(inv.Index)
			}
		}
		forEachValue(inv, record)
		forEachValue(cmp.Or(done, inv), record)
	}
	for v, t := range tracked {
		row := []any{finalStateText(p.run, v), t.count, t.anomaly}
		for _, at := range t.indexes[:min(t.count, len(t.indexes))] {
			*chosen.At(at), row = true, append(row, at)
		}
		if t.count > 0 {
			embedded.Messages[strconv.FormatInt(v, 10)] = row
		}
	}
	for inv, done := range p.run.Walk() {
		if pair := (opPair{inv, done}); chosen.Get(inv.Index) {
			embedded.Ops = append(embedded.Ops, newOpRow(p.run, pair, describeOpBriefly(pair.last())))
		}
	}
	return embedded
}

// describeOpBriefly describes an operation without listing the messages that it read, which would
// dominate the file size.
func describeOpBriefly(op *histories.Op) string {
	text := describeOp(op, noFocus())
	if op.F == histories.Send || len(op.Msgs) == 0 {
		return text
	}
	before, list, _ := strings.Cut(text, " [")
	_, after, _ := strings.Cut(list, "]")
	return before + after
}

// citedMessages returns an entry, still without operations, for each message that a cause or a
// displayed finding cites.
func (p *page) citedMessages() map[int64]*messageOps {
	all := make(map[int64]*messageOps)
	cite := func(values []int64, anomaly int) {
		for _, v := range values[:min(len(values), maxCitedMessages)] {
			if all[v] == nil {
				all[v] = &messageOps{anomaly: anomaly}
			}
		}
	}
	for i := range p.groups {
		for _, f := range p.groups[i].Findings {
			cite(f.Values, f.Number)
		}
	}
	for _, panel := range p.panels {
		cite(panel.Cause.Values, 0)
	}
	return all
}

// newSampler returns a predicate that selects the operations to embed. For a short run, it selects
// all of them. For a long run, it selects the witnesses, the operations around the first incident, and
// one for each grid cell of the latency chart, so that a click on any dot finds a nearby operation.
func (p *page) newSampler() func(opPair) bool {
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
	if w := p.Summary.Linearizability.Witness; w != nil {
		for _, op := range w.Witnesses {
			witness[op] = true
		}
	}
	var from, to int64
	if len(p.panels) > 0 && p.panels[0].diagram != nil && len(p.panels[0].diagram.sends) > 0 {
		at := p.panels[0].diagram.sends[0].inv.Index
		from, to = at-causeContextLines, at+causeContextLines
	}
	scale := newLatencyScale(p.Stats)
	return func(pair opPair) bool {
		chosen := p.opCount <= maxUnsampledOps || witness[pair.inv.Index] || witness[pair.last().Index] ||
			from <= pair.inv.Index && pair.inv.Index < to
		if !chosen && pair.done != nil && p.run.OfLoad(pair.inv) {
			dx, dy := scale.point(pair)
			at := cell{dx * sampleGridWidth / chartWidth, dy * sampleGridHeight / chartHeight, pair.done.Type}
			chosen, seen[at] = !seen[at], true
		}
		return chosen
	}
}

// finalStateText describes whether a message is in the final log contents. It returns "" for a
// value that was not sent to a log.
func finalStateText(run *recorded.Run, value int64) string {
	i := run.SendOf(value)
	if i < 0 {
		return ""
	}
	source := run.Part(run.Sends[i].Part).FinalLog.Source
	switch {
	case run.InFinalLog(i):
		return source + " has it"
	case run.Lost(i):
		return source + " does not have it"
	}
	return "no final read covers it"
}

// compressJSON encodes v as base64 of gzipped JSON. The result is about a fifth of the size, and
// cannot close a script element.
func compressJSON(v any) (string, error) {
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

// maxTraceRows limits the operations in a search response.
const maxTraceRows = 300

// MessageJSON writes a message's trace as JSON, for the search box of a report served by `assay
// serve`. It passes on any error from Life.
func MessageJSON(w io.Writer, h histories.Reader, value int64) error {
	run := recorded.Of(h)
	messageTrace, err := Life(run, value)
	if err != nil {
		return err
	}
	completed := make(map[int64]bool)
	for i := range messageTrace.Lines {
		if inv := run.Invocation(messageTrace.Lines[i].Op.Index); inv != nil {
			completed[inv.Index] = true
		}
	}
	var resp struct {
		Fate  string   `json:"fate"`
		Ops   []opRow  `json:"ops"`
		More  int      `json:"more"`  // number of omitted lines
		Disks []string `json:"disks"` // sentences about its writes and syncs
	}
	resp.Fate = messageTrace.Judgement
	resp.Disks = messageTrace.describeCopies()
	faults := 0
	for i := range messageTrace.Lines {
		line := &messageTrace.Lines[i]
		if line.Fault {
			faults++
		}
		if completed[line.Op.Index] {
			continue
		}
		if line.Fault && faults > maxPageFaultLines || len(resp.Ops) == maxTraceRows {
			resp.More++
			continue
		}
		pair, text := opPair{inv: &line.Op}, describeOp(&line.Op, focusMessage{value, messageTrace.Offset})
		if inv := run.Invocation(line.Op.Index); inv != nil {
			pair = opPair{inv, &line.Op}
		}
		if line.Missed {
			text += " - message missing"
		}
		resp.Ops = append(resp.Ops, newOpRow(run, pair, text))
	}
	if err := json.NewEncoder(w).Encode(resp); err != nil {
		return fmt.Errorf("writing the trace of message %d: %w", value, err)
	}
	return nil
}
