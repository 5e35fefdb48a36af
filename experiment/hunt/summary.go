// Shows a result as text, as JUnit XML and as the index page.

package hunt

import (
	"bytes"
	"cmp"
	_ "embed" // for the index page
	"fmt"
	"html/template"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/internal/files/atomicfile"
	"github.com/assay-project/assay/internal/output/markup"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/report"
)

// String returns the counts that are not zero.
func (c Counts) String() string {
	var parts []string
	names := []string{"valid", "permitted", "invalid", "unknown", "error"}
	for i, n := range []int{c.Valid, c.Permitted, c.Invalid, c.Unknown, c.Error} {
		if n > 0 {
			parts = append(parts, text.Thousands(n)+" "+names[i])
		}
	}
	if len(parts) == 0 {
		return "0 runs"
	}
	return text.Count(c.Total, "run") + " (" + strings.Join(parts, ", ") + ")"
}

// Linearizability says how many of the runs were not linearizable.
func (c Counts) Linearizability() string {
	s := fmt.Sprintf("not linearizable: %s of %s", text.Thousands(c.NotLinearizable), text.Count(c.Total, "run"))
	if unchecked := c.Total - c.Linearizable - c.NotLinearizable; unchecked > 0 {
		s += " (" + text.Thousands(unchecked) + " not checked)"
	}
	return s
}

func (r *Result) status(g *Group) string {
	switch {
	case g.Accepted:
		return "accepted"
	case g.NoVerdict != "":
		return "inconclusive"
	case r.isOngoing(g):
		return "ongoing"
	}
	return "new"
}

func (g *Group) describeRuns() string {
	var parts []string
	if g.Count > 0 {
		parts = append(parts, text.Count(g.Count, kindSearch))
	}
	if g.OtherRuns > 0 {
		parts = append(parts, text.CountOf(g.OtherRuns, "rerun or shrink attempt", "reruns or shrink attempts"))
	}
	return text.And(parts)
}

// notes returns what the reader of any output must know about a group, besides its failure.
func (g *Group) notes() (notes []string) {
	addf := func(format string, args ...any) { notes = append(notes, fmt.Sprintf(format, args...)) }
	if g.FailOn != "" {
		addf("the guarantee is not known to forbid this, but it fails --fail-on %s", g.FailOn)
	}
	if g.NoVerdict != "" {
		addf("no violation is proven, but its run had no verdict: %s", text.Shorten(g.NoVerdict, 300))
	}
	if g.Overloaded && g.Symptom.Class.IsLiveness() {
		addf("the test machine had no idle CPU, which can cause a stall; confirm this failure on an idle machine")
	}
	var largest Occurrence
	for _, o := range g.Occurrences {
		if o.FarLarger && o.Size > largest.Size {
			largest = o
		}
	}
	if largest.FarLarger {
		addf("a %s had a far larger failure, which may be another bug (%s; %s): %s",
			largest.Kind, largest.describeSize(), cmp.Or(largest.Run, "not kept"), largest.Summary)
	}
	if g.AcceptedTwin != "" {
		difference := "cause"
		if g.twin.After != g.Symptom.After {
			difference = "preceding fault"
		}
		addf("only the %s differs from the accepted %s; if it is the same failure, accept %s too", difference, g.AcceptedTwin, g.ID)
	} else if g.beganLike != "" {
		addf("it began with the same event as the accepted %s; if it is the same bug, accept %s too", g.beganLike, strings.Join(g.Accept, ","))
	}
	return notes
}

// describeUnmatchedIDs names the accepted IDs that matched no failure of a finished hunt, or
// returns "".
func (r *Result) describeUnmatchedIDs() string {
	if !r.Finished || len(r.UnmatchedIDs) == 0 {
		return ""
	}
	s := "--accept " + strings.Join(r.UnmatchedIDs, ",") + " matched no failure"
	if r.Exit == judge.ExitInvalid {
		s += "; if an unaccepted failure is the same bug, accept its ID instead"
	}
	return s
}

