package experiment

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/report"
	"github.com/assay-project/assay/workloads/log"
)

// witnessesOf are those of each finding of a verdict that shows a failure.
func witnessesOf(d *report.Document, failure Failure) [][]int64 {
	var all [][]int64
	for i := range d.Findings {
		if failureOf(&d.Findings[i]) == failure {
			all = append(all, d.Findings[i].Witnesses)
		}
	}
	return all
}

// withPlan returns a spec with another plan.
func withPlan(s Spec, change func(p *harness.Plan)) Spec {
	plan := *s.Plan.Plan
	plan.Strikes, plan.Load = slices.Clone(plan.Strikes), slices.Clone(plan.Load)
	change(&plan)
	plan.Strikes = nemesis.Connected(plan.Strikes)
	s.Plan.Plan = &plan
	return s
}

// within returns a spec whose load is over at a time: later strikes are left out, and others end
// then.
func within(s Spec, end time.Duration) Spec {
	s.Time = end
	return withPlan(s, func(p *harness.Plan) {
		p.Strikes = slices.DeleteFunc(p.Strikes, func(at harness.Strike) bool { return at.At >= end })
		for i := range p.Strikes {
			p.Strikes[i].For = min(p.Strikes[i].For, end-p.Strikes[i].At)
		}
		if len(p.Load) > 0 {
			p.Load = joined(p.Load, end)
		}
	})
}

// repeated returns a pass that tries variants of the best run as long as one of them fails, too.
func (s *shrinker) repeated(variants func() []Spec) func(context.Context) bool {
	return func(ctx context.Context) (smaller bool) {
		for s.goesOn(ctx) && s.try(ctx, variants()...) >= 0 {
			smaller = true
		}
		return smaller
	}
}

// realStep is the least time that is worth a run in real time, and how short a strike becomes
// there.
const realStep = 500 * time.Millisecond

// coarse returns those variants of a pass over time that are worth runs in real time, with load all
// the time. Whether it takes any strike at all is for the pass over the strikes to find out.
func (s *shrinker) coarse(variants func() []Spec) func() []Spec {
	return func() (worth []Spec) {
		now := s.best.spec
		for _, v := range variants() {
			if v.Time <= now.Time-realStep && (len(v.Plan.Plan.Strikes) > 0 || len(now.Plan.Plan.Strikes) == 0) {
				worth = append(worth, withPlan(v, func(p *harness.Plan) { p.Load = nil }))
			}
		}
		return worth
	}
}

// late begins the load later: a failure near the end of a long run needs little of what was before,
// and all that follows is then faster.
func (s *shrinker) late() []Spec {
	var variants []Spec
	now := s.best.spec.Time
	for _, begin := range []time.Duration{now * 7 / 8, now * 3 / 4, now / 2, now / 4, now / 8} {
		if begin = begin.Truncate(100 * time.Millisecond); begin > 0 && now-begin >= time.Second {
			variants = append(variants, from(s.best.spec, begin))
		}
	}
	return variants
}

// from returns a spec whose load begins at a time of another one: earlier strikes are left out.
func from(s Spec, begin time.Duration) Spec {
	s = withPlan(s, func(p *harness.Plan) {
		p.Strikes = slices.DeleteFunc(p.Strikes, func(at harness.Strike) bool { return at.At < begin })
	})
	return without(s, begin, begin)
}

// early ends the load earlier.
func (s *shrinker) early() []Spec {
	var variants []Spec
	now := s.best.spec.Time
	for _, end := range []time.Duration{now / 8, now / 4, now / 2, now * 3 / 4, now * 7 / 8} {
		if end = max(end.Truncate(100*time.Millisecond), time.Second); end < now {
			variants = append(variants, within(s.best.spec, end))
		}
	}
	return variants
}

// thin takes parts of a list away as long as the failure stays: halves first, single ones last. It
// is the greedy form of delta debugging (Zeller and Hildebrandt 2002).
func thin[T any](ctx context.Context, s *shrinker, list func(Spec) []T, with func(Spec, []T) Spec) bool {
	smaller := false
	for size := (len(list(s.best.spec)) + 1) / 2; size > 0 && s.goesOn(ctx); size /= 2 {
		for at := 0; s.goesOn(ctx); {
			now := list(s.best.spec)
			var variants []Spec
			for from := at; from < len(now); from += size {
				variants = append(variants, with(s.best.spec, slices.Concat(now[:from], now[min(from+size, len(now)):])))
			}
			i := s.try(ctx, variants...)
			if i < 0 {
				break
			}
			at += i * size
			smaller = true
		}
	}
	return smaller
}

