package shrink

import (
	"slices"
	"time"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/nemesis"
)

// withPlan returns a copy of a spec whose plan has been modified by change. A plan has fault
// injections (Strikes) and load windows (Load), which are the periods in which clients may start
// operations.
func withPlan(s experiment.Resolved, change func(p *harness.Plan)) experiment.Resolved {
	plan := *s.Plan.Plan
	plan.Strikes, plan.Load = slices.Clone(plan.Strikes), slices.Clone(plan.Load)
	change(&plan)
	plan.Strikes = nemesis.Connected(plan.Strikes)
	s.Plan.Plan = &plan
	return s
}

// endingAt returns a spec whose workload stops at end. Later injections are removed, and faults that
// are still active are healed at end.
func endingAt(s experiment.Resolved, end time.Duration) experiment.Resolved {
	s.Time = end
	return withPlan(s, func(p *harness.Plan) {
		p.Strikes = slices.DeleteFunc(p.Strikes, func(injection harness.Strike) bool { return injection.At >= end })
		for i := range p.Strikes {
			p.Strikes[i].For = min(p.Strikes[i].For, end-p.Strikes[i].At)
		}
		if len(p.Load) > 0 {
			p.Load = mergeWindows(p.Load, end)
		}
	})
}

// startingAt returns a spec without the client operations and the injections before begin.
func startingAt(s experiment.Resolved, begin time.Duration) experiment.Resolved {
	s = withPlan(s, func(p *harness.Plan) {
		p.Strikes = slices.DeleteFunc(p.Strikes, func(injection harness.Strike) bool { return injection.At < begin })
	})
	return withoutPeriod(s, begin, begin)
}

// loadWindows returns the periods in which operations may start.
func loadWindows(s experiment.Resolved) []harness.Window {
	if len(s.Plan.Plan.Load) == 0 {
		return []harness.Window{{For: s.Time}}
	}
	return s.Plan.Plan.Load
}

func totalDuration(all []harness.Window) time.Duration {
	var sum time.Duration
	for _, w := range all {
		sum += w.For
	}
	return sum
}

// intersectWindows returns the parts of the windows in all that overlap a window in others.
func intersectWindows(all, others []harness.Window) []harness.Window {
	var out []harness.Window
	for _, w := range all {
		for _, o := range others {
			begin, end := max(w.At, o.At), min(w.At+w.For, o.At+o.For)
			if begin < end {
				out = append(out, harness.Window{At: begin, For: end - begin, Sooner: w.Sooner})
			}
		}
	}
	if len(out) == 0 {
		return []harness.Window{noLoadWindow}
	}
	return out
}

// noLoadWindow is the only window of a plan without operations. An empty list would mean continuous
// load.
var noLoadWindow = harness.Window{For: 1}

// mergeWindows sorts windows, merges those that touch or overlap, and truncates them at end.
func mergeWindows(all []harness.Window, end time.Duration) []harness.Window {
	all = slices.Clone(all)
	slices.SortFunc(all, func(a, b harness.Window) int { return int(a.At - b.At) })
	var out []harness.Window
	for _, w := range all {
		w.For = min(w.For, end-w.At)
		last := len(out) - 1
		switch {
		case w.For <= 0:
		case last >= 0 && w.At <= out[last].At+out[last].For && w.Sooner == out[last].Sooner:
			out[last].For = max(out[last].For, w.At+w.For-out[last].At)
		default:
			out = append(out, w)
		}
	}
	if len(out) == 0 {
		return []harness.Window{noLoadWindow}
	}
	return out
}

// splitWindows splits windows into slices that last at most piece.
func splitWindows(all []harness.Window, piece time.Duration) []harness.Window {
	var out []harness.Window
	for _, w := range all {
		if w == noLoadWindow {
			continue
		}
		for w.For > 0 {
			part := w
			part.For = min(w.For, piece-(w.At+w.Sooner)%piece) // align the slices, so that none splits an operation's slot
			out = append(out, part)
			w.At, w.For = w.At+part.For, w.For-part.For
		}
	}
	return out
}

// withoutPeriod cuts the period between from-shift and from out of a spec, along with its client
// operations. Everything after that period happens earlier by shift.
func withoutPeriod(s experiment.Resolved, from, shift time.Duration) experiment.Resolved {
	load := slices.Clone(loadWindows(s))
	s = withPlan(s, func(p *harness.Plan) {
		for i := range p.Strikes {
			if p.Strikes[i].At >= from {
				p.Strikes[i].At -= shift
			}
		}
		p.Load = nil
		for _, w := range load {
			if before := min(w.For, from-shift-w.At); before > 0 {
				p.Load = append(p.Load, harness.Window{At: w.At, For: before, Sooner: w.Sooner})
			}
			if after := min(w.For, w.At+w.For-from); after > 0 {
				p.Load = append(p.Load, harness.Window{At: w.At + w.For - after - shift, For: after, Sooner: w.Sooner + shift})
			}
		}
		p.Load = mergeWindows(p.Load, s.Time)
	})
	s.Time = max(time.Second, s.Time-shift)
	return s
}