// describeNoGroups stands in for an empty list of failures, which alone would read as a pass.
func (r *Result) describeNoGroups() string {
	switch {
	case r.Exit == judge.ExitUnknown, r.Exit == judge.ExitError, len(r.Problems) > 0:
		return "No violation was proven, but the hunt or some of its runs had no verdict."
	case len(r.Exemptions) > 0:
		return "No guarantee was violated, but there were anomalies: see the exemptions below."
	}
	return "None were found."
}

func describeExemption(use judge.ExemptionUse) string {
	var counts []string
	for _, class := range slices.Sorted(maps.Keys(use.Anomalies)) {
		counts = append(counts, fmt.Sprintf("%d %s", use.Anomalies[class], class))
	}
	return cmp.Or(use.Name, "without a name") + ": " + strings.Join(counts, ", ")
}

func (r *Result) systemName() string {
	return strings.TrimSpace(filepath.Base(r.Target) + " " + r.Version)
}

func (r *Result) headline() string {
	switch r.Exit {
	case judge.ExitError:
		return "the harness failed: " + r.Error
	case judge.ExitUnknown:
		return "inconclusive: " + r.Unknown[0] + r.describeLosses()
	}
	var runs []string
	if !r.RerunsOnly {
		runs = append(runs, text.Count(r.Runs.Total, "run"))
	}
	if reruns := r.conclusiveReruns(); reruns > 0 {
		runs = append(runs, text.CountOf(reruns, "rerun of a saved plan", "reruns of saved plans"))
	}
	s := r.describeFailures() + " in " + text.And(runs)
	if r.Error != "" {
		s += "; then the harness failed: " + r.Error
	}
	if r.Exit == judge.ExitPermitted {
		s += fmt.Sprintf("; %d had anomalies that the guarantee allows", r.Runs.Permitted)
	}
	if n := r.Runs.inconclusive() + r.Runs.Error; n > 0 {
		s += fmt.Sprintf("; %d had no verdict", n)
	}
	if n := r.List.Untested(); n > 0 && r.Exit != judge.ExitInvalid {
		s += "; " + text.CountOf(n, "decisive episode is", "decisive episodes are") + " untested"
	}
	return s + r.describeLosses()
}

// describeLosses returns clauses about what may be lost or damaged without failing the hunt.
func (r *Result) describeLosses() (s string) {
	if n := len(r.Inconclusive); n > 0 {
		s += "; " + text.Count(n, "report") + " of anomalies in inconclusive runs"
	}
	if loss := report.WeakLoss(&r.Messages); loss != "" {
		s += "; " + loss
	}
	return s
}

// describeFailures counts the groups by status.
func (r *Result) describeFailures() string {
	counts := make(map[string]int)
	for _, g := range r.Groups {
		counts[r.status(g)]++
	}
	parts := []string{text.Count(counts["new"], "new failure")}
	for _, status := range []string{"ongoing", "accepted"} {
		if counts[status] > 0 {
			parts = append(parts, text.Count(counts[status], status+" failure"))
		}
	}
	return text.And(parts)
}

func (r *Result) describeEffort() string {
	if r.RerunsOnly {
		return "only saved plans were rerun"
	}
	s := fmt.Sprintf("%s in %v, up to %d at once", r.Runs, (time.Duration(r.WallMS) * time.Millisecond).Round(time.Second), r.Jobs)
	if r.Runs.Cancelled > 0 {
		s += "; " + text.CountOf(r.Runs.Cancelled, "unfinished run was", "unfinished runs were") + " cancelled"
	}
	return s
}

func formatOptions(options map[string]string) string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(options)) {
		all = append(all, name+"="+options[name])
	}
	return strings.Join(all, " ")
}

