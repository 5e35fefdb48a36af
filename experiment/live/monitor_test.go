package live

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/log"
)

const hole = -1 // an offset without a message

const txnMarker = -2 // an offset with a transaction marker

const unreadablePart = 7 // a partition that rejects all reads

// fixture is a monitored run against one partition in memory, in virtual time.
type fixture struct {
	t            *testing.T
	monitor      *Monitor
	metrics      *Counters
	recorder     *histories.Recorder
	stop         func()
	lastValue    int64
	sendInterval time.Duration

	mu                 sync.Mutex // guards the rest
	log                []int64
	logStartOffset     int64
	retained           int64 // retention, in messages; 0: unlimited
	stuckHighWatermark int64 // 0: the high watermark is the log end offset
	unreadable         bool
	rejects            bool
	discards           bool // it acknowledges messages without storing them
	exit               int
	outages            []Outages
	classes            map[checker.Class]int64
}

// simulate runs test with a new fixture. The checkers assume that retention removes messages of the
// given age.
func simulate(t *testing.T, age time.Duration, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, metrics: NewCounters(), sendInterval: 490 * time.Millisecond, classes: make(map[checker.Class]int64)}
		began, retention := time.Now(), contract.Retention{Removes: true, Bytes: -1, Age: age, Verify: true}
		clock := func() time.Duration { return time.Since(began) }
		f.monitor = New(Config{
			Open:  func(context.Context, int) (harness.Client, error) { return f, nil },
			Check: func(w *Window) []checker.Anomaly { return f.check(w, retention) },
			Clock: clock, Retention: retention, Counters: f.metrics, Unreadable: func(int32, error) {},
			Unavailable: func(o Outages) { f.withLock(func() { f.outages = append(f.outages, o) }) },
		})
		f.recorder = histories.NewRecorder(f.monitor, clock)
		ctx, cancel := context.WithCancel(t.Context())
		var watching sync.WaitGroup
		watching.Go(func() { f.monitor.Watch(ctx) })
		f.stop = func() { cancel(); watching.Wait() }
		defer f.stop()
		test(t, f)
	})
}

func (f *fixture) check(w *Window, retention contract.Retention) []checker.Anomaly {
	assert.NoError(f.t, histories.Validate(w.History))
	j := judge.Judge(context.Background(), judge.Input{
		History: w.History, Rules: log.Judging, NoScans: true, Promise: contract.Promise{Retention: retention},
	})
	f.withLock(func() {
		f.exit = judge.WorseExit(f.exit, j.Exit)
		for i := range j.Anomalies {
			f.metrics.CountAnomalies(&j.Anomalies[i])
			f.classes[j.Anomalies[i].Class] += j.Anomalies[i].Count
		}
	})
	return j.Report.Anomalies()
}

