package models

// This file checks a history again under the other plausible reading of something that the file
// does not record, and reports it if the verdict changes.

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories/jepsen"
)

// assumeStart records that an op may have observed a register's assumed initial value.
func (j *judge) assumeStart(v jepsen.Value) {
	if j.initial == "" && !slices.Contains(j.assumedStarts, v) {
		j.assumedStarts = append(j.assumedStarts, v)
	}
}

// noteInitialValue adds a note if a valid verdict depends on an assumed initial value.
func (j *judge) noteInitialValue(h *jepsen.History, m *model, opts Options) {
	if j.initial != "" || j.res.Verdict() != checker.Valid {
		return
	}
	if j.initialNote != "" {
		j.res.Notes = append(j.res.Notes, j.initialNote)
	}
	for _, start := range j.assumedStarts {
		other := &judge{ctx: j.ctx, excludedStart: start}
		if other.run(h, m, opts) != nil || other.res.Verdict() == checker.Valid {
			continue
		}
		otherwise := "the check did not finish"
		if len(other.res.Anomalies) > 0 {
			otherwise = "the history is invalid (" + other.res.Anomalies[0].Explanation + ")"
		}
		j.res.Notes = append(j.res.Notes, fmt.Sprintf(
			"this verdict assumes that registers start as %s; otherwise %s. State the initial value with --initial",
			start, otherwise))
	}
}

// doubtAbridged handles anomalies that fields missing from a text history could explain. They
// become undecided, unless the user chose the strict reading.
func (j *judge) doubtAbridged(h *jepsen.History, m *model, opts Options) {
	var advice string
	switch {
	case !h.Abridged || len(j.res.Anomalies) == 0:
		return
	case m.name == "counter":
		advice = "the last reads are correct, and text histories omit the :final? field that tells whether only those " +
			"count. Check history.edn, or choose --as " + eventualCounter + " (Maelstrom) or --as counter (every read counts)"
	case m.name == "log":
		advice = "a seek or rebalance would explain this, and text histories omit :seek-to-beginning? and " +
			":rebalance-log. Check history.edn"
	default:
		return
	}
	other := &judge{ctx: j.ctx, initial: j.initial, lenient: true}
	if other.run(h, m, opts) != nil || len(other.res.Anomalies) > 0 {
		return
	}
	if opts.Model == "counter" {
		j.res.Notes = append(j.res.Notes, advice)
		return
	}
	for _, a := range j.res.Anomalies {
		j.res.Undecided = append(j.res.Undecided, fmt.Sprintf("%d possible %s: %s; %s", a.Count, a.Class, a.Explanation, advice))
	}
	j.res.Anomalies = nil
}
