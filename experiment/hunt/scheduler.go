// Divides the machine's time between search runs, which look for new failures, and investigations,
// which rerun and shrink the failures found. Each concurrent run occupies one slot.

package hunt

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"
)

// investigationShare is the fraction of the total run time that investigations may use while search
// runs are waiting. Investigations also get the end of the budget, when there is no time for
// another search run.
const investigationShare = 0.4

type priority int

const (
	priorityNormal     priority = iota
	priorityPromising           // the failure has recurred, so only a sixth of its time is counted
	priorityUrgent              // goes first, even beyond investigationShare
	priorityFirstRerun          // like priorityUrgent, and all other investigations wait until it is over
)

// timeAccount tracks the run time spent investigating one failure group. The scheduler's lock
// guards it.
type timeAccount struct {
	priority     priority
	spent        time.Duration
	firstRunTime time.Duration // lets failures that are quick to rerun go first
}

// rank orders the waiting investigations, lowest first.
func (a *timeAccount) rank() time.Duration {
	switch a.priority {
	case priorityUrgent, priorityFirstRerun:
		return -1
	case priorityPromising:
		return (a.spent + a.firstRunTime) / 6
	default:
		return a.spent + a.firstRunTime
	}
}

// slotRequest is a run that waits for a slot, or holds one.
type slotRequest struct {
	account *timeAccount  // nil: a search run
	granted chan struct{} // closed by dispatch
}

type slotUsage struct {
	search, investigation time.Duration // summed over concurrent runs
	saturated             time.Duration // wall time without idle CPU
	running, peak         int
}

// scheduler limits the number of concurrent runs, and chooses the next one. It never preempts a run.
type scheduler struct {
	mu               sync.Mutex // guards all fields
	limit            int
	backoffLimit     int // replaces a higher limit after a starved run; 0: there was none
	waiting, running []*slotRequest
	firstReruns      int // announced and not yet over
	used             slotUsage
	accountedUntil   time.Time // used is up to date as of this time
}

func newScheduler(limit int) *scheduler { return &scheduler{limit: limit, accountedUntil: time.Now()} }

// acquire waits for a slot. It returns false if ctx ends first.
func (s *scheduler) acquire(ctx context.Context, a *timeAccount) (release func(), ok bool) {
	req := &slotRequest{account: a, granted: make(chan struct{})}
	s.update(func() { s.waiting = append(s.waiting, req) })
	release = func() {
		s.update(func() { s.waiting, s.running = removeRequest(s.waiting, req), removeRequest(s.running, req) })
	}
	select {
	case <-req.granted:
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		release()
		return nil, false
	}
	return release, true
}

func removeRequest(all []*slotRequest, req *slotRequest) []*slotRequest {
	return slices.DeleteFunc(all, func(other *slotRequest) bool { return other == req })
}

// update accounts for the time that active runs have used, calls f under the lock, and fills the
// free slots.
func (s *scheduler) update(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	elapsed := time.Since(s.accountedUntil)
	s.accountedUntil = s.accountedUntil.Add(elapsed)
	for _, req := range s.running {
		if req.account == nil {
			s.used.search += elapsed
		} else {
			s.used.investigation += elapsed
			req.account.spent += elapsed
		}
	}
	f()
	s.dispatch()
}

func (s *scheduler) dispatch() {
	belowShare := float64(s.used.investigation) < investigationShare*float64(s.used.search+s.used.investigation)
	rank := func(req *slotRequest) (class int, order time.Duration) {
		switch {
		case req.account == nil:
			return 1, 0
		case belowShare || req.account.priority >= priorityUrgent:
			return 0, req.account.rank()
		}
		return 2, req.account.rank()
	}
	ready := slices.DeleteFunc(slices.Clone(s.waiting), func(req *slotRequest) bool {
		return s.firstReruns > 0 && req.account != nil && req.account.priority != priorityFirstRerun
	})
	for len(s.running) < min(s.limit, cmp.Or(s.backoffLimit, s.limit)) && len(ready) > 0 {
		req := slices.MinFunc(ready, func(a, b *slotRequest) int {
			classA, orderA := rank(a)
			classB, orderB := rank(b)
			return cmp.Or(cmp.Compare(classA, classB), cmp.Compare(orderA, orderB))
		})
		s.waiting, s.running = removeRequest(s.waiting, req), append(s.running, req)
		ready = removeRequest(ready, req)
		close(req.granted)
	}
	s.used.running, s.used.peak = len(s.running), max(s.used.peak, len(s.running))
}

// announceFirstRerun returns the account for the first rerun of a new failure. Until done is called, no
// shrink attempt or later rerun starts.
func (s *scheduler) announceFirstRerun() (_ *timeAccount, done func()) {
	s.update(func() { s.firstReruns++ })
	return &timeAccount{priority: priorityFirstRerun}, func() { s.update(func() { s.firstReruns-- }) }
}

// adaptTo halves the number of concurrent runs after one that starved, and raises it by one after any other
// that ran at that limit. The run still holds its slot.
func (s *scheduler) adaptTo(starved bool) {
	s.update(func() {
		switch {
		case starved:
			s.backoffLimit = max(1, min(len(s.running)/2, cmp.Or(s.backoffLimit, s.limit)))
		case len(s.running) == s.backoffLimit:
			s.backoffLimit++
		}
	})
}

func (s *scheduler) setLimit(limit int)                     { s.update(func() { s.limit = limit }) }
func (s *scheduler) setPriority(a *timeAccount, p priority) { s.update(func() { a.priority = p }) }
func (s *scheduler) addSaturated(d time.Duration)           { s.update(func() { s.used.saturated += d }) }

func (s *scheduler) usage() (u slotUsage) {
	s.update(func() { u = s.used })
	return u
}

func (s *scheduler) spent(a *timeAccount) (d time.Duration) {
	s.update(func() { d = a.spent })
	return d
}
