// Package view presents the result of checking a user's producer and consumer logs, as text, HTML
// and JUnit XML.
package view

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/cli/internal/userlog"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/report"
)

// kindWords holds the short name and the definition of a kind of finding.
type kindWords struct{ name, meaning string }

func describeKind(k userlog.Kind) kindWords {
	return map[userlog.Kind]kindWords{
		userlog.Lost:       {"lost", "acknowledged but never read"},
		userlog.Unexpected: {"unexpected", "read but never sent"},
		userlog.Duplicate:  {"duplicated", "read more than once"},
		userlog.Reordered:  {"out of order", "not read in the order in which they were sent or stored"},
		userlog.NotReadYet: {"not read yet", "acknowledged, but after the last message read from their partition"},
		userlog.InDoubt:    {"indeterminate", "neither acknowledged nor read, so not counted as lost"},
		userlog.Recovered:  {"recovered", "not acknowledged but read"},
	}[k]
}

// headline summarizes the result in one sentence.
func headline(r *userlog.Result) string {
	var parts []string
	for _, k := range userlog.Kinds() {
		if r.List(k).Count > 0 && k != userlog.Recovered {
			parts = append(parts, text.Thousands(r.List(k).Count)+" "+describeKind(k).name)
		}
	}
	switch {
	case r.Read == 0:
		parts = append([]string{"nothing was read"}, parts...)
	case r.Acknowledged == 0:
		parts = append([]string{"nothing was acknowledged"}, parts...)
	case r.Lost.Count == 0 && r.NotReadYet.Count == 0:
		parts = append([]string{"nothing lost"}, parts...)
	}
	if n := len(r.Unknown); n > 0 && r.NotReadYet.Count == 0 && r.Read > 0 {
		parts = append([]string{text.Count(n, "inconclusive check")}, parts...)
	}
	return fmt.Sprintf("%s; %s sent, %s acknowledged, %s read",
		strings.Join(parts, ", "), text.Count(r.Sent, "message"), text.Thousands(r.Acknowledged), text.Thousands(r.Read))
}

// Text writes the result of checking a user's logs, for a terminal. It begins with the detected
// file formats and ends with the verdict.
func Text(w io.Writer, r *userlog.Result, term report.Terminal) error {
	p := report.NewPrinter(term)
	for _, l := range report.Wrap(text.Printable(r.Understood), p.TextWidth()) {
		p.Line("%s", p.Style.Dim(l))
	}
	layout := timeLayout(r)
	for _, k := range userlog.Kinds() {
		list := r.List(k)
		if list.Count == 0 {
			continue
		}
		kind := describeKind(k)
		p.Section(strings.Join(report.Wrap(fmt.Sprintf("%s %s: %s", text.Thousands(list.Count), kind.name, kind.meaning), p.TextWidth()), "\n"))
		shown := largestRanges(rangesOfKind(r, k), report.MaxRangeLines)
		for i := range shown {
			p.Item(2, describeRange(&shown[i], layout))
		}
		if more := list.Ranges - int64(len(shown)); more > 0 {
			p.Paragraph(2, fmt.Sprintf("and %s more; --json lists the ids, and --html FILE plots them",
				text.Count(more, "range")))
		}
	}
	if len(r.Groups) > 1 {
		p.IndentedTable(groupRows(r), 1)
	}
	p.List("Inconclusive checks", undecided(r))
	if len(r.Notes) > 0 {
		p.Line("")
	}
	p.PrintNotes(r.Notes)
	p.BlankLine()
	p.PrintVerdictLine(r.Verdict, r.Exit, headline(r))
	return p.Flush(w)
}

func undecided(r *userlog.Result) []string { return slices.Concat(r.Unknown, r.Incomplete) }

// JUnit writes the result as one test case. subject names the logs.
func JUnit(w io.Writer, r *userlog.Result, subject string) error {
	suite := report.JUnitSuite{Name: "assay " + subject}
	details, layout := undecided(r), timeLayout(r)
	for _, k := range userlog.Kinds() {
		for _, x := range largestRanges(rangesOfKind(r, k), report.MaxRangeLines) {
			details = append(details, describeKind(k).name+": "+describeRange(&x, layout))
		}
	}
	suite.Add("verdict", "", report.StatusOfVerdict(r.Verdict), report.JUnitReason{Message: headline(r), Details: strings.Join(details, "\n")})
	return report.WriteJUnit(w, suite)
}

func rangesOfKind(r *userlog.Result, k userlog.Kind) []userlog.Range {
	return slices.DeleteFunc(slices.Clone(r.Ranges), func(x userlog.Range) bool { return x.Kind != k })
}

// largestRanges returns the n ranges with the most messages, in their original order.
func largestRanges(all []userlog.Range, n int) []userlog.Range {
	for len(all) > n {
		smallest := 0
		for i := range all {
			if all[i].Count <= all[smallest].Count {
				smallest = i
			}
		}
		all = slices.Delete(all, smallest, smallest+1)
	}
	return all
}

