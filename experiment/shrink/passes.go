package shrink

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/workloads/log"
)

// repeatPass returns a shrinking pass that generates and tries variants until none reproduces the
// failure. A variant is a slightly reduced copy of the smallest failing experiment so far (s.best).
// Like every pass, it reports whether it made progress.
func (s *search) repeatPass(variants func() []experiment.Resolved) func(context.Context) bool {
	return func(ctx context.Context) (progress bool) {
		for s.shouldContinue(ctx) && s.tryVariants(ctx, variants()...) >= 0 {
			progress = true
		}
		return progress
	}
}

// realTimeGranularity is the smallest time saving that justifies a run in real time. It is also the
// shortest duration to which a fault is reduced there.
const realTimeGranularity = 500 * time.Millisecond

// forRealTime keeps only the variants that save at least realTimeGranularity. It clears their load
// windows, the periods to which client operations are limited, so that clients run continuously. It
// skips variants that remove every injection, because dropInjections tests that case.
func (s *search) forRealTime(variants func() []experiment.Resolved) func() []experiment.Resolved {
	return func() (kept []experiment.Resolved) {
		current := s.best.spec
		for _, v := range variants() {
			if v.Time <= current.Time-realTimeGranularity &&
				(len(v.Plan.Plan.Strikes) > 0 || len(current.Plan.Plan.Strikes) == 0) {
				kept = append(kept, withPlan(v, func(p *harness.Plan) { p.Load = nil }))
			}
		}
		return kept
	}
}

// fewerPhasesVariants removes the closing crash, or the period without faults of a standard test.
func (s *search) fewerPhasesVariants() (variants []experiment.Resolved) {
	current := s.best.spec
	if len(current.Plan.Plan.Closing) > 0 {
		variants = append(variants, withPlan(current, func(p *harness.Plan) { p.Closing = nil }))
	}
	if current.Plan.Plan.Control > 0 {
		variants = append(variants, withPlan(current, func(p *harness.Plan) { p.Control = 0 }))
	}
	return variants
}

// laterStartVariants removes the beginning of the run. A failure near the end of a long run rarely
// depends on it, and all later passes become faster.
func (s *search) laterStartVariants() []experiment.Resolved {
	var variants []experiment.Resolved
	current := s.best.spec.Time
	for _, begin := range []time.Duration{current * 7 / 8, current * 3 / 4, current / 2, current / 4, current / 8} {
		if begin = begin.Truncate(100 * time.Millisecond); begin > 0 && current-begin >= time.Second {
			variants = append(variants, startingAt(s.best.spec, begin))
		}
	}
	return variants
}

// earlierEndVariants removes the end of the run.
func (s *search) earlierEndVariants() []experiment.Resolved {
	var variants []experiment.Resolved
	current := s.best.spec.Time
	for _, end := range []time.Duration{current / 8, current / 4, current / 2, current * 3 / 4, current * 7 / 8} {
		if end = max(end.Truncate(100*time.Millisecond), time.Second); end < current {
			variants = append(variants, endingAt(s.best.spec, end))
		}
	}
	return variants
}

// minimizeList removes chunks of a list as long as the failure persists, starting with halves and
// ending with single elements. This is the greedy form of delta debugging (Zeller and Hildebrandt
// 2002).
func minimizeList[T any](ctx context.Context, s *search, list func(experiment.Resolved) []T, rebuild func(experiment.Resolved, []T) experiment.Resolved) bool {
	progress := false
	for size := (len(list(s.best.spec)) + 1) / 2; size > 0 && s.shouldContinue(ctx); size /= 2 {
		for at := 0; s.shouldContinue(ctx); {
			current := list(s.best.spec)
			var variants []experiment.Resolved
			for from := at; from < len(current); from += size {
				variants = append(variants, rebuild(s.best.spec,
					slices.Concat(current[:from], current[min(from+size, len(current)):])))
			}
			i := s.tryVariants(ctx, variants...)
			if i < 0 {
				break
			}
			at += i * size
			progress = true
		}
	}
	return progress
}

