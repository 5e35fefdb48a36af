package kafka

import (
	"context"
	"slices"
	"sync"
)

// memory bounds the memory of requests that are being read and started, over all connections. The
// first firstRead bytes of a request are free, so small requests never wait.
//
// A request takes memory as its bytes arrive, not for an announced length. The oldest request
// always gets what it needs, and the others share the same amount. So every request ends up oldest,
// and goes on.
type memory struct {
	shared int // bytes for all but the oldest

	mu    sync.Mutex // guards what follows; held for in-memory work only
	taken []*share   // those that have or want some, in the order of their arrival
}

// share is the memory of one request. Each connection reuses one.
type share struct {
	from  *memories
	of    *memory // the one for requests of its size
	has   int
	wants int           // at least has
	grant chan struct{} // signals that a waiting request has got its memory
}

// memories are two pools. So ordinary requests do not wait for large ones, which may be stuck until
// a stalled sender times out.
type memories struct{ ordinary, large memory }

// ordinaryBytes is the size of a request with a batch or two.
const ordinaryBytes = 2 << 20

// newMemories shares out twice the size of the largest request.
func newMemories(largest int) *memories {
	return &memories{ordinary: memory{shared: largest / 4}, large: memory{shared: largest / 4 * 3}}
}

func (m *memories) share() *share { return &share{from: m, grant: make(chan struct{}, 1)} }

// grow waits until a request of that size may have so many bytes in all.
func (s *share) grow(ctx context.Context, size, to int) error {
	if s.wants == 0 {
		s.of = &s.from.ordinary
		if size > ordinaryBytes {
			s.of = &s.from.large
		}
	}
	m := s.of
	m.mu.Lock()
	if s.wants == 0 {
		m.taken = append(m.taken, s)
	}
	s.wants = to
	m.give()
	m.mu.Unlock()
	select {
	case <-s.grant:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// release gives everything back.
func (s *share) release() {
	if s.wants == 0 { // only the connection's reader changes it
		return
	}
	m := s.of
	m.mu.Lock()
	defer m.mu.Unlock()
	m.taken = slices.DeleteFunc(m.taken, func(t *share) bool { return t == s })
	s.has, s.wants = 0, 0
	select {
	case <-s.grant: // it arrived after the wait had ended
	default:
	}
	m.give()
}

// give lets requests grow that may. The caller holds mu.
func (m *memory) give() {
	others := 0
	for _, s := range m.taken[min(1, len(m.taken)):] {
		others += s.has
	}
	for i, s := range m.taken {
		more := s.wants - s.has
		if more == 0 || i > 0 && others+more > m.shared {
			continue
		}
		if i > 0 {
			others += more
		}
		s.has = s.wants
		s.grant <- struct{}{} // there is room: it is received before the next request
	}
}
