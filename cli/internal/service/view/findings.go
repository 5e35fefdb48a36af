// This file groups the anomalies of a service test, which has one for each class and round.

package view

import (
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/report"
)

// finding is the first forbidden anomaly of a class and cause, with the later ones.
type finding struct {
	*Anomaly
	number  int // its position in Result.Anomalies, from 1
	repeats []Anomaly
}

func (s *Result) findings() (all []finding) {
	for i, a := range s.Anomalies {
		if a.Permitted {
			continue
		}
		if first := slices.IndexFunc(all, func(f finding) bool { return f.Class == a.Class && f.Cause == a.Cause }); first >= 0 {
			all[first].repeats = append(all[first].repeats, a)
		} else {
			all = append(all, finding{Anomaly: &a, number: i + 1})
		}
	}
	return all
}

// repeatsText names the other rounds with this finding, or returns "".
func (f *finding) repeatsText() string {
	var rounds []string
	for _, a := range f.repeats {
		rounds = append(rounds, fmt.Sprintf("%s (%s)", a.Round, a.countText()))
	}
	return report.Clause(len(rounds) > 0, "Also in "+text.Plural(len(rounds), "round ", "rounds ")+text.And(rounds)+".")
}

// sumByClass returns a total for each class. It is permitted only if all its anomalies are.
func sumByClass(anomalies []Anomaly) (totals []Anomaly) {
	for _, a := range anomalies {
		if i := slices.IndexFunc(totals, func(total Anomaly) bool { return total.Class == a.Class }); i >= 0 {
			totals[i].Count += a.Count
			totals[i].Permitted = totals[i].Permitted && a.Permitted
		} else {
			totals = append(totals, Anomaly{Class: a.Class, Count: a.Count, Permitted: a.Permitted})
		}
	}
	return totals
}

// countsText returns a text such as "3 lost, 1 reordered".
func countsText(anomalies []Anomaly) string {
	var counts []string
	for _, total := range sumByClass(anomalies) {
		counts = append(counts, total.countText())
	}
	return strings.Join(counts, ", ")
}
