package contract

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

// LastFlush is how long (ns) a message may belong to the last flush under load: twice the usual
// time between two flushes.
const LastFlush = int64(1e9)

// Span is a time in one replication group. The methods of Facts return the spans of events.
type Span struct {
	Group int   // AnyGroup: every group
	From  int64 // ns
	Until int64 // ns; histories.Never: to the end of the run
	// Excuse ties a stall to a damaged node.
	Excuse Excuse
	// Ends makes Until count for every class of a Permission.
	Ends bool

	// These fields once named the places in a log that an event could take. They have no effect.
	Floor    map[int32]int64
	Tail     bool
	Last     bool
	Replaced bool
	Once     bool
	Unborn   bool
	Leaders  []Lead
}

// Always returns the span of an anomaly that is permitted without any event.
func Always() []Span { return []Span{{Group: AnyGroup, Until: math.MaxInt64}} }

// DamageSpans returns a span for each matching damage, from the injection until the node had caught
// up and all nodes knew the leader.
func (f *Facts) DamageSpans(is func(*Damage) bool) []Span {
	return f.damages(is, func(d *Damage) Span { return Span{Until: f.quiet(d.Until)} })
}

// StrikeSpans returns a span for each fault, which lasts until all nodes knew the leader again.
func (f *Facts) StrikeSpans() []Span {
	spans := make([]Span, len(f.Strikes))
	for i, s := range f.Strikes {
		spans[i] = Span{Group: AnyGroup, From: s.From, Until: f.quiet(s.Until), Ends: true}
	}
	return spans
}

// TailSpans returns a span for each matching damage that took unflushed data. It ends when the node
// was started again.
func (f *Facts) TailSpans(is func(*Damage) bool) []Span {
	return f.damages(is, func(d *Damage) Span {
		// Data on its way to the disk may have been sent a little after the strike began.
		return Span{Until: max(d.Over, d.From+LastFlush)}
	})
}

// UnbornSpans is for damages that took unflushed data, which may include the creation of a topic.
// It returns a span to the end of the run if the node had flushed nothing of some partition.
func (f *Facts) UnbornSpans(is func(*Damage) bool) []Span {
	unborn := func(d *Damage) bool { return slices.Contains(slices.Collect(maps.Values(d.Flushed)), 0) && is(d) }
	return f.damages(unborn, func(*Damage) Span { return Span{Until: math.MaxInt64} })
}

// LastFlushSpans returns a span for each matching damage that makes a node's last flush look like a
// torn write.
func (f *Facts) LastFlushSpans(is func(*Damage) bool) []Span {
	return f.damages(is, func(d *Damage) Span { return Span{Until: d.From + LastFlush} })
}

func (f *Facts) damages(is func(*Damage) bool, span func(*Damage) Span) []Span {
	var spans []Span
	for i := range f.Damages {
		if d := &f.Damages[i]; is(d) {
			s := span(d)
			s.Group, s.From = d.Group, d.From
			spans = append(spans, s)
		}
	}
	return spans
}

// EmptySpans returns the spans of groups that lost all disks before any node caught up, and so
// started empty.
func (f *Facts) EmptySpans() []Span {
	return f.damages(func(d *Damage) bool { return d.Harm == histories.HarmDisk && f.empty(d.Group, d.From) }, func(d *Damage) Span {
		over := d.Over
		for i := range f.Damages {
			if o := &f.Damages[i]; o.Group == d.Group && o.Harm == histories.HarmDisk && o.From <= d.From && o.Until >= d.From {
				over = max(over, o.Over)
			}
		}
		return Span{Until: over}
	})
}

// PromoteSpans returns a span for each matching promote, until the old leader has heard of it.
func (f *Facts) PromoteSpans(is func(*Promotion) bool) []Span {
	var spans []Span
	for i := range f.Promotions {
		if p := &f.Promotions[i]; is(p) {
			spans = append(spans, Span{Group: p.Group, From: p.From, Until: f.quiet(p.Done)})
		}
	}
	return spans
}

// OvertakenSpans returns the spans of promotions that chose a lower epoch than an earlier one,
// because they reached no node that knew it. When the nodes reconnect, the higher epoch wins and
// writes acknowledged only by the other leader are lost.
func (f *Facts) OvertakenSpans() []Span {
	highest := make(map[int]int64) // by group
	return f.PromoteSpans(func(p *Promotion) bool {
		highest[p.Group] = max(highest[p.Group], p.Epoch)
		return p.Epoch < highest[p.Group]
	})
}

// PromotedSince reports whether a group had a promotion at or after a time. After a promotion,
// followers truncate entries that their leader lacks.
func (f *Facts) PromotedSince(group int, at int64) bool {
	return slices.ContainsFunc(f.Promotions, func(p Promotion) bool { return (p.Group == group || group == AnyGroup) && p.Done >= at })
}

// UntilPromote ends each span at the next promote in its group.
func (f *Facts) UntilPromote(spans []Span) []Span {
	for i := range spans {
		s := &spans[i]
		for _, p := range f.Promotions {
			if (p.Group == s.Group || s.Group == AnyGroup) && p.Done >= s.From {
				s.Until = min(s.Until, p.Done)
			}
		}
	}
	return spans
}

// quiet returns the first time after t when faults have paused long enough for every leader to know
// whether it still leads.
func (f *Facts) quiet(t int64) int64 {
	strikes := slices.SortedFunc(slices.Values(f.Strikes), func(a, b Strike) int { return cmp.Compare(a.From, b.From) })
	t = min(t, math.MaxInt64-checker.Fenced)
	for _, s := range strikes {
		if s.Until > t && s.From <= t+checker.Fenced {
			t = min(s.Until, math.MaxInt64-checker.Fenced)
		}
	}
	return t + checker.Fenced
}

// Lasting returns the spans, extended to the end of the run.
func Lasting(spans []Span) []Span {
	spans = slices.Clone(spans)
	for i := range spans {
		spans[i].Until = histories.Never
	}
	return spans
}
