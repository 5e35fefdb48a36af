package report

// This file shows transaction counts and witnesses, in a terminal and on the page.

import (
	"fmt"
	"slices"
	"strings"

	g "maragu.dev/gomponents"
	h "maragu.dev/gomponents/html"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/text"
)

// The most records of one transaction in a run's summary, and elsewhere.
const (
	maxSummaryRecords = 6
	maxDetailRecords  = 40
)

// txnCounts is like "120 committed, 30 aborted, 1 indeterminate (protocol v2)".
func txnCounts(s *judge.TxnSummary) string {
	if s == nil {
		return ""
	}
	counts := fmt.Sprintf("%s committed, %s aborted, %s indeterminate",
		text.Thousands(s.Committed), text.Thousands(s.Aborted), text.Thousands(s.Indeterminate))
	var versions []string
	for _, v := range s.Protocols {
		versions = append(versions, fmt.Sprint("v", v))
	}
	if len(versions) > 0 {
		counts += " (protocol " + text.And(versions) + ")"
	}
	return counts
}

func (p *printer) transactions(s *judge.TxnSummary) {
	if s == nil {
		return
	}
	p.section("Transactions")
	p.item(2, txnCounts(s))
	var cycles []string
	for i := range s.ByDesign {
		cycles = append(cycles, text.Count(s.ByDesign[i].Count, string(s.ByDesign[i].Class)+" cycle"))
	}
	if len(cycles) > 0 {
		p.item(2, text.And(cycles)+", allowed by Kafka's design")
	}
}

func preciseMS(n int64) string { return text.Seconds(ms(n), 3) }

// txnHeading says who ran a transaction, and how it ended.
func txnHeading(t *judge.TxnWitness) string {
	heading := fmt.Sprintf("transaction %d", t.Number)
	if by := t.Producer; by.ID != "" {
		heading += fmt.Sprintf(" (%s, epoch %d)", by.ID, by.Epoch)
	}
	heading += ": began at " + preciseMS(t.BeganMS) + ", "
	switch t.Outcome {
	case "abandoned":
		return heading + "never requested a commit"
	case "rejected", "indeterminate":
		heading += "commit "
	}
	return heading + t.Outcome + " at " + preciseMS(t.EndedMS)
}

// txnNotes describes a transaction's inputs and consumer offsets, and counts the records not shown.
func txnNotes(t *judge.TxnWitness, shown int) (notes []string) {
	if more := len(t.Records) - shown; more > 0 {
		notes = append(notes, "and "+text.Count(more, "more record"))
	}
	var offsets []int64
	for i, in := range t.Inputs {
		if offsets = append(offsets, in.Offset); i+1 == len(t.Inputs) || t.Inputs[i+1].Part != in.Part {
			notes = append(notes, fmt.Sprintf("processed %s %s of partition %d",
				text.Plural(len(offsets), "offset", "offsets"), joinFirst(offsets, maxShownMsgs), in.Part))
			offsets = nil
		}
	}
	for _, o := range t.Offsets {
		notes = append(notes, fmt.Sprintf("sent consumer offset %d for partition %d", o.Offset, o.Part))
	}
	return notes
}

// shownRecords returns the first records of a transaction, and the first one in each other state.
func shownRecords(t *judge.TxnWitness, most int) (shown []judge.TxnRecord) {
	for i, r := range t.Records {
		if i < most || !slices.ContainsFunc(shown, func(o judge.TxnRecord) bool { return o.State == r.State }) {
			shown = append(shown, r)
		}
	}
	return shown
}

// recordRows is a table of records, with its head.
func recordRows(records []judge.TxnRecord) [][]string {
	rows := [][]string{{"message", "partition", "offset", "final state", "read by"}}
	for _, r := range records {
		offset, readers := "-", "no consumer"
		if r.Offset >= 0 {
			offset = fmt.Sprint(r.Offset)
		}
		if len(r.Readers) > 0 {
			readers = joinFirst(slices.Concat([]string{r.Readers[0] + " at " + preciseMS(r.FirstReadMS)}, r.Readers[1:]), 3)
		}
		rows = append(rows, []string{fmt.Sprint(r.Value), fmt.Sprint(r.Part), offset, clean(r.State), clean(readers)})
	}
	return rows
}

// txnWitnesses prints transactions with their records.
func (p *printer) txnWitnesses(indent int, all []judge.TxnWitness, most int) {
	for i := range all {
		p.gap()
		p.item(indent, txnHeading(&all[i]))
		records := shownRecords(&all[i], most)
		if rows := recordRows(records); len(records) > 0 {
			for _, row := range rows {
				row[0] = strings.Repeat(" ", indent+2) + row[0]
			}
			p.table(rows, len(rows[0]))
		}
		for _, note := range txnNotes(&all[i], len(records)) {
			p.item(indent+2, note)
		}
		p.gap()
	}
}

// txnTables shows transactions with their records, and highlights the messages of the anomaly.
func txnTables(all []judge.TxnWitness, wrong []int64) g.Node {
	const layout = columns("rrrl")
	return g.Map(all, func(t judge.TxnWitness) g.Node {
		records := shownRecords(&t, maxDetailRecords)
		rows := recordRows(records)
		var body g.Group
		for i, r := range records {
			body = append(body, h.Tr(g.If(slices.Contains(wrong, r.Value), h.Class("wrong")), layout.cells(h.Td, rows[i+1])))
		}
		return h.Div(h.Class("txn"),
			h.P(h.B(g.Text(txnHeading(&t)))),
			g.If(len(body) > 0, layout.table(rows[0], h.TBody(body))),
			g.Map(txnNotes(&t, len(records)), func(note string) g.Node { return remark(g.Text(note)) }))
	})
}

func (p *page) transactionSection() g.Node {
	s := p.Summary.Transactions
	return section("Transactions", h.ID("transactions"),
		h.P(g.Text(txnCounts(s)+".")),
		g.Map(s.ByDesign, func(a judge.AnomalySummary) g.Node {
			return h.Details(
				h.Summary(g.Text(text.Count(a.Count, string(a.Class)+" cycle")+", allowed by Kafka's design")),
				h.P(g.Text("For example, "+a.Explanation+".")), txnTables(a.Transactions, nil))
		}),
		g.If(len(s.ByDesign) > 0, remark(g.Text("Kafka does not isolate writers, so these cycles do not affect the verdict."))))
}

// causeTransactions shows the transactions that a cause is about, or returns nil.
func (p *page) causeTransactions(c *judge.Cause) g.Node {
	for i := range p.Findings {
		if f := &p.Findings[i]; f.Class == c.Class && len(c.Txns) > 0 && slices.Equal(f.Txns, c.Txns) {
			return txnTables(f.Transactions, f.Values)
		}
	}
	return nil
}
