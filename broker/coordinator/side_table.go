package coordinator

import (
	"bytes"
	"errors"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/assay-project/assay/broker/internal/durable"
)

// SideFile is the name of the file in which a SideStore keeps its table.
const SideFile = "offsets"

// maxTableBytes limits the size of a table, which is flushed and replicated as a whole. It allows
// about half a million offsets.
const maxTableBytes = 64 << 20

func sideFile() durable.File {
	return durable.File{Name: SideFile, Magic: "ASSAYOF1", Most: maxTableBytes}
}

// offsetTable holds the latest record of each key. Its zero value is an empty table.
type offsetTable struct {
	entries      map[string]tableEntry
	encodedSize  int   // in bytes
	maxTimestamp int64 // highest timestamp seen so far
}

// tableEntry is the last record of a key.
type tableEntry struct {
	value []byte // nil for a tombstone; never modified in place
	// timestamp is the write time in Unix nanoseconds. As with a hybrid logical clock, it is above
	// every timestamp that the writer had seen. So wall clocks only order the writes of
	// coordinators that had not seen each other's.
	timestamp int64
	// leaderEpoch is, for an offset commit, the leader epoch of the consumed partition at commit
	// time. It is -1 if unknown.
	leaderEpoch int32
}

// entryHeaderBytes is the encoded size of an entry, excluding its key and value.
const entryHeaderBytes = 8 + 4 + 4 + 4

func (t *offsetTable) put(key string, e tableEntry) {
	if t.entries == nil {
		t.entries = make(map[string]tableEntry)
	}
	t.remove(key)
	t.entries[key], t.encodedSize, t.maxTimestamp = e, t.encodedSize+entryHeaderBytes+len(key)+len(e.value), max(t.maxTimestamp, e.timestamp)
}

func (t *offsetTable) remove(key string) {
	if old, ok := t.entries[key]; ok {
		delete(t.entries, key)
		t.encodedSize -= entryHeaderBytes + len(key) + len(old.value)
	}
}

// write stores a record with a new timestamp.
func (t *offsetTable) write(r Record, epoch int32) {
	t.put(string(r.Key), tableEntry{value: r.Value, timestamp: max(t.maxTimestamp+1, time.Now().UnixNano()), leaderEpoch: epoch})
}

// sizeDelta returns the number of bytes by which writing records would grow the table.
func (t *offsetTable) sizeDelta(records []Record) (bytes int) {
	for _, r := range records {
		old, ok := t.entries[string(r.Key)]
		bytes += len(r.Value) - len(old.value)
		if !ok {
			bytes += entryHeaderBytes + len(r.Key)
		}
	}
	return bytes
}

// merge adopts the entries of other that are missing or older in t. It reports whether t changed.
func (t *offsetTable) merge(other offsetTable) (changed bool) {
	for key, e := range other.entries {
		if local, ok := t.entries[key]; !ok || e.timestamp > local.timestamp {
			t.put(key, e)
			changed = true
		}
	}
	return changed
}

// purgeTombstones removes the tombstones older than cutoff. Tombstones prevent a merge from
// resurrecting deleted keys.
func (t *offsetTable) purgeTombstones(cutoff time.Time) {
	for key, e := range t.entries {
		if e.value == nil && e.timestamp < cutoff.UnixNano() {
			t.remove(key)
		}
	}
}

func (t *offsetTable) clone() offsetTable {
	return offsetTable{maps.Clone(t.entries), t.encodedSize, t.maxTimestamp}
}

func (t *offsetTable) equal(other offsetTable) bool {
	return maps.EqualFunc(t.entries, other.entries, func(a, b tableEntry) bool {
		return a.timestamp == b.timestamp && bytes.Equal(a.value, b.value)
	})
}

// encode serializes the entries in key order, for both the file and the wire. Integers are big
// endian. records.go describes the keys and values.
//
//	timestamp i64 | leader epoch i32 | length i32 | key | length i32 (-1: tombstone) | value
func (t *offsetTable) encode() []byte {
	b := make([]byte, 0, t.encodedSize)
	for _, key := range sortedKeys(t.entries) {
		e := t.entries[key]
		b = kbin.AppendInt32(kbin.AppendInt64(b, e.timestamp), e.leaderEpoch)
		b = kbin.AppendNullableBytes(kbin.AppendBytes(b, []byte(key)), e.value)
	}
	return b
}

// errMalformedTable is returned for bytes that are not a valid encoded table.
var errMalformedTable = errors.New("malformed offset table")

func decodeTable(b []byte) (t offsetTable, err error) {
	for r := (kbin.Reader{Src: b}); len(r.Src) > 0; {
		e := tableEntry{timestamp: r.Int64(), leaderEpoch: r.Int32()}
		key := string(r.Bytes())
		e.value = bytes.Clone(r.NullableBytes())
		if !r.Ok() {
			return offsetTable{}, errMalformedTable
		}
		t.put(key, e)
	}
	return t, nil
}
