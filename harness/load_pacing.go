package harness

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"
)

// opInterval returns the mean time between ops.
func (l *loadDriver) opInterval() time.Duration {
	return max(1, time.Duration(float64(time.Second)/l.r.test.Rate))
}

// loadTick is the period in which one op may start, with the load window that it overlaps.
type loadTick struct {
	begin  time.Duration
	window Window
}

// ticks yields the ticks that overlap Test.Windows, the periods in which ops may start. Each has
// the op number that it would have in a run without windows. ticks then waits until Test.Time, and
// yields further ticks while the nemesis extends the load.
func (l *loadDriver) ticks(ctx context.Context) iter.Seq2[int64, loadTick] {
	all := slices.SortedFunc(slices.Values(l.r.test.Windows), func(a, b Window) int { return cmp.Compare(a.At, b.At) })
	if len(all) == 0 {
		all = []Window{{For: l.r.test.Time}}
	}
	length := l.opInterval()
	return func(yield func(int64, loadTick) bool) {
		for _, w := range all {
			w.For = min(w.For, l.r.test.Time-w.At)
			for i := (w.At + w.Sooner) / length; i*length-w.Sooner < w.At+w.For; i++ {
				if !yield(int64(i), loadTick{i*length - w.Sooner, w}) {
					return
				}
			}
		}
		if !l.waitUntil(ctx, l.r.test.Time) {
			return
		}
		for i := (l.r.test.Time + length - 1) / length; l.inOvertime(i * length); i++ {
			if !yield(int64(i), loadTick{i * length, Window{At: i * length, For: length}}) {
				return
			}
		}
	}
}

// seedForOp reseeds rng from the run's seed and the op number, so that an op stays the same when
// other ops are skipped.
func (l *loadDriver) seedForOp(number int64) {
	l.rngSource.Seed(l.r.test.Seed^loadStream, uint64(number))
}

// waitUntil handles events until the given time since the start of the load, and reports whether
// the load should continue. Completions stay in their buffered channel until they are needed,
// because waking up for each one costs about 5% of a simulation's CPU time.
func (l *loadDriver) waitUntil(ctx context.Context, until time.Duration) bool {
	var completions <-chan completion
	if l.queue != nil { // an extra op may follow each
		completions = l.completions
	}
	for {
		l.serveQueue()
		now := time.Since(l.start)
		next := min(until, now.Truncate(wakeInterval)+wakeInterval)
		l.timer.Reset(next - now)
		select {
		case <-l.timer.C:
			l.pollCompletions()
		case c := <-completions:
			l.handleCompletion(c)
		case seed := <-l.bursts:
			l.issueBurst(seed)
		case err, ok := <-l.nemesisResult:
			l.onNemesisExit(err, ok)
		case <-l.r.test.Enough:
			l.finished = true
			l.stopNemesis()
			return false
		case <-ctx.Done():
		}
		if l.err != nil || ctx.Err() != nil {
			return false
		}
		if l.overtime.ended.Load() {
			l.finished = true
			return false
		}
		if time.Since(l.start) >= until {
			return true
		}
	}
}