// dropInjections tries to remove fault injections.
func (s *search) dropInjections(ctx context.Context) bool {
	return minimizeList(ctx, s, func(s experiment.Resolved) []harness.Strike { return s.Plan.Plan.Strikes }, func(s experiment.Resolved, remaining []harness.Strike) experiment.Resolved {
		return withPlan(s, func(p *harness.Plan) { p.Strikes = remaining })
	})
}

// keepLoadNearWitnesses tries to remove the operations that are far in time from the witnesses.
func (s *search) keepLoadNearWitnesses(ctx context.Context) bool {
	var variants []experiment.Resolved
	for _, margin := range []time.Duration{10 * time.Millisecond, 100 * time.Millisecond, 500 * time.Millisecond, 2 * time.Second} {
		var near []harness.Window
		for _, w := range s.best.witnessTimes {
			at := max(0, w.At-margin)
			near = append(near, harness.Window{At: at, For: w.At + margin - at})
		}
		if near = intersectWindows(loadWindows(s.best.spec), mergeWindows(near, s.best.spec.Time)); totalDuration(near) < totalDuration(loadWindows(s.best.spec))*3/4 {
			variants = append(variants, withPlan(s.best.spec, func(p *harness.Plan) { p.Load = near }))
		}
	}
	return s.tryVariants(ctx, variants...) >= 0
}

// dropLoad tries to remove operations. It removes ever shorter slices of the load, down to one
// operation per slice.
func (s *search) dropLoad(ctx context.Context) bool {
	progress := false
	for pieces := time.Duration(8); s.shouldContinue(ctx); {
		before := totalDuration(loadWindows(s.best.spec))
		opInterval := time.Second / time.Duration(s.best.spec.Rate)
		piece := max(before/pieces, opInterval)
		minimizeList(ctx, s, func(s experiment.Resolved) []harness.Window {
			return splitWindows(loadWindows(s), piece)
		}, func(s experiment.Resolved, remaining []harness.Window) experiment.Resolved {
			return withPlan(s, func(p *harness.Plan) { p.Load = mergeWindows(remaining, s.Time) })
		})
		switch {
		case totalDuration(loadWindows(s.best.spec)) <= before*3/4:
			progress = true
		case piece > opInterval:
			pieces *= 4 // perhaps only smaller slices can be removed
		default:
			return progress
		}
	}
	return progress
}

// maxReadableSends and maxReadableInjections define a run that is small enough for a person to
// read. They limit the sends between its witnesses, and its fault injections.
const maxReadableSends, maxReadableInjections = 10, 5

// tryPlanExcerpts tries short runs, each with a few consecutive injections of the plan and a
// different seed. Most bugs need no more than that, and short runs are fast.
func (s *search) tryPlanExcerpts(ctx context.Context) bool {
	const maxInjections, seeds, before, after = 3, 60, 300 * time.Millisecond, 2 * time.Second
	current := s.best.spec
	injections := current.Plan.Plan.Strikes
	if s.best.size.Between <= maxReadableSends && len(injections) <= maxReadableInjections || len(injections) == 0 {
		return false
	}
	var variants []experiment.Resolved
	for i := range seeds {
		excerpt := injections[i*len(injections)/seeds:]
		excerpt = excerpt[:min(1+i%maxInjections, len(excerpt))]
		begin, end := max(0, excerpt[0].At-before), time.Duration(0)
		for _, injection := range excerpt {
			end = max(end, injection.At+min(injection.For, after)+after)
		}
		short := endingAt(withPlan(current, func(p *harness.Plan) { p.Strikes, p.Load = excerpt, nil }), min(end, current.Time))
		if begin > 0 {
			short = startingAt(short, begin)
		}
		short = withPlan(short, func(p *harness.Plan) { p.Load = nil })
		short.Seed += uint64(i)
		if short.Time < current.Time*3/4 || len(excerpt) < len(injections) {
			variants = append(variants, short)
		}
	}
	return s.tryVariants(ctx, variants...) >= 0
}

