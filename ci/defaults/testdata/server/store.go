package main

import "slices"

// The values of command.Op.
const (
	opStatus = "status"
	opAppend = "append"
	opRead   = "read"
	opGet    = "get"
	opPut    = "put"
	opCAS    = "cas"

	opPublish   = "publish"
	opSubscribe = "subscribe"
	opRemove    = "remove"
)

// command is a client's request. The zero value does nothing.
type command struct {
	Op              string
	Partition, From int    `json:",omitempty"`
	ID              int    `json:",omitempty"` // of a message in the queue
	Key, Old, Value string `json:",omitempty"`
}

type response struct {
	Error string `json:",omitempty"`

	Payloads []string `json:",omitempty"` // from command.From on
	End      int      `json:",omitempty"` // the partition's end offset
	Value    string   `json:",omitempty"`
	Stored   bool     `json:",omitempty"` // false if a compare-and-set found another value

	Leader        bool `json:",omitempty"`
	Term, Applied int  `json:",omitempty"`
}

// store is the state machine.
type store struct {
	partitions map[int][]string
	registers  map[string]string
	cache      map[string]string // the registers that were read since their last change
	queue      []message         // oldest first
}

func newStore() *store {
	return &store{partitions: map[int][]string{}, registers: map[string]string{}, cache: map[string]string{}}
}

func (s *store) apply(c command) response {
	switch c.Op {
	case opAppend:
		s.partitions[c.Partition] = append(s.partitions[c.Partition], c.Value)
		return response{End: len(s.partitions[c.Partition])}
	case opPublish:
		s.queue = append(s.queue, message{c.ID, c.Value})
	case opRemove:
		s.queue = slices.DeleteFunc(s.queue, func(m message) bool { return m.ID == c.ID })
	case opPut:
		s.registers[c.Key] = c.Value
		delete(s.cache, c.Key)
		return response{Stored: true}
	case opCAS:
		current, exists := s.registers[c.Key]
		matches := current == c.Old || *casAlways && exists
		if matches {
			s.registers[c.Key] = c.Value
			if !*staleCache {
				delete(s.cache, c.Key)
			}
		}
		return response{Stored: matches}
	}
	return response{}
}

func (s *store) read(c command) response {
	if c.Op == opGet {
		if _, isCached := s.cache[c.Key]; !isCached {
			s.cache[c.Key] = s.registers[c.Key]
		}
		return response{Value: s.cache[c.Key]}
	}
	payloads := s.partitions[c.Partition]
	end := len(payloads)
	return response{Payloads: payloads[min(c.From, end):min(c.From+maxEntries, end)], End: end}
}
