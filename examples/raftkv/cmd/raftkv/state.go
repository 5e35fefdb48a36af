package main

import (
	"encoding/json"
	"errors"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

const maxEntriesPerRead = 100

type command struct {
	Do              string // append, read, get, put, cas, status, add or remove
	Partition       int
	From            int64
	Key, Old, Value string // add and remove have a node in Key, and its address in Value
	Local           bool   // the node reads its own state
}

type result struct {
	Value   string
	Swapped bool
	End     int64
	Entries []entry
}

type entry struct {
	Offset  int64
	Payload string
}

// state is the replicated state machine. It implements raft.FSM.
type state struct {
	mu        sync.Mutex // guards the fields below
	logs      map[int][]entry
	registers map[string]string
}

func newState() *state {
	return &state{logs: make(map[int][]entry), registers: make(map[string]string)}
}

func (s *state) execute(c command) (r result) {
	s.mu.Lock()
	defer s.mu.Unlock()
	entries := s.logs[c.Partition]
	r.End = int64(len(entries))
	switch c.Do {
	case "append":
		s.logs[c.Partition] = append(entries, entry{r.End, c.Value})
		r.End++
	case "read":
		from := min(max(c.From, 0), r.End)
		r.Entries = entries[from:min(from+maxEntriesPerRead, r.End)]
	case "get":
		r.Value = s.registers[c.Key]
	case "put":
		s.registers[c.Key] = c.Value
	case "cas":
		if r.Swapped = s.registers[c.Key] == c.Old; r.Swapped {
			s.registers[c.Key] = c.Value
		}
	}
	return r
}

// Apply executes a committed command.
func (s *state) Apply(l *raft.Log) any {
	var c command
	_ = json.Unmarshal(l.Data, &c) // the leader has parsed it
	return s.execute(c)
}

// Snapshot is not supported.
func (*state) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.ErrUnsupported }

// Restore is not supported.
func (*state) Restore(io.ReadCloser) error { return errors.ErrUnsupported }
