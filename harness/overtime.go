package harness

import (
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/histories"
)

// overtimeTail is how long an extended load continues after the last heal.
const overtimeTail = 500 * time.Millisecond

// overtime keeps the load (the clients' traffic) running beyond Test.Time while the nemesis is
// behind schedule. Each call of Stage.HoldLoad takes a hold, and the load continues until all holds
// are released.
type overtime struct {
	holds        atomic.Int32
	lastRelease  atomic.Int64 // when the last hold ended, in ns since the start of the load
	lastActivity atomic.Int64 // when the nemesis last injected, healed or opened a client, in ns since the start of the load
	ended        atomic.Bool  // see Stage.EndLoad
}

// allowOvertime lets a nemesis extend or end the load.
func (l *loadDriver) allowOvertime(s *Stage) {
	o, record := &l.overtime, s.Record
	s.EndLoad = func() { o.ended.Store(true) }
	s.HoldLoad = func() func() {
		o.holds.Add(1)
		return func() {
			o.lastRelease.Store(int64(time.Since(l.start)))
			o.holds.Add(-1)
		}
	}
	s.Record = func(op histories.Op) (histories.Op, error) {
		if op.F != histories.Note {
			o.lastActivity.Store(int64(time.Since(l.start)))
		}
		return record(op)
	}
}

// inOvertime reports whether the load continues at a time after Test.Time. A nemesis that makes no
// progress does not extend it forever. Explicit load windows are never extended.
func (l *loadDriver) inOvertime(at time.Duration) bool {
	o, t := &l.overtime, l.r.test
	if len(t.Windows) > 0 {
		return false
	}
	if o.holds.Load() > 0 {
		return at < max(t.Time, time.Duration(o.lastActivity.Load()))+l.r.withStartupTime(healTimeout)
	}
	released := time.Duration(o.lastRelease.Load())
	return released > t.Time && at < released+overtimeTail
}
