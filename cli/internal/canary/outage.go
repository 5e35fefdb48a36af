package canary

import (
	"fmt"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/live"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/report"
)

// reportOutage sets a result's availability and longest outage from the whole run. They replace the
// statistics computed from the saved history, which covers only one window of time.
func (c *Canary) reportOutage(res *experiment.Result) {
	a, start := c.availability.Finish(), c.rec.HistoryStart()
	if start.IsZero() { // the workload never started
		start = c.startTime
	}
	if wait := c.longestWait; !wait.From.IsZero() {
		a.AddClusterOutage(wait.From.Sub(start), wait.To.Sub(start))
	}
	res.Availability = a
	for i := range res.Stats.Functions {
		res.Stats.Functions[i].Gap = report.Gap{}
	}
	worst, reads, symptom := a.Outage, false, "acknowledged no write"
	if a.Unreadable.Gap.Length() > worst.Gap.Length() {
		worst, reads, symptom = a.Unreadable, true, "failed every read"
	}
	length := worst.Gap.Length()
	if length < time.Second {
		return
	}
	from, to := start.Add(worst.Gap.From), start.Add(worst.Gap.To)
	res.Summary.LongestOutage = &judge.Outage{
		Part: worst.Part, Reads: reads, From: from.UTC(), To: to.UTC(), MS: length.Milliseconds(),
	}
	res.Warnings = append(res.Warnings, fmt.Sprintf("the longest outage lasted %s: %s %s from %s to %s", text.Seconds(length, 1),
		live.PartitionName(worst.Part), symptom, from.Local().Format(time.DateTime), to.Local().Format(time.DateTime)))
}
