package main

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"hash/crc32"
	"io"
	"log"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft"
)

const headerBytes = 8

// journal keeps Raft's log, term and vote in memory, and appends every change to a file:
//
//	length (4 bytes) | CRC-32 (4 bytes) | the change, in gob
//
// It implements raft.LogStore and raft.StableStore.
type journal struct {
	*raft.InmemStore
	syncs bool

	mu   sync.Mutex // orders the changes
	file *os.File
}

// change is one call of a method that modifies the store.
type change struct {
	Logs               []*raft.Log
	DeleteFrom, Delete uint64 // an inclusive range of indexes, if Delete is not 0
	Key, Value         []byte
	Number             uint64 // replaces Value if it is not 0
}

// openJournal replays the file, and truncates it at the first incomplete change.
func openJournal(dir string, syncs bool) (*journal, error) {
	file, err := os.OpenFile(filepath.Join(dir, "raft.log"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(file)
	if err != nil {
		return nil, err
	}
	j, last, intact := &journal{InmemStore: raft.NewInmemStore(), syncs: syncs, file: file}, 0, 0
	for {
		c, size := decodeChange(data[intact:])
		if size == 0 {
			break
		}
		if err := j.apply(&c); err != nil {
			return nil, err
		}
		last, intact = intact, intact+size
	}
	parent, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer parent.Close()
	// The last change may be only in the page cache. If its sync failed, Linux has marked its pages as
	// clean, so it must be written again.
	_, seekErr := file.Seek(int64(last), io.SeekStart)
	_, writeErr := file.Write(data[last:intact])
	return j, errors.Join(seekErr, writeErr, file.Truncate(int64(intact)), j.sync(), parent.Sync())
}

// decodeChange returns the first change and its size, which is 0 if there is none.
func decodeChange(data []byte) (c change, size int) {
	if len(data) < headerBytes {
		return c, 0
	}
	size = headerBytes + int(binary.BigEndian.Uint32(data))
	if size > len(data) || crc32.ChecksumIEEE(data[headerBytes:size]) != binary.BigEndian.Uint32(data[4:]) {
		return c, 0
	}
	if gob.NewDecoder(bytes.NewReader(data[headerBytes:size])).Decode(&c) != nil {
		return c, 0
	}
	return c, size
}

func (j *journal) apply(c *change) error {
	switch {
	case c.Delete != 0:
		return j.InmemStore.DeleteRange(c.DeleteFrom, c.Delete)
	case string(c.Key) == "LastVoteTerm":
		// Raft stores a vote's term, and then its candidate. After a crash in between, it would vote for the
		// previous candidate without comparing logs (https://github.com/hashicorp/raft/issues/661).
		return errors.Join(j.InmemStore.Set([]byte("LastVoteCand"), nil), j.InmemStore.SetUint64(c.Key, c.Number))
	case c.Number != 0:
		return j.InmemStore.SetUint64(c.Key, c.Number)
	case c.Key != nil:
		return j.InmemStore.Set(c.Key, c.Value)
	}
	return j.InmemStore.StoreLogs(c.Logs)
}

func (j *journal) sync() error {
	if !j.syncs {
		return nil
	}
	return j.file.Sync()
}

// record makes a change durable, and then applies it.
func (j *journal) record(c change) error {
	var body bytes.Buffer
	if err := gob.NewEncoder(&body).Encode(c); err != nil {
		return err
	}
	header := binary.BigEndian.AppendUint32(nil, uint32(body.Len()))
	header = binary.BigEndian.AppendUint32(header, crc32.ChecksumIEEE(body.Bytes()))
	j.mu.Lock()
	defer j.mu.Unlock()
	_, err := j.file.Write(append(header, body.Bytes()...))
	if err := errors.Join(err, j.sync()); err != nil {
		log.Fatal(err) //nolint:gocritic // after a failed write or sync, the file's contents are unknown
	}
	return j.apply(&c)
}

// StoreLog appends an entry.
func (j *journal) StoreLog(l *raft.Log) error { return j.StoreLogs([]*raft.Log{l}) }

// StoreLogs appends entries.
func (j *journal) StoreLogs(logs []*raft.Log) error { return j.record(change{Logs: logs}) }

// DeleteRange removes entries.
func (j *journal) DeleteRange(from, to uint64) error {
	return j.record(change{DeleteFrom: from, Delete: to})
}

// Set stores the vote.
func (j *journal) Set(key, value []byte) error { return j.record(change{Key: key, Value: value}) }

// SetUint64 stores a term.
func (j *journal) SetUint64(key []byte, number uint64) error {
	return j.record(change{Key: key, Number: number})
}
