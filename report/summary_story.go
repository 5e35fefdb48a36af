package report

// This file tells the story of a run's first incident, and says where the evidence is.

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// storyParts returns the cause and the steps of the most serious incident, and counts the anomalies.
func (p *Printer) storyParts(d *Document) []part {
	s := &d.Summary
	if len(s.Anomalies) == 0 {
		return nil
	}
	parts := []part{{{""}}}
	if c := firstCause(s); c.Text == "" {
		first := sortedBySeverity(s.Anomalies)[0]
		if f := d.firstFinding(&first); f != nil {
			first.Explanation = f.Explanation
		}
		parts = append(parts, p.field("Example", first.Explanation))
	} else {
		parts = append(parts, p.incidentParts(s, &s.Incidents[0])...)
	}
	_, others := chooseIncidents(s.Incidents, 1)
	otherCount := Clause(len(others) > 0, text.Count(len(others), "more incident"))
	return append(parts,
		p.field("Anomalies", anomalyWordings(s)...),
		p.field("Exemption", exemptionWordings(d)...),
		p.field("Also", strings.Join(summarizeIncidents(others), ". "), otherCount),
		part{{""}})
}

func (p *Printer) incidentParts(s *judge.Summary, in *judge.Incident) []part {
	c := &in.Cause
	name := c.Name
	if name == cause.NotKnown {
		name = "not known"
	}
	story := p.field("", c.Text)
	parts := []part{{p.FieldLines("Cause", name)}, story}
	if needsLocation(s, c) {
		var steps part
		for _, n := range []int{8, 4, 0} {
			steps = append(steps, p.linesOf(func(q *Printer) { q.printRows(nearestRows(c.Location, n)) }))
		}
		parts = append(parts, append(steps, nil))
	}
	firstLogLine, _, _ := strings.Cut(c.LogLine, "\n")
	parts = append(parts,
		p.field("Server log", Clause(c.LogLine != "", c.LogNode+": "+firstLogLine)),
		p.field("Remedy", joinNonEmpty("; caution: ", c.Remedy, c.Caution)),
		p.field("Lost", lostRangesText(s), lostRangesText(s), ""))
	for _, v := range RestartViews(in, runDirOf(s, in)) {
		if v.Command != "" {
			purpose := p.FieldLines("Restart", "this starts the server on its saved data directory, without assay:")
			return append(parts, part{append(purpose, p.unwrappedField("", v.Command)...)})
		}
	}
	return parts
}

// nearestRows returns the observations on either side of a failure, and the n others that are closest to the
// first wrong one. Those between the two come first.
func nearestRows(l *judge.Location, n int) []locationRow {
	rows := locationRows(l, 0)
	distance := func(r locationRow) (rank int, ms int64) {
		switch ms = max(l.Damaged.AtMS-r.AtMS, r.AtMS-l.Damaged.AtMS); {
		case r.class == "intact", r.class == "damaged":
			return 0, 0
		case l.Intact.AtMS <= r.AtMS && r.AtMS <= l.Damaged.AtMS:
			return 1, ms
		}
		return 2, ms
	}
	nearest := slices.SortedStableFunc(slices.Values(rows), func(a, b locationRow) int {
		rankA, msA := distance(a)
		rankB, msB := distance(b)
		return cmp.Or(rankA-rankB, cmp.Compare(msA, msB))
	})
	nearest = nearest[:min(len(nearest), n+2)]
	return slices.DeleteFunc(rows, func(r locationRow) bool { return !slices.Contains(nearest, r) })
}

// lostRangesText locates the lost messages of an existing cluster.
func lostRangesText(s *judge.Summary) string {
	var all []string
	for _, r := range s.Lost {
		all = append(all, FormatOffsets(r.First, r.Last)+" of partition "+text.Thousands(int64(r.Part))+
			" (acknowledged from "+formatClockTime(r.From)+")")
	}
	return joinFirst(all, 3)
}

// anomalyWordings counts the anomalies by ruling and class. A class is a consequence only of one that precedes it.
func anomalyWordings(s *judge.Summary) []string {
	var independent []judge.AnomalySummary
	var consequences []string
	var consequenceCount int64
	listed := make(map[checker.Class]bool)
	for _, a := range sortedBySeverity(s.Anomalies) {
		if listed[a.Follows] {
			consequences, consequenceCount = append(consequences, text.Thousands(a.Count)+" "+string(a.Class)), consequenceCount+a.Count
		} else {
			independent = append(independent, a)
		}
		listed[a.Class] = true
	}
	ruling := func(a judge.AnomalySummary) judge.Ruling { return judge.RulingOf(a.Permitted, a.Doubtful) }
	var groups []string
	for _, same := range GroupBy(independent, ruling) {
		var counts []string
		for _, a := range same {
			counts = append(counts, text.Thousands(a.Count)+" "+string(a.Class))
		}
		groups = append(groups, text.And(counts)+", "+string(ruling(same[0])))
	}
	all := strings.Join(groups, "; ")
	if len(consequences) == 0 {
		return []string{all}
	}
	return []string{all + "; as consequences, " + text.And(consequences), all + "; " + text.Count(consequenceCount, "consequence")}
}

// exemptionWordings names every exemption that the verdict relies on, and explains that of the first incident.
func exemptionWordings(d *Document) []string {
	s := &d.Summary
	first := sortedBySeverity(s.Anomalies)[0]
	explained := exemptionText(first.Exemption)
	if f := d.firstFinding(&first); f != nil {
		explained = cmp.Or(firstCauseExemption(d, &first), exemptionText(f.Exemption))
	}
	names, others := make(map[string]bool), make(map[string]bool)
	for _, use := range s.Exemptions {
		name := cmp.Or(use.Name, "unnamed")
		if names[name] = true; !strings.HasPrefix(explained, name+": ") && (use.Name != "" || explained == "") {
			others[name] = true
		}
	}
	full := joinNonEmpty("; also ", explained, strings.Join(slices.Sorted(maps.Keys(others)), ", "))
	return []string{full, full, cmp.Or(strings.Join(slices.Sorted(maps.Keys(names)), ", "), full)}
}

// evidenceParts returns the commands and paths that lead to the rest of the run, and repeat it.
func (p *Printer) evidenceParts(d *Document, commands []Setting) (parts []part) {
	s := &d.Summary
	run, incident := s.Run, 0
	if len(s.Incidents) > 0 {
		run, incident = runDirOf(s, &s.Incidents[0]), 1
		if origin := s.Incidents[0].Origin; origin != nil {
			incident = origin.Number
		}
	}
	switch {
	case run == "":
	case d.Removed:
		parts = append(parts, p.field("Evidence", "not saved; add --keep always to inspect a valid run", ""))
	default:
		show := d.programName() + " show " + text.ShellWord(run) + Clause(incident > 0, " --incident "+text.Thousands(int64(incident)))
		page := p.unwrappedField("Report", Clause(!d.NoReport, filepath.Join(run, histories.ReportFile)))
		parts = append(parts, part{p.unwrappedField("Evidence", show)}, part{page})
	}
	for _, c := range commands {
		parts = append(parts, part{p.unwrappedField(c.Name, c.Value)})
	}
	return append(parts, p.field("", Clause(len(commands) > 0 && s.Inexact != "", "(the timing may differ)"), ""))
}
