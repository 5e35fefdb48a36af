package harness

import "time"

// This file implements Test.Quiet. Any write to a disk between a request and its response may hold the
// request's message in a form that assay does not recognize. Under load, the sync of another request's
// write therefore explains every acknowledgement. A request that runs alone has no such excuse.

const (
	// quietPeriod is the length of each quiet period, and of the ordinary load between two of them. A fault of
	// a few seconds thus meets both: some bugs, such as those of a group commit, need concurrent requests.
	quietPeriod = time.Second
	// quietGap separates a response from the next request, so that the servers can finish the writes that
	// follow a response. No verdict depends on its length.
	quietGap = 20 * time.Millisecond
)

// hasQuietPeriods reports whether every other second is a quiet period at present.
func (l *loadDriver) hasQuietPeriods() bool {
	return l.r.test.Quiet || time.Since(l.start) < l.r.test.Control
}

// mustStayQuiet reports whether a quiet period forbids starting an op now.
func (l *loadDriver) mustStayQuiet() bool {
	now := time.Since(l.start)
	if !l.hasQuietPeriods() || now/quietPeriod%2 == 0 {
		return false
	}
	sinceResponse := time.Since(l.r.startTime) - l.lastResponse
	return len(l.inFlight) > 0 || sinceResponse < quietGap
}
