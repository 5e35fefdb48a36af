//go:build linux

// Command server is a log on one node. Its arguments are a directory and a method of storing records.
// Each request and each response is one line of JSON.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
)

// request appends Payload to a partition or, without one, reads the partition from an offset.
type request struct {
	Partition, From int
	Payload         string
}

type response struct {
	End      int
	Payloads []string
}

// storage keeps records, which are lines of text. Calls of add do not overlap.
type storage struct {
	recovered []string
	add       func(record string)
	// commit, if set, is a group commit: it syncs what has been added, while other calls of add go on.
	commit func()
	// creditsLateWrites is the bug of asking what has been added after that sync, not before it.
	creditsLateWrites bool
}

// methods open a storage in the working directory.
var methods = fileMethods()

type server struct {
	storage
	adding sync.Mutex // orders the calls of add

	mu             sync.Mutex // guards the fields below
	changed        *sync.Cond
	partitions     map[int][]entry
	added, durable int // counts of records
}

type entry struct {
	number  int // of the record, in all partitions
	payload string
}

func main() {
	check(os.Chdir(os.Args[1]))
	s := &server{storage: methods[os.Args[2]](), partitions: map[int][]entry{}}
	s.changed = sync.NewCond(&s.mu)
	syncDirectory()
	for _, record := range s.recovered {
		partition, payload, _ := strings.Cut(record, " ")
		s.index(must(strconv.Atoi(partition)), payload)
	}
	s.durable = s.added
	go s.commitLoop()
	listener := must(net.Listen("tcp", ":7000"))
	for {
		go s.serve(must(listener.Accept()))
	}
}

func (s *server) serve(conn net.Conn) {
	defer conn.Close()
	for in, out := json.NewDecoder(conn), json.NewEncoder(conn); ; {
		var req request
		if in.Decode(&req) != nil {
			return
		}
		handle := s.read
		if req.Payload != "" {
			handle = s.append
		}
		_ = out.Encode(handle(req)) // on error, the next read fails too
	}
}

func (s *server) index(partition int, payload string) {
	s.partitions[partition] = append(s.partitions[partition], entry{s.added, payload})
	s.added++
}

func (s *server) append(req request) response {
	s.adding.Lock()
	s.add(fmt.Sprint(req.Partition, " ", req.Payload))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.adding.Unlock()
	s.index(req.Partition, req.Payload)
	s.changed.Broadcast()
	count, end := s.added, len(s.partitions[req.Partition])
	for s.durable < count {
		s.changed.Wait()
	}
	return response{End: end}
}

func (s *server) read(req request) (r response) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for offset, e := range s.partitions[req.Partition] {
		if e.number >= s.durable {
			break
		}
		r.End++
		if offset >= req.From {
			r.Payloads = append(r.Payloads, e.payload)
		}
	}
	return r
}

func (s *server) commitLoop() {
	s.mu.Lock()
	for {
		for s.durable == s.added {
			s.changed.Wait()
		}
		covered := s.added
		if s.commit != nil {
			s.mu.Unlock()
			s.commit()
			s.mu.Lock()
		}
		if s.creditsLateWrites {
			covered = s.added
		}
		s.durable = covered
		s.changed.Broadcast()
	}
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
