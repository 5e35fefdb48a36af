// The verdict and the files of a canary, which keeps no history of the whole run.

package canary

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/live"
	"github.com/assay-project/assay/experiment/summaries"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

const (
	// incidentsDir is the subdirectory of the canary's run directory that stores incidents. An
	// incident is a window that failed, was inconclusive, or had an anomaly other than a stall.
	incidentsDir = "incidents"
	maxIncidents = 10
)

// Canary is a long-running check of an existing cluster. It periodically checks a window, which is
// a self-contained history of the recent operations, and aggregates the results. The history in its
// run directory is only the deciding window: the first window with the worst verdict, or the last
// one if all were valid.
type Canary struct {
	*servedCheck
	rec       *experiment.Recording
	startTime time.Time
	restartState
	// availability covers the whole run. The recorder updates it until the harness returns.
	availability *live.Availability
	// topicGone is closed by the recorder when the current topic is lost.
	topicGone  chan struct{}
	goneNote   string  // the history note that reported the topic as lost
	goneParts  []int32 // the partitions that have vanished
	warnings   []string
	elapsed    time.Duration // time spent before the current topic
	stopReason string        // why the canary stopped early; empty if it did not

	mu             sync.Mutex // guards the rest: after an error, the run may end during a check
	windows        int
	anomalies      []judge.AnomalySummary  // accumulated over all windows
	gaps           []judge.Reason          // reasons why any window lacked evidence
	violation      checker.Linearizability // of the first window that was not linearizable
	decidingWindow *live.Window
	exit           int      // exit code of decidingWindow
	notable        bool     // decidingWindow is an incident
	keepTopic      bool     // the current topic is evidence of an anomaly
	incidents      []string // directories, oldest first
	err            error    // the first error of a check
}

// addWindow accumulates the result of a checked window, and saves the window if it is evidence.
func (c *Canary) addWindow(w *live.Window, j *judge.Judgement) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.windows++
	c.keepTopic = c.keepTopic || slices.ContainsFunc(j.Anomalies, experiment.JustifiesKeepingTopic)
	for _, reason := range j.Gaps {
		if makesWindowInconclusive(reason) && !slices.Contains(c.gaps, reason) {
			c.gaps = append(c.gaps, reason)
		}
	}
	if c.violation.Result == "" && j.Linearizability.Result == checker.NotLinearizable {
		c.violation = summaries.LabelLinearizability(j.Linearizability, "in the window from "+w.Start.UTC().Format(time.RFC3339)+": ")
		c.violation.Witness.Witnesses = []int64{} // witness indexes are valid only within this window
	}
	exit := windowExit(j)
	notable := exit != judge.ExitValid && exit != judge.ExitPermitted
	for _, a := range j.Anomalies {
		notable = notable || a.Class != checker.Stall
		if i := summaries.IndexOfAnomaly(c.anomalies, &a); i < 0 {
			a.Witnesses = []int64{} // witness indexes are valid only within this window
			c.anomalies = append(c.anomalies, a)
		} else if a.Class != checker.Stall { // overlapping windows repeat a stall
			c.anomalies[i].Count += a.Count
		}
	}
	if exit == judge.ExitError && c.err == nil {
		c.err = errors.New(j.Error)
	}
	worse := judge.WorseExit(c.exit, exit) != c.exit || notable && !c.notable
	if worse || c.exit == judge.ExitValid {
		c.decidingWindow, c.exit, c.notable = w, exit, notable
	}
	err := c.touch()
	if worse && !c.rec.HistoryStart().IsZero() { // save it now, in case of a kill; the file exists once the workload has started
		_, err = c.writeWindow(c.rec.Dir, w)
	}
	if notable {
		err = errors.Join(err, c.saveIncident(w))
	}
	if err != nil {
		c.Printf("cannot save the evidence: %s", judge.OneLine(err))
	}
}

// touch marks the run as alive. If its manifest is old, other runs may remove it from the store.
func (c *Canary) touch() error {
	return os.Chtimes(c.rec.Dir.Path(histories.ManifestFile), time.Time{}, time.Now())
}

// windowExit returns a window's contribution to the verdict. A window need not prove anything by
// itself, so it is not inconclusive merely because it had little load.
func windowExit(j *judge.Judgement) int {
	switch {
	case j.Exit != judge.ExitUnknown || slices.ContainsFunc(j.Reasons, makesWindowInconclusive):
		return j.Exit
	case len(j.Anomalies) > 0:
		return judge.ExitPermitted
	}
	return judge.ExitValid
}

func makesWindowInconclusive(r judge.Reason) bool {
	return r != judge.ReasonTooLittleLoad && r != judge.ReasonNoFaultEffect
}

// writeWindow makes a window the history of a run directory, and returns its manifest.
func (c *Canary) writeWindow(run *histories.Run, w *live.Window) (*harness.Manifest, error) {
	var lines []byte
	for i := range w.History {
		lines = append(histories.AppendOp(lines, &w.History[i]), '\n')
	}
	m := *c.rec.Manifest
	m.Start = w.Start.UTC()
	m.Load.Time = time.Duration(w.History[len(w.History)-1].Time).Round(time.Second)
	return &m, errors.Join(run.WriteFile(histories.HistoryFile, lines), run.WriteJSON(histories.ManifestFile, &m))
}

