package main

import (
	"sync"

	"github.com/hashicorp/raft"
)

// earlyAcks is the state of the bug early-ack.
type earlyAcks struct {
	mu   sync.Mutex // guards the fields below, and orders the writes
	term uint64
	ends map[int]int64 // by partition, the predicted end offset
}

// acknowledgeEarly queues a write, and predicts its offset instead of waiting for the commit.
func (s *server) acknowledgeEarly(c command, data []byte) (result, error) {
	e := &s.early
	e.mu.Lock()
	defer e.mu.Unlock()
	if term := s.raft.CurrentTerm(); term != e.term {
		if s.raft.Barrier(timeout).Error() != nil {
			return result{}, raft.ErrNotLeader
		}
		e.term, e.ends = term, make(map[int]int64)
	}
	if _, ok := e.ends[c.Partition]; !ok {
		e.ends[c.Partition] = s.state.execute(command{Do: "read", Partition: c.Partition}).End
	}
	s.raft.Apply(data, 0)
	if c.Do == "append" {
		e.ends[c.Partition]++
	}
	return result{End: e.ends[c.Partition]}, nil
}