// reseededVariants removes part of the load and changes the seed. When no more operations can be
// removed, another seed generates different ones, of which fewer may suffice.
func (s *search) reseededVariants() []experiment.Resolved {
	if s.best.size.Between <= maxReadableSends {
		return nil
	}
	current := s.best.spec
	pieces := splitWindows(loadWindows(current), time.Second/time.Duration(current.Rate))
	if len(pieces) < 2 {
		return nil // the remaining sends are the harness's health probes
	}
	var variants []experiment.Resolved
	for _, parts := range []int{2, 4, 8} {
		for i := range parts {
			remaining := slices.Concat(pieces[:i*len(pieces)/parts], pieces[(i+1)*len(pieces)/parts:])
			for seedOffset := range uint64(4) {
				other := withPlan(current, func(p *harness.Plan) { p.Load = mergeWindows(remaining, current.Time) })
				other.Seed += 1 + seedOffset
				variants = append(variants, other)
			}
		}
	}
	return variants
}

// simplerConfigVariants simplifies the cluster and its clients. It resets randomized settings to
// their defaults, and lowers counts and the rate.
func (s *search) simplerConfigVariants() []experiment.Resolved {
	current := s.best.spec
	var variants []experiment.Resolved
	combined := current
	combined.Options = maps.Clone(current.Options)
	for _, name := range s.randomized {
		if _, ok := current.Options[name]; !ok || slices.Contains(countOptions, name) ||
			name == log.OptSize && current.Options[name] == largeValueSize {
			continue
		}
		variant := current
		variant.Options = maps.Clone(current.Options)
		delete(variant.Options, name)
		delete(combined.Options, name)
		variants = append(variants, variant)
	}
	if current.Plan.Plan.Hardware != nil {
		resetHardware := func(p *harness.Plan) { p.Hardware = nil }
		variants = append([]experiment.Resolved{withPlan(current, resetHardware)}, variants...)
		combined = withPlan(combined, resetHardware)
	}
	if slices.ContainsFunc(current.Plan.Plan.Strikes, func(injection harness.Strike) bool { return injection.Burst > 0 }) {
		variants = append(variants, withPlan(current, func(p *harness.Plan) {
			for i := range p.Strikes {
				p.Strikes[i].Burst = 0
			}
		}))
	}
	if len(variants) > 1 {
		variants = append([]experiment.Resolved{combined}, variants...)
	}
	variants = append(variants, optionVariants(current, countOptions, func(string) string { return "1" })...)
	addReduced := func(field func(s *experiment.Resolved) *int, numbers ...int) {
		slices.Sort(numbers)
		for _, n := range slices.Compact(numbers) {
			if other := current; n > 0 && n < *field(&other) {
				*field(&other) = n
				variants = append(variants, other)
			}
		}
	}
	addReduced(func(s *experiment.Resolved) *int { return &s.Nodes }, 2, current.Nodes-1)
	addReduced(func(s *experiment.Resolved) *int { return &s.Clients }, 1, 2, current.Clients/4, current.Clients/2, current.Clients-1)
	if s.simulated { // in real time, less load only makes the failure rarer
		addReduced(func(s *experiment.Resolved) *int { return &s.Rate }, current.Rate/16, current.Rate/4, current.Rate/2)
	}
	return variants
}

// countOptions are the options whose value is a count, which shrinking tries to reduce to 1.
var countOptions = []string{log.OptPartitions, log.OptTopics, log.OptInFlight, log.OptBatch}

// fasterRollVariants makes log segments roll after fewer operations. It lowers randomized numeric
// options, such as the segment size, to the smallest values that --nemesis swarm can choose, and
// uses large messages.
func (s *search) fasterRollVariants() []experiment.Resolved {
	if s.best.size.Between <= maxReadableSends {
		return nil
	}
	current := s.best.spec
	changed := make(map[string]string)
	if current.Options[log.OptSize] != largeValueSize {
		changed[log.OptSize] = largeValueSize
	}
	for _, name := range s.randomized {
		if least, ok := s.minSwarmValue(current, name); ok {
			changed[name] = least
		}
	}
	return optionVariants(current, slices.Sorted(maps.Keys(changed)), func(name string) string { return changed[name] })
}

