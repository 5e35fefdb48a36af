package live

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/histories"
)

func TestOutagesAreAnnouncedAndCountedOnce(t *testing.T) {
	simulate(t, time.Hour, func(t *testing.T, r *fixture) {
		phase := func(sends int, rejects bool, polls histories.Type) {
			r.withLock(func() { r.rejects = rejects })
			for range sends {
				poll := histories.New(histories.Invoke, 1, histories.Poll)
				poll.From = int64(len(r.log))
				r.record(poll)
				poll.Type = polls
				r.record(poll)
				r.send(1)
			}
		}
		phase(20, false, histories.OK)
		phase(20, false, histories.Fail)
		phase(20, true, histories.Fail)
		phase(20, true, histories.OK)
		phase(20, false, histories.OK)
		require.Equal(t, 61*r.sendInterval, r.finish().Unavailable)
		p := []int32{0}
		require.Equal(t, []Outages{{Reads: p}, {Writes: p, Reads: p}, {Writes: p}, {}}, r.outages)
	})
}

func TestStuckHighWatermarkStopsTheLastCheckTime(t *testing.T) {
	simulate(t, time.Hour, func(t *testing.T, r *fixture) {
		age := func() float64 { return time.Since(r.metrics.LastCheck()).Seconds() }
		r.send(20)
		r.withLock(func() { r.stuckHighWatermark = 15 })
		r.send(520)
		require.Greater(t, age(), 180.0)
		r.withLock(func() { r.stuckHighWatermark = 0 })
		r.send(130)
		require.Less(t, age(), 62.0)
	})
}