// strikes leaves strikes out.
func (s *shrinker) strikes(ctx context.Context) bool {
	return thin(ctx, s, func(s Spec) []harness.Strike { return s.Plan.Plan.Strikes }, func(s Spec, rest []harness.Strike) Spec {
		return withPlan(s, func(p *harness.Plan) { p.Strikes = rest })
	})
}

// witnesses leaves out the operations that are far from the witnesses.
func (s *shrinker) witnesses(ctx context.Context) bool {
	var variants []Spec
	for _, around := range []time.Duration{10 * time.Millisecond, 100 * time.Millisecond, 500 * time.Millisecond, 2 * time.Second} {
		var near []harness.Window
		for _, w := range s.best.near {
			at := max(0, w.At-around)
			near = append(near, harness.Window{At: at, For: w.At + around - at})
		}
		if near = common(windows(s.best.spec), joined(near, s.best.spec.Time)); lengthOf(near) < lengthOf(windows(s.best.spec))*3/4 {
			variants = append(variants, withPlan(s.best.spec, func(p *harness.Plan) { p.Load = near }))
		}
	}
	return s.try(ctx, variants...) >= 0
}

// windows are the times in which operations begin.
func windows(s Spec) []harness.Window {
	if len(s.Plan.Plan.Load) == 0 {
		return []harness.Window{{For: s.Time}}
	}
	return s.Plan.Plan.Load
}

func lengthOf(all []harness.Window) time.Duration {
	var sum time.Duration
	for _, w := range all {
		sum += w.For
	}
	return sum
}

// common returns what of windows is also within others.
func common(all, others []harness.Window) []harness.Window {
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
		return []harness.Window{never}
	}
	return out
}

// never is the one window of a plan without operations: one without windows has them all the time.
var never = harness.Window{For: 1}

// joined orders windows, makes one of those that touch, and ends them at a time.
func joined(all []harness.Window, end time.Duration) []harness.Window {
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
		return []harness.Window{never}
	}
	return out
}

// load leaves out operations: pieces of the load's time, which get smaller until each has one.
func (s *shrinker) load(ctx context.Context) bool {
	smaller := false
	for pieces := time.Duration(8); s.goesOn(ctx); {
		before := lengthOf(windows(s.best.spec))
		one := time.Second / time.Duration(s.best.spec.Rate)
		piece := max(before/pieces, one)
		thin(ctx, s, func(s Spec) []harness.Window { return cut(windows(s), piece) }, func(s Spec, rest []harness.Window) Spec {
			return withPlan(s, func(p *harness.Plan) { p.Load = joined(rest, s.Time) })
		})
		switch {
		case lengthOf(windows(s.best.spec)) <= before*3/4:
			smaller = true
		case piece > one:
			pieces *= 4 // what is left out may have to be small
		default:
			return smaller
		}
	}
	return smaller
}

// readable is how many sends between the witnesses a person can follow, and fewStrikes how many
// strikes.
const readable, fewStrikes = 10, 5

// excerpt looks for another run that is short from the beginning: a few strikes that follow each
// other, under other seeds. Most bugs need no more, and what is short is tried fast.
func (s *shrinker) excerpt(ctx context.Context) bool {
	const most, seeds, before, after = 3, 60, 300 * time.Millisecond, 2 * time.Second
	now := s.best.spec
	strikes := now.Plan.Plan.Strikes
	if s.best.size.Between <= readable && len(strikes) <= fewStrikes || len(strikes) == 0 {
		return false
	}
	var variants []Spec
	for i := range seeds {
		first := strikes[i*len(strikes)/seeds:]
		first = first[:min(1+i%most, len(first))]
		begin, end := max(0, first[0].At-before), time.Duration(0)
		for _, at := range first {
			end = max(end, at.At+min(at.For, after)+after)
		}
		short := within(withPlan(now, func(p *harness.Plan) { p.Strikes, p.Load = first, nil }), min(end, now.Time))
		if begin > 0 {
			short = from(short, begin)
		}
		short = withPlan(short, func(p *harness.Plan) { p.Load = nil })
		short.Seed += uint64(i)
		if short.Time < now.Time*3/4 || len(first) < len(strikes) {
			variants = append(variants, short)
		}
	}
	return s.try(ctx, variants...) >= 0
}

