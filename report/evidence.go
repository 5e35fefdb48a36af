// This file defines the evidence for an incident. What it shows depends on the incident's subject:
// lost messages, a key, a transaction, a consumer group or an invariant.

package report

import (
	"cmp"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/text"
)

// Limits on the evidence for one incident.
const (
	maxSubjects        = 3  // keys, transactions or partitions
	maxEvidenceEntries = 24 // operations in one section
)

// evidenceSection is one part of the evidence for an incident or an anomaly. All its text is
// sanitized, but not escaped for HTML.
type evidenceSection struct {
	Title string `json:"title"`
	// Facts are sentences, such as "n2 still has all 217 messages."
	Facts []string `json:"facts,omitempty"`
	// Entries are in time order. Warning marks those that show the violation.
	Entries []WindowEntry `json:"entries,omitempty"`
	// Omitted is the number of further entries.
	Omitted int `json:"omitted,omitempty"`
}

// incidentEvidence returns the evidence for an incident. It may be empty.
func (r *Recording) incidentEvidence(in *judge.Incident) []evidenceSection {
	return r.evidence(r.findingsOf(in), in.Keys, in.Txns)
}

// findingEvidence returns the evidence for one anomaly. It may be empty.
func (r *Recording) findingEvidence(f *Finding) []evidenceSection {
	return r.evidence([]*Finding{f}, nil, nil)
}

// findingsOf returns the listed anomalies of an incident. The loss that its cause cites comes
// first, then the anomaly after which it is named, and then the others of that kind.
func (r *Recording) findingsOf(in *judge.Incident) []*Finding {
	var cited, named, others []*Finding
	for i := range r.doc.Findings {
		switch f := &r.doc.Findings[i]; {
		case f.Incident != in.Number:
		case in.Class == checker.LostWrite && isFirstExample(f, &in.Cause):
			cited = append(cited, f)
		case i+1 == in.Finding:
			named = slices.Insert(named, 0, f)
		case f.Class == in.Class && f.Rule == in.Rule:
			named = append(named, f)
		default:
			others = append(others, f)
		}
	}
	return slices.Concat(cited, named, others)
}

func isFirstExample(f *Finding, c *judge.Cause) bool {
	return f.Class == c.Class && len(c.Values) > 0 && slices.Contains(f.Values, c.Values[0])
}

// evidence returns the evidence for some anomalies. keys and txns add to their own subjects.
func (r *Recording) evidence(findings []*Finding, keys, txns []int64) []evidenceSection {
	var sections []evidenceSection
	for _, f := range firstViolations(findings) {
		sections = append(sections, r.invariantEvidence(f)...)
	}
	examples := findings[:min(len(findings), maxSubjects)]
	var witnesses []int64
	var ownKeys, ownTxns []int64
	concernsGroup := false
	for _, f := range examples {
		witnesses, ownTxns = append(witnesses, f.Witnesses...), append(ownTxns, f.Txns...)
		for _, index := range f.Witnesses {
			if op := r.run.Op(index); op != nil && op.Process != histories.NemesisProcess {
				ownKeys = append(ownKeys, op.Key)
				concernsGroup = concernsGroup || op.Txn == 0 && (isGroupOp(op) || op.Member != nil)
			}
		}
		concernsGroup = concernsGroup || f.Class == checker.StuckGroup
	}
	sections = append(sections, r.earlyAckEvidence(findings)...)
	sections = append(sections, r.missingMessageEvidence(findings)...)
	sections = append(sections, r.conflictEvidence(findings)...)
	for _, key := range firstSubjects(ownKeys, keys) {
		sections = append(sections, r.keyEvidence(key, slices.Concat(witnesses, r.witnessesOnKey(findings, key))))
	}
	for _, number := range firstSubjects(ownTxns, txns) {
		sections = append(sections, r.txnEvidence(number, witnesses)...)
	}
	if concernsGroup {
		sections = append(sections, r.groupEvidence(examples[0].Part, witnesses)...)
	}
	for i := range sections {
		s := &sections[i]
		s.Title = sanitize(s.Title)
		for j := range s.Facts {
			s.Facts[j] = sanitize(s.Facts[j])
		}
	}
	return slices.DeleteFunc(sections, func(s evidenceSection) bool { return len(s.Facts)+len(s.Entries) == 0 })
}

