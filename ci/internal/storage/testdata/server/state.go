package main

import (
	"encoding/json"
	"io"
	"maps"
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

// image is the state in a snapshot.
type image struct {
	Logs      map[int][]entry
	Registers map[string]string
	mu        *sync.Mutex
}

// Snapshot captures the state. Raft writes it later, while further commands are applied.
func (s *state) Snapshot() (raft.FSMSnapshot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return image{maps.Clone(s.logs), maps.Clone(s.registers), &s.mu}, nil
}

func (i image) Persist(to raft.SnapshotSink) error {
	i.mu.Lock()
	data, _ := json.Marshal(i)
	i.mu.Unlock()
	_, err := to.Write(data)
	return err
}

func (image) Release() {}

// Restore replaces the state.
func (s *state) Restore(from io.ReadCloser) error {
	var i image
	if err := json.NewDecoder(from).Decode(&i); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.logs, s.registers = i.Logs, i.Registers
	return nil
}