// largeValueSize is a message size at which a few messages fill the smallest segment.
const largeValueSize = "1500"

// minSwarmValue returns the smallest positive value that swarm may choose for an option, and
// whether it is below the current value.
func (s *search) minSwarmValue(current experiment.Resolved, name string) (string, bool) {
	i := slices.IndexFunc(s.targetOptions, func(o harness.Option) bool { return o.Name == name })
	value, err := strconv.Atoi(current.Options[name])
	if i < 0 || err != nil || slices.Contains(countOptions, name) {
		return "", false
	}
	minValue := value
	for _, v := range s.targetOptions[i].Swarm {
		if n, err := strconv.Atoi(v); err == nil && n > 0 {
			minValue = min(minValue, n)
		}
	}
	return strconv.Itoa(minValue), minValue < value
}

// optionVariants returns one variant for each named option whose value changes. If there are
// several, a variant with all the changes comes first.
func optionVariants(current experiment.Resolved, names []string, value func(name string) string) []experiment.Resolved {
	combined := current
	combined.Options = maps.Clone(current.Options)
	var variants []experiment.Resolved
	for _, name := range names {
		if current.Options[name] == value(name) {
			continue
		}
		variant := current
		variant.Options = maps.Clone(current.Options)
		variant.Options[name], combined.Options[name] = value(name), value(name)
		variants = append(variants, variant)
	}
	if len(variants) > 1 {
		variants = append([]experiment.Resolved{combined}, variants...)
	}
	return variants
}

// minSimFaultDuration is the shortest duration to which a simulated fault is reduced.
const minSimFaultDuration = 10 * time.Millisecond

// shorterFaultVariants halves the duration of the faults, first of all at once and then of one at a
// time.
func (s *search) shorterFaultVariants() []experiment.Resolved {
	injections := s.best.spec.Plan.Plan.Strikes
	var variants []experiment.Resolved
	add := func(change func(p *harness.Plan)) { variants = append(variants, withPlan(s.best.spec, change)) }
	minDuration := realTimeGranularity
	if s.simulated {
		minDuration = minSimFaultDuration
	}
	halve := func(injection *harness.Strike) {
		injection.For = max(min(minDuration, injection.For), (injection.For / 2).Truncate(time.Millisecond))
	}
	longFaults := 0
	for i := range injections {
		if injections[i].For >= 2*minDuration {
			longFaults++
			add(func(p *harness.Plan) { halve(&p.Strikes[i]) })
		}
	}
	if longFaults > 1 {
		add(func(p *harness.Plan) {
			for i := range p.Strikes {
				halve(&p.Strikes[i])
			}
		})
		variants = append(variants[len(variants)-1:], variants[:len(variants)-1]...)
	}
	return variants
}

// shorterGapVariants shortens the periods in which no injection or load window starts.
func (s *search) shorterGapVariants() []experiment.Resolved {
	const minGap = 100 * time.Millisecond
	p := s.best.spec.Plan.Plan
	startTimes := []time.Duration{0}
	for _, injection := range p.Strikes {
		startTimes = append(startTimes, injection.At)
	}
	for _, w := range p.Load {
		startTimes = append(startTimes, w.At)
	}
	slices.Sort(startTimes)
	var variants []experiment.Resolved
	for i := 1; i < len(startTimes); i++ {
		gap := startTimes[i] - startTimes[i-1]
		for _, shift := range []time.Duration{gap - minGap, gap / 2} {
			if shift >= minGap {
				variants = append(variants, withoutPeriod(s.best.spec, startTimes[i], shift))
			}
		}
	}
	return variants
}
