package partitions

import (
	"math"
)

// The clocks of producers go back and forth, and so do the timestamps of a log. Each entry of the
// index has an upper bound of its own, and each closed part of the index the greatest of its
// entries, so that a look-up passes over most of them.
//
// The bound of a batch is exact if the broker checked the batch before it was stored. Earlier
// versions trusted the header: see records.Latest. A reader that finds a bound too high calls
// Correct.

// AtTime returns the first batch below limit that may have a record with this timestamp (ms) or a
// later one.
func (p *Index) AtTime(timestamp, limit int64) (Entry, bool) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	for e := range p.keptThen(p.start, p.index.since(&timestamp)) {
		if e.MaxTimestamp >= timestamp && e.Next() > p.start {
			return e, e.Next() <= limit
		}
	}
	return Entry{}, false
}

// Latest returns the first batch below limit that may have the record with the greatest timestamp.
func (p *Index) Latest(limit int64) (Entry, bool) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	var found Entry
	any, least := false, int64(math.MinInt64)
	for e := range p.keptThen(p.start, p.index.since(&least)) {
		if e.Next() > limit {
			break
		}
		if e.Next() > p.start && (!any || e.MaxTimestamp > found.MaxTimestamp) {
			found, any, least = e, true, e.MaxTimestamp
		}
	}
	return found, any
}

// Correct stores the greatest timestamp (ms) in the batch at baseOffset. Look-ups by time then read
// fewer batches. Their results do not change.
func (p *Index) Correct(baseOffset, latest int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if baseOffset >= p.kept.end { // the bounds of kept batches are exact
		p.index.correct(baseOffset, latest)
	}
}

// timestampAt returns the greatest timestamp (ms) of the batch at an offset, or -1 if the batch is
// removed. The caller holds mu.
func (p *Index) timestampAt(baseOffset int64) int64 {
	for e := range p.from(baseOffset) {
		if e.BaseOffset == baseOffset {
			return e.MaxTimestamp
		}
		break
	}
	return -1
}
