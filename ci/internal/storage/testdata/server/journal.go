package main

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/hashicorp/raft"
)

const (
	segmentMagic = "raftkv1\n"
	segmentBytes = 16 << 10
	headerBytes  = 8 + 17

	voteTermKey      = "LastVoteTerm"
	voteCandidateKey = "LastVoteCand"
)

// journal keeps Raft's log in memory and in segment files, and the term and vote in the file meta. A record is:
//
//	length (4 bytes) | CRC-32 (4) | index (8) | term (8) | type (1) | data
//
// It implements raft.LogStore and raft.StableStore.
type journal struct {
	*raft.InmemStore
	dir       string
	snapshots *snapshots

	mu       sync.Mutex // orders the changes
	meta     map[string][]byte
	voteTerm []byte // held back until Raft sets the candidate
	segments []*segment
	file     *os.File // the last segment, or nil
}

type segment struct {
	path    string
	first   uint64
	offsets []int64 // of each record
	size    int64
}

func (s *segment) next() uint64 { return s.first + uint64(len(s.offsets)) }

// must ends the process: after a failed write or sync, the files' contents are unknown.
func must(errs ...error) {
	if err := errors.Join(errs...); err != nil {
		log.Fatal(err)
	}
}

func syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

func openJournal(dir string, snapshots *snapshots) (*journal, error) {
	j := &journal{InmemStore: raft.NewInmemStore(), dir: dir, snapshots: snapshots, meta: make(map[string][]byte)}
	data, err := os.ReadFile(filepath.Join(dir, "meta"))
	if err == nil {
		err = json.Unmarshal(data, &j.meta)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("reading the term and vote: %w", err)
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var paths []string
	for _, f := range files {
		if strings.HasPrefix(f.Name(), "log-") {
			paths = append(paths, filepath.Join(dir, f.Name()))
		}
	}
	for i, path := range paths {
		if err := j.recoverSegment(path, i == len(paths)-1); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}
	j.openLastSegment() // a killed process may have left records that it never synced
	return j, syncDir(dir)
}

func (j *journal) recoverSegment(path string, isLast bool) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if !bytes.HasPrefix(data, []byte(segmentMagic)) {
		if isLast && len(data) <= len(segmentMagic) { // the crash interrupted its creation
			return os.Remove(path)
		}
		return errors.New("not a segment")
	}
	s := &segment{path: path, size: int64(len(segmentMagic))}
	if isLast {
		rewrite(path, data)
	}
	if _, err := fmt.Sscanf(filepath.Base(path), "log-%d", &s.first); err != nil {
		return err
	}
	if n := len(j.segments); n > 0 && j.segments[n-1].next() != s.first {
		return fmt.Errorf("the previous segment ends before index %d", j.segments[n-1].next())
	}
	for {
		l, size := decodeRecord(data[s.size:])
		if size == 0 || l.Index != s.next() {
			break
		}
		must(j.InmemStore.StoreLog(l))
		s.offsets, s.size = append(s.offsets, s.size), s.size+size
	}
	j.segments = append(j.segments, s)
	if s.size < int64(len(data)) {
		if !isLast {
			return fmt.Errorf("damaged at byte %d", s.size)
		}
		log.Printf("%s ends with an incomplete record", path)
		return os.Truncate(path, s.size)
	}
	return nil
}

func decodeRecord(data []byte) (_ *raft.Log, size int64) {
	if len(data) < headerBytes {
		return nil, 0
	}
	size = headerBytes + int64(binary.BigEndian.Uint32(data))
	if size > int64(len(data)) || crc32.ChecksumIEEE(data[8:size]) != binary.BigEndian.Uint32(data[4:]) {
		return nil, 0
	}
	return &raft.Log{
		Index: binary.BigEndian.Uint64(data[8:]), Term: binary.BigEndian.Uint64(data[16:]),
		Type: raft.LogType(data[24]), Data: data[headerBytes:size],
	}, size
}

func encodeRecord(l *raft.Log) []byte {
	body := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, l.Index), l.Term)
	body = append(append(body, byte(l.Type)), l.Data...)
	header := binary.BigEndian.AppendUint32(nil, uint32(len(l.Data)))
	return append(binary.BigEndian.AppendUint32(header, crc32.ChecksumIEEE(body)), body...)
}

func (j *journal) last() *segment { return j.segments[len(j.segments)-1] }

// openLastSegment also syncs it.
func (j *journal) openLastSegment() {
	if j.file != nil {
		must(j.file.Close())
	}
	if j.file = nil; len(j.segments) > 0 {
		var err error
		j.file, err = os.OpenFile(j.last().path, os.O_WRONLY|os.O_APPEND, 0)
		must(err)
		must(j.file.Sync())
	}
}

