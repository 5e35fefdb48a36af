package report

import (
	"slices"
	"strings"
	"time"

	g "maragu.dev/gomponents"
	h "maragu.dev/gomponents/html"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/internal/text"
)

// What the page shows of anomalies at most.
const (
	maxPageFindings   = 40 // of each class
	maxPageOpen       = 5  // of them that are not folded away
	maxPageWitnesses  = 40 // op lines of each finding
	maxPageFaultLines = 12 // of them that are faults
)

// findingGroup is the anomalies of one class with one answer of the contract.
type findingGroup struct {
	judge.AnomalySummary
	Findings []shownFinding // the first ones
}

// shownFinding is a finding with the ops that prove it.
type shownFinding struct {
	*Finding
	Number int // from 1, in Document.Findings
	Lines  []LifeLine
}

// began returns the time of the first op of a client that proves the finding; 0 if there is none.
func (f *shownFinding) began() time.Duration {
	if i := slices.IndexFunc(f.Lines, func(l LifeLine) bool { return !l.Fault }); i >= 0 {
		return time.Duration(f.Lines[i].Op.Time)
	}
	return 0
}

// findingGroups brings the anomalies of one class together, in the order in which people read them.
func findingGroups(d *Document, run *recorded.Run) (groups []findingGroup) {
	for _, a := range ordered(d.Summary.Anomalies) {
		class := findingGroup{AnomalySummary: a}
		for i := range d.Findings {
			if f := &d.Findings[i]; f.isOf(&a) && len(class.Findings) < maxPageFindings {
				class.Findings = append(class.Findings, shownFinding{f, i + 1, witnessLines(run, f, maxPageFaultLines)})
			}
		}
		groups = append(groups, class)
	}
	return groups
}

// article shows the anomalies of one group.
func (p *page) article(of findingGroup) g.Node {
	class, tag := "invalid", "forbidden"
	if of.Doubtful {
		class, tag = "permitted", "unspecified"
	} else if of.Permitted {
		class, tag = "permitted", "allowed"
	}
	var folded g.Node
	shown, more := g.Map(of.Findings, p.finding), int(of.Count)-len(of.Findings)
	if n := len(shown) - maxPageOpen; n > 1 {
		shown, folded = shown[:maxPageOpen], h.Details(h.Summary(h.Class("more"), g.Textf("%d more", n)), shown[maxPageOpen:])
	}
	return h.Article(h.Class(class),
		h.H3(g.Textf("%s ", of.Class), h.Span(h.Class("n"), g.Text(text.Thousands(of.Count))), g.Text(" "), h.Span(h.Class("tag"), g.Text(tag))),
		exemptionsOf(of.Findings), shown, folded,
		g.If(more > 0, remark(g.Textf("%d more of this class are in verdict.json.", more))))
}

// exemptionsOf shows the first use of each exemption among the findings.
func exemptionsOf(findings []shownFinding) (all g.Group) {
	seen := make(map[string]bool)
	for i := range findings {
		f := &findings[i]
		if f.Why == "" || seen[f.Exemption.Name] {
			continue
		}
		seen[f.Exemption.Name] = true
		all = append(all, h.P(h.Class("why"), g.Text("Exemption: "+exemptionText(f.Exemption, f.Why)),
			g.If(f.Exemption.Source != "", g.Text(". Source: "+f.Exemption.Source))))
	}
	return all
}

// finding shows one anomaly. Only the first one of the page is unfolded.
func (p *page) finding(f shownFinding) g.Node {
	first := len(p.groups[0].Findings) > 0 && p.groups[0].Findings[0].Number == f.Number
	more := max(0, len(f.Lines)-maxPageWitnesses)
	rows := g.Map(f.Lines[:len(f.Lines)-more], func(l LifeLine) g.Node {
		class, name := l.Op.Type.String(), g.Textf("op %d", l.Op.Index)
		if l.Fault {
			class = "fault"
		} else if p.hasCharts() {
			name = opButton(&l.Op, numbered("op ", int(l.Op.Index)))
		}
		return h.Tr(h.Class(class),
			h.Td(h.Class("r"), g.Text(strings.TrimSpace(stamp(&l.Op)))),
			h.Td(h.Class("r"), name),
			h.Td(g.Text(describe(&l.Op, subjectOf(f.Finding)))))
	})
	return h.Details(h.Class("finding"), h.ID(numbered("anomaly", f.Number)), g.If(first, g.Attr("open")),
		h.Summary(h.Span(h.Class("num"), g.Textf("#%d", f.Number)), g.Text(" "+f.Explanation)),
		txnTables(f.Transactions, f.Values),
		h.Div(h.Class("scroll"), h.Table(h.Class("ops"), rows)),
		g.If(more > 0, remark(g.Textf("and %d more lines: ", more), h.Code(g.Textf("%s show RUN --anomaly %d", p.program(), f.Number)))))
}