// saveIncident saves a window as a separate run, with its own verdict and report. Above
// maxIncidents, it keeps the earliest and the latest incidents.
func (c *Canary) saveIncident(w *live.Window) error {
	whole := c.rec.Manifest
	name := histories.RunName{Time: time.Now(), Mode: whole.Mode, Workload: whole.Workload, Seed: whole.Seed}
	run, err := histories.NewStore(c.rec.Dir.Path(incidentsDir)).Create(name)
	if err != nil {
		return err
	}
	if c.incidents = append(c.incidents, run.Dir()); len(c.incidents) > maxIncidents {
		const middle = maxIncidents / 2
		err = os.RemoveAll(c.incidents[middle])
		c.incidents = slices.Delete(c.incidents, middle, middle+1)
	}
	m, writeErr := c.writeWindow(run, w)
	if err = errors.Join(err, writeErr); err != nil {
		return err
	}
	res, err := c.rec.Catalog().Judge(context.Background(), run.Dir(), experiment.JudgeOptions{})
	if err != nil {
		return err
	}
	hidePollGaps(res)
	if err := res.Save(run, m); err != nil {
		return err
	}
	s := &res.Summary
	if len(s.Anomalies) == 0 && len(s.Unknown) > 0 {
		c.Printf("inconclusive check: %s", s.Unknown[0])
	}
	c.Printf("%s: see %s", strings.ToUpper(s.Verdict), run.ReportPath())
	return nil
}

// hidePollGaps clears the statistic for the longest time without a successful poll. It would be
// misleading, because a window repeats the sends of earlier windows but not their polls.
func hidePollGaps(res *experiment.Result) {
	for i := range res.Stats.Functions {
		if f := &res.Stats.Functions[i]; f.F == histories.Poll {
			f.Gap.To = f.Gap.From
		}
	}
}

// saveDecidingWindow saves the deciding window as the history of the run.
func (c *Canary) saveDecidingWindow() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.decidingWindow == nil {
		return c.err
	}
	m, err := c.writeWindow(c.rec.Dir, c.decidingWindow)
	*c.rec.Manifest = *m
	return errors.Join(c.err, err)
}

// Complete implements experiment.Monitor. It turns the result of the deciding window into that of
// the whole run.
func (c *Canary) Complete(res *experiment.Result) {
	ex := &c.rec.Outcome.Execution
	c.mu.Lock()
	defer c.mu.Unlock()
	s, totals := &res.Summary, c.Counters.Totals()
	s.Ops, s.Sends = ex.Ops, totals.Sends
	res.Gaps = slices.Concat(c.gaps, s.Reasons)
	if s.Linearizability.Result != checker.NotLinearizable {
		s.Linearizability = cmp.Or(c.violation, checker.Linearizability{
			Result: checker.Unchecked, Reason: "a canary checks separate windows, none of which had a violation",
		})
	}
	for _, a := range c.anomalies {
		if a.Class == checker.LostWrite && a.Doubtful {
			s.Strength.LostInDoubt = a.Count
		}
		if i := summaries.IndexOfAnomaly(s.Anomalies, &a); i >= 0 {
			s.Anomalies[i].Count = a.Count
		} else {
			s.Anomalies = append(s.Anomalies, a)
		}
	}
	slices.SortStableFunc(s.Anomalies, judge.CompareAnomalies)
	experiment.AddUnanalyzed(&res.Document, "they are in other windows of the canary")
	if c.decidingWindow == nil && s.Exit == judge.ExitUnknown {
		s.Unknown = []string{"no acknowledged message was read back"}
	}
	if judge.WorseExit(s.Exit, c.exit) != s.Exit {
		res.MarkInconclusive(judge.ReasonUndecided, "a window was "+judge.VerdictName(c.exit)+" when it was first checked")
	}
	if c.stopReason != "" {
		res.MarkInconclusive(judge.ReasonInterrupted, c.stopReason)
	}
	if n := totals.Unverified; n > 0 {
		res.MarkInconclusive(judge.ReasonMissingEvidence, text.Count(n, "acknowledged message")+" could not be read back")
	}
	res.Warnings = append(res.Warnings, fmt.Sprintf("the canary ran for %v: %s acknowledged, %s lost, %s duplicated, "+
		"%s unavailable. The verdict and the anomaly counts cover %s; the history and the other details cover the deciding one",
		ex.Took.Round(time.Second), text.Count(totals.Acknowledged, "message"), text.Thousands(totals.Lost),
		text.Thousands(totals.Duplicated), text.Seconds(totals.Unavailable, 1), text.Count(c.windows, "window")))
	c.reportOutage(res)
	if c.state != nil {
		c.reportState(res)
	}
	res.Warnings = append(res.Warnings, c.warnings...)
	if n := len(c.incidents); n > 0 {
		res.Warnings = append(res.Warnings, fmt.Sprintf("%s saved in %s", text.Count(n, "incident"), c.rec.Dir.Path(incidentsDir)))
	}
}