// groupRows returns a table of anomaly counts by consumer group.
func groupRows(r *userlog.Result) [][]string {
	kinds := slices.DeleteFunc(userlog.Kinds(), func(k userlog.Kind) bool {
		return k == userlog.InDoubt || k == userlog.Recovered
	})
	rows := [][]string{{"Groups", "read"}}
	for _, k := range kinds {
		rows[0] = append(rows[0], describeKind(k).name)
	}
	for _, g := range r.Groups {
		row := []string{text.Printable(g.Name), text.Thousands(g.Read)}
		for _, k := range kinds {
			row = append(row, text.Thousands(g.Counts[k]))
		}
		rows = append(rows, row)
	}
	return rows
}

// timeLayout returns the layout for formatting times. It includes the date only if the logs span
// several days.
func timeLayout(r *userlog.Result) string {
	if t := r.Timeline; t.From.YearDay() != t.To.YearDay() || t.From.Year() != t.To.Year() {
		return time.DateTime
	}
	return time.TimeOnly
}

// describeRange returns text such as "15 messages, order-4711 to order-4725, sent between 14:03:07
// and 14:03:09 to partition 2".
func describeRange(x *userlog.Range, layout string) string {
	phrase := x.First
	if x.Count > 1 {
		phrase = fmt.Sprintf("%s, %s to %s", text.Count(x.Count, "message"), x.First, x.Last)
	}
	read := x.Kind == userlog.Unexpected || x.Kind == userlog.Duplicate || x.Kind == userlog.Reordered
	verb, direction := map[bool]string{false: "sent", true: "read"}, map[bool]string{false: " to ", true: " from "}
	var when string
	switch from, to := x.From.Format(layout), x.To.Format(layout); {
	case x.From.IsZero():
	case from == to:
		when = ", " + verb[x.WhenRead] + " at " + from
	default:
		when = fmt.Sprintf(", %s between %s and %s", verb[x.WhenRead], from, to)
	}
	if where := describeTopicPartition(x); where != "" && (when == "" || read != x.WhenRead) {
		when += ", " + verb[read] + direction[read] + where
	} else if where != "" {
		when += direction[read] + where
	}
	phrase += when + rangeDetails(x)
	if x.Group != "" {
		phrase = "group " + x.Group + ": " + phrase
	}
	for _, more := range []string{describeNearbyEvent(x), describeRangeCause(x)} {
		if more != "" {
			phrase += "; " + more
		}
	}
	return phrase
}

func describeTopicPartition(x *userlog.Range) string {
	switch {
	case x.Partition == "":
		return x.Topic
	case x.Topic == "":
		return "partition " + x.Partition
	}
	return "partition " + x.Partition + " of " + x.Topic
}

// rangeDetails returns the details needed to locate the messages, such as " (offsets 5 to 9,
// sent.csv:12)".
func rangeDetails(x *userlog.Range) string {
	var parts []string
	if x.Key != "" {
		parts = append(parts, "key "+x.Key)
	}
	if o := x.Offsets; o != nil {
		parts = append(parts, report.FormatOffsets(o[0], o[1]))
	}
	return " (" + strings.Join(append(parts, fmt.Sprintf("%s:%d", x.File, x.Line)), ", ") + ")"
}

// describeNearbyEvent returns text such as "all within 2 s after `restart broker-2`", or "" if
// there is no nearby event.
func describeNearbyEvent(x *userlog.Range) string {
	if x.Near == nil {
		return ""
	}
	ceilSeconds := func(d time.Duration) string { return text.Thousands(max(int64(math.Ceil(d.Seconds())), 1)) + " s" }
	all := report.Clause(x.Count > 1, "all ")
	before, after := x.Near.Time.Sub(x.From), x.To.Sub(x.Near.Time)
	switch {
	case before <= 0:
		return fmt.Sprintf("%swithin %s after `%s`", all, ceilSeconds(after), x.Near.What)
	case after <= 0:
		return fmt.Sprintf("%swithin %s before `%s`", all, ceilSeconds(before), x.Near.What)
	}
	return fmt.Sprintf("from %s before to %s after `%s`", ceilSeconds(before), ceilSeconds(after), x.Near.What)
}

func describeRangeCause(x *userlog.Range) string {
	if x.Kind == userlog.Duplicate && x.Cause == "" {
		return "without offsets, a producer retry cannot be told from a redelivery"
	}
	return map[userlog.Cause]string{
		userlog.ByConsumer: "at the same offset: redelivered to the consumer",
		userlog.ByProducer: "at another offset: the producer retried",
		userlog.Skipped:    "another consumer group read it, so the broker had it",
		userlog.Earlier:    "before the first message that was read: the consumer may have started late",
		userlog.TooSoon:    "read ahead of earlier messages",
	}[x.Cause]
}