// witnessesOnKey returns the witnesses of some anomalies that are operations on a key.
func (r *Recording) witnessesOnKey(findings []*Finding, key int64) (witnesses []int64) {
	for _, f := range findings {
		for _, index := range f.Witnesses {
			if op := r.run.Op(index); op != nil && op.Key == key {
				witnesses = append(witnesses, index)
			}
		}
	}
	return witnesses
}

// firstSubjects returns the first few distinct keys or transaction numbers. 0 stands for none.
func firstSubjects(lists ...[]int64) (first []int64) {
	for _, n := range slices.Concat(lists...) {
		if n > 0 && len(first) < maxSubjects && !slices.Contains(first, n) {
			first = append(first, n)
		}
	}
	return first
}

// request is a client operation that may become part of the evidence.
type request struct {
	index     int64 // of its completion or, if there is none, of its invocation
	invokedAt int64 // ns
	isWitness bool
}

func newRequest(invoke, done *histories.Op, witnesses []int64) request {
	index := cmp.Or(done, invoke).Index
	return request{index, invoke.Time, slices.Contains(witnesses, index) || slices.Contains(witnesses, invoke.Index)}
}

// listRequests adds the requests that are nearest to the witnesses to a section.
func (r *Recording) listRequests(s *evidenceSection, requests []request, witnesses []int64) {
	slices.SortFunc(requests, func(a, b request) int { return cmp.Compare(a.index, b.index) })
	var anchors []int
	for i, q := range requests {
		if q.isWitness {
			anchors = append(anchors, i)
		}
	}
	if len(anchors) == 0 && len(witnesses) > 0 {
		i, _ := slices.BinarySearchFunc(requests, witnesses[0], func(q request, index int64) int { return cmp.Compare(q.index, index) })
		anchors = []int{i}
	}
	if len(anchors) > maxEvidenceEntries { // keep both ends: the read that reveals a loss comes last
		anchors = slices.Delete(anchors, maxEvidenceEntries/2, len(anchors)-maxEvidenceEntries/2)
	}
	chosen := nearest(len(requests), anchors, maxEvidenceEntries)
	for _, i := range chosen {
		op := r.run.Op(requests[i].index)
		e := opEntry(op, noFocus())
		if op.Type == histories.Invoke {
			e.Text += ", and never completed"
		} else {
			e.Text += ", invoked at " + formatEntryTime(nsToMS(requests[i].invokedAt))
		}
		e.Text, e.Warning = e.Text+describeRequestFlags(op), requests[i].isWitness
		s.Entries = append(s.Entries, e)
	}
	s.Omitted += len(requests) - len(chosen)
}

// nearest returns, in ascending order, the limit numbers below n that are nearest to an anchor.
// Without anchors, it returns the lowest.
func nearest(n int, anchors []int, limit int) (chosen []int) {
	if len(anchors) == 0 {
		anchors = []int{0}
	}
	limit = min(limit, n)
	for distance := 0; len(chosen) < limit; distance++ {
		for _, anchor := range anchors {
			for _, i := range []int{anchor - distance, anchor + distance} {
				if 0 <= i && i < n && len(chosen) < limit && !slices.Contains(chosen, i) {
					chosen = append(chosen, i)
				}
			}
		}
	}
	slices.Sort(chosen)
	return chosen
}

// faultsDuring returns the injections and heals of the faults that were active between two times in
// ns. Of many, it returns the first.
func (r *Recording) faultsDuring(from, to int64) (entries []WindowEntry) {
	for _, s := range r.run.Events.Struck() {
		if s.From > to || s.To < from || len(entries) >= maxEvidenceEntries {
			continue
		}
		for _, index := range []int64{s.Inject, s.Heal} {
			if op := r.run.Op(index); op != nil {
				entries = append(entries, faultEntry(op))
			}
		}
	}
	return entries
}

// printEvidence prints the sections.
func (p *printer) printEvidence(sections []evidenceSection) {
	for i := range sections {
		s := &sections[i]
		hasMarks := slices.ContainsFunc(s.Entries, func(e WindowEntry) bool { return e.Warning })
		p.section(strings.Join(Wrap(s.Title+clause(hasMarks, " (! marks the anomaly)"), p.textWidth()), "\n"))
		for _, fact := range s.Facts {
			p.item(2, fact)
		}
		p.printEntries(s.Entries, p.textWidth())
		if s.Omitted > 0 {
			p.line("  and %s more, not shown", text.Thousands(s.Omitted))
		}
	}
}
