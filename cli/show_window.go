package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/pflag"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/report"
)

// The default limits of a window. An incident's is short, so that its explanation stays in sight.
const (
	windowLimit         = 2000
	incidentWindowLimit = 100
)

// windowFlags select the entries of a time window.
type windowFlags struct {
	from, to time.Duration
	nodes    []string
	parts    []int32
	text     string
	limit    int
}

func windowFlagNames() []string { return []string{"from", "to", "node", "partition", "text", "limit"} }

func (f *windowFlags) bind(fl *pflag.FlagSet) {
	fl.DurationVar(&f.from, "from", 0, "list what happened from this time of the run, such as 12s")
	fl.DurationVar(&f.to, "to", 0, "list what happened up to this time (default: the end)")
	fl.StringSliceVar(&f.nodes, "node", nil, "omit the entries about other nodes than these `NAMES`")
	fl.Int32SliceVar(&f.parts, "partition", nil, "omit the entries about other partitions than these `NUMBERS`")
	fl.StringVar(&f.text, "text", "", "list only the entries that contain this `TEXT`, ignoring case")
	fl.IntVar(&f.limit, "limit", 0,
		fmt.Sprintf("list at most `N` entries (default: %d, or %d with --incident)", windowLimit, incidentWindowLimit))
}

func (f *windowFlags) validate(isSet func(flag string) bool) error {
	switch {
	case f.from < 0 || f.to < 0:
		return fmt.Errorf("bad time %v (want a time since the start of the run, such as 12s)", min(f.from, f.to))
	case isSet("to") && f.to < f.from:
		return fmt.Errorf("--to %v is before --from %v", f.to, f.from)
	case isSet("limit") && f.limit < 1:
		return fmt.Errorf("bad --limit %d (want at least 1)", f.limit)
	}
	return nil
}

// apply returns q with the values of the flags that are set.
func (f *windowFlags) apply(q report.WindowQuery, isSet func(flag string) bool) report.WindowQuery {
	if isSet("from") {
		q.FromMS = f.from.Round(time.Millisecond).Milliseconds()
	}
	if isSet("to") {
		q.ToMS = f.to.Round(time.Millisecond).Milliseconds()
	}
	if isSet("limit") {
		q.Limit = f.limit
	}
	q.Nodes, q.Parts, q.Text = f.nodes, f.parts, f.text
	return q
}

// showWindow prints a time window, for which it needs no verdict.
func (a *app) showWindow(ctx context.Context, path string, f *showFlags) error {
	recording, err := experiment.ReadRecording(path)
	if recording == nil {
		return err
	}
	if err != nil {
		fmt.Fprintf(a.stderr, "warning: the nodes' events are omitted: %s\n", oneLine(err))
	}
	w, err := recording.Window(ctx, f.window.apply(report.WindowQuery{ToMS: -1, Limit: windowLimit}, f.isSet))
	if err != nil {
		return err
	}
	return a.printResult(f.json, w, 0, func() error { return w.WriteText(a.stdout, a.term) })
}

func (a *app) showIncident(ctx context.Context, path string, f *showFlags, assume map[string]string) error {
	res, err := a.openRun(ctx, path, assume, f.json)
	if err != nil {
		return err
	}
	incidents := res.Summary.Incidents
	if err := checkIncidentNumber(f.incident, len(incidents)); err != nil {
		return err
	}
	in := &incidents[f.incident-1]
	q := report.IncidentWindow(in)
	if in.Unanalyzed { // it has no times
		q.ToMS = -1
	}
	if q, err = f.incidentQuery(q); err != nil {
		return err
	}
	view, err := recordingOf(res).Incident(ctx, in, q)
	if err != nil {
		return err
	}
	return a.printResult(f.json, view, 0, func() error { return view.WriteText(a.stdout, a.term) })
}

func checkIncidentNumber(number, count int) error {
	if count == 0 {
		return fmt.Errorf("incident %d: this run has no incidents", number)
	}
	if number < 1 || number > count {
		return fmt.Errorf("incident %d: this run has incidents 1 to %d", number, count)
	}
	return nil
}

// incidentQuery applies the flags to the window around an incident.
func (f *showFlags) incidentQuery(q report.WindowQuery) (report.WindowQuery, error) {
	q.Limit = incidentWindowLimit
	if q = f.window.apply(q, f.isSet); q.ToMS >= 0 && q.ToMS < q.FromMS {
		return q, fmt.Errorf("the window would end at %v, before it begins at %v: set both --from and --to",
			time.Duration(q.ToMS)*time.Millisecond, time.Duration(q.FromMS)*time.Millisecond)
	}
	return q, nil
}