// Text returns the result for a terminal, with the verdict last.
func (r *Result) Text() string {
	var b strings.Builder
	linef := func(format string, args ...any) { b.WriteString(text.Printable(fmt.Sprintf(format, args...)) + "\n") }
	if r.Past != nil {
		b.WriteString(r.Past.Text() + "\n")
	}
	for _, f := range r.fields() {
		for _, line := range report.NewPrinter(report.Terminal{}).FieldLines(f.Name, f.Value) {
			linef("%s", line)
		}
	}
	for _, g := range r.reported() {
		linef("")
		linef("%s (%s): %s", g.ID, r.status(g), g.Title)
		for _, note := range g.notes() {
			linef("  %s", note)
		}
		linef("  found in %s; plan with %s; %s",
			g.describeRuns(), text.Count(g.Reproducer.Faults, "fault"), g.Reproducer.describeRecurrence())
		if len(g.Accept) > 1 {
			linef("  its other symptoms: %s", strings.Join(g.Accept[1:], ", "))
		}
		for _, known := range g.Resembles {
			linef("  resembles %s: %s", known.Name, known.Title)
		}
		for _, id := range slices.Sorted(maps.Keys(g.AlsoResembles)) {
			for _, known := range g.AlsoResembles[id] {
				linef("  its runs also had %s, which resembles %s", id, known.Name)
			}
		}
		linef("  %s", filepath.Join(r.Out, g.Report))
	}
	linef("")
	if unmatched := r.describeUnmatchedIDs(); unmatched != "" {
		linef("%s", unmatched)
	}
	for _, p := range r.Problems {
		linef("%s in %s: %s", p.Verdict, text.Count(p.Count, "run"), text.Shorten(p.Why, 300))
	}
	linef("Report      %s", filepath.Join(r.Out, IndexFile))
	linef("%s", r.verdictLine())
	return b.String()
}

// fields describes the whole hunt, with the labels and the words of a run's summary.
func (r *Result) fields() []report.Setting {
	var modes, exemptions, untested []string
	tested := slices.Clone(r.Tested)
	for _, c := range r.Configurations {
		modes = append(modes, c.Mode)
	}
	for _, use := range r.Exemptions {
		exemptions = append(exemptions, describeExemption(use))
	}
	for _, u := range r.Untested {
		untested = append(untested, u.Promise.Description())
		tested = slices.DeleteFunc(tested, func(p judge.Promise) bool { return p == u.Promise })
	}
	distinct := func(all []string) string {
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(all))), ", ")
	}
	notes := slices.Concat(r.recommendedNotes(), r.List.UntestedParts, []string{r.List.Warning})
	return []report.Setting{
		{Name: "System", Value: report.SystemText(r.systemName(), distinct(modes), "", r.Env)},
		{Name: "Guarantee", Value: r.describeGuarantee()},
		{Name: "Runs", Value: r.describeEffort()},
		{Name: "Episodes", Value: report.Clause(len(r.List.Entries) > 0, r.List.String())},
		{Name: "Tested", Value: report.TestedText(tested)},
		{Name: "Not tested", Value: distinct(untested)},
		{Name: "Sends", Value: report.Clause(r.Messages != checker.Messages{}, report.OutcomesText(&r.Messages))},
		{Name: "History", Value: report.Clause(r.Runs.Total > 0, r.Runs.Linearizability())},
		{Name: "Exemption", Value: strings.Join(exemptions, "; ")},
		{Name: "Note", Value: strings.Join(slices.DeleteFunc(notes, func(note string) bool { return note == "" }), "; ")},
	}
}

// describeGuarantee states what all runs guarantee. Those with other modes or settings may guarantee more.
func (r *Result) describeGuarantee() string {
	noun := "write"
	if r.Messages != (checker.Messages{}) {
		noun = "message"
	}
	sentence := report.GuaranteeText(r.Guarantee, noun)
	return report.Clause(sentence != "" && r.Guarantee.Copies > 0, "in every run, ") + sentence
}

// markdownSummary returns the lists of the failure history, and then the verdict. Empty lists alone
// would read as a pass.
func (r *Result) markdownSummary() string {
	lists := r.Past.Markdown()
	if unmatched := r.describeUnmatchedIDs(); unmatched != "" {
		lists += markup.EscapeMarkdown(unmatched) + "\n\n"
	}
	return lists + markup.EscapeMarkdown(r.verdictLine()) + "\n"
}

func (r *Result) verdictLine() string { return strings.ToUpper(r.Verdict) + ": " + r.headline() }

