// The list of decisive episodes as a part of the result.

package hunt

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/nemesis"
)

// List has the control runs and the decisive episodes, which precede the random search.
type List struct {
	Entries []*ListEntry `json:"entries"`
	// Skipped says why the hunt has no list, or is empty.
	Skipped string `json:"skipped,omitempty"`
	// UntestedParts says what no episode can test, because the client lacks a part.
	UntestedParts []string `json:"untested_parts,omitempty"`
	// Finished means that more time would change no entry.
	Finished bool  `json:"finished"`
	WallMS   int64 `json:"wall_ms"` // from the start of the hunt until the last run of the list or its rerun
	// NeededBudgetMS estimates the budget that would finish the list. It is 0 if the list is finished.
	NeededBudgetMS int64 `json:"needed_budget_ms,omitempty"`
	// Warning says what the crashes at disk steps could not test, or is empty.
	Warning string `json:"warning,omitempty"`
}

// ListEntry is a control run or an episode in one configuration.
type ListEntry struct {
	Mode     string   `json:"mode"`
	Workload string   `json:"workload"`
	Nodes    int      `json:"nodes"`
	Episode  string   `json:"episode"`        // --nemesis swarm/EPISODE runs it
	Disk     string   `json:"disk,omitempty"` // posix with --set disk=posix
	Purpose  string   `json:"purpose"`
	Status   string   `json:"status"`           // passed, failed, no verdict, not run or not applicable
	Why      string   `json:"why,omitempty"`    // explains the status
	Groups   []string `json:"groups,omitempty"` // of the failures that it may have caused
	Seed     uint64   `json:"seed,omitempty"`   // of its last run
	// LastTried is the last of the earlier nights that ran it, perhaps with another build.
	LastTried time.Time `json:"last_tried,omitzero"`

	planned           nemesis.DecisiveEpisode
	task              *listTask
	stage             stage
	attempts          int
	isRunning, isDone bool
	missedState       bool // a state or disk step that it waited for
	precededFailure   bool // it took place, but a later episode's failure left it without a verdict
	isOnlyRemembered  bool // an earlier night has learned it, and this one has not
}

// Values of ListEntry.Status.
const (
	statusPassed        = "passed"
	statusFailed        = "failed"
	statusNoVerdict     = "no verdict"
	statusNotRun        = "not run"
	statusNotApplicable = "not applicable"
)

// controlName is the ListEntry.Episode of a run without faults.
var controlName = strings.TrimPrefix(nemesis.SwarmControl, nemesis.Swarm+"/")

func (e *ListEntry) isControl() bool { return e.Episode == controlName }

func (e *ListEntry) finish(status, why string) { e.Status, e.Why, e.isDone = status, why, true }

func (l *List) count(status string) (n int) {
	for _, e := range l.Entries {
		if e.Status == status {
			n++
		}
	}
	return n
}

// Untested counts the applicable entries that have neither passed nor failed.
func (l *List) Untested() int { return l.count(statusNotRun) + l.count(statusNoVerdict) }

func (l *List) describeCounts() string {
	parts := []string{fmt.Sprint(l.count(statusPassed), " ", statusPassed)}
	for _, status := range []string{statusFailed, statusNoVerdict, statusNotRun} {
		if n := l.count(status); n > 0 {
			parts = append(parts, fmt.Sprint(n, " ", strings.Replace(status, statusNoVerdict, "without a verdict", 1)))
		}
	}
	return strings.Join(parts, ", ")
}

// String returns the outcome in one line.
func (l List) String() string {
	wall, needed := time.Duration(l.WallMS)*time.Millisecond, time.Duration(l.NeededBudgetMS)*time.Millisecond
	switch {
	case l.Skipped != "":
		return "not run, because " + l.Skipped
	case l.Finished:
		return fmt.Sprintf("%s; finished after %v", l.describeCounts(), wall.Round(time.Second))
	}
	return fmt.Sprintf("%s; about --budget %dm would finish them", l.describeCounts(), (needed+time.Minute-1)/time.Minute)
}

// listTable has a row for each episode, and a column for each configuration.
type listTable struct {
	Columns []*ListEntry // the first entry of each
	Rows    []listRow
	Notes   []*ListEntry // the applicable entries that have an explanation
}

type listRow struct {
	Episode, Purpose string
	Cells            []*ListEntry // nil if the configuration does not get the episode
}

func (l *List) table() (t listTable) {
	entries := slices.DeleteFunc(slices.Clone(l.Entries), (*ListEntry).isCrash)
	column := func(e *ListEntry) int {
		return slices.IndexFunc(t.Columns, func(c *ListEntry) bool { return c.Mode == e.Mode && c.Workload == e.Workload })
	}
	for _, e := range entries {
		if column(e) < 0 {
			t.Columns = append(t.Columns, e)
		}
	}
	for _, e := range entries {
		i := slices.IndexFunc(t.Rows, func(r listRow) bool { return r.Episode == e.Episode })
		if i < 0 {
			i, t.Rows = len(t.Rows), append(t.Rows, listRow{e.Episode, e.Purpose, make([]*ListEntry, len(t.Columns))})
		}
		t.Rows[i].Cells[column(e)] = e
		if e.Why != "" && e.Status != statusNotApplicable {
			t.Notes = append(t.Notes, e)
		}
	}
	return t
}
