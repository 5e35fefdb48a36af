package models

// A history file may omit facts such as a register's initial value. This file checks the history
// again under the other plausible assumption, and reports it if the verdict changes.

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories/jepsen"
)

// assumeInitial records that an op may have observed a register's assumed initial value.
func (cs *checkState) assumeInitial(v jepsen.Value) {
	if cs.opts.Initial == "" && !slices.Contains(cs.assumedInitials, v) {
		cs.assumedInitials = append(cs.assumedInitials, v)
	}
}

// noteInitialValue adds a note if a valid verdict depends on an assumed initial value.
func (cs *checkState) noteInitialValue(h *jepsen.History, m *model) {
	if cs.opts.Initial != "" || cs.res.Verdict() != checker.Valid {
		return
	}
	if cs.initialNote != "" {
		cs.res.Notes = append(cs.res.Notes, cs.initialNote)
	}
	for _, start := range cs.assumedInitials {
		other := &checkState{ctx: cs.ctx, opts: cs.opts, excludedInitial: start}
		if other.run(h, m) != nil || other.res.Verdict() == checker.Valid {
			continue
		}
		otherwise := "the check did not finish"
		if len(other.res.Anomalies) > 0 {
			otherwise = "the history is invalid (" + other.res.Anomalies[0].Explanation + ")"
		}
		cs.res.Notes = append(cs.res.Notes, fmt.Sprintf(
			"this verdict assumes that registers start as %s; otherwise %s. State the initial value with --initial",
			start, otherwise))
	}
}

// recheckAbridged handles an abridged history: one in Jepsen's text format, which omits some fields
// of each op. If those fields could explain all anomalies, the result becomes inconclusive, unless
// the user chose the strict interpretation.
func (cs *checkState) recheckAbridged(h *jepsen.History, m *model) {
	var advice string
	switch {
	case !h.Abridged || len(cs.res.Anomalies) == 0:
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
	other := &checkState{ctx: cs.ctx, opts: cs.opts, lenient: true}
	if other.run(h, m) != nil || len(other.res.Anomalies) > 0 {
		return
	}
	if cs.opts.Model == "counter" {
		cs.res.Notes = append(cs.res.Notes, advice)
		return
	}
	for _, a := range cs.res.Anomalies {
		cs.res.Undecided = append(cs.res.Undecided,
			fmt.Sprintf("%d possible %s: %s; %s", a.Count, a.Class, a.Explanation, advice))
	}
	cs.res.Anomalies = nil
}
