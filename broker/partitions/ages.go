package partitions

import "time"

// ages dates batches with impossible timestamps, so that retention can remove them. New ones are
// refused (message.timestamp.after.max.ms), but older logs have them. It remembers the log's end at
// two moments: all before that end is at least that old. A restart forgets both, so such batches
// may then stay twice as long.
type ages struct{ first, second moment }

// moment is where the log ended at some time.
type moment struct {
	at  int64 // ms; 0: there is none
	end int64 // offset
}

// note is called before old, with the time (ms) from which on batches are kept.
func (a *ages) note(before, now, end int64) {
	if a.second.at <= before {
		a.first, a.second = a.second, moment{at: now, end: end}
	}
}

// aheadMS is how far ahead a timestamp can be right.
const aheadMS = int64(time.Hour / time.Millisecond)

// old reports whether all records of a batch are from before that time (ms).
func (a *ages) old(e Entry, before, now int64) bool {
	switch at := milliseconds(e.MaxTimestamp); {
	case at < 0:
		return false // it has no timestamp
	case at <= now+aheadMS:
		return at < before
	}
	return a.first.at > 0 && a.first.at <= before && e.Next() <= a.first.end
}

// milliseconds corrects the timestamp of a clock that counts in microseconds or nanoseconds.
func milliseconds(at int64) int64 {
	const year2000 = 946_684_800_000
	for at >= year2000*1000 {
		at /= 1000
	}
	return at
}