func (j *journal) roll(first uint64) {
	s := &segment{path: filepath.Join(j.dir, fmt.Sprintf("log-%016d", first)), first: first, size: int64(len(segmentMagic))}
	must(os.WriteFile(s.path, []byte(segmentMagic), 0o600))
	j.segments = append(j.segments, s)
	j.openLastSegment()
	must(syncDir(j.dir))
}

// continues reports whether the log leads on from a snapshot, rather than being superseded by it.
func (j *journal) continues(snapshot *raft.SnapshotMeta) bool {
	if first, _ := j.FirstIndex(); first > snapshot.Index {
		return true
	}
	var l raft.Log
	return j.GetLog(snapshot.Index, &l) == nil && l.Term == snapshot.Term
}

// IsMonotonic is called after Raft installs a snapshot, and true makes it delete the whole log. A log that
// continues the snapshot is kept, because its later entries may have been acknowledged.
func (j *journal) IsMonotonic() bool {
	saved, err := j.snapshots.List()
	must(err)
	return len(saved) == 0 || !j.continues(saved[0])
}

// StoreLog appends an entry.
func (j *journal) StoreLog(l *raft.Log) error { return j.StoreLogs([]*raft.Log{l}) }

// StoreLogs appends entries.
func (j *journal) StoreLogs(logs []*raft.Log) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	for len(j.segments) > 0 && j.last().next() != logs[0].Index { // a snapshot has replaced the log
		j.removeLastSegment()
	}
	if len(j.segments) == 0 || j.last().size > segmentBytes {
		j.roll(logs[0].Index)
	}
	var batch []byte
	s := j.last()
	for _, l := range logs {
		s.offsets = append(s.offsets, s.size+int64(len(batch)))
		batch = append(batch, encodeRecord(l)...)
	}
	_, err := j.file.Write(batch)
	must(err, j.file.Sync())
	s.size += int64(len(batch))
	return j.InmemStore.StoreLogs(logs)
}

func (j *journal) removeLastSegment() {
	must(os.Remove(j.last().path), syncDir(j.dir))
	j.segments = j.segments[:len(j.segments)-1]
}

// DeleteRange removes the oldest or the newest entries.
func (j *journal) DeleteRange(from, to uint64) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if first, _ := j.FirstIndex(); first == 0 || to < first { // a snapshot's installation overtook this compaction
		return nil
	}
	if last, _ := j.LastIndex(); to >= last {
		j.truncate(from)
		return j.InmemStore.DeleteRange(from, to)
	}
	for len(j.segments) > 1 && j.segments[0].next() <= to+1 {
		must(os.Remove(j.segments[0].path), syncDir(j.dir))
		j.segments = j.segments[1:]
	}
	return j.InmemStore.DeleteRange(from, to)
}

// truncate removes the entries from an index on.
func (j *journal) truncate(from uint64) {
	for len(j.segments) > 0 && j.last().first >= from {
		j.removeLastSegment()
	}
	if len(j.segments) > 0 && from < j.last().next() {
		s := j.last()
		s.offsets, s.size = s.offsets[:from-s.first], s.offsets[from-s.first]
		must(os.Truncate(s.path, s.size))
	}
	j.openLastSegment()
}

// Set stores a value. Raft sets a vote's term and then its candidate. They are written together, so that a
// crash cannot pair the new term with the previous candidate.
func (j *journal) Set(key, value []byte) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	switch string(key) {
	case voteTermKey:
		j.voteTerm = value
		return nil
	case voteCandidateKey:
		j.meta[voteTermKey] = j.voteTerm
	}
	j.meta[string(key)] = value
	data, _ := json.Marshal(j.meta)
	path := filepath.Join(j.dir, "meta")
	f, err := os.Create(path + ".tmp")
	must(err)
	_, err = f.Write(data)
	must(err, f.Sync(), f.Close())
	must(os.Rename(f.Name(), path))
	must(syncDir(j.dir))
	return nil
}

// Get returns the vote.
func (j *journal) Get(key []byte) ([]byte, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.meta[string(key)], nil
}

// SetUint64 stores a term.
func (j *journal) SetUint64(key []byte, number uint64) error {
	return j.Set(key, binary.BigEndian.AppendUint64(nil, number))
}

// GetUint64 returns a term.
func (j *journal) GetUint64(key []byte) (uint64, error) {
	value, _ := j.Get(key)
	if value == nil {
		return 0, nil
	}
	return binary.BigEndian.Uint64(value), nil
}

// rewrite makes a file's pages dirty again. After a failed sync, they are clean but not on the disk.
func rewrite(path string, data []byte) {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(err)
	_, err = f.Write(data)
	must(err)
	must(f.Close())
}