// recommendedNotes says how many runs, including cancelled ones, had the vendor's options instead of the safest ones.
func (r *Result) recommendedNotes() (notes []string) {
	runs := make(map[string]int)
	for _, c := range r.Configurations {
		if c.RecommendedRuns > 0 {
			runs[formatOptions(c.Recommended)] += c.RecommendedRuns
		}
	}
	for _, options := range slices.Sorted(maps.Keys(runs)) {
		notes = append(notes, fmt.Sprintf("%s started with %s, as the vendor recommends", text.Count(runs[options], "run"), options))
	}
	return notes
}

// JUnit writes a test case for the verdict, one for each group of failures with the same symptom,
// and one for each reason why runs had no verdict. Groups named with --accept and inconclusive runs
// are skipped cases, and so is a list with untested entries. Each anomaly class that an exemption covered
// is a passing case, whose output has the count.
func (r *Result) JUnit(w io.Writer) error {
	suite := report.JUnitSuite{Name: "assay hunt " + r.systemName()}
	suite.Add("verdict", "", series.OutcomeOf(r.Exit).Status(),
		report.JUnitReason{Message: r.headline(), Details: strings.TrimSpace(r.describeEffort() + "\n" + r.describeUnmatchedIDs())})
	for _, g := range r.reported() {
		status, p := report.RowFail, g.Reproducer
		if g.Accepted || g.NoVerdict != "" {
			status = report.RowUnsupported
		}
		suite.Add(g.ID, "", status, report.JUnitReason{
			Message: r.status(g) + ": " + g.Title,
			Details: strings.Join(append(g.notes(), p.Explanation, p.describeRecurrence(), filepath.Join(r.Out, g.Report), p.Command), "\n"),
		})
	}
	for _, use := range r.Exemptions {
		first, exemption := r.ExemptionRuns[use.Name], cmp.Or(use.Name, "without a name")
		for _, class := range slices.Sorted(maps.Keys(use.Anomalies)) {
			suite.Add(fmt.Sprintf("%s under exemption %s", class, exemption), "", report.RowPass, report.JUnitReason{
				Message: fmt.Sprintf("%d %s, which the configuration does not forbid", use.Anomalies[class], class),
				Details: filepath.Join(r.Out, first.Run) + "\n" + first.Reproduce,
			})
		}
	}
	if r.List.Untested() > 0 {
		suite.Add("decisive-episodes", "", report.RowUnsupported, report.JUnitReason{Message: r.List.String()})
	}
	for i, p := range r.Problems {
		status := report.RowError
		if p.Verdict == judge.VerdictName(judge.ExitUnknown) {
			status = report.RowUnsupported
		}
		suite.Add(fmt.Sprintf("%s-%d", p.Verdict, i+1), "", status, report.JUnitReason{Message: p.Why, Details: p.Reproduce})
	}
	return report.WriteJUnit(w, suite)
}

//go:embed index.html.tmpl
var indexTemplate string

func writeIndex(file string, r *Result) error {
	page, err := template.New("").Funcs(template.FuncMap{
		"system": r.systemName, "headline": r.headline, "effort": r.describeEffort,
		"list": r.List.table, "crashes": r.List.crashes, "pairs": formatOptions, "sections": gapSections, "events": r.reachedEvents,
		"runs": (*Group).describeRuns, "notes": (*Group).notes, "size": Occurrence.describeSize, "exemption": describeExemption,
		"groups": r.reported, "noGroups": r.describeNoGroups, "unmatched": r.describeUnmatchedIDs,
		"status": r.status, "recurrence": (*Reproducer).describeRecurrence, "shorten": text.Shorten, "count": text.Count[int],
	}).Parse(indexTemplate)
	if err != nil {
		return err
	}
	var b bytes.Buffer
	if err := page.Execute(&b, r); err != nil {
		return err
	}
	return atomicfile.Write(file, b.Bytes())
}

// gapSections splits the sorted coverage gaps (items that no run reached) by mode and kind.
func gapSections(gaps []Gap) (sections [][]Gap) {
	for i, g := range gaps {
		if i == 0 || g.Mode != gaps[i-1].Mode || g.Kind != gaps[i-1].Kind {
			sections = append(sections, nil)
		}
		sections[len(sections)-1] = append(sections[len(sections)-1], g)
	}
	return sections
}
