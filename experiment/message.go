package experiment

import (
	"context"
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/report"
)

// TraceMessage returns the trace of a message in a run that Open returned, with its incident and its own
// cause. A stored verdict lists only some anomalies, so a run that has any is checked again. If only that
// check fails, TraceMessage returns both a trace and an error.
func (c Catalog) TraceMessage(ctx context.Context, res *Result, value int64) (*report.MessageLife, error) {
	trace, err := report.Life(res.Recorded(), value)
	if err != nil {
		return nil, err
	}
	if !res.isStored {
		trace.Incident, trace.Cause = res.IncidentOf(value)
	} else if len(res.Summary.Anomalies) > 0 {
		var checked *Result
		if checked, err = c.Judge(ctx, res.Summary.Run, JudgeOptions{}); err == nil {
			trace.Incident, trace.Cause = checked.IncidentOf(value)
		} else {
			err = fmt.Errorf("checking the run to find the message's cause: %w", err)
		}
		trace.Incident = storedIncident(&res.Document, trace.Incident, value)
	}
	trace.OtherIncidents = otherIncidents(&res.Document, trace)
	return trace, err
}

// otherIncidents returns the value of trace.OtherIncidents, from the anomalies that a verdict lists.
// Without them, a message that was lost in an allowed incident would seem to be part of no violation.
func otherIncidents(d *report.Document, trace *report.MessageLife) (others []*judge.Incident) {
	for i := range d.Findings {
		f := &d.Findings[i]
		if in := incidentNaming(d, f, trace.Value); in != nil && in != trace.Incident && keyOf(f).ruling != judge.Allowed {
			others = append(others, in)
		}
	}
	slices.SortFunc(others, func(a, b *judge.Incident) int { return a.Number - b.Number })
	return slices.Compact(others)
}

// storedIncident returns a message's incident in a stored verdict. current is its incident in a new
// check. Either may be nil.
func storedIncident(stored *report.Document, current *judge.Incident, value int64) *judge.Incident {
	if current == nil {
		return listedIncident(stored, value)
	}
	if current.Number <= len(stored.Summary.Incidents) {
		in := &stored.Summary.Incidents[current.Number-1]
		if in.Class == current.Class && in.FromMS == current.FromMS && in.ToMS == current.ToMS {
			return in
		}
	}
	return listedIncident(stored, value)
}

// listedIncident returns the incident of the first listed anomaly that names a message, or nil.
func listedIncident(d *report.Document, value int64) *judge.Incident {
	for i := range d.Findings {
		if in := incidentNaming(d, &d.Findings[i], value); in != nil {
			return in
		}
	}
	return nil
}

// incidentNaming returns the incident of an anomaly if the anomaly names a message, or else nil.
func incidentNaming(d *report.Document, f *report.Finding, value int64) *judge.Incident {
	if f.Incident < 1 || f.Incident > len(d.Summary.Incidents) || !slices.Contains(f.Values, value) {
		return nil
	}
	return &d.Summary.Incidents[f.Incident-1]
}