// redrawn leaves out a part of the operations under other seeds. When none can go any more, another
// seed draws others, of which fewer may do.
func (s *shrinker) redrawn() []Spec {
	if s.best.size.Between <= readable {
		return nil
	}
	now := s.best.spec
	pieces := cut(windows(now), time.Second/time.Duration(now.Rate))
	if len(pieces) < 2 {
		return nil // what is sent is not load, but the harness's questions whether all is well
	}
	var variants []Spec
	for _, parts := range []int{2, 4, 8} {
		for i := range parts {
			rest := slices.Concat(pieces[:i*len(pieces)/parts], pieces[(i+1)*len(pieces)/parts:])
			for more := range uint64(4) {
				other := withPlan(now, func(p *harness.Plan) { p.Load = joined(rest, now.Time) })
				other.Seed += 1 + more
				variants = append(variants, other)
			}
		}
	}
	return variants
}

// cut cuts windows into pieces of a length.
func cut(all []harness.Window, piece time.Duration) []harness.Window {
	var out []harness.Window
	for _, w := range all {
		if w == never {
			continue
		}
		for w.For > 0 {
			one := w
			one.For = min(w.For, piece-(w.At+w.Sooner)%piece) // pieces of one op have all of it
			out = append(out, one)
			w.At, w.For = w.At+one.For, w.For-one.For
		}
	}
	return out
}

// world makes the cluster and its clients simpler: what the seed drew goes back to its default.
func (s *shrinker) world() []Spec {
	now := s.best.spec
	var variants []Spec
	all := now
	all.Options = maps.Clone(now.Options)
	for _, name := range s.drawn {
		if _, there := now.Options[name]; !there || slices.Contains(amounts, name) || name == log.OptSize && now.Options[name] == large {
			continue
		}
		one := now
		one.Options = maps.Clone(now.Options)
		delete(one.Options, name)
		delete(all.Options, name)
		variants = append(variants, one)
	}
	if now.Plan.Plan.Hardware != nil {
		usual := func(p *harness.Plan) { p.Hardware = nil }
		variants = append([]Spec{withPlan(now, usual)}, variants...)
		all = withPlan(all, usual)
	}
	if slices.ContainsFunc(now.Plan.Plan.Strikes, func(at harness.Strike) bool { return at.Rush > 0 }) {
		variants = append(variants, withPlan(now, func(p *harness.Plan) {
			for i := range p.Strikes {
				p.Strikes[i].Rush = 0
			}
		}))
	}
	if len(variants) > 1 {
		variants = append([]Spec{all}, variants...)
	}
	variants = append(variants, withEach(now, amounts, func(string) string { return "1" })...)
	fewer := func(of func(s *Spec) *int, numbers ...int) {
		slices.Sort(numbers)
		for _, n := range slices.Compact(numbers) {
			if other := now; n > 0 && n < *of(&other) {
				*of(&other) = n
				variants = append(variants, other)
			}
		}
	}
	fewer(func(s *Spec) *int { return &s.Nodes }, 2, now.Nodes-1)
	fewer(func(s *Spec) *int { return &s.Clients }, 1, 2, now.Clients/4, now.Clients/2, now.Clients-1)
	if s.virtual { // in real time, less load only makes the failure rarer
		fewer(func(s *Spec) *int { return &s.Rate }, now.Rate/16, now.Rate/4, now.Rate/2)
	}
	return variants
}

// amounts are the options that say how many there are of something.
var amounts = []string{log.OptPartitions, log.OptTopics, log.OptInFlight, log.OptBatch}

// denser lets fewer operations do as much: files are as small as the seed might have drawn them,
// and values so large that a few fill one.
func (s *shrinker) denser() []Spec {
	if s.best.size.Between <= readable {
		return nil
	}
	now := s.best.spec
	changed := make(map[string]string)
	if now.Options[log.OptSize] != large {
		changed[log.OptSize] = large
	}
	for _, name := range s.drawn {
		if least, ok := s.least(now, name); ok {
			changed[name] = least
		}
	}
	return withEach(now, slices.Sorted(maps.Keys(changed)), func(name string) string { return changed[name] })
}

