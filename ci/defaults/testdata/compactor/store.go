package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"
)

// The log is preallocated. Each of its slots has one record, padded with spaces.
const slotSize, logSize = 2 << 10, 8 << 20

type record struct {
	Index int
	Key   string
	Value []byte
}

type store struct {
	mu      sync.Mutex // guards the fields below
	records []record
	log     *os.File
	slots   int64 // used in log
}

func openStore() *store {
	s := new(store)
	for _, name := range append(must(filepath.Glob("*.part")), "snapshot") {
		data, err := os.ReadFile(name)
		if name != "snapshot" && *bug != loadsLeftover {
			check(os.Remove(name))
		} else if !errors.Is(err, os.ErrNotExist) {
			check(errors.Join(err, json.Unmarshal(data, &s.records)))
		}
	}
	covered := len(s.records)
	data, _ := os.ReadFile("log") // the first start has none
	for ; len(data) >= slotSize; data = data[slotSize:] {
		var r record
		slot := data[:slotSize]
		if slot[0] == 0 || slot[slotSize-1] == 0 || *bug != trustsEnds && bytes.Contains(slot, []byte{0}) {
			break
		}
		if check(json.Unmarshal(slot, &r)); r.Index == len(s.records) {
			s.records = append(s.records, r)
		}
	}
	s.replaceLog(covered, false)
	return s
}

func (s *store) list(key string) (encoded []string) {
	for _, r := range s.records {
		if r.Key == key {
			encoded = append(encoded, bulk(string(r.Value)))
		}
	}
	return encoded
}

func (s *store) push(key, value string) {
	s.records = append(s.records, record{len(s.records), key, []byte(value)})
	s.appendToLog(s.records[len(s.records)-1:])
}

func (s *store) appendToLog(records []record) {
	for _, r := range records {
		slot := bytes.Repeat([]byte(" "), slotSize)
		copy(slot, must(json.Marshal(r)))
		must(s.log.WriteAt(slot, s.slots*slotSize))
		s.slots++
	}
	check(s.log.Sync())
}

func renameDurably(from, to string) {
	check(os.Rename(from, to))
	dir := must(os.Open("."))
	check(errors.Join(dir.Sync(), dir.Close()))
}

// replaceLog starts a log with the records that the snapshot does not cover.
func (s *store) replaceLog(covered int, renamesFirst bool) {
	s.log.Close()
	s.log, s.slots = must(os.Create("log.new")), 0
	check(s.log.Truncate(logSize))
	if renamesFirst {
		renameDurably("log.new", "log")
	}
	s.appendToLog(s.records[covered:])
	if !renamesFirst {
		renameDurably("log.new", "log")
	}
}

// compactLoop lets clients write only while it renames the snapshot.
func (s *store) compactLoop() {
	for {
		time.Sleep(time.Second)
		file := must(os.Create(strconv.FormatUint(rand.Uint64(), 36) + ".part"))
		s.mu.Lock()
		covered := len(s.records)
		check(errors.Join(json.NewEncoder(file).Encode(s.records), file.Sync(), file.Close()))
		s.mu.Unlock()
		check(os.Rename(file.Name(), "snapshot"))
		s.mu.Lock()
		s.replaceLog(covered, *bug == earlyRename)
		s.mu.Unlock()
	}
}