func (f *fixture) withLock(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func (*fixture) Close() error { return nil }

func (f *fixture) Invoke(_ context.Context, op histories.Op) (histories.Op, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch op.HW = int64(len(f.log)); {
	case f.unreadable, op.Part == unreadablePart, f.stuckHighWatermark > 0 && op.F == histories.Final:
		return op, errors.New("unavailable")
	case op.From > op.HW:
		return op, harness.WithCode(errors.New("out of range"), histories.CodePastEnd)
	case f.stuckHighWatermark > 0:
		op.HW = f.stuckHighWatermark
	}
	if op.From < f.logStartOffset {
		op.Start = f.logStartOffset
	}
	for offset := max(op.From, f.logStartOffset); offset < op.HW && len(op.Msgs) < 20; offset++ {
		if f.log[offset] == txnMarker {
			op.Next = offset + 1
		} else if f.log[offset] != hole {
			op.Msgs = append(op.Msgs, histories.Message{Offset: offset, Value: f.log[offset]})
		}
	}
	return op, nil
}

func (f *fixture) record(op histories.Op) {
	_, err := f.recorder.Record(op)
	require.NoError(f.t, err)
}

// send sends n messages. Each is readable for a while before it is acknowledged.
func (f *fixture) send(n int) {
	for range n {
		op := histories.New(histories.Invoke, 0, histories.Send)
		f.lastValue++
		op.Value = f.lastValue
		f.record(op)
		f.withLock(func() {
			op.Type = histories.Fail
			if f.rejects {
				return
			}
			op.Type, op.Offset = histories.OK, int64(len(f.log))
			if !f.discards {
				f.log = append(f.log, op.Value)
			}
			if f.retained > 0 {
				f.logStartOffset = max(f.logStartOffset, op.Offset-f.retained)
			}
		})
		harness.Sleep(f.t.Context(), f.sendInterval)
		f.record(op)
	}
}

func (f *fixture) truncate(n int) { f.withLock(func() { f.log = f.log[:len(f.log)-n] }) }

func (f *fixture) finish() Totals {
	f.stop()
	f.monitor.Finish(f.t.Context())
	return f.metrics.Totals()
}

func TestRetentionRaisesNoAlarm(t *testing.T) {
	for _, kept := range []int64{10, 200, 800} { // within a window, within the overlap, and among the samples
		simulate(t, time.Duration(kept)*time.Second/3, func(t *testing.T, f *fixture) {
			f.withLock(func() { f.retained = kept })
			f.send(1200)
			totals := f.finish()
			require.Equal(t, judge.ExitValid, f.exit, "%d kept: %v", kept, f.classes)
			require.EqualValues(t, 1200, totals.Acknowledged)
			require.Zero(t, totals.Unverified)
			require.Zero(t, totals.Unavailable)
			require.Empty(t, f.outages)
		})
	}
}

func TestTransactionMarkersNeitherCauseNorHideALoss(t *testing.T) {
	for lost := range 2 {
		simulate(t, time.Hour, func(t *testing.T, f *fixture) {
			for i := range 50 {
				f.send(3)
				if i == 49 {
					f.truncate(lost)
				}
				f.withLock(func() { f.log = append(f.log, txnMarker) })
			}
			totals := f.finish()
			require.EqualValues(t, lost, totals.Lost)
			require.Zero(t, totals.Unverified)
			require.Equal(t, lost == 0, f.exit == judge.ExitValid, f.classes)
		})
	}
}

func TestRetentionDoesNotTurnFailuresIntoAStall(t *testing.T) {
	simulate(t, time.Second, func(t *testing.T, f *fixture) {
		for i := range 300 {
			f.withLock(func() { f.retained, f.rejects = 10, i%3 == 0 })
			f.send(1)
		}
		f.finish()
		require.Equal(t, judge.ExitValid, f.exit, f.classes)
	})
}

func TestLossIsCountedOnceWithinSecondsAtAnyBoundary(t *testing.T) {
	for before := 112; before <= 134; before++ { // the first window is checked after 122 sends
		simulate(t, time.Second, func(t *testing.T, f *fixture) {
			f.withLock(func() { f.retained = []int64{0, 10}[before%2] })
			f.send(before)
			f.truncate(5)
			f.send(10)
			require.EqualValues(t, 5, f.metrics.Totals().Lost, "after %d sends", before)
			f.send(130)
			require.EqualValues(t, 5, f.finish().Lost)
		})
	}
}

func TestDamageAfterEarlierWindowsIsFound(t *testing.T) {
	for name, c := range map[string]struct {
		damage func(*fixture)
		class  checker.Class
		count  int64
	}{
		"truncation across windows": {func(f *fixture) { f.log = f.log[:500] }, checker.LostWrite, 400},
		"hole":                      {func(f *fixture) { f.log[500] = hole }, checker.LostWrite, 1},
		"hole at a sample":          {func(f *fixture) { f.log[0] = hole }, checker.LostWrite, 1},
		"early removal of a sample": {func(f *fixture) { f.logStartOffset = 3 }, checker.LostWrite, 1},
		"duplicate":                 {func(f *fixture) { f.log = append(f.log, f.log[500]) }, checker.Duplicate, 1},
		"phantom":                   {func(f *fixture) { f.log = append(f.log, 1<<40) }, checker.Phantom, 1},
	} {
		simulate(t, time.Hour, func(t *testing.T, f *fixture) {
			f.send(900)
			f.withLock(func() { c.damage(f) })
			f.send(260)
			f.finish()
			require.Equal(t, c.count, f.classes[c.class], "%s: %v", name, f.classes)
		})
	}
}

func TestLaggingHighWatermarkIsNotALoss(t *testing.T) {
	for _, lost := range []int{0, 300} {
		simulate(t, time.Hour, func(t *testing.T, f *fixture) {
			f.send(20)
			f.withLock(func() { f.stuckHighWatermark = 15 })
			f.send(300)
			require.Zero(t, f.metrics.Totals().Lost)
			f.truncate(lost)
			f.withLock(func() { f.stuckHighWatermark = 0 })
			f.send(10)
			require.EqualValues(t, lost, f.finish().Lost)
			require.Equal(t, lost == 0, f.exit == judge.ExitValid)
		})
	}
}

func TestLossWithoutLaterMessages(t *testing.T) {
	simulate(t, time.Hour, func(t *testing.T, f *fixture) {
		f.send(20)
		f.withLock(func() { f.discards = true })
		f.send(140)
		require.Positive(t, f.metrics.Totals().Lost)
		require.EqualValues(t, 140, f.finish().Lost)
	})
	simulate(t, time.Hour, func(t *testing.T, f *fixture) {
		f.send(20)
		f.truncate(5)
		require.EqualValues(t, 5, f.finish().Lost)
	})
}

func TestUnreadableMessagesAreUnverified(t *testing.T) {
	simulate(t, time.Hour, func(t *testing.T, f *fixture) {
		f.withLock(func() { f.unreadable, f.sendInterval = true, 100*time.Microsecond })
		f.send(MaxSends + 100)
		require.EqualValues(t, MaxSends+100, f.finish().Unverified)
		require.Len(t, f.monitor.byValue, MaxSends)
	})
}

func TestRemovalBeforeAnyReadIsUnknown(t *testing.T) {
	simulate(t, time.Second, func(t *testing.T, f *fixture) {
		f.withLock(func() { f.unreadable, f.retained = true, 10 })
		f.send(150)
		f.withLock(func() { f.unreadable = false })
		f.finish()
		require.Equal(t, judge.ExitUnknown, f.exit)
	})
}

func TestStateIsBounded(t *testing.T) {
	simulate(t, -1, func(t *testing.T, f *fixture) {
		f.sendInterval = time.Minute
		f.record(histories.NewInject("outage", histories.Event{Strike: 1}, "n1"))
		for i := range MaxSamples + 20 {
			f.record(histories.NewInject("lag", histories.Event{Strike: 2 + i}, "n2"))
			f.record(histories.NewHeal("lag", 2+i, "n2"))
			f.send(1)
		}
		f.finish()
		m := f.monitor
		require.Len(t, m.parts[0].samples, MaxSamples)
		require.Less(t, len(m.byValue), MaxSamples+10)
		require.Less(t, len(m.parts[0].polls), MaxSamples)
		require.Less(t, len(m.events), 20)
		require.Equal(t, "n1", m.events[0].Node, "an active fault stays")
	})
}

func TestCounters(t *testing.T) {
	var latency time.Duration
	var metrics *Counters
	simulate(t, time.Hour, func(_ *testing.T, f *fixture) {
		metrics, f.sendInterval = f.metrics, 500*time.Millisecond
		metrics.Acknowledged = func(d time.Duration) { latency += d }
		f.send(10)
		f.withLock(func() { f.rejects = true })
		f.send(7)
		f.truncate(2)
		f.withLock(func() { f.rejects, f.log = false, append(f.log, 1) })
		f.send(10)
		f.finish()
	})
	require.Equal(t, Totals{
		Sends: histories.OpCounts{OK: 20, Fail: 7}, Acknowledged: 20, Lost: 2, Duplicated: 1, Unavailable: 4 * time.Second,
	}, metrics.Totals())
	require.Equal(t, 10*time.Second, latency)
}

func TestUnreadablePartitionHidesNoLossInAnother(t *testing.T) {
	for _, lost := range []int{0, 20} {
		simulate(t, time.Hour, func(t *testing.T, f *fixture) {
			op := histories.New(histories.Invoke, 1, histories.Send)
			f.lastValue++
			op.Part, op.Value = unreadablePart, f.lastValue
			f.record(op)
			op.Type, op.Offset = histories.OK, 0
			f.record(op)
			f.send(30)
			f.truncate(lost)
			totals := f.finish()
			require.EqualValues(t, lost, totals.Lost)
			require.EqualValues(t, 1, totals.Unverified)
		})
	}
}