// large is the size of values of which a few fill the smallest files.
const large = "1500"

// least returns the least number that a seed might have drawn for an option, if that is less than
// it has.
func (s *shrinker) least(now Spec, name string) (string, bool) {
	t, err := s.catalog.targetOf(now)
	i := -1
	if err == nil {
		i = slices.IndexFunc(t.Options, func(o harness.Option) bool { return o.Name == name })
	}
	has, err := strconv.Atoi(now.Options[name])
	if i < 0 || err != nil || slices.Contains(amounts, name) {
		return "", false
	}
	least := has
	for _, v := range t.Options[i].Swarm {
		if n, err := strconv.Atoi(v); err == nil && n > 0 {
			least = min(least, n)
		}
	}
	return strconv.Itoa(least), least < has
}

// withEach returns specs in which one of some options has a new value, first one in which all have.
func withEach(now Spec, names []string, value func(name string) string) []Spec {
	all := now
	all.Options = maps.Clone(now.Options)
	var variants []Spec
	for _, name := range names {
		if now.Options[name] == value(name) {
			continue
		}
		one := now
		one.Options = maps.Clone(now.Options)
		one.Options[name], all.Options[name] = value(name), value(name)
		variants = append(variants, one)
	}
	if len(variants) > 1 {
		variants = append([]Spec{all}, variants...)
	}
	return variants
}

// leastFor is how short the time of a simulated strike becomes.
const leastFor = 10 * time.Millisecond

// shorter makes strikes shorter, all at once or one by one.
func (s *shrinker) shorter() []Spec {
	strikes := s.best.spec.Plan.Plan.Strikes
	var variants []Spec
	add := func(change func(p *harness.Plan)) { variants = append(variants, withPlan(s.best.spec, change)) }
	least := realStep
	if s.virtual {
		least = leastFor
	}
	half := func(at *harness.Strike) { at.For = max(min(least, at.For), (at.For / 2).Truncate(time.Millisecond)) }
	long := 0
	for i := range strikes {
		if strikes[i].For >= 2*least {
			long++
			add(func(p *harness.Plan) { half(&p.Strikes[i]) })
		}
	}
	if long > 1 {
		add(func(p *harness.Plan) {
			for i := range p.Strikes {
				half(&p.Strikes[i])
			}
		})
		variants = append(variants[len(variants)-1:], variants[:len(variants)-1]...)
	}
	return variants
}

// sooner takes time away in which nothing begins.
func (s *shrinker) sooner() []Spec {
	const least = 100 * time.Millisecond
	p := s.best.spec.Plan.Plan
	begins := []time.Duration{0}
	for _, at := range p.Strikes {
		begins = append(begins, at.At)
	}
	for _, w := range p.Load {
		begins = append(begins, w.At)
	}
	slices.Sort(begins)
	var variants []Spec
	for i := 1; i < len(begins); i++ {
		gap := begins[i] - begins[i-1]
		for _, less := range []time.Duration{gap - least, gap / 2} {
			if less >= least {
				variants = append(variants, without(s.best.spec, begins[i], less))
			}
		}
	}
	return variants
}

// without returns a spec in which everything from a time on comes earlier, and the operations just
// before it are left out.
func without(s Spec, from, less time.Duration) Spec {
	load := slices.Clone(windows(s))
	s = withPlan(s, func(p *harness.Plan) {
		for i := range p.Strikes {
			if p.Strikes[i].At >= from {
				p.Strikes[i].At -= less
			}
		}
		p.Load = nil
		for _, w := range load {
			if before := min(w.For, from-less-w.At); before > 0 {
				p.Load = append(p.Load, harness.Window{At: w.At, For: before, Sooner: w.Sooner})
			}
			if after := min(w.For, w.At+w.For-from); after > 0 {
				p.Load = append(p.Load, harness.Window{At: w.At + w.For - after - less, For: after, Sooner: w.Sooner + less})
			}
		}
		p.Load = joined(p.Load, s.Time)
	})
	s.Time = max(time.Second, s.Time-less)
	return s
}
