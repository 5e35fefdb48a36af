package agent

import "slices"

// Shaper sets the rules of a network namespace, and holds its delayed packets back in this process.
// It is used by one goroutine at a time.
type Shaper struct {
	ns     int // see program
	queues map[delay]*delayQueue
}

// NewShaper returns the Shaper of the network namespace that a descriptor stands for. The caller
// keeps that open until it has applied an empty set of rules.
func NewShaper(ns int) *Shaper { return &Shaper{ns: ns, queues: make(map[delay]*delayQueue)} }

// Apply replaces all rules at once, and reports what the replaced ones did. No packet meets a queue
// that nobody reads: new ones are opened before, and old ones are closed after.
func (s *Shaper) Apply(set RuleSet) (Report, error) {
	delays := set.delays()
	if err := s.open(delays); err != nil {
		return Report{}, err
	}
	counts, err := readDropped(s.ns)
	if err != nil {
		return Report{}, err
	}
	if err := program(s.ns, set, s.queues); err != nil {
		return Report{}, err
	}
	for d, q := range s.queues {
		if !slices.Contains(delays, d) {
			q.close()
			delete(s.queues, d)
		}
		addDelayed(counts, d.ID, q.delayed.Swap(0))
	}
	return Report{Counts: counts}, nil
}

// open opens the queues that are missing.
func (s *Shaper) open(delays []delay) error {
	used := make(map[uint16]bool)
	for _, q := range s.queues {
		used[q.number] = true
	}
	free := uint16(1)
	for _, d := range delays {
		if s.queues[d] != nil {
			continue
		}
		for used[free] {
			free++
		}
		q, err := openQueue(s.ns, d, free)
		if err != nil {
			return err
		}
		s.queues[d], used[free] = q, true
	}
	return nil
}

// answer applies a set. Without one, it reports what the present rules have done so far.
func (s *Shaper) answer(set *RuleSet) (Report, error) {
	if set != nil {
		return s.Apply(*set)
	}
	counts, err := readDropped(s.ns)
	if err != nil {
		return Report{}, err
	}
	for d, q := range s.queues {
		addDelayed(counts, d.ID, q.delayed.Load())
	}
	return Report{Counts: counts}, nil
}

func addDelayed(counts map[string]Counts, id string, n int64) {
	counts[id] = Counts{Dropped: counts[id].Dropped, Delayed: counts[id].Delayed + n}
}
